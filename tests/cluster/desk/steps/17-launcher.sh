# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Ships a release from a workstation that runs the client in Docker, as a Mac does.
. tests/lib/launcher.sh

launcher_start "$builder"
with_engine "$builder" docker save ployz-django:1 | "$station/env" docker load >"$work/loaded" ||
	bail 'cannot load the base image on the workstation'
ok 'the launcher reaches the cluster' in_project "$station/env" ployzctl ps desk

releases=$((releases + 1))
set_edition $releases
clients_start
in_project "$station/env" ployzctl deploy >"$work/shipped" 2>&1 </dev/null
if is $? 0 'a release through the launcher: the deploy exits with 0'; then
	edition=$releases
	keep_edits
	[ -z "${SHOW-}" ] || diag "$(cat "$work/shipped")"
else
	diag "$(cat "$work/shipped")"
	revert_edits
fi
requests_check 'during it'
ok 'every gateway serves the release' within 30 serves
launcher_stop
