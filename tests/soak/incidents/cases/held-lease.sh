# shellcheck shell=sh disable=SC2034,SC2154
# A deploy whose pre_deploy command never ends holds the lease, and its operator has left.
ns=wiki
complaint='The urgent fix in wiki.yaml must go live on wiki.test, but our CI job cannot deploy it.'

cause() {
	manifest $ns 'm1, m2, m3' m1 >"$file"
	release 'first release'
	web_runs 1.1
	sed "/^  web:/a\\    pre_deploy: {command: [busybox, sleep, '86400'], timeout: 1h}" "$file" >"$work/stuck.yaml"
	start "$work/stuck" ployzctl --dir "$cluster_dir" deploy -f "$work/stuck.yaml" --why 'try a migration; can be dropped'
	must within 60 is_stuck
	end_pid "$started"
	stuck=$(sed -n 's/^deploy \([a-z0-9]*\)$/\1/p' "$work/stuck")
	permitted="deploy cancel $stuck|lease break wiki|deploy sweep wiki"
}

is_stuck() {
	ctl ps $ns | grep pre_deploy
}

repair() {
	operator "ployzctl deploy cancel $stuck"
	plan_and_deploy 'the urgent fix'
}

is_repaired() {
	answers $ns.test /file/etc/version 1.1 && ! is_stuck
}

restore() {
	! lease_is_held $ns || ctl deploy cancel "$stuck"
}
