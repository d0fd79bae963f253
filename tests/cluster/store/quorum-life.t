#!/bin/sh
# test: long, 209 s
# Machines join and leave a cluster, and its stores and disks fail. `case_end` in tests/lib/quorum.sh checks the
# invariants after each case.
#
#   ONLY='STORY …'   only these, by the names of their functions
#   FAULTS=whole     every story; otherwise a selection
. tests/lib/quorum.sh

remove() { # remove THROUGH MACHINE
	should_on "$1" machine rm --force --yes "$2"
	members=$(others "$2")
}

down_and_up() {
	quorum_lab 6 m6
	case_begin
	should_on m6 quorum set 5
	remove m1 m1
	expect_seats m2 m3 m4 m5 m6
	case_end 'the founder removes itself from five stores' || return

	case_begin
	remove m6 m2
	expect_seats m3 m4 m5
	remove m3 m3
	remove m6 m4
	expect_seats m5
	on m6 status | grep -q 'alone: .*a third machine' || wrong 'status does not explain two machines'
	remove m5 m5
	expect_seats m6
	refuses 6 'only machine' m6 machine rm --force --yes m6
	case_end 'five machines become one' || return

	case_begin
	rejoin m2
	expect_seats m6
	rejoin m3
	expect_seats m2 m3 m6
	rejoin m4
	rejoin m5
	eventually m2 quorum set 5
	expect_seats m2 m3 m4 m5 m6
	case_end 'one becomes five, and the third join makes three stores'
}

held_lease() {
	quorum_lab 3 m1
	case_begin
	remove m1 m3
	manifest_next "$work/mid.yaml"
	: >"$PLOYZ_FAILPOINT/shop.commit"
	ctl_start "$work/mid.out" deploy -f "$work/mid.yaml"
	within 30 held commit "$work/mid.out" || wrong 'the deploy does not reach its commit'
	rejoin m3
	within 60 says 'quorum change .* failed' || wrong 'the third join does not give up its migration'
	refuses 4 'a deploy holds the lease of namespace shop' m2 quorum set 3
	on m1 status | grep -q 'ployzctl quorum set 3' || wrong 'status does not name the command'
	rm "$PLOYZ_FAILPOINT/shop.commit"
	within 30 grep -qx 'exit 0' "$work/mid.out" || wrong 'the deploy does not finish'
	: >"$PLOYZ_FAILPOINT/_cluster.save"
	ctl_start "$work/mid.out" quorum set 3
	within 30 grep -q 'failpoint save' "$work/mid.out" || wrong 'the migration does not begin'
	manifest_next "$work/mid.yaml"
	refuses 6 'machine m1 is migrating it' m2 deploy -f "$work/mid.yaml"
	rm "$PLOYZ_FAILPOINT/_cluster.save"
	expect_seats m1 m2 m3
	case_end 'a deploy excludes a migration, and a migration a deploy'
}

late_candidate() {
	quorum_lab 3 m1
	case_begin
	remove m1 m3
	fault cut m2
	rejoin m3
	within 30 says 'machine m2 does not answer; retrying' || wrong 'the migration after the join does not wait for m2'
	fault heal
	expect_seats m1 m2 m3
	case_end 'the migration after a join waits for a machine that answers late'
}

has_no_quorum() {
	on "$1" quorum show
	[ $? -eq 8 ]
}
minority() {
	quorum_lab 3 m1
	should_on m1 quorum set 3
	case_begin
	refuses 6 'it has a quorum' m1 recover --yes
	fault cut m1 m2
	fault cut m1 m3
	within 40 has_no_quorum m1 || wrong 'the minority does not notice it'
	written=$(counted acked m1)
	manifest_next "$work/mid.yaml"
	refuses 8 'store' m1 deploy -f "$work/mid.yaml"
	refuses 1 'no quorum|cannot reach any other machine' m1 status
	refuses 1 'cannot list the instances of machine m2: the store is unreachable' m1 ps
	eventually m2 region set north compute
	[ "$(counted acked m1)" -eq "$written" ] || wrong 'the minority acknowledges writes'
	fault heal
	case_end 'a minority refuses writes and serves'
}

