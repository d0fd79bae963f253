#!/bin/sh
# test: long, 28 s; needs: clients
# The variables of a branch through deploys, rollbacks and a refresh, a rollback after a scale, and a complete removal.
# shellcheck disable=SC2154 # the libraries set the variables
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

# deploy_release NAMESPACE RELEASE [OPTION…]: like Redis, the cache writes to its image's VOLUME when it stops.
deploy_release() {
	cat >"$work/shop.yaml" <<-END
	namespace: $1
	services:
	  web:
	    image: $image:v1
	    env: {A: file, B: {secret: password}, RELEASE: "$2"}
	    ready: {running: 100ms}
	    stop_grace: 0s
	  cache:
	    image: $image:cache
	    command: [/bin/sh, -c, "trap 'echo saved >/data/dump; exit' TERM; sleep 999 & wait"]
	    ready: {running: 100ms}
	    mounts: [{volume: files, target: /files}]
	volumes: {files: {}}
	END
	shift 2
	ctl deploy -f "$work/shop.yaml" "$@"
}

values() { # values NS/SERVICE
	ctl exec "$1/0" -- /bin/sh -c 'echo "${A-unset}|${B-unset}|${RELEASE-unset}"'
}

volumes() {
	engine_api GET /volumes | jq -r '.Volumes[].Name' | sort
}

engine_start_own || bail "$engine_reason" # the test compares all volumes of the engine
# shellcheck disable=SC2119 # the default options
cluster_with_images
printf 'FROM %s\nVOLUME /data\n' "$image:v1" >"$work/Dockerfile"
must tar -C "$work" -cf "$work/context.tar" Dockerfile
must engine_api POST "/build?t=$image:cache" -H 'Content-Type: application/x-tar' --data-binary "@$work/context.tar"
at_end "engine_image_rm $image:cache"
echo sesame >"$work/value"
must ctl secret set shop/password -f "$work/value"
must deploy_release shop 1
must ctl exec shop/cache -- /bin/sh -c 'echo kept >/data/dump'
volumes_before=$(volumes)

# --- variables

run ctl branch shop pr --env typo/A=1 --yes
like "$code $err" "^2 .*has no service 'typo'" 'a variable of an unknown service is refused'
must ctl branch shop pr --env 'web/A=a, b=c' --env A=everywhere --env web/B= --yes
is "$(values pr/web)" 'a, b=c||1' "a service's own variable takes precedence, and one replaces a secret"
is "$(values pr/cache)" 'everywhere|unset|unset' 'another service gets only the general one'
must deploy_release shop 2 --namespace pr
is "$(values pr/web)" 'a, b=c||2' 'a deploy keeps them'
like "$(deploy_release shop 2 --namespace pr 2>&1)" 'nothing to change' 'its repetition changes nothing'
run deploy_release pr 3
like "$err" 'cannot change variable ' 'a deploy that would drop them is refused'
unlike "$out$err" everywhere 'its plan shows no value'
must ctl promote pr shop
is "$(values shop/web)" 'file|sesame|1' 'they do not reach the source'

# --- rollbacks

must ctl scale pr/web=2
for undone in 'a scale' 'that rollback'; do
	run ctl rollback pr
	like "$err" 'undoes only a scale' "the rollback of $undone says that it only scales"
	like "$(echo "$err" | tail -n 1)" '`ployzctl rollback pr --to 1`' 'it ends with the command for the previous release'
done
run ctl rollback pr --to 1
unlike "$err" 'only a scale' 'that command has no such note'
is "$(values pr/web)" 'a, b=c||1' 'it returns to that release, with the variables'

# --- removals

must ctl branch pr pr-child --env A=child --yes
is "$(values pr-child/web)" 'child||1' 'a branch of the branch replaces one variable, and inherits the other'
ok 'it is removed' ctl ns rm pr-child --volumes --yes
must ctl ns rm pr --yes
must deploy_release shop 2 --namespace pr --yes
is "$(values pr/web)" 'a, b=c||2' 'the variables outlast a removal of only the services'
must ctl ns rm pr --volumes --yes
must ctl branch shop pr --env B=new --yes
is "$(values pr/web)" 'a, b=c|new|1' 'a refreshed branch keeps those that are not set again'
run ctl rollback pr --to 1 --yes
like "$err" 'cannot change variable' 'a rollback to the values of the removed branch is refused'
must ctl ns rm pr --volumes --yes
must ctl branch shop pr --reset-env --yes
is "$(values pr/web)" 'file|sesame|1' '--reset-env leaves them out'
run ctl ns rm pr --volumes --yes
exits 0 'the branch is removed'
like "$out" 'deleted volume pr/image-.*VOLUME /data' 'with the data that its cache has saved at the end'
is "$(volumes)" "$volumes_before" 'exactly the volumes of the source are left'
done_testing
