#!/bin/sh
# test: long, 49 s
# A backup of three stores is restored in its own cluster, and on a new machine.
. tests/lib/quorum.sh

file=$work/backup key=$work/key
public=$(ployzctl backup key "$key" 2>/dev/null)

# A deploy fails if agentd cannot open the secret.
manifest_next() {
	number=$((number + 1))
	{
		web_manifest shop 2 "w$number"
		echo "    placement: {machines: [$host]}"
		echo '    env: {PASSWORD: {secret: db}}'
	} >"$1"
}
result() {
	case_result "$version: $1" "$work/must.out"
}
printed() {
	grep -Eq -e "$1" "$work/must.out" || wrong "no line matches $1: $(cat "$work/must.out")"
}
expect_revision() {
	read_head shop
	[ "$revision" = "$1" ] || wrong "the head has revision $revision instead of $1"
}
# mirrors_follow GENERATION: whether the four mirrors of each member have this generation and the store's last entry.
mirrors_follow() {
	on "$host" --json quorum show | perl -MJSON::PP -e '
		my $plan = decode_json(<STDIN>);
		my %last = map { $_->{stream} => $_->{sequence} } @{$plan->{streams}};
		my @current = grep { $_->{generation} == $ARGV[0] && $_->{sequence} == $last{$_->{stream}} }
			map { @{$_->{probe}{mirrors} // []} } @{$plan->{machines}};
		exit(@current != 4 * $ARGV[1])' "$1" "$(echo "$members" | wc -w)"
}
works_in() { # works_in GENERATION
	next_deploy "$host"
	expect_revision 2
	becomes_whole
	# If a reload of the store drops a mirror's request, nats-server repeats it after 40 s; meshd waits up to 50 s.
	within 70 mirrors_follow "$1" ||
		wrong "the mirrors do not follow generation $1: $(on "$host" --json quorum show; grep mirror "$lab"/m*/log/*.log)"
}

lab_store='' host=m3 store=m3 cluster_dir=$lab/m3
lab_start 3 --engine "$work/engine"
echo planted >"$work/value"
should_on m3 secret set shop/db --file "$work/value"
# Adds enough data for a snapshot and the records to have several chunks.
head -c 60000 /dev/urandom >"$work/large"
for name in a b c d e f; do
	should_on m3 secret set "shop/$name" --file "$work/large"
done
should_on m3 operator add former --cluster --file "$work/former.conf"
grep '^network' "$lab/m3/run/operator.conf" >>"$work/former.conf"
next_deploy m3

: >"$work/hold/shop.commit"
manifest_next "$work/held.yaml"
on m3 deploy -f "$work/held.yaml" >"$work/held.out" 2>&1 </dev/null &
deploying=$!
within 20 lease_is_held shop || wrong 'the deploy holds no lease'
should_on m2 backup "$file" --to "$public"
rm "$work/hold/shop.commit"
wait $deploying || wrong "the deploy fails: $(cat "$work/held.out")"
should_on m2 backup show "$file" --key "$key"
printed '^backup of cluster dev, generation 2, made on m2 '
printed '^bus = '
! grep -q 'ployz\.v1' "$file" || wrong 'the backup has plain text'
result 'a backup is made during a deploy'

ployzctl backup key "$work/other" >/dev/null 2>&1
head -c -1 "$file" >"$work/short"
perl -0777 -pe 'substr($_, 5000, 1) ^= "\1"' "$file" >"$work/altered"
refuses 6 'File exists' m2 backup "$file" --to "$public"
refuses 2 'not a public key' m2 backup "$file.2" --to "$(cat "$key")"
refuses 6 'no scope for every namespace' m3 --context "$work/former.conf" backup "$file.2" --to "$public"
[ -z "$(find "$work" -maxdepth 1 -name 'backup.*')" ] || wrong 'a backup that failed has left a file'
refuses 2 'the given key does not match' m2 restore "$file" --key "$work/other" --yes
refuses 2 'it is truncated' m2 restore "$work/short" --key "$key" --yes
refuses 2 'it is damaged' m2 restore "$work/altered" --key "$key" --yes
refuses 6 'it has a quorum' m2 restore "$file" --key "$key" --yes
result 'wrong keys, damaged files, a narrow scope and a store with a quorum are refused'

should_on m3 operator rm former
should_on m3 quorum set 1 --with m1
within 30 mirrors_follow 3 || wrong 'the mirrors do not follow the migration'
fault kill m1
members='m2 m3'
eventually m2 restore "$file" --key "$key" --yes
printed 'is newer than the backup'
expect_revision 1
refuses 6 'operator former does not exist' m3 --context "$work/former.conf" lease ls
should_on m3 machine rm m1 --force --yes
dismisses=yes
works_in 4
dismisses=
grep -q '^namespace shop ' "$work/dismissed" || wrong "the changes after the backup are not reported: $(cat "$work/dismissed")"
result 'a lost store is restored, the other machine follows, and a removed operator stays removed'

end_pid "$lab_pid" 60
rm -rf "$lab"
if ! newer=$(nats_version newer); then
	skip 'a backup is restored by a newer nats-server' 'there is no newer nats-server'
	newer=$oldest
fi
echo "$oldest" >"$work/version-m1"
host=m1 store=m1 cluster_dir=$lab/m1
lab_start 1 --engine "$work/engine"
generation=4
if [ "$version" != "$oldest" ]; then
	refuses 6 'made by a newer version; upgrade' m1 restore "$file" --key "$key" --yes
	result 'an older nats-server cannot take the backup'
	generation=5
fi
echo "$newer" >"$work/version-m1"
inside m1 kill "$(pid_of bus)" "$(pid_of store)"
within 30 eval 'on m1 quorum show >"$work/must.out" && grep -qF "$newer" "$work/must.out"' || wrong 'm1 is not upgraded'
refuses 2 'confirmation is required' m1 restore "$file" --key "$key"
: >"$work/hold/_cluster.decide"
on m1 restore "$file" --key "$key" --yes >"$work/held.out" 2>&1 </dev/null &
restoring=$!
within 30 grep -q 'failpoint decide' "$work/held.out" || wrong "the restore does not reach its decision: $(cat "$work/held.out")"
inside m1 kill -KILL "$(pid_of meshd)"
! wait $restoring || wrong 'the interrupted restore succeeds'
rm "$work/hold/_cluster.decide"
within 30 mirrors_follow 1 || wrong 'the empty store does not return'
result 'a restore that is interrupted before its decision changes nothing'

should_on m1 restore "$file" --key "$key" --yes
expect_revision 1
works_in $generation
should_on m1 backup "$file.2" --to "$public"
result 'a new machine takes the backup, and deploys with its secret'

refuses 6 'another cluster named dev, and this cluster is not empty' m1 restore "$file" --key "$key" --yes
result 'the backup of another cluster is refused'

done_testing
