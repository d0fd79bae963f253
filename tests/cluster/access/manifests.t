#!/bin/sh
# test: long, 20 s
# On two machines with the fake engine, a key for `blog` gets no value and no file of `shop` from any verb, and its
# reports work, also without the store. The keys that may read or branch `shop` get them.
# shellcheck disable=SC2154 # the libraries set the variables
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

need_wireguard
apart "$0"
lab_start 2 --engine fake

key() { # key NAME VERB…
	key_file=$work/$1.conf
	shift
	ployzctl --context "$key_file" "$@"
}
manifest() { # manifest NAMESPACE VERSION: writes $work/app.yaml.
	cat >"$work/app.yaml" <<-END
	namespace: $1
	services:
	  web:
	    image: "web:$2"
	    stop_grace: 0s
	    ready: {running: 100ms}
	    command: [serve, canary-$1-$2]
	    env: {PASSWORD: canary-$1-$2}
	    files: {/etc/app.conf: canary-$1-$2}
	    labels: {token: canary-$1-$2}
	    pre_deploy: {command: [/migrate, canary-$1-$2]}
	END
}

must on m2 operator add ci --namespaces blog,copy --file "$work/ci.conf"
must on m2 operator add reader --read-only --namespaces shop --file "$work/reader.conf"
must on m2 operator add brancher --namespaces 'pr-*' --branch-from shop --file "$work/brancher.conf"
for release in 1 2; do
	manifest blog $release
	ok "the key deploys release $release of its namespace" key ci deploy -f "$work/app.yaml"
	manifest shop $release
	must on m1 deploy -f "$work/app.yaml"
done

for words in 'status -v' doctor describe risk 'ps shop' events 'ns ls' 'ns show shop' 'ns history shop' 'deploy ls' 'volume ls' \
	'route ls' 'secret ls' 'store usage'; do
	# shellcheck disable=SC2086 # the words of a command
	run key ci --json $words
	is "$code $err$(echo "$out" | grep -o canary-shop)" '0 ' "\`$words\` works, and shows no value of the other namespace"
done
is "$(key ci ns history shop | tr -d 0-9)" "$(on m2 ns history shop | tr -d 0-9)" 'the history is complete'
for words in 'ns manifest shop' 'ns manifest shop 1' 'diff shop 1' 'rollback shop --dry-run' 'scale shop/web=2 --dry-run' \
	'branch shop copy --dry-run' 'rebalance shop --dry-run' "plan -f $work/app.yaml"; do
	# shellcheck disable=SC2086 # the words of a command
	run key ci --json $words
	is "$(echo "$out$err" | grep -Eo 'canary|has no scope for namespace shop' | sort -u)" 'has no scope for namespace shop' \
		"\`${words% /*}\` is refused"
done

like "$(key ci ns manifest blog)" canary-blog-2 'the key reads its own manifest'
ok '  rolls back' key ci rollback blog --yes
ok '  scales' key ci scale blog/web=2
ok '  and rebalances' key ci rebalance blog
for name in reader brancher; do
	is "$(key $name diff shop 1)" "$(on m2 diff shop 1)" "$name: \`diff\` shows the values"
	is "$(key $name ns manifest shop)" "$(on m2 ns manifest shop)" "$name: so does \`ns manifest\`"
done
manifest shop 3
is "$(key reader --json plan -f "$work/app.yaml" | jq -r .digest)" "$(on m2 --json plan -f "$work/app.yaml" | jq -r .digest)" \
	'a read-only key gets the digest of a plan'
ok 'a key branches the namespace' key brancher branch shop pr-1 --yes
like "$(key brancher ns manifest pr-1)" canary-shop-2 '  with its values'

must on m2 operator add shop --namespaces shop --file "$work/shop.conf"
ok 'a key for the source promotes the branch, of which it gets an outline' key shop promote pr-1 shop

must fault kill m1
like "$(key ci ns manifest blog 2>&1)" canary-blog-1 'without the store, the key reads its manifest from the mirror'
like "$(key ci ns manifest shop 2>&1)" 'has no scope for namespace shop' '  and not that of the other namespace'
is "$(key ci status 2>&1 | grep -i 'manifest\|violation')" '' '  and `status` reads all outlines'

done_testing
