#!/bin/sh
# test: long, 29 s; needs: agents clients
# `deploy --approved` runs the plan with that digest, or is refused with exit code 5 and changes nothing.
# shellcheck disable=SC2154 # the libraries set the variables
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

digest_of() {
	ctl plan "$@" 2>/dev/null | sed -n 's/^digest //p'
}

state() {
	for stream in PLOYZ_INTENT PLOYZ_SECRETS; do
		stream_info $stream | grep -o '"last_seq":[0-9]*'
	done
	# shellcheck disable=SC2046 # a list of ids
	life $(engine_containers ployz.namespace)
}

refused() { # refused NAME DIGEST ARGUMENT…
	refused_name=$1 refused_before=$(state) refused_digest=$2
	shift 2
	run ctl deploy --approved "$refused_digest" "$@"
	exits 5 "$refused_name"
	is "$(state)" "$refused_before" 'nothing has changed'
}

manifest() { # manifest FILE REPLICAS NAME
	{ web_manifest shop "$2" "$3" && echo '    env: {PASSWORD: {secret: password}}'; } >"$work/$1.yaml"
}

# shellcheck disable=SC2119 # the default options
cluster_with_images
for ns in shop other; do
	echo first | ctl secret set $ns/password >/dev/null 2>&1 || bail 'cannot store a secret'
done
manifest one 1 one
manifest two 1 two
manifest more 2 two

digest=$(digest_of -f "$work/one.yaml")
like "$digest" '^[0-9a-f]{48}$' 'a plan has a digest'
is "$(digest_of -f "$work/one.yaml")" "$digest" 'the same plan has the same digest'
is "$(ctl --json plan -f "$work/one.yaml" | jq -r .digest)" "$digest" 'the JSON has it too'
refused 'another manifest is refused' "$digest" -f "$work/two.yaml"
refused 'another namespace is refused' "$digest" -f "$work/one.yaml" --namespace other
ok 'the approved plan runs' ctl deploy -f "$work/one.yaml" --approved "$digest"
ok 'its service answers' answers shop.test / one
refused 'an approval cannot be used twice' "$digest" -f "$work/one.yaml"

digest=$(digest_of -f "$work/two.yaml")
ctl restart shop >/dev/null 2>&1 || bail 'cannot restart'
refused 'a commit since the plan ends the approval' "$digest" -f "$work/two.yaml"

digest=$(digest_of -f "$work/two.yaml")
engine_image "$image:v1" rebuilt || bail 'the engine takes no image'
refused 'so does another image under the same name' "$digest" -f "$work/two.yaml"

# --- leased compares its own plan

digest=$(digest_of -f "$work/more.yaml")
before=$(state)
json=$(ployzctl --json convert -f "$work/two.yaml" | sed 's/{"secret":"password"}/{"secret":"password","version":1}/')
as operator request "ployz.v1.$(cat "$cluster_dir/etc/credentials/machine").leased.deploy" \
	"{\"deploy\":\"abcdefghijkl\",\"manifest\":$json,\"approved\":\"$digest\"}" >/dev/null
run ctl deploy attach abcdefghijkl
like "$code $(echo "$err" | xargs)" '^5 .*nothing changed: cannot execute the approved plan' 'leased refuses a request with the digest of another plan'
is "$(state)" "$before" 'nothing has changed'

# --- images

sed "s,$image:v1,registry.test/app:2," "$work/two.yaml" >"$work/pulled.yaml"
like "$(ctl plan -f "$work/pulled.yaml")" 'must still get registry.test/app:2, so the digest covers only that name' \
	'the plan names an image whose content it cannot know'

mkdir "$work/project"
printf 'FROM scratch\nRUN false\n' >"$work/project/Dockerfile"
cat >"$work/project/compose.yaml" <<END
name: project
services: {web: {image: "$image:v2", build: ., environment: {PASSWORD: "\${PASSWORD}"}, stop_grace_period: 1s}}
END
set -- -f "$work/project/compose.yaml"
export PASSWORD=first
like "$(ctl plan "$@" 2>&1)" '^no digest, because the deploy builds images' 'a plan that needs a build has no digest'
refused 'a refused project stores no secret' "$digest" "$@"
ok 'with --no-build it has one, and the deploy builds nothing' ctl deploy "$@" --approved "$(digest_of "$@" --no-build)"
is "$(ctl exec project/web -- cat /etc/version)" v2 'the service runs the image that was there'

export PASSWORD=second
digest=$(digest_of "$@" --no-build)
export PASSWORD=third
refused 'a value that the deploy would store cannot change after the plan' "$digest" "$@"
like "$err" 'new values of these secrets: compose-' 'the refusal names its secret'
export PASSWORD=second
ok 'with the planned value, the deploy runs' ctl deploy "$@" --approved "$digest"
is "$(ctl exec project/web -- sh -c 'echo "$PASSWORD"')" second 'and the service has that value'

for options in '--approved abc' "--approved $digest --build" '--no-build --build'; do
	# shellcheck disable=SC2086 # a list of options
	run ctl deploy "$@" $options
	exits 2 "\`deploy $(echo "$options" | cut -c 1-20)\` is a usage error"
done

done_testing
