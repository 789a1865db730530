#!/usr/bin/env bash
# Makes the headers that nginx's configure writes (objs/ngx_auto_*.h), for the
# sources and the configuration that Debian's nginx-dev has, or for any tree.
#
# Usage: generate-headers.sh SOURCE OUT   (an empty SOURCE means nginx-dev, installed or unpacked)
set -eu
# shellcheck source=scripts/servers.sh
. "$(dirname "$0")/../scripts/servers.sh"
source=$1
out=$2

if [ -z "$source" ]; then
	source=/usr/share/nginx/src
	if [ ! -e $source/configure ] && [ -e "$stamps/nginx-dev" ]; then source=$unpacked$source; fi
fi
[ -e "$source/src/core/nginx.h" ] ||
	fail "nginx's sources are not in $source: unpack those of your nginx, and run make with MESON_OPTIONS=-Dnginx_source=/their/path."

features=$(sh "$(dirname "$0")/features.sh" "$source")

# configure takes some seconds, so it runs again only for other sources or features, or if it did not finish.
stamp="$(cksum "$source/src/core/nginx.h") $features"
[ "$(cat "$out/complete" 2> /dev/null)" != "$stamp" ] || exit 0
rm -rf "$out"
mkdir -p "$out"
for part in auto src conf; do
	if [ -e "$source/$part" ]; then ln -s "$source/$part" "$out/$part"; fi
done
configure=$source/configure
[ -e "$configure" ] || configure=$source/auto/configure

NGX_CONF_FLAGS=(--with-compat --with-threads --with-http_ssl_module --with-http_v2_module)
# shellcheck source=/dev/null
[ -e "$source/conf_flags" ] && . "$source/conf_flags"
cd "$out"
bash "$configure" "${NGX_CONF_FLAGS[@]}" --builddir="$out/objs" > "$out/configure.log" 2>&1 ||
	fail "nginx's configure failed ($(grep -m 1 'error:' configure.log)); its output is in $out/configure.log."
echo "$features" > objs/ngx_http_idempotency_features.h
echo "$stamp" > complete
