# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/cluster.t and its other steps
# Features with a machine that is down, with downgraded daemons, and with a machine of the release that joins. The
# manifest key is that of tests/lib/next. The step ends with this tree's programs on every machine.

DAEMONS='meshd agentd placerd leased routed dnsd certd timerd'

# replace_daemons MACHINE DIRECTORY DAEMON…: installs the directory's programs, and restarts them.
replace_daemons() (
	machine=$1 from=$2
	shift 2
	for daemon; do
		[ "$from/$daemon" != "$RELEASE/build/bin/certd" ] || release_has tls || continue
		[ "$from/$daemon" != "$RELEASE/build/bin/timerd" ] || [ -e "$from/$daemon" ] || continue
		install "$from/$daemon" "$(lab_root "$machine")/usr/lib/ployz/$daemon" &&
			on "$machine" systemctl restart "ployz-$daemon" || exit
	done
)

# switch_machine MACHINE DIRECTORY
switch_machine() {
	# shellcheck disable=SC2086 # a list of words
	ok_or_bail "$1 runs the daemons of $2" replace_daemons "$1" "$2" $DAEMONS
	ok_or_bail "the daemons of $1 answer" within 120 is_healthy 'needs feature'
}

next_ctl() {
	on m1 /root/next-ployzctl "$@"
}

ok 'after the upgrade, secret seal works' ctl m1 secret seal

# --- a machine that is down

lab_kill m3
ok 'it works while an upgraded machine is down' within 60 ctl m1 secret seal
ok_or_bail 'the machine boots' lab_boot m3
ok_or_bail 'the cluster is healthy again' within 180 is_healthy

# --- a package that is installed, with a daemon that has not been restarted

mkdir "$work/packaged"
for daemon in $DAEMONS; do
	cp "$(lab_root m2)/usr/lib/ployz/$daemon" "$work/packaged"
done
if ! release_has secret-seal; then
	ok_or_bail "m2 runs the release's placerd" replace_daemons m2 "$RELEASE/build/bin" placerd
	install "$work/packaged/placerd" "$(lab_root m2)/usr/lib/ployz/placerd"
	run ctl m1 secret seal
	refused_for m2 'one old daemon is noticed'
	like "$err" '`systemctl restart ployz.target`' 'the next step includes the restart'
	ok_or_bail 'that step is taken' on m2 systemctl restart ployz.target
	ok_or_bail 'the cluster is healthy after it' within 180 is_healthy
	ok 'the step has ended the refusal' ctl m1 secret seal
fi

# --- a manifest key

install "$BUILD/next/bin/ployzctl" "$(lab_root m1)/root/next-ployzctl"
one_service keyed 'test_key: SIGINT' | put m1 keyed.yaml
one_service keyed '' | put m1 plain.yaml
switch_machine m1 "$BUILD/next/bin"
run next_ctl deploy -f /root/keyed.yaml
refused_for 'm2 m3' 'a new manifest key is refused while machines lack its feature'
is "$(containers keyed)" '' 'nothing was started'
switch_machine m2 "$BUILD/next/bin"
switch_machine m3 "$BUILD/next/bin"
ok_or_bail 'it is deployed when all have it' next_ctl deploy -f /root/keyed.yaml
ok "this tree's ployzctl scales that namespace" ctl m1 scale keyed/web=2
like "$(next_ctl ns manifest keyed)" 'test_key: SIGINT' 'it has preserved the key'
keyed=$(containers keyed)

# --- a machine of the release joins

machine_with_release m5
token=$(ctl m1 machine invite 2>/dev/null)
run ctl m5 join "$token"
exits 6 'a machine of the release cannot join while the key is in use'
like "$err" 'lacks feature test-feature, which namespace keyed uses' 'the refusal names the feature and the namespace'
is "$(ctl m1 machine ls --all | grep -cw m5)" 0 'it has left no member record'
lab_remove m5

# --- downgrades

ok_or_bail 'a read-only operator is added' ctl m1 operator add reader --read-only --file /root/reader.conf
ok_or_bail 'an operator with a pattern is added' ctl m1 operator add previews --namespaces 'k*' --file /root/previews.conf
switch_machine m2 "$RELEASE/build/bin"
for narrow in reader previews; do
	ok "the key of $narrow works with this tree's daemons" ctl m1 --context "/root/$narrow.conf" lease show keyed
	for words in 'lease show keyed' 'deploy sweep keyed'; do
		# tests/release/unattended.sh tries the keys with a release that knows them.
		! release_has narrow-keys || break
		# shellcheck disable=SC2086 # the words of a command
		run ctl m1 --context "/root/$narrow.conf" --machine m2 $words
		like "$code $err" "^6 .*operator $narrow does not exist" "the release's leased refuses its \`$words\`"
	done
	ok_or_bail 'that operator is removed' ctl m1 operator rm $narrow
done
if ! release_has narrow-keys; then
	run ctl m1 operator add reader --read-only --file /root/later.conf
	refused_for m2 'no narrow key is added while a machine lacks the feature'
	run ctl m1 deploy -f /root/plain.yaml --approved "$(printf '%048d' 0)"
	refused_for m2 'nor is an approved plan sent to a leased that might ignore the digest'
fi
like "$(ctl m1 doctor 2>&1)" 'namespace keyed needs feature test-feature, which machine m2 lacks' 'doctor reports a downgrade'
if release_has secret-seal; then
	run on m1 /root/release-ployzctl rollback keyed --to 1
	exits 6 "the release's ployzctl does not roll back to a revision with the key"
	switch_machine m2 "$work/packaged"
else
	run ctl m1 secret seal
	refused_for m2 'a downgrade to the release is noticed'
	run on m1 /root/release-ployzctl rollback keyed --to 1
	refused_for m2 "a new leased refuses the rollback of the release's ployzctl"
	run on m1 /root/release-ployzctl --machine m2 rollback keyed --to 1
	exits 2 "the release's leased does not roll back to a revision with the key"
	switch_machine m2 "$work/packaged"
	run on m1 /root/release-ployzctl --machine m2 rollback keyed --to 1
	exits 6 "nor does this tree's leased"
fi
if release_has derived; then
	# This ployzctl passes an unknown key on, so the refusal is that of leased.
	like "$err" 'services.web.test_key needs feature test-feature, which machine m2 lacks' 'it names the key'
else
	like "$out$err" 'does not know its key manifest.services.web.test_key' 'it names the key'
fi
is "$(containers keyed)" "$keyed" 'no refused command has touched the instance'

ok 'a manifest without the key replaces the revision' ctl m1 --machine m2 deploy -f /root/plain.yaml
ok 'the namespace is removed' ctl m1 ns rm keyed --yes
switch_machine m1 "$work/packaged"
switch_machine m3 "$work/packaged"
ok_or_bail 'the cluster is healthy with its own programs' within 180 is_healthy