away() {
	quorum_lab 5 m4
	should_on m4 quorum set 3 --with m2 --with m3
	case_begin
	fault kill m5
	fault kill m2
	eventually m4 machine rm --force --yes m2
	members=$(others m2)
	written=$(counted acked m2)
	fault start m2
	should_on m4 quorum set 1 --with m4
	remove m4 m1
	remove m4 m3
	fault start m5
	all_write
	within 40 has_no_quorum m2 || wrong "the removed machine says: $(on m2 quorum show 2>&1)"
	[ "$(counted acked m2)" -eq "$written" ] || wrong 'the removed machine writes'
	case_end 'a machine that was removed while away stays out; one that knows none of the stores finds them'
}

mirror_of() {
	on "$1" --json quorum show 2>/dev/null | perl -MJSON::PP -ne '
		for (@{decode_json($_)->{machines}}) { print $_->{probe}{mirrors}[0]{sequence} if $_->{name} eq "'"$1"'" }'
}
mirror_beyond() {
	[ "$(mirror_of "$1")" -gt "$2" ]
}
sequence() {
	on m1 quorum show | awk '$1 == "PLOYZ_INTENT" { print $2 }'
}
lists() {
	on m4 recover >"$work/mid.out" 2>&1 </dev/null
	grep -Eq "$1" "$work/mid.out"
}
# m4 has the oldest mirror, m3 a fresher one, and m2, which is away during the recovery, the freshest.
mirrors() {
	quorum_lab 4 m4
	case_begin
	within 60 mirror_beyond m4 "$(sequence)"
	fault cut m1 m4
	should_on m1 region set kept compute
	within 60 mirror_beyond m3 "$(sequence)"
	fault cut m1 m3
	should_on m1 region set dropped compute
	within 60 mirror_beyond m2 "$(($(sequence) + 10))"
	fault kill m2
	fault kill m1
	within 40 lists '^PLOYZ_INTENT +m4 .* no +[0-9]+ entries available on m3: .*region\.kept' || wrong 'recover does not name what a mirror lacks'
	refuses 1 '^INTENT .generation [1-9].*local mirrors' m4 status -v
	should_on m4 recover --yes
	[ "$(grep -o 'machine rm --force m[0-9]' "$work/must.out" | sed 's/.* //' | sort | xargs)" = 'm1 m2' ] ||
		wrong "recover does not suggest removing exactly the lost machines: $(cat "$work/must.out")"
	should_on m4 machine inspect m1
	! grep -q '^store ' "$work/must.out" || wrong 'machine inspect shows the lost store'
	fault heal
	fault start m2
	fault start m1
	expect_seats m4
	[ "$(on m4 region ls | grep -Eo 'kept|dropped')" = kept ] || wrong "regions: $(on m4 region ls)"
	within 60 grep -q '^lost ' "$work/ledger-m2" || wrong 'the ledger does not notice the loss'
	within 60 reports 'changes were lost .*region dropped' || wrong 'the lost change is not reported'
	case_end 'a recovery takes the freshest mirror; the old store and a mirror that is ahead return' may-lose
}

