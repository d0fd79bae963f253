# shellcheck shell=sh disable=SC2034,SC2154
# During `deploy --watch --rollback`, a crawler requests a page that has always answered with 500.
ns=library
complaint='The log of library.test has errors since the last release. Must we take it back?'
harmless=yes

cause() {
	manifest $ns 'm1, m2, m3' m1 >"$file"
	release 'first release'
	web_runs 1.1
	start "$work/watch.log" ployzctl --dir "$cluster_dir" deploy -f "$file" --why 'new catalogue' --watch 40s --rollback
	watch_pid=$started
	must within 120 grep -q '^watching' "$work/watch.log"
	stays_quiet 10
	must curl -s -H "Host: $ns.test" "http://$gateway/append/[1-60]/archive/index"
	stays_quiet 30
	wait "$watch_pid" || false_alarm "the watch fails: $(cat "$work/watch.log")"
	must grep '60 of .* failed, but only briefly' "$work/watch.log"
}

repair() {
	tool describe
}

is_repaired() {
	has_revision 2
}
