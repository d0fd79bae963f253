#!/bin/sh
# test: long, 63 s
# The release's ployzctl keeps working on a Compose project that this tree has deployed, and loses none of the keys that
# this tree has derived. The release's daemons get those keys too.
# shellcheck disable=SC2154 # the libraries set the variables
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/release/lab.sh

old() {
	env -C "$work/shop" "$RELEASE/build/bin/ployzctl" --dir "$dir" "$@"
}

new() {
	env -C "$work/shop" "$TESTED/bin/ployzctl" --dir "$dir" "$@"
}

derived_keys() { # derived_keys old|new
	"$1" --json ns manifest shop | grep -Eo '"(fail_fast|check_[a-z_]*|compose_networks|follow_addresses|overlap|sticky)"' | sort -u | xargs
}

# The placerd of the release reports the other place of the derived keys as a change.
changes() { # changes old|new
	"$1" plan 2>/dev/null | sed -n 's/^ *[-+~] //p' | xargs
}

branch_secrets() {
	new --json ns manifest staging | grep -o '"secret":"[^"]*"' | cut -d '"' -f 4
}

mkdir "$work/shop"
echo PASSWORD=one >"$work/shop/.env"
cat >"$work/shop/compose.yaml" <<'END'
services:
  web:
    image: any
    restart: always
    env_file: .env
    stop_grace_period: 1s
    healthcheck: {interval: 1s, retries: 7}
    labels:
      traefik.http.routers.web.rule: Host(`shop.test`)
      traefik.http.services.web.loadbalancer.server.port: 8080
      traefik.http.services.web.loadbalancer.sticky.cookie: true
END
KEYS='check_from_image check_interval check_retries fail_fast sticky'

lab_start 'the release starts' "$RELEASE/build" "$BUILD/nats"
ok 'it deploys the project' old deploy
is "$(changes new)" 'namespace derived keys: beside the manifest to in the manifest' \
	"with the release's daemons, this tree's client would only move the derived keys"
echo PASSWORD=two >"$work/shop/.env"
ok 'it deploys a change' new deploy
is "$(derived_keys old)" "$KEYS" "the release's daemons have got the derived keys"
is "$(changes old)" 'namespace derived keys: in the manifest to beside the manifest' "the release's client would only move them back"
echo '{"PASSWORD":"own"}' >"$work/own"
ok 'it stores the values of a branch' old secret set staging/compose-env-web -f "$work/own"
ok 'and creates that branch' old branch shop staging --to m1
lab_stop

lab_start 'this tree starts' "$TESTED"
printf '    expose: [8080]\n    depends_on: [db]\n  db: {image: any, restart: always, stop_grace_period: 1s}\n' >>"$work/shop/compose.yaml"
KEYS='check_from_image check_interval check_ports check_retries fail_fast follow_addresses overlap sticky'
ok 'it deploys the project, with a further service' new deploy
is "$(derived_keys new)" "$KEYS" 'the revision has the derived keys'
run new deploy --namespace staging
exits 0 "it deploys to the release's branch"
is "$(branch_secrets)" ployz-branch-env-web '  which keeps its values'
ok "the release's client deploys to the branch" old deploy --namespace staging
is "$(branch_secrets)" ployz-branch-env-web '  and does not replace its values'
ok '  it can scale the branch' old scale staging/web=2
ok '  and remove it' old ns rm staging --volumes --yes
while read -r command <&4; do
	# shellcheck disable=SC2086 # the words of the command
	ok "the release's \`$command\` works" old $command
	is "$(derived_keys new)" "$KEYS" '  and the derived keys stay'
done 4<<END
plan
deploy
ps shop
describe shop
logs shop/web
ns manifest shop
ns history shop
scale shop/web=2
restart shop/web
rollback shop --to 3 --yes
migrate shop/web --to m2
machine drain m2
END
ok "the release's \`status\` finds no problem" within 60 old status
ok 'this tree then finds no change' new plan
echo PASSWORD=three >"$work/shop/.env"
is "$(derived_keys old)" "$KEYS" 'the release reads the derived keys'
ok 'the release deploys a change' old deploy
is "$(derived_keys new)" "$KEYS" '  and derives the same keys'
echo 'networks: {default: {name: inner}}' >>"$work/shop/compose.yaml"
ok 'this tree deploys a network with its own name' new deploy
ok "the release's client scales the project" old scale shop/web=2
like "$(derived_keys new)" compose_networks '  and the name stays'

echo ann:sesame >"$work/passwords"
safeguards() {
	new --json ns show pr | jq -c '[.lineage.internal, .routes[0].options.auth.secret, .lineage.expires > $date]' --arg date "$1"
}
ok 'this tree makes a preview' new branch shop pr --host shop.test=pr.test --internal --auth "$work/passwords" --expire 1d --yes
date=$(new --json ns show pr | jq -r .lineage.expires)
sed -i 's/stop_grace_period: 1s$/stop_grace_period: 2s/' "$work/shop/compose.yaml"
ok "the release's client deploys to it" old deploy --namespace pr
is "$(safeguards "$date")" '[true,"branch-auth",true]' '  which keeps its isolation and its password, and moves its date'
ok "the release's client branches it" old branch pr second --host pr.test=second.test --yes
is "$(new --json ns show second | jq -c '[.lineage.internal, .lineage.auth]')" '[true,true]' '  with both safeguards'
done_testing