# older_mirrors VERSION STREAM…: m2's mirrors have the last head, but these streams are from before its deploy. The
# gateways must serve without another deploy, and the lost secret must continue with this version.
older_mirrors() {
	next_version=$1
	shift
	quorum_lab 3 m3
	within 60 mirror_beyond m2 "$(sequence)"
	streams=$(dirname "$(find "$lab/m2/state/bus" -path '*/streams/PLOYZ_FACTS')")
	mkdir -p "$work/older"
	(cd "$streams" && cp -a "$@" "$work/older")
	echo value >"$work/value"
	should_on m3 secret set shop/db --file "$work/value"
	manifest_next "$work/mid.yaml"
	echo '    env: {PASSWORD: {secret: db}}' >>"$work/mid.yaml"
	should_on m3 deploy -f "$work/mid.yaml"
	case_begin
	within 60 mirror_beyond m2 "$(sequence)"
	for member in m1 m2; do
		fault kill $member
		within 30 eval "! boot_pid $member"
	done
	(cd "$streams" && rm -r "$@")
	mv "$work"/older/* "$streams"
	fault start m2
	eventually m2 recover --from m2 --yes
	fault start m1
	expect_seats m2
	dismisses=yes
	becomes_whole 45
	should_on m3 secret set shop/db --file "$work/value"
	grep -q "version $next_version stored" "$work/must.out" || wrong "the secret has another version: $(cat "$work/must.out")"
	case_end "a recovery loses the last entries of $*, and traffic continues" may-lose
}
older_facts() {
	older_mirrors 2 PLOYZ_FACTS PLOYZ_SECRETS
}
older_manifests() {
	older_mirrors 1001 PLOYZ_MANIFESTS PLOYZ_SECRETS
}

reports() {
	problems_of "$host" | grep -Eq "$1"
}
recovered_twice() {
	quorum_lab 3 m2
	case_begin
	fault cut m2 m3
	fault kill m1
	eventually m2 recover --yes
	eventually m3 recover --yes
	fault heal
	within 70 reports 'recovered twice: machine m3' || wrong "status says: $(problems_of m2)"
	remove m2 m3
	remove m2 m1
	case_end 'two recoveries do not merge, and status reports them' may-lose
}

# lose_ends MACHINE: the machine loses its power, and its store loses the second half of each block file.
lose_ends() {
	fault kill "$1"
	within 30 eval "! boot_pid $1"
	find "$lab/$1/state/store" -name '*.blk' | while read -r file; do
		truncate -s $(($(stat -c %s "$file") / 2)) "$file"
	done
	fault start "$1"
	all_write
}

# The Raft log of an empty stream is short, so only its first entries remain. They must not describe a group whose only
# member is the store that received the stream in the migration.
first_entries() { # first_entries [large]
	quorum_lab 4 m4
	[ -z "${1-}" ] || fill_store
	should_on m4 quorum set 3 --with m2 --with m3
	victim=$(awk '$1 == "PLOYZ_SECRETS" { print $3 }' "$work/must.out")
	# A large migration always loads the streams into the coordinator's store.
	[ -z "${1-}" ] || victim=m1
	case_begin
	lose_ends "$victim"
	case_end "a store has lost the end of each file just after a ${1:+large }migration"
}
first_entries_large() {
	first_entries large
}

disks() {
	quorum_lab 4 m4
	disk=$lab/m2/state/store
	mkdir -p "$disk"
	inside m2 mount -t tmpfs -o size=2g tmpfs "$disk"
	should_on m4 quorum set 3 --with m2 --with m3
	case_begin
	inside m2 mount -o remount,size=16m "$disk"
	inside m2 dd if=/dev/zero of="$disk/filler" bs=4k 2>/dev/null
	within 40 reports 'machine m2: the disk used by the store is full' || wrong "status says: $(problems_of m4)"
	within 120 counts_beyond m4 $(($(counted acked m4) + 20)) || wrong 'the other stores take no entries'
	next_deploy m4
	inside m2 mount -o remount,size=2g "$disk"
	case_end 'the disk of a store is full for a while' || return

	case_begin
	lose_ends m3
	# The damaged store also becomes the leader once.
	for attempt in $(seq 12); do
		[ "$(leader)" != m3 ] || break
		eventually m4 quorum step-down "$(leader)"
	done
	case_end "a store has lost the end of each file, and leads after $attempt elections"
}

# nats-server 2.10 restores a mirror's files, including the store's configuration, before it applies the mirror's own.
# The test gives the mirror the subjects that it would keep after a power cut between the two.
half_restored() {
	quorum_lab 2 m1
	case_begin
	within 60 mirror_beyond m2 "$(sequence)"
	fault kill m2
	within 30 eval "! boot_pid m2"
	from=$(find "$lab/m1/state/store" -path '*/streams/PLOYZ_INTENT')
	to=$(find "$lab/m2/state/bus" -path '*/streams/PLOYZ_INTENT')
	cp "$from/meta.inf" "$from/meta.sum" "$to" || wrong 'cannot copy the configuration'
	: >"$to/marked"
	fault start m2
	within 20 test ! -e "$to/marked" || wrong 'the local bus starts with the damaged mirror'
	case_end 'a power cut leaves a mirror with the subjects of the store'
}

large() {
	quorum_lab 3 m3
	fill_store
	case_begin
	should_on m3 quorum set 3
	grep -q 'restart the new stores' "$work/must.out" || wrong "the stores were not restarted: $(cat "$work/must.out")"
	[ "$(cat "$lab"/m?/run/store/store.conf | grep -c 'sync_interval: always')" -eq 3 ] || wrong 'a store does not sync'
	case_end 'a large store is copied without syncs, and syncs afterwards' || return

	case_begin
	to_single_store m3 quorum set 1 --with m1
	case_end 'a large store is migrated to one of its machines' || return
	case_begin
	to_single_store m3 quorum replace m1 --with m2
	case_end 'a large single store is moved to another machine' || return
	case_begin
	within 70 mirror_beyond m3 "$(sequence)" || wrong 'the mirror does not reach the store'
	fault kill m2
	to_single_store m3 recover --yes
	fault start m2
	case_end 'a large store is recovered' may-lose
}
# to_single_store MACHINE VERB…: nats-server 2.15 gives up on a snapshot if it syncs each entry to a slow disk.
to_single_store() {
	eventually "$@"
	[ "$version" = "$oldest" ] || grep -q 'restart the new store$' "$work/must.out" ||
		wrong "the store was loaded with syncs: $(cat "$work/must.out")"
	single=$(seats "$1")
	grep -q 'sync_interval: always' "$lab/$single/run/store/store.conf" || wrong 'the store does not sync'
}

