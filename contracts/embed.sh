#!/bin/sh
# Prints the contracts and the levels of defaults as C, for contracts.c.
#
# Usage: embed.sh
set -eu
cd "$(dirname "$0")"

if grep -nH '[\]' ./*.conf defaults/*.conf >&2; then
	echo 'a contract must have no backslash' >&2
	exit 1
fi

# embed KIND DIRECTORY
embed() {
	names=
	echo "const struct contract idem_$1s[] = {"
	for name in $(basename -s .conf "$2"/*.conf | LC_ALL=C sort); do
		names="${names:+$names, }$name"
		echo "{\"$name\","
		sed -e 's/"/\\"/g' -e '1{h;s/^# \(.*\)/"\1",/p;g;}' -e 's/.*/"&\\n"/' "$2/$name.conf"
		echo '},'
	done
	echo '{NULL, NULL, NULL}};'
	echo "const char idem_$1_names[] = \"$names\";"
}

echo '/* Made of the files in contracts/; change those. */'
embed contract .
embed level defaults
