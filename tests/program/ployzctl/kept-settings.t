#!/bin/sh
# test: gate, 31 s
# The arguments of builds, the passwords of routes and the variables of branches in later deploys, with the real daemons and
# the fake engine.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/apart.sh
apart "$0"

# says NAME REGEX ARGUMENT...: the expression is for the exit code and all output.
says() {
	name=$1 regex=$2
	shift 2
	run timeout 60 ployzctl "$@"
	like "$code $(cat "$work/run.out" "$work/run.err" | tr '\n' ' ')" "^$regex" "$name"
}

export PLOYZ_DIR="$cluster_dir" DOCKER_HOST="unix://$work/engine.sock"
start "$work/engine.log" engine "$work/engine.sock" "$work/engine.json" "$PWD/tests/lib/engine-link"
within 30 engine_answers "$DOCKER_HOST" || bail 'no engine'
cluster_start --name box
mkdir "$work/bin" "$work/app" && cd "$work/app" || bail 'no directory'

# --- builds; the id of an image depends only on the Dockerfile

cat >"$work/bin/docker" <<'END'
#!/bin/sh
for last; do :; done
case "$1 $last" in
tag*) echo "$last" >>../tags ;;
images*:new-*) echo "sha256:$(sha256sum <Dockerfile | cut -c1-64)" ;;
images*) ! grep -qxF "$last" ../tags || "$0" images :new- ;;
esac
END
chmod +x "$work/bin/docker"
ln -s docker "$work/bin/podman"
PATH=$work/bin:$PATH
project() { # project ARGUMENTS CONTENT
	echo "services: {web: {build: {context: ., args: {$1}}, x-ployz: {ready: {running: 100ms}}}}" >compose.yaml
	printf 'FROM scratch\nLABEL content=%s\n' "$2" >Dockerfile
}

project '' 1
says 'a build without arguments is deployed' '0 ' deploy
project 'V: a' 1
says 'without a hash, a plan cannot know' '0 .*a plan does not build' plan
says 'nothing restarts to record one' '0 .*nothing to change' deploy
project 'V: a' 2
says 'a new image has one in its name' '0 .*app/web--args0_[0-9a-f]{8}:' deploy
is "$(ployzctl --json ns show app | grep -c '"ship"')" 0 'which needs no feature'
project 'V: b' 3
says 'a plan sees another argument' '1 .*not-yet-built.*has other arguments' plan
says 'and so does a dry run' '. .*not-yet-built' deploy --dry-run
ok 'a branch is made' ployzctl branch app next --yes
ok 'it gets that build' ployzctl deploy --namespace next
ok 'it is promoted' ployzctl promote next app
: >../tags
says 'the hash has come with the image' '0 .*a plan does not build' plan
project 'V: b, UNUSED: c' 3
says 'an argument without an effect restarts nothing' '0 .*nothing to change' deploy --namespace next
says 'and is then no change in a plan' '0 ' plan --namespace next

# --- promote

echo 'URL=production' >.env
echo 'URL=staging' >../staging.env
project 'URL: "${URL}", GIT_SHA: "${GIT_SHA}"' 4
must env GIT_SHA=1234567 ployzctl deploy
project 'URL: "${URL}", GIT_SHA: "${GIT_SHA}", V: c' 5
must env GIT_SHA=89abcde ployzctl deploy --namespace next
says 'another commit and another written argument are promoted' '0 ' promote next app
project 'URL: "${URL}"' 6
must ployzctl deploy --namespace next --env-file ../staging.env
says "the branch's value is not" '6 .*service web has other build arguments than in app; .*`ployzctl deploy --namespace app`' \
	promote next app
is "$(ployzctl ns history app | grep -c promote)" 2 '  and nothing is deployed'
project 'URL: "${URL}"' 7
says '  the printed deploy builds it again' '0 .*building service web' deploy --namespace app

# --- passwords

printf '{namespace: site, services: {web: {image: "web:1", ready: {running: 100ms}, ports: {http: {port: 80}}, %s}}}\n' \
	'routes: [{http: {port: http, hosts: [site.test], auth: {secret: users}}}]' >site.yaml
passwords_are() { # passwords_are VERSION NAME
	is "$(ployzctl --json ns show site | jq '.routes[0].options.auth.version')" "$1" "$2"
}
printf 'ann:one\nbob:two\n' >users
must ployzctl secret set site/users -f users
must ployzctl deploy -f site.yaml
echo ann:one >users
must ployzctl secret set site/users -f users
must ployzctl restart site
passwords_are 1 'new passwords wait for a deploy'
must ployzctl deploy -f site.yaml
says 'a rollback of only the passwords changes nothing' '0 .*newest passwords.*nothing to change' rollback site
unlike "$err" 'scale' '  and is not taken for a scale'
sed -i 's/web:1/web:2/; s/secret: users/&, version: 1/' site.yaml
must ployzctl deploy -f site.yaml
passwords_are 2 'a manifest does not bring a removed user back'
says '  and its plan has no change' '0 ' plan -f site.yaml
must ployzctl rollback site --to 1
passwords_are 2 'nor does a rollback'
must ployzctl ns rm site --yes
must ployzctl rollback site --to 1
passwords_are 2 '  also from a revision without the route'

# --- variables

manifest() { # manifest NAMESPACE SERVICE
	echo "{namespace: $1, volumes: {d: {}}, services: {$2: {image: 'web:1', env: {DB: production},
	  mounts: [{volume: d, target: /d}], ready: {running: 100ms}}}}" | tr -d '\t' >m.yaml
}

manifest shop web
ok 'a source is deployed' ployzctl deploy -f m.yaml
ok 'its branch has a variable' ployzctl branch shop pr --volumes fresh --env web/DB=sandbox --yes
ok 'the services are removed' ployzctl ns rm pr --yes
manifest pr web
says 'a deploy without the variable is refused' '[1-9] .*cannot drop the variables.*--namespace pr' deploy -f m.yaml --yes
ok 'the step works' ployzctl deploy -f m.yaml --namespace pr --yes
says 'and keeps the value' '0 .*[ "]DB"?: "?sandbox' ns manifest pr

manifest pr api
says 'a renamed service is reported' '1 .*web/DB. of the branch has no effect.*branch shop pr --env DB=VALUE' plan -f m.yaml --namespace pr
ok 'the first step works' ployzctl ns rm pr --volumes --yes
says 'its name is refused' '6 .*it is a removed branch' plan -f m.yaml
says 'or else free, with a warning' '1 .*does not get the variables' plan -f m.yaml --not-a-copy
ok 'the second step works' ployzctl branch shop pr --volumes fresh --env DB=sandbox --yes
says 'and the third' '0 ' deploy -f m.yaml --namespace pr --yes
unlike "$err$(ployzctl ns manifest pr)" 'no effect|production' 'the renamed service has the variable'
done_testing