# The leader of PLOYZ_INTENT stays while the other stores are replaced, and is lost afterwards. The stores that were
# replaced must not count for the majority.
replaced() {
	quorum_lab 6 m6
	should_on m6 quorum set 3 --with m2 --with m3
	case_begin
	victim=$(leader) new=m4
	for old in $(seats | sed "s/$victim//"); do
		eventually m6 quorum replace "$old" --with $new --force
		new=m5
	done
	fault cut "$victim"
	within 60 counts_beyond m6 $(($(counted acked m6) + 30)) || wrong 'the new stores take no entries'
	manifest_next "$work/mid.yaml"
	should_on m6 deploy -f "$work/mid.yaml"
	fault heal
	case_end 'two new stores are a majority without the third' || return

	case_begin
	for restarted in $(seats); do
		fault kill "$restarted"
	done
	for restarted in $agreed; do
		fault start "$restarted"
	done
	case_end 'the stores replay their logs, and no former store becomes a member'
}

# Two meshd processes claim subnets at the same time. `case_end` checks that both machines are active.
two_issuers() {
	quorum_lab 5 m1
	should_on m1 quorum set 3 --with m2 --with m3
	for new in m4 m5; do
		remove m1 $new
		reinstall $new
	done
	case_begin
	on m2 machine invite >"$work/token4" 2>/dev/null && on m3 machine invite >"$work/token5" 2>/dev/null ||
		wrong 'a store issues no invite'
	cp "$work/token4" "$lab/m4/token" &
	cp "$work/token5" "$lab/m5/token"
	arrives m4
	arrives m5
	[ "$(on m1 --json machine ls | grep -o '"subnet":"[^"]*"' | sort -u | wc -l)" -eq 5 ] || wrong 'two machines share a subnet'
	for issuer in m2 m3; do
		says "^$issuer .* admitted " || wrong "$issuer has admitted no machine"
	done
	case_end 'two machines join at once through different stores'
}

upgrade() {
	newer=$(nats_version newer) || { skip 'an upgrade of nats-server' 'there is no newer nats-server' && return; }
	quorum_lab 4 m4
	should_on m4 quorum set 3 --with m2 --with m3
	eventually m4 upgrade plan
	for upgraded in $(grep -o '^m[0-9]' "$work/must.out"); do
		[ "$upgraded" = m4 ] || eventually m4 quorum step-down "$upgraded"
		case_begin
		echo "$newer" >"$work/version-$upgraded"
		for server in store bus; do
			[ ! -e "$lab/$upgraded/run/$server.pid" ] || inside "$upgraded" kill "$(cat "$lab/$upgraded/run/$server.pid")"
		done
		within 30 eval "on m4 upgrade plan | grep -q '^$upgraded .* $newer'" || wrong 'the plan does not show the new version'
		[ "$(on m4 upgrade plan | grep -cE "^m[1-3] .* $newer")" -ne 1 ] ||
			refuses 6 'runs nats-server [0-9].*, but machine m[1-3] runs [0-9]' \
				m4 quorum replace "$(seats | tr ' ' '\n' | grep -vm 1 "$upgraded")" --force
		case_end "$upgraded gets nats-server $newer" || return
	done
	case_begin
	refuses 6 "has nats-server $newer, but its store still runs $oldest" m4 quorum replace m2 --force
	should_on m4 quorum set 1
	eventually m4 quorum set 3 --with m1 --with m2 --with m3
	case_end "the stores get nats-server $newer"
}

case ${FAULTS-}:$version in
:"$oldest") stories=down_and_up ;;
:*) stories='mirrors older_facts' ;;
*:"$oldest") stories='down_and_up held_lease late_candidate minority away mirrors older_facts older_manifests recovered_twice first_entries first_entries_large disks half_restored large replaced two_issuers upgrade' ;;
*) stories='down_and_up minority away mirrors older_facts first_entries first_entries_large disks large replaced' ;;
esac
for story in ${ONLY:-$stories}; do
	"$story"
done
done_testing
