# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/feeds/feeds.t and its libraries set and use the variables
# Switches the database's machine off for good, and continues on its standby. No row is written after the last refresh,
# so none may be lost.

dead=$(db_machine)
observer=$(others "$dead")
# Of two machines, one runs the store.
if on "$observer" quorum show | grep -Eq "^$dead +leader "; then
	ok "the store moves to $observer, so that it survives" on "$observer" quorum replace "$dead" --with "$observer"
fi
clients_start
ok "$observer gets a standby" on "$observer" volume standby feeds/data --on "$observer"
clients_check 'while the standby is made'
ok 'it is refreshed' on "$observer" volume standby feeds/data --on "$observer"

ok "$dead is switched off" fault kill "$dead"
members=$observer
run on "$observer" migrate feeds/db --from-standby --yes
exits 7 'the database continues on the standby; only the removal of its old instance is pending'
ok "$dead is removed" on "$observer" machine rm --force "$dead" --yes
redeploy "$observer"
db_address=$(ready db address) sql_machine=$observer
ok 'the application serves again' within 120 serves_again
rows_check 'on the standby'
