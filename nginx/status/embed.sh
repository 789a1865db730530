#!/bin/sh
# Prints the page as a C array, with its scripts in their places, and Idem's version, for the compiler to take in.
#
# Usage: embed.sh FILE
set -eu
version=$(sed -n "s/^  version: '\(.*\)',\$/\1/p" "$(dirname "$0")/../../meson.build")
inserts=$(for script in "$(dirname "$1")"/*.js; do printf '/^.. %s$/r %s\n' "${script##*/}" "$script"; done)
echo '/* Made of status/page.html and meson.build; change those. */'
echo
echo "const char  ngx_http_idempotency_version[] = \"${version:?is not in meson.build}\";"
echo
echo 'static u_char  ngx_http_idempotency_page[] = {'
sed "$inserts" "$1" | od -An -v -tx1 | sed 's/[0-9a-f][0-9a-f]/0x&,/g'
echo '};'
