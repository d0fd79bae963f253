#!/bin/sh
# test: long, 136 s; needs: offsite clients
# Restores single volumes on two machines, of which one dies, and then the whole cluster on one machine that is too small
# for it, from a repository that has moved.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/offsite/faults.sh

MEMORY_MB=$(awk '/^MemTotal/ { print int($2 / 1024 * 0.55) }' /proc/meminfo)

deploy_text() { # deploy_text [OPTION]
	cat >"$work/manifest.yaml"
	ctl deploy -f "$work/manifest.yaml" --yes "$@" >"$work/out" 2>&1 || bail "$(cat "$work/out")"
}

# deploy_shop NAME [MOUNT]: web answers with NAME, and is not root. Only m2 has its image. Without MOUNT, it gives up
# an earlier one.
deploy_shop() {
	deploy_text --accept-hidden-data <<-END
	$(web_manifest shop 1 "$1")
	    user: '65534'
	    pull: never
	    env: {KEY: {secret: key}}
	    placement: {machines: [m2]}
	    mounts: [{volume: data, target: /data}, {volume: files, target: /files}, {volume: cache, target: /cache}${2-}]
	$(web_manifest side 1 side | sed '1,2d; s/web:/side:/; s/:v1$/:common/')
	    placement: {machines: [m1]}
	    mounts: [{volume: side, target: /data}]
	volumes: {data: {}, files: {}, cache: {backup: false}, side: {}, old: {}}
	END
}

deploy_small() { # deploy_small NAMESPACE KEY…
	small=$1
	shift
	deploy_text <<-END
	$(web_manifest "$small" 1 "$small" | sed 's/:v1$/:common/')
	$(printf '    %s\n' "$@")
	END
}

write_all() { # write_all LINE
	for name in data files cache; do
		append shop.test "$1" $name
	done
	append side.test "$1"
}

answers() { # answers HOST NAME
	[ "$(get "$1" / | head -n 1)" = "$2" ] || wrong "$1 does not answer with $2"
}

has_all() { # has_all DATA FILES SIDE
	has_lines shop.test "$1"
	has_lines shop.test "$2" files
	has_lines side.test "$3"
	answers shop.test second
}

ends_with() { # ends_with CODES ARGUMENT…
	codes=$1
	shift
	ctl "$@" >"$work/out" 2>&1 </dev/null
	code=$?
	case " $codes " in *" $code "*) ;; *) wrong "$* ends with $code: $(cat "$work/out")" ;; esac
}

step() { # step WORDS: prints the arguments of the command that doctor offers after these words.
	ctl doctor 2>&1 | sed -n "s/.*$1 with \`ployzctl \([^\`]*\)\`.*/\1/p"
}

follows() { # follows WORDS
	# shellcheck disable=SC2046 # the words of the command
	succeeds $(step "$1") --yes
	[ -z "$(step "$1")" ] || wrong "the problem stays: $(ctl doctor 2>&1)"
}

kill_restore() { # kill_restore VOLUME TARGET: kills the command while it reads that volume.
	arm " dump .*/shop.$1.tar" output 1024
	ctl_start "$out" offsite restore "$2" --yes
	reaches "$1" && strike runner
	release
	within "$RECOVERY_S" ctl deploy sweep shop || wrong 'the lease stays'
}

interrupt() {
	kill -INT "$(cat "$out.pid")"
	ends
	cp "$out" "$work/out"
}

repeats_detached() { # repeats_detached TARGET
	append shop.test discarded
	relay_start
	arm_request 'leased\.recover'
	ctl_start "$out" "$relayed" offsite restore "$1" --yes
	reaches deploy
	enter_deploy
	interrupt
	said 'will still replace the data.*deploy attach.*deploy cancel.*only if that deploy fails'
	! grep -q 'which continues' "$out" || wrong 'it advises a repetition'
	release
	relay_end
	succeeds deploy attach "$(sed -n 's/.*deploy cancel \([^`]*\)`.*/\1/p' "$out")"
	append shop.test kept
	succeeds offsite restore "$1" --yes
	said 'only cleans up'
	has_lines shop.test 'a kept'
	! has_download || wrong 'a download stays'
	case_result "the repetition of a detached restore of $1 keeps the later writes" "$out"
}

has_download() {
	ctl volume ls shop 2>&1 | grep -q offsite-
}

reads_no_part() {
	! grep ' dump .*\.tar' "$traps/calls" >"$work/calls" || wrong "it reads $(cat "$work/calls")"
}

repository_make
cluster_new first
engine_on m2 engine_image "$image:v1" && engine_on m1 engine_image "$image:common" || bail 'the machines take no image'
echo first | ctl secret set shop/key >"$work/out" 2>&1 || bail "$(cat "$work/out")"
deploy_shop first ', {volume: old, target: /old}'
succeeds ns policy blog ports=999
succeeds ns policy wiki ports=999
deploy_small blog "resources: {memory: ${MEMORY_MB}M}" 'publish: [{port: http, host_port: 999}]' 'placement: {machines: [m1]}'
deploy_small mail "resources: {memory: ${MEMORY_MB}M}"
deploy_small wiki 'publish: [{port: http, host_port: 999}]'
write_all a
append shop.test a old
address=sftp://root@$SERVER:$sshd_port
echo "RESTIC_PASSWORD=$PASSWORD" >"$work/variables"
succeeds offsite set "$address/$repository" --ssh-key "$ssh_dir/user" --env-file "$work/variables" --recovery-file "$recovery" \
	--keep last=5 --cron '0 0 29 2 *'
