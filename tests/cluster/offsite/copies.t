#!/bin/sh
# test: long, 60 s; needs: offsite clients
# Branches, restores under another name and drills are internal, and each next step that their errors print works.
# shellcheck disable=SC2016 # the messages have backquotes
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/cluster/volumes/verbs.sh

manifest() { # manifest NAME [MIGRATION]
	web_manifest shop 1 "$1" >"$work/shop.yaml"
	cat >>"$work/shop.yaml" <<-END
	    env: {TOKEN: {secret: token}, MODE: live}
	    mounts: [{volume: data, target: /data}]
	    pre_deploy: {command: [/bin/sh, -c, '${2:-true}']}
	volumes: {data: {}}
	END
}

# Only an internal namespace gets NXDOMAIN for the name of a service of another one.
is_open() {
	ctl exec "$1/web" -- /bin/sh -c 'nslookup -type=a web.other.ployz.internal.' </dev/null >/dev/null 2>&1
}
reaches() { is_open "$1" || wrong "$1 is internal"; }
is_internal() {
	succeeds exec "$1/web" -- /bin/true
	! is_open "$1" || wrong "$1 is not internal"
}

cluster_with_images --gateway-https "127.0.0.1:$(free_port)"
web_manifest other 1 other >"$work/other.yaml"
succeeds deploy -f "$work/other.yaml"
echo live | ctl secret set shop/token >/dev/null
manifest one
succeeds deploy -f "$work/shop.yaml"
append shop.test a
succeeds offsite set "$work/repository" --recovery-file "$work/shop.recovery" --cron '0 0 1 1 *'
succeeds offsite backup
reaches shop

succeeds branch shop pr --yes
is_internal pr
manifest two "nslookup pay.example.; nslookup -type=a web.other.ployz.internal."
exits_with 6 deploy -f "$work/shop.yaml" --namespace pr
said 'has looked up: pay.example; .*`ployzctl ns rm pr --volumes`, and then `ployzctl branch shop pr --allow-outside`'
succeeds ns rm pr --volumes --yes
is_refused 6 'it is a removed branch' deploy -f "$work/shop.yaml" --namespace pr
succeeds branch shop pr --allow-outside --yes
said 'pr reaches the outside with these secrets of shop: TOKEN '
succeeds deploy -f "$work/shop.yaml" --namespace pr
succeeds ns rm pr --volumes --yes
case_result 'a migration that needs the outside fails in a branch, until it has --allow-outside' "$work/out"

echo ada:sesame >"$work/passwords"
succeeds branch shop secure --host shop.test=secure.localhost --auth "$work/passwords" --yes
succeeds branch shop plain --host shop.test=plain.localhost --auth "$work/passwords" --no-tls --yes
is "$(ctl --json cert ls | jq -r '.. | .host? // empty')" secure.localhost 'a password brings a certificate, unless it is declined'
succeeds ns rm plain --volumes --yes
succeeds ns rm secure --volumes --yes

succeeds offsite restore shop --as old --yes
is_internal old
succeeds ns rm old --volumes --yes
succeeds offsite restore shop --as old --allow-outside --yes
said 'old reaches the outside with these secrets of shop: TOKEN '
reaches old
case_result 'a restore under another name is internal by default' "$work/out"

is_refused 6 'cannot isolate namespace shop: it has services' offsite restore shop --internal --yes
succeeds ns rm shop --volumes --yes
succeeds offsite restore shop --internal --yes
is_internal shop
has_lines shop.test a
append shop.test b
exits_with 6 deploy -f "$work/shop.yaml"
said '`ployzctl ns rm shop`, and then deploy it with --not-a-copy'
succeeds ns rm shop --yes
succeeds deploy -f "$work/shop.yaml" --not-a-copy
reaches shop
has_lines shop.test 'a b'
case_result 'a drill is internal, and becomes production with its data' "$work/out"
done_testing
