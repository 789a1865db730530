#!/bin/sh
# Prints a file as a C array, for the compiler to take in.
#
# Usage: embed.sh FILE
set -eu
echo '/* Made of status/page.html; change that. */'
echo
echo 'static u_char  ngx_http_idempotency_page[] = {'
od -An -v -tx1 "$1" | sed 's/[0-9a-f][0-9a-f]/0x&,/g'
echo '};'