succeeds offsite backup
[ -z "$problems" ] || bail "$problems"

# --- interrupts

: >"$PLOYZ_FAILPOINT/shop.adopt"
ctl_start "$out" offsite restore shop/data --yes
reaches import
interrupt
said 'cancelled deploy'
release
succeeds deploy sweep shop --wait 30s
case_result 'an interrupt cancels the import, and frees the lease' "$out"

repeats_detached shop/data
repeats_detached shop
succeeds offsite restore shop --yes
has_lines shop.test a
case_result 'after the clean-up, the command restores again' "$work/out"

# --- healthy volumes

echo second | ctl secret set shop/key >"$work/out" 2>&1 || bail "$(cat "$work/out")"
deploy_shop second
write_all b
is_refused 1 'no backup has it' offsite restore shop/none --yes
said 'saved volumes: shop/data'
is_refused 1 'backup: false`, and keeps its data' offsite restore shop/cache --yes
is_refused 2 'not a namespace' offsite restore dev.recovery
said 'with --from'
is_refused 1 'none is unfinished' offsite restore shop --abandon --yes
kill_restore files shop
has_download || wrong 'the first volume has not arrived'
follows 'keep the present data and give it up'
! has_download || wrong 'a download stays'
has_all 'a b' 'a b' 'a b'
case_result 'a restore that was killed is a problem until it is given up'

ctl ns manifest shop >"$work/before"
kill_restore data shop/data
follows 'finish it'
has_all a 'a b' 'a b'
has_lines shop.test 'a b' cache
ctl ns manifest shop | diff "$work/before" - >"$work/out" || wrong 'the manifest has changed'
[ "$(ctl exec shop/web -- env </dev/null | grep KEY)" = KEY=second ] || wrong 'the secret has changed'
! has_download || wrong 'a download stays'
case_result 'the printed step finishes the restore of one volume, and nothing else goes back' "$work/out"

# --- lost volumes

power_cut m2
within "$RECOVERY_S" ctl offsite restore shop/data --dry-run || wrong 'no plan accepts the loss of m2'
ctl offsite backup >"$out" 2>&1
time=$(ctl --json offsite ls | jq -r 'select(.backup == 2).time')
[ -n "$time" ] || bail "there is no second backup: $(cat "$out")"
append side.test c
engine_on m1 engine_image_rm "$image:v1"
: >"$traps/calls"
ends_with 2 offsite restore shop/data
said 'volume cache starts empty on machine m1.*service web is placed on machine m1'
reads_no_part
ends_with '0 7' offsite restore shop/data --yes
said 'loading image'
has_all a a 'a b c'
append shop.test new cache
has_lines shop.test new cache
case_result 'the volumes of a service leave a dead member together, and one starts empty' "$work/out"

append shop.test c
succeeds machine rm --force m2 --yes
succeeds offsite restore shop/old --yes
[ "$(ctl volume export shop/old 2>"$out" | tar -xO ./journal | xargs)" = a ] || wrong "the volume lacks its data: $(cat "$out")"
[ -n "$(live_copy shop/old)" ] || wrong "the volume is not live: $(ctl volume ls shop -o wide 2>&1)"
has_all 'a c' a 'a b c'
case_result 'a volume that no service mounts returns after the removal of its machine' "$work/out"

# --- a smaller cluster

succeeds offsite set "$address/$repository" --recovery-file "$recovery" --keep all
end_pid "$lab_pid" 60
lab=$ENGINE_TMPDIR/second cluster_dir=$ENGINE_TMPDIR/second/m1
lab_start 1
within 60 all_answer || bail "the machine does not answer: $(cat "$work/answer")"
gateway=$(address m1):80
mv "$repository" "$storage/moved"
ssh-keygen -q -t ed25519 -N '' -f "$work/revoked"
jq --rawfile key "$work/revoked" --rawfile public "$work/revoked.pub" \
	'.ssh_key = $key | .known_hosts |= split(" ")[0] + " " + $public' "$recovery" >"$work/old.recovery"
set -- --from "$work/old.recovery" --repository "$address/$storage/moved"
ends_with 6 offsite ls "$@" --accept-host-key
ends_with 6 offsite ls "$@" --ssh-key "$ssh_dir/user"
set -- "$@" --ssh-key "$ssh_dir/user" --accept-host-key --at "$time"
: >"$traps/calls"
ends_with 6 offsite restore "$@" --dry-run
said 'namespace mail: .*service web no longer reserves .* of memory.*namespace shop: '
said 'volume data comes from its own last backup, 1 of'
said 'cannot restore namespace wiki: .*host port 999/tcp is taken by blog/web'
reads_no_part
succeeds status
case_result 'the plan adapts or names what does not fit, before any download' "$work/out"

ends_with 6 offsite restore "$@" --yes
has_all a a 'a b'
answers mail.test mail
ctl doctor 2>&1 | grep -q 'schedule offsite is paused' || wrong 'doctor does not note the paused backups'
deploy_small blog
deploy_small later
follows 'running, finish it'
answers wiki.test wiki
case_result 'the other namespaces are restored, and the step adds the last one to a cluster in use' "$work/out"

succeeds offsite ls
succeeds --json offsite set "$address/$storage/moved" --recovery-file "$work/new.recovery"
said '"keep": ?"all"'
case_result 'the cluster has the new credentials, and the newest rules of retention'
done_testing
