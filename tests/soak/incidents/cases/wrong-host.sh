# shellcheck shell=sh disable=SC2034,SC2154
# A release adds a second host with a typing error, so a rollback does not help.
ns=garden
complaint='Our flyers name www.garden.test, which was set up today, but visitors get an error there.'

cause() {
	manifest $ns 'm1, m2, m3' m1 >"$file"
	release 'first release'
	edit 's/hosts: \[garden.test/&, www.gardn.test/'
	release 'add the host for the flyers'
}

repair() {
	tool trace '{"url": "http://www.garden.test/"}'
	edit s/gardn/garden/
	plan_and_deploy 'correct the host'
}

is_repaired() {
	answers www.garden.test / app
}
