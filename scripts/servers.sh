#!/usr/bin/env bash
# Says where the servers of the demo and the tests are. Other scripts source this file.
#
# Installing a server's package would start it, or change the one that the machine runs, so it is only unpacked.
# So is the LuaJIT of nginx's Lua module, because installing it would remove the other LuaJIT, which Debian's wrk brings.
# The directory is outside the clone, because root's tests run PostgreSQL as a user who may not enter root's home.
# shellcheck disable=SC2034
unpacked=/var/cache/idem-build
servers='nginx|nginx-dev|libnginx-mod-.*|lua-resty-.*|libluajit2-.*|redis-(server|tools)|postgresql(-client)?(-[0-9]+)?|apache2-bin|haproxy|varnish|nutcracker|pgbouncer|pgpool2|prometheus|promtool'
# Has a file for each package that was unpacked completely, on this release of the system.
stamps=$unpacked/complete-$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release 2> /dev/null || true)

fail() {
	echo "$*" >&2
	exit 1
}
