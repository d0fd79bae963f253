# shellcheck shell=dash
# shellcheck disable=SC2154 # the libraries set the variables
# A cluster with the namespace `shop`, one key of each narrow kind, and a description of all that a key could change.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

# shellcheck disable=SC2034 # for the tests
KEYS='reader pattern brancher'

key() { # key NAME ARGUMENT…
	local name="$1"
	shift
	timeout 60 ployzctl --context "$work/$name.conf" "$@"
}

shop_manifest() { # shop_manifest NAME
	web_manifest shop 1 "$1"
	cat <<-END
	    env: {PASSWORD: {secret: password}}
	    mounts: [{volume: data, target: /data}]
	volumes: {data: {}}
	END
}

# The position of every stream, the engine's containers, images and volumes, and the data.
world() {
	for stream in $STREAMS; do
		[ "$stream" = PLOYZ_STATUS ] || echo "$stream $(stream_info "$stream" | grep -o '"last_seq":[0-9]*')"
	done
	# timerd writes the record of the alerts by itself.
	for kind in deploy schedule output offsite quorum; do
		echo "$kind $(as meshd request '$JS.ployz.API.STREAM.MSG.GET.PLOYZ_STATUS' \
			"{\"last_by_subj\":\"_R_.ployz.v1.status.$kind.>\"}" | grep -o '"seq":[0-9]*')"
	done
	# shellcheck disable=SC2046 # a list of ids
	life $(engine_containers ployz.namespace)
	engine_api GET '/images/json?all=1' | grep -o '"Id":"[^"]*"\|"RepoTags":[^]]*' | sort
	engine_api GET /volumes | grep -o '"Name":"[^"]*"' | sort
	ctl exec shop/web -- sh -c 'ls /data /tmp; cat /data/file'
}

# The facts of an instance may follow the command that has started it.
is_settled() {
	world >"$work/world" && sleep 2 && world | cmp -s - "$work/world"
}

unchanged() { # unchanged NAME
	is "$(world | diff "$work/world" -)" '' "$1"
}

# shellcheck disable=SC2119 # the default options
cluster_with_images
# shellcheck disable=SC2034 # the tests use it
machine=$(cat "$cluster_dir/etc/credentials/machine")
echo sesame >"$work/value"
shop_manifest one >"$work/shop.yaml"
shop_manifest two >"$work/next.yaml"
must ctl secret set shop/password -f "$work/value"
deploy "$work/next.yaml"
deploy "$work/shop.yaml"
must ctl exec shop/web -- sh -c 'echo earlier >/data/file'
must ctl volume snapshot shop/data --name before
must ctl exec shop/web -- sh -c 'echo records >/data/file'
must ctl schedule add yearly --cron @yearly -- volume snapshot shop
must ctl schedule run yearly
must ctl cert ca
must ctl operator add reader --read-only --file "$work/reader.conf"
must ctl operator add pattern --namespaces 'pr-*' --file "$work/pattern.conf"
must ctl operator add brancher --namespaces 'pr-*' --branch-from shop --file "$work/brancher.conf"
