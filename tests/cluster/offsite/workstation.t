#!/bin/sh
# test: long, 116 s; needs: offsite clients
# Runs the off-site verbs through ssh from a workstation without restic, and counts the bytes that it carries.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/offsite/workstation.sh

VOLUME_KB=24576
CARRIED_MAX_KB=3072

carries_little() { # carries_little ARGUMENT…
	works "$@"
	[ "$took_kb" -gt 0 ] && [ "$took_kb" -le "$CARRIED_MAX_KB" ] || wrong "the workstation carries $took_kb KB"
	! grep -v '^m[12] ' "$traps/calls" >"$work/stray" || wrong "restic runs outside the cluster: $(cat "$work/stray")"
	cat "$traps/calls" "$work/out" >>"$work/shown"
}

has_run() { # has_run MACHINE PATTERN
	grep -q "^$1 .*$2" "$traps/calls" || wrong "$1 has not run restic for $2"
}

holds() { # holds ARGUMENT…: starts the command, and waits until it reaches the armed point.
	"$workstation/run" "$@" >"$out" 2>&1 </dev/null &
	client=$!
	end_later $client
	within 90 test -s "$traps/held" || bail "the command is not held: $(cat "$out")"
}

is_unleased() {
	! lease_is_held shop
}

repository_make
url=sftp://root@$SERVER:$sshd_port/$storage/new
cluster_new first
workstation_start first
deploys shop m2 v2
head -c "${VOLUME_KB}K" /dev/urandom | tee "$work/ballast" >"$(data_dir "$(live_copy shop/data)")/ballast"
# These make the catalogue larger than one piece of an order, and of an answer.
for name in a b; do
	openssl rand -hex 30000 | ctl secret set "shop/$name" >"$work/out" 2>&1 || bail "$(cat "$work/out")"
done

carries_little offsite set "$url" --ssh-key "$ssh_dir/user" --recovery-file "$recovery" --keep last=1 --cron '0 0 29 2 *'
jq -r .known_hosts "$recovery" | grep -qF "$(cut -d ' ' -f 2 "$ssh_dir/host.pub")" || wrong "the server's key is not stored"
case_result 'set creates a repository' "$work/out"
repository=$storage/new PASSWORD=$(jq -r .password "$recovery")
cheapen_key

carries_little offsite backup
has_run m2 filename=shop.data.tar
carries_little offsite backup
said 'removed 1 backup'
carries_little offsite ls --from "$recovery"
said ' complete '
carries_little offsite verify
said 'is intact'
case_result 'backup, ls and verify work' "$work/out"

arm ' dump .*/shop.data.tar' output "$HELD_BYTES"
holds offsite restore shop --yes
kill -INT $client
within 8 restic_has_ended || wrong 'restic runs until timerd misses the client'
release
within 60 is_unleased || wrong 'the import keeps its lease'
case_result 'an interrupt ends the download' "$out"

arm ' dump .*/shop.data.tar' output "$HELD_BYTES"
holds offsite verify
kill -KILL "$(ssh_of $client)"
within 30 restic_has_ended || wrong 'restic still runs'
release
case_result 'a lost connection ends the work' "$out"

# restic succeeds, with the archive of the other volume.
cp "$work/wrapped/restic" "$work/honest"
by_hand dump --path /shop.files.tar latest /shop.files.tar >"$work/other.tar" || bail 'cannot read the other volume'
sed -i "1a case \"\$*\" in *' dump '*/shop.data.tar) exec cat $work/other.tar ;; esac" "$work/wrapped/restic"
for verb in verify 'restore shop --yes'; do
	# shellcheck disable=SC2086 # the words of the command
	! "$workstation/run" offsite $verb >"$work/out" 2>&1 || wrong "$verb succeeds"
	said 'volume data .*its digest differs'
done
said 'use an earlier backup'
has_ballast shop
cp "$work/honest" "$work/wrapped/restic"
case_result 'other bytes than those of the backup are refused' "$work/out"

sed -i "1a case \"\$*\" in *filename=shop.files.tar*) exit 1 ;; esac" "$work/wrapped/restic"
! "$workstation/run" offsite backup >"$work/out" 2>&1 || wrong 'the backup succeeds'
! "$workstation/run" offsite verify >"$work/out" 2>&1 || wrong 'verify succeeds'
said 'shop/files: the last backup lacks it, but backup 2 has it intact'
cp "$work/honest" "$work/wrapped/restic"
carries_little offsite backup
case_result 'verify reads a volume that the last backup lacks from the one before' "$work/out"

cat "$lab"/m?/log/*.log >>"$work/shown" || bail 'cannot read the logs'
end_pid "$sshd_pid"
cluster_new second
workstation_start second
carries_little offsite restore --from "$recovery" --yes
has_run m2 ' dump .*/shop.data.tar'
has_run m2 ' dump .*image.tar'
has_ballast shop
within 30 answers shop.test / v2 || wrong 'the service does not answer'
case_result 'a new cluster is restored, and the machine of the service downloads its parts' "$work/out"

is "$(ctl --json deploy ls shop | jq -r .operator | sort -u)" "$(grep -rh '^operator = ' "$workstation" | cut -d ' ' -f 3)" \
	"every deploy is that of the workstation's operator"
is "$(grep -cF -e "$PASSWORD" -e "$(sed -n 5p "$ssh_dir/user")" "$work/shown")" 0 'no argument, output or log has a credential'

inside m2 ip route add prohibit "$SERVER" || bail 'cannot cut m2 off'
carries_little offsite restore shop/data --yes
said 'm2 gets its data over the mesh'
has_run m1 ' dump .*/shop.data.tar'
has_ballast shop
case_result 'another machine downloads for one that cannot reach the repository' "$work/out"

inside m1 ip route add prohibit "$SERVER" && nft insert rule inet workstation sent ip daddr "$SERVER" accept ||
	bail 'cannot change the routes'
ln -s "$real_restic" "$workstation/bin/"
works offsite ls
said 'restic runs on this computer.* complete '
case_result 'a workstation with restic reads a repository that only it reaches' "$work/out"

works volume export shop/data
ok 'the counter notices a volume that the workstation does carry' test "$took_kb" -ge "$VOLUME_KB"
done_testing
