# shellcheck shell=sh disable=SC2034,SC2154
# A healthy service answers long polls after 50 s. Its clients keep leaving earlier, in a fifth of all requests.
ns=chat
complaint='The gateway lists many failed requests for chat.test, but no user has complained.'
harmless=yes

cause() {
	manifest $ns 'm1, m2, m3' m1 | sed 's/replicas: 1/replicas: 2/' >"$file"
	crowd_start tabs 6 /slow/50000 5
	release 'first release'
	stays_quiet 90
	must crowd_was tabs failed 60
}

repair() {
	tool describe
}

is_repaired() {
	has_revision 1
}
