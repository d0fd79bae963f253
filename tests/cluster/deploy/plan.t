#!/bin/sh
# test: long, 23 s; needs: clients
# Tests with the fake engine that plans name changed settings without secret values, and that a deploy asks before it
# replaces another project.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

need_wireguard
apart "$0"
lab_start 1 --engine fake

replies() { # replies ANSWER ARGUMENTS: runs ployzctl on a terminal.
	echo "$1" | script -qec "ployzctl --dir $cluster_dir $2" /dev/null
}

cat >"$work/app.yaml" <<'END'
namespace: app
volumes: {data: {}}
services:
  web:
    image: app:1
    replicas: 2
    stop_grace: 0s
    ports: {h: {port: 8080}}
    routes: [{http: {port: h, hosts: [app.test], allow: [192.0.2.0/24]}}]
  worker:
    image: app:1
    stop_grace: 0s
    command: [run, hunter1]
    env: {secret: hunter1}
    files: {/a: hunter1, /b: {text: hunter1, mode: "0400"}}
    labels: {users: hunter1}
END
ok 'the first deploy' on m1 deploy -f "$work/app.yaml"
sed 's/hunter1/hunter2/g; s/, allow: [^]]*.//; s/data: {}/data: {backup: false}/; s/^services:/reachable_from: all\n&/
	s/^    replicas: 2/&\n    pre_deploy: {command: [migrate, hunter2]}/' "$work/app.yaml" >"$work/next.yaml"
echo '  new: {image: "app:1", env: {A: hunter2}, reachable_from: [blog]}' >>"$work/next.yaml"
run on m1 plan -f "$work/next.yaml"
is "$(echo "$out" | sed -n '2,/^  web/p')" '  changed settings
    ~ services.web
        - routes[0].http.allow: ["192.0.2.0/24"]
        + pre_deploy.command: (hidden)
        + pre_deploy.timeout: 5m
    ~ services.worker
        ~ command
        ~ env.secret
        ~ files./a
        ~ files./b
        ~ labels.users
    + services.new (app:1)
        + env.A: (hidden)
        + reachable_from: ["blog"]
    ~ volumes.data
        + backup: false
    ~ namespace
        + reachable_from: all
  web' 'the plan names each change once'
unlike "$out" 'unchanged|hunter' 'it calls no service unchanged, and shows no password'
run on m1 --json plan -f "$work/next.yaml"
is "$(echo "$out" | jq -c '[.compared, .differences[-1]]')" '[true,{"part":"namespace","field":"reachable_from","to":"all"}]' \
	'JSON has the changes'
unlike "$out" hunter 'and no password'
run on m1 scale app/web=3
like "$err" '~ replicas: 2 to 3' 'scale names its change'
like "$err" '= 0 keep on m1: unchanged' 'and the other service is unchanged'
run on m1 rollback app
like "$err" '~ replicas: 3 to 2' 'so does a rollback'

# --- two projects in directories of the same name
for project in shop wiki; do
	mkdir -p "$work/$project/docker"
	echo "hunter-$project" >"$work/$project/docker/key"
	echo 'WORD=hunter1' >"$work/$project/docker/.env"
	cat >"$work/$project/docker/compose.yaml" <<-END
	services:
	  $project: {image: 'localhost/$project:1', stop_grace_period: 0s, secrets: [key], environment: {A: \$WORD, B: \$WORD}}
	secrets: {key: {file: key}}
	END
done
shop=$work/shop/docker/compose.yaml wiki=$work/wiki/docker/compose.yaml
state() {
	on m1 --json secret ls docker && on m1 ns history docker
}
ok 'the first project needs no answer' replies n "deploy -f $shop"
echo 'WORD=hunter2' >"$work/shop/docker/.env"
run on m1 plan -f "$shop"
like "$out" '~ env.A, env.B: version 1 of secret compose-env-shop to version 2 of' 'a changed secret is named'
unlike "$out" 'hunter|no `name`' 'without its value, or a warning'

before=$(state)
run replies y "deploy -f $wiki"
exits 6 'the second project is refused on a terminal'
like "$out" 'removes every service of namespace docker' 'with the reason'
run on m1 deploy -f "$wiki" --yes </dev/null
exits 6 'and in a script with --yes'
like "$err" '`ployzctl rollback docker --to 1 --accept-variables`.*--accept-hidden-data' 'which gets the option and the way back'
is "$(state)" "$before" 'no secret and no revision is stored'
unlike "$(on m1 plan -f "$wiki" --namespace docker)" 'no `name`' '--namespace is a choice'
sed '1i name: docker' "$wiki" >"$wiki.named"
run on m1 plan -f "$wiki.named"
exits 1 'a project with a name has a plan'
unlike "$out" 'no `name`' 'without the warning'

cp -r "$work/shop" "$work/blog"
run on m1 deploy -f "$work/blog/docker/compose.yaml" --yes </dev/null
like "$code $(echo "$err" | tail -n 1)" '^6 .*from another repository or directory.*write `name: docker`' 'a project with the same services is refused too'
mkdir "$work/laptop" && cp -r "$work/shop" "$work/laptop"
run on m1 plan -f "$work/laptop/shop/docker/compose.yaml"
exits 1 'but not a copy of the first one'

run on m1 --json deploy -f "$wiki" --accept-hidden-data </dev/null
exits 0 'that option deploys it'
ok 'the way back works without a question' replies n 'rollback docker --to 1 --accept-variables'
like "$(on m1 ps docker)" ' shop .* ready' 'the first project runs again'
ok 'the option needs no answer on a terminal' replies n "deploy -f $wiki --accept-hidden-data --accept-variables"
done_testing
