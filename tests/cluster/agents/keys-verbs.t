#!/bin/sh
# test: long, 86 s; needs: agents clients
# Runs every verb with each kind of narrow key against the namespace `shop` and the cluster. Nothing changes.
# shellcheck disable=SC2154 # the libraries set the variables
. tests/cluster/agents/keys.sh

deploy=$(ctl --json deploy ls shop | sed -n '1s/.*"deploy":"\([a-z0-9]*\)".*/\1/p')
name=$(ctl --json machine ls | sed -n 's/.*"name":"\([^"]*\)".*/\1/p')
must ctl branch shop shop-test --yes
must ctl registry login shop/127.0.0.1:9 -u shop -f "$work/value"
must ctl region set far compute
must ctl alert add ops --webhook http://127.0.0.1:9/hook
must ctl backup key "$work/backup.key"
public=$(ployzctl backup key "$work/other.key" | grep -Eo '[^ ]{40,}' | tail -n 1)
must ctl backup "$work/backup" --to "$public"
ctl volume export shop/data >"$work/data.tar" 2>"$work/must" || bail "$(cat "$work/must")"
export XDG_CONFIG_HOME="$work/config"

# A row has the keys for which the command works, the verb, and its arguments. For the other keys, a daemon refuses it.
# `unfit` means that ployzctl refuses the command, or finds nothing to do, before it requests a change.
# tests/tree/lists.t checks that no verb is missing.
cat >"$work/decisions" <<END
all status -v
all doctor
all risk
all describe
all ps shop
reader top shop --once
all metrics
reader logs shop
all events shop
reader plan -f $work/next.yaml
- deploy -f $work/next.yaml
- rollback shop
- restart shop
- scale shop/web=0
- exec shop/web -- rm /data/file
- run shop/web -- rm /data/file
- cp $work/value shop/web:/data/file
- cp shop/web:/data/file $work/file
- port-forward shop/web 8080
all ns-ls
all ns-show shop
all ns-history shop
reader,brancher ns-manifest shop
all ns-policy shop
- ns-policy shop instances=1
- ns-rm shop --volumes --yes
reader,brancher diff shop 1
all deploy-ls
all deploy-show $deploy
- deploy-attach $deploy
unfit deploy-cancel $deploy
- deploy-sweep shop
all lease-ls
all lease-show shop
unfit lease-break shop --yes
- secret-set shop/password -f $work/value
all secret-ls
unfit secret-seal
- secret-rm shop/password --yes
- registry-login shop/127.0.0.1:9 -u other -f $work/value
- registry-logout shop/127.0.0.1:9
all registry-ls
reader image-ls
unfit image-prune --keep 1 --yes
unfit image-push $image:v2
all route-ls
all route-trace http://shop.test/
- route-pause shop
- route-resume shop
all route-trust
- route-trust 192.0.2.0/24
- acme-set --email a@example.test --directory https://127.0.0.1:9/
all cert-ls
unfit cert-renew shop.test
pattern,brancher cert-ca
- cert-rotate --yes
all dns-query web --as shop
all volume-ls
all volume-show shop/data
- volume-snapshot shop/data --name more
- volume-restore shop/data before --yes
unfit volume-standby shop/data
unfit volume-accept shop/data --yes
- volume-export shop/data
- volume-import shop/more -f $work/data.tar
- volume-adopt shop/more --on $name --from other
- volume-prune shop --yes
- volume-rm shop/data before --yes
- migrate shop/web --to $name --yes
- branch shop other --yes
- promote shop-test shop
all machine-ls
all machine-inspect $name
all machine-rtt
- machine-label $name a=b
- machine-rename $name other
unfit machine-endpoint $name 127.0.0.1
- machine-drain $name --yes --no-move
- machine-standby $name
- machine-activate $name
unfit machine-rm $name --force --yes
unfit machine-add root@127.0.0.1
- machine-invite
unfit rebalance shop
unfit heal
unfit failover $name --yes
unfit protect --yes
all region-ls
- region-set far disabled
- region-rm far
all upgrade-plan
unfit upgrade-run
- operator-add reader --namespaces * --system --cluster
- operator-add more --read-only --file $work/more.conf
- operator-grant $name
all operator-ls
- operator-rm pattern
unfit operator-prune
- operator-rotate --yes
all token-ls
- token-rm abcdefghijkl
all quorum-show
all quorum-plan 1
unfit quorum-set 3
unfit quorum-replace $name
unfit quorum-step-down $name
all store-usage
- store-compact --keep 1 --yes
- store-accept --force --yes
- store-dismiss
unfit store-repair $name
unfit backup $work/stolen --to $public
unfit restore $work/backup --key $work/other.key --yes
unfit recover --yes
- schedule-add more --every 1h -- restart shop
all schedule-ls
reader schedule-show yearly
- schedule-run yearly
- schedule-pause yearly
- schedule-resume yearly
- schedule-rm yearly
- offsite-set $work/repository --recovery-file $work/recovery
unfit offsite-backup
unfit offsite-ls
unfit offsite-choose --yes
unfit offsite-verify
unfit offsite-restore --yes
- alert-add more --webhook http://127.0.0.1:9/more
all alert-ls
- alert-test ops
- alert-rm ops
END

verdict() { # verdict KEY VERB ARGUMENT…
	verdict_key=$1 verdict_verb=$(echo "$2" | sed '/^port-forward$/!s/-/ /')
	shift 2
	# shellcheck disable=SC2086 # a verb may have two words
	run key "$verdict_key" $verdict_verb "$@"
	if [ "$code" -ne 0 ] && echo "$err" | grep -Eq 'may only read|has no scope for|lacks a scope'; then
		echo refused
	elif [ "$code" -le 1 ] && ! echo "$err" | grep -q '^ployzctl: '; then
		echo works
	else
		echo "exit $code: $err"
	fi
}

within 90 is_settled || bail 'the cluster keeps changing'
set -f
for narrow in $KEYS; do
	while read -r allowed words; do
		# shellcheck disable=SC2086 # the words of a command
		got=$(verdict "$narrow" $words)
		case $allowed in
		unfit) unlike "$got" '^exit (70|124|1[3-9][0-9]):' "$narrow: \`$words\` ends" ;;
		all | *"$narrow"*) is "$got" works "$narrow: \`$words\` works" ;;
		*) is "$got" refused "$narrow: \`$words\` is refused" ;;
		esac
	done <"$work/decisions"
	unchanged "$narrow: the verbs have changed nothing"
done
is "$(ls "$work/file" "$work/stolen" "$work/more.conf" "$work/repository" 2>/dev/null)" '' 'no key has got data, a backup or another key'

done_testing
