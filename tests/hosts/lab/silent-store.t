#!/bin/sh
# test: long, 155 s; needs: clients package
# A store starts, but sends no Raft messages, as nats-server 2.10.27 sometimes does. Its leaders report it as current for
# some seconds. `upgrade run` must not go on, and the step of `doctor` must work with three machines.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

STATE=/var/lib/ployz/store

# Replaces the machine's nats-server by a wrapper. If STATE/silent exists, the next start of the store gets a
# permission that drops its Raft messages. STATE/starts has the time and kind of each start.
wrap_server() (
	cd "$(lab_root "$1")/usr" && cp sbin/nats-server lib/ && rm sbin/nats-server || exit
	cat >sbin/nats-server <<-END
	#!/bin/sh
	[ "\$*" = '-c /run/ployz/store/store.conf' ] || exec /usr/lib/nats-server "\$@"
	kind=normal
	if rm $STATE/silent 2>/dev/null; then
		sed 's/^cluster.*{/& permissions { export { deny: "\$NRG.>" } }/' "\$2" >$STATE/silent.conf
		kind=silent
		set -- -c $STATE/silent.conf
	fi
	echo "\$(date +%s%N) $1:\$kind" >>$STATE/starts
	exec /usr/lib/nats-server "\$@"
	END
	chmod 755 sbin/nats-server
)

# A normal start can be silent too, and is then repeated.
starts() {
	sort -n "$(lab_root m2)$STATE/starts" "$(lab_root m3)$STATE/starts" | cut -d ' ' -f 2 | uniq | xargs
}

has_problem() {
	on m1 ployzctl --json doctor | grep 'on this machine is not current' >"$work/problem"
}

lab_begin
for member in m1 m2 m3; do
	lab_machine $member
	lab_install $member
	on $member /usr/lib/ployz/choose-nats-server host >/dev/null
done
ok 'a cluster of three stores' on m1 sh -c 'ployzctl init shop && ployzctl machine add m2 m3' || bail 'there is no cluster'
wrap_server m2 && wrap_server m3 || bail 'cannot replace nats-server'

# shellcheck disable=SC2046 # two names, in the order of the upgrade
set -- $(on m1 ployzctl upgrade plan | grep -o '^m[23]')
on m2 touch $STATE/silent && on m3 touch $STATE/silent
ok 'upgrade run restarts two stores' on m1 ployzctl upgrade run --yes --package "$LAB_DEB" m2 m3
is "$(starts)" "$1:silent $1:normal $2:silent $2:normal" 'it goes on, and ends, only when the store answers again'

on m2 sh -c "touch $STATE/silent && systemctl restart ployz-store"
ok 'doctor reports a silent store' within 60 has_problem
step=$(cut -d '`' -f 2 "$work/problem")
is "$step" 'systemctl restart ployz-store' 'its step needs no further machine'
like "$(on m1 ployzctl doctor | grep -B 2 -F "$step" | tr -d '\n')" 'machine m2: .* on that machine, run' 'and says where to run it'
# shellcheck disable=SC2086 # the words of the command
ok 'the step is taken' on m2 $step
ok 'a change is stored' within 60 on m1 ployzctl machine label m2 restarted=yes
ok 'every replica has it' within 90 on m1 ployzctl quorum show
done_testing
