#!/bin/sh
# Prints the page as a C array, with resolve.js in its place, and Idem's version, for the compiler to take in.
#
# Usage: embed.sh FILE
set -eu
version=$(sed -n "s/^  version: '\(.*\)',\$/\1/p" "$(dirname "$0")/../../meson.build")
echo '/* Made of status/page.html and meson.build; change those. */'
echo
echo "const char  ngx_http_idempotency_version[] = \"${version:?is not in meson.build}\";"
echo
echo 'static u_char  ngx_http_idempotency_page[] = {'
sed "/^.. resolve.js$/r $(dirname "$1")/resolve.js" "$1" | od -An -v -tx1 | sed 's/[0-9a-f][0-9a-f]/0x&,/g'
echo '};'
