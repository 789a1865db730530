#!/bin/sh
# Prints the contracts as C, for contracts.c.
#
# Usage: embed.sh
set -eu
cd "$(dirname "$0")"

if grep -nH '[\]' ./*.conf >&2; then
	echo 'a contract must have no backslash' >&2
	exit 1
fi

echo '/* Made of the files in contracts/; change those. */'
names=
echo 'const struct contract idem_contracts[] = {'
for name in $(basename -s .conf ./*.conf | LC_ALL=C sort); do
	names="${names:+$names, }$name"
	echo "{\"$name\","
	sed -e 's/"/\\"/g' -e '1{h;s/^# \(.*\)/"\1",/p;g;}' -e 's/.*/"&\\n"/' "$name.conf"
	echo '},'
done
echo '{NULL, NULL, NULL}};'
echo "const char idem_contract_names[] = \"$names\";"
