#!/bin/sh
# Prints a header that tells base/compat.h what the sources of an nginx declare.
#
# Usage: features.sh SOURCE
set -eu
source=$1

# feature NAME FILE PATTERN
feature() {
	found=$(grep -c "$3" "$source/src/$2") || [ $? -eq 1 ]
	echo "#define NGX_HTTP_IDEMPOTENCY_$1  $((found > 0))"
}

feature HEADER_LISTS http/ngx_http_request.h 'ngx_table_elt_t  *\*cache_control;'
feature QUIC core/ngx_connection.h '\*quic;'
feature EARLY_HINTS http/ngx_http.h 'ngx_http_top_early_hints_filter;'
