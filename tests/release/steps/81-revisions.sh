# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Every revision of step 28 can be restarted, moved and rolled back to. Each of these commands is the first to load one.

release_has compose || return 0

machine_of_db() { # machine_of_db NAMESPACE
	for member in $MEMBERS; do
		on "$member" docker ps --format '{{.Names}}' --filter "label=ployz.namespace=$1" | grep -q '[._-]db[._-]' && echo "$member"
	done
}

revision_restarts() { # revision_restarts NAMESPACE GREETING
	restarted_before=$(containers "$1")
	ok "the $2 revision of $1 is restarted" ctl m1 restart "$1"
	is "$(containers "$1" | grep -Fx "$restarted_before")" '' 'each of its containers is new'
}

revision_moves() { # revision_moves NAMESPACE GREETING
	target=m1
	[ "$(machine_of_db "$1")" != m1 ] || target=m2
	ok "the $2 revision of $1 is moved" ctl m1 migrate "$1/db" --to $target --yes
	is "$(machine_of_db "$1")" $target 'it runs on the other machine'
}

# revisions_use NAMESPACE ACTION ACTION
revisions_use() {
	for greeting in second first; do
		[ $greeting = second ] || ok "$1 is rolled back" ctl m1 rollback "$1" --to 1 --yes
		"$2" "$1" $greeting
		"$3" "$1" $greeting
		ok "$1 serves the $greeting revision" within 30 serves "$1" /env/SAY $greeting
		journal_has "$1" kept "$1 has its data with the $greeting revision"
	done
	ok "$1 returns to the release's last revision" ctl m1 rollback "$1" --to 2 --yes
	ok "$1 serves that revision" within 30 serves "$1" /env/SAY second
}

revisions_use restarted revision_restarts revision_moves
revisions_use migrated revision_moves revision_restarts
