#!/bin/sh
# test: long, 27 s; needs: clients
# An operator of one namespace tries to access other namespaces and the machine with ployzctl on a real cluster; the
# first operator succeeds with the same commands. tests/program/meshd/operator.t has the requests that ployzctl would not send.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/hostile.sh

cluster_with_images
for revision in older pay; do
	web_manifest pay 1 $revision >"$work/pay.yaml"
	run ctl deploy -f "$work/pay.yaml"
	exits 0 "a namespace, $revision"
done
printf 'hers\n' | ctl secret set pay/db >"$work/out" || bail 'no secret'
operator_make eve evil

# eve WHAT SCOPE ARGUMENT…: checks that operator eve is refused for lack of this scope.
eve() {
	eve_what=$1 eve_scope=$2
	shift 2
	log_mark
	run ployzctl --context "$work/eve.conf" "$@"
	refused_in_log "$eve_what" scope "refused [a-z.]* from operator eve: .* operator eve has no scope for $eve_scope"
}
manifest system 'mounts: [{bind: /, target: /host}]' >"$work/system.yaml"
printf 'mine\n' >"$work/value"

# tries COMMAND: calls COMMAND WHAT SCOPE ARGUMENT… for each action that needs another scope.
tries() {
	"$1" 'a deploy of namespace pay' 'namespace pay' deploy -f "$work/pay.yaml"
	"$1" 'the output of namespace pay' 'namespace pay' logs --tail 1 pay/web
	"$1" 'storing a secret of namespace pay' 'namespace pay' secret set pay/db --file "$work/value"
	"$1" 'removing a secret of namespace pay' 'namespace pay' secret rm pay/db --yes
	"$1" 'changing the limits of the own namespace' 'the cluster' ns policy evil instances=100000
	"$1" 'a deploy of namespace system' 'namespace system' deploy -f "$work/system.yaml"
	"$1" 'a rollback of namespace pay' 'namespace pay' rollback pay
	"$1" 'removing everything of namespace pay' 'namespace pay' ns rm pay --yes
}
before=$(containers pay)
tries eve
is "$(containers pay)" "$before" 'the other namespace is as it was'

# Every operator can read the store, and so can copy a sealed value into the operator's own namespace.
copied=$(as operator last PLOYZ_SECRETS ployz.v1.secret.sealed.pay.db | perl -MJSON::PP -e '
	my $secret = decode_json(join "", <STDIN>);
	my $version = $secret->{versions}[0];
	print encode_json({ namespace => "evil", name => "db", map { $_ => $version->{$_} } qw(version sealed recipients) })')
run as_operator eve leased.secret.set "$copied"
like "$out" '"ok"' 'a sealed value of another namespace is stored as one of the own'
manifest evil 'env: {PASSWORD: {secret: db}}' >"$work/evil.yaml"
log_mark
submit eve "$work/evil.yaml"
refused_in_log "opening another namespace's secret" 'associated data of a sealed value' \
	'deploy [a-z0-9]* of namespace evil by eve: failed: .*secret evil/db: it is damaged, or belongs to another secret or version'
printf 'own\n' | ctl secret set evil/db >"$work/out"
run ployzctl --context "$work/eve.conf" deploy -f "$work/evil.yaml"
exits 0 'a value of the own one is opened'

# first WHAT SCOPE ARGUMENT…
first() {
	first_what=$1
	shift 2
	run ctl "$@"
	exits 0 "the first operator: $first_what"
}
tries first

done_testing
