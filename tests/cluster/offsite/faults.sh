# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the test and its libraries set and use the variables
# The cluster and the repository of tests/cluster/offsite/faults.t, the points at which a command is held, and the faults.
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/faults.sh
. tests/cluster/volumes/verbs.sh
. tests/lib/sshd.sh

SERVER=10.98.0.1 # the machines reach it through their default route
RELAY_PORT=14222
PASSWORD=faults
BALLAST_KB=768
HELD_BYTES=262144
image=shop
storage=$work/storage
repository=$storage/repository
recovery=$work/recovery
traps=$work/traps
out=$work/command.out
real_restic=$(command -v restic) || bail 'restic is not installed'
export XDG_CACHE_HOME="$work/cache"

# --- the repository: SFTP, on a file system that can be filled

by_hand() { # by_hand ARGUMENT…
	RESTIC_PASSWORD=$PASSWORD "$real_restic" --no-cache -r "$repository" "$@"
}

unhex() {
	printf %s "$1" | tr a-f A-F | basenc --base16 -d
}

# Replaces the repository's key by one whose scrypt parameters are minimal; restic's own costs each call half a second.
# A key file has the master key under AES-256-CTR and Poly1305-AES, with the three keys that scrypt derives.
cheapen_key() {
	salt=$(openssl rand -hex 64) nonce=$(openssl rand -hex 16)
	derived=$(openssl kdf -keylen 64 -kdfopt "pass:$PASSWORD" -kdfopt "hexsalt:$salt" -kdfopt n:2 -kdfopt r:1 -kdfopt p:1 \
		SCRYPT | tr -d ':\n')
	by_hand cat --quiet masterkey |
		openssl enc -aes-256-ctr -K "$(echo "$derived" | cut -c 1-64)" -iv "$nonce" >"$work/sealed"
	pad=$(unhex "$nonce" | openssl enc -aes-128-ecb -nopad -K "$(echo "$derived" | cut -c 65-96)" | basenc --base16)
	data=$({
		unhex "$nonce"
		cat "$work/sealed"
		openssl mac -binary -macopt "hexkey:$(echo "$derived" | cut -c 97-128)$pad" -in "$work/sealed" POLY1305
	} | base64 -w 0)
	printf '{"kdf":"scrypt","N":2,"r":1,"p":1,"salt":"%s","data":"%s"}' "$(unhex "$salt" | base64 -w 0)" "$data" >"$work/key"
	rm "$repository"/keys/*
	mv "$work/key" "$repository/keys/$(sha256sum <"$work/key" | cut -d ' ' -f 1)"
}

server_start() {
	sshd_start storage "$work/server.conf" "$SERVER"
}

repository_make() {
	mkdir "$storage" "$traps" "$work/wrapped" "$work/elsewhere"
	mount -t tmpfs -o size=128m tmpfs "$storage" && ip address add "$SERVER/32" dev lo || bail 'cannot set the server up'
	at_end "umount -l $storage"
	by_hand init >"$work/out" 2>&1 && cheapen_key && by_hand cat config >"$work/out" 2>&1 || bail "$(cat "$work/out")"
	ssh_prepare
	echo 'network = /proc/self/ns/net' >"$work/server.conf"
	server_start
	printf '#!/bin/sh\nexec perl %s %s %s "$@"\n' "$PWD/tests/cluster/offsite/faults-restic.pl" "$traps" "$real_restic" \
		>"$work/wrapped/restic"
	cat >"$work/elsewhere/ployzctl" <<-END
	#!/bin/sh
	exec unshare --uts sh -c 'echo elsewhere >/proc/sys/kernel/hostname && exec "\$@"' sh "$BUILD/bin/ployzctl" "\$@"
	END
	chmod 755 "$work/wrapped/restic" "$work/elsewhere/ployzctl"
	PATH=$work/wrapped:$PATH
}

repository_fill() {
	! cat /dev/zero >"$storage/filler" 2>/dev/null || bail 'cannot fill the repository'
}

repository_free() {
	rm -f "$storage/filler"
}

files_in() { # files_in DIRECTORY: prints the names in that part of the repository, other than temporary ones.
	find "$repository/$1" -type f ! -name '*-*' -printf '%f\n' | sort
}

# --- the cluster: m1 has the store and receives the commands; m2 has the volumes and the image

cluster_new() { # cluster_new NAME
	[ -z "${lab_pid-}" ] || end_pid "$lab_pid" 60
	lab=$ENGINE_TMPDIR/$1
	cluster_dir=$lab/m1
	disks_make m2
	lab_start 2
	within 60 all_answer || bail "machines do not answer: $(cat "$work/answer")"
	gateway=$(address m1):80
}

engine_on() { # engine_on MACHINE FUNCTION ARGUMENT…
	(DOCKER_HOST=unix://$lab/$1/run/docker.sock && shift && "$@")
}

manifest() { # manifest NAMESPACE MACHINE VERSION: the service answers with its version, and v1 has secrets.
	web_manifest "$1" 1 "$3" | sed "s/:v1\$/:$3/; s/200ms/1s/"
	[ "$1/$3" != shop/v1 ] || echo '    env: {KEY: {secret: key}, TOKEN: {secret: token}}'
	cat <<-END
	    pull: never
	    restart: always
	    placement: {machines: [$2]}
	    mounts: [{volume: data, target: /data}, {volume: files, target: /files}]
	volumes: {data: {}, files: {}}
	END
}

deploys() { # deploys NAMESPACE MACHINE VERSION
	engine_on "$2" engine_image "$image:$3" || bail "$2 takes no image"
	manifest "$@" >"$work/manifest.yaml"
	succeeds deploy -f "$work/manifest.yaml"
}

live_copy() { # live_copy NAMESPACE/VOLUME: prints MACHINE/COPY.
	ctl volume ls "${1%/*}" -o wide 2>&1 | awk -v volume="$1" '$1 == volume && $3 == "live" { print $2 "/" $NF }'
}

shop_make() {
	for name in key token; do
		echo "the-$name" | ctl secret set "shop/$name" >"$work/out" 2>&1 || bail "$(cat "$work/out")"
	done
	deploys shop m2 v1
	head -c "${BALLAST_KB}K" /dev/urandom >"$work/ballast"
	for name in data files; do
		dd if="$work/ballast" of="$(data_dir "$(live_copy "shop/$name")")/ballast" conv=fsync bs=1M status=none ||
			bail 'cannot write the ballast'
	done
	echo "RESTIC_PASSWORD=$PASSWORD" >"$work/variables"
	succeeds offsite set "sftp://root@$SERVER:$sshd_port/$repository" --ssh-key "$ssh_dir/user" --env-file "$work/variables" \
		--recovery-file "$recovery" --keep last=1 --cron '0 0 29 2 *'
}

# --- holding a command

# relay_start: starts a relay before m1's bus, for the commands that get the option $relayed.
relay_start() {
	relayed=--bus=nats://127.0.0.1:$RELAY_PORT
	[ -p "$work/tell" ] || mkfifo "$work/tell"
	start "$work/relay.log" nsenter -t "$(boot_pid m1)" -n sh -c 'exec perl tests/lib/relay-nats.pl "$1" "$2" <>"$3"' sh \
		"$RELAY_PORT" "$(sed -n 's/^bus = .*://p' "$lab/m1/run/operator.conf")" "$work/tell"
	relay_pid=$started
	within 30 grep -q ready "$work/relay.log" || bail "the relay does not start: $(cat "$work/relay.log")"
}

arm() { # arm CALL POINT COUNT: see tests/cluster/offsite/faults-restic.pl.
	printf '%s\n' "$@" >"$traps/armed"
}

arm_request() { # arm_request PATTERN: needs the relay.
	echo "keep 1 $1" >"$work/tell"
	within 30 grep -q 'done' "$work/relay.log" || bail 'the relay takes no command'
}

is_held() {
	[ -s "$traps/held" ] || grep -q 'waiting before phase' "$out" || grep -sq '^kept ' "$work/relay.log"
}

has_stopped() {
	is_held || ctl_ended "$out"
}

reaches() { # reaches STEP
	within "$RECOVERY_S" has_stopped
	is_held || wrong "the command does not reach the step $1"
	is_held
}

# The imports of the volumes pass the same failpoints, so this one is set only when the deploy is requested.
enter_deploy() {
	: >"$PLOYZ_FAILPOINT/shop.start"
	echo go >"$work/tell"
	within "$RECOVERY_S" held start "$out" || wrong 'the deploy does not reach its start'
}

release() {
	rm -f "$traps/armed" "$traps/held" "$PLOYZ_FAILPOINT"/*
	[ -z "${relay_pid-}" ] || echo go >"$work/tell"
}

relay_end() {
	end_pid "$relay_pid"
	rm "$work/relay.log"
	relay_pid=
}

ends() {
	within "$RECOVERY_S" ctl_ended "$out" && return
	wrong "the command has not ended after $RECOVERY_S s"
	kill_client
	within 30 ctl_ended "$out"
}

# --- faults

signal_restic() { # signal_restic SIGNAL
	read -r restic_host restic_pid <"$traps/held"
	case $restic_host in
	m[12]) inside "$restic_host" kill "-$1" "$restic_pid" ;;
	*) kill "-$1" "$restic_pid" ;;
	esac
}

restic_has_ended() {
	! signal_restic 0 2>/dev/null
}

strike() { # strike FAULT
	case $1 in
	restic) signal_restic KILL ;;
	runner) kill_client && within 30 ctl_ended "$out" ;;
	machine) power_cut m2 ;;
	agentd | timerd) kill_program m2 "$1" ;;
	cut)
		sessions=$(descendants "$sshd_pid")
		# shellcheck disable=SC2086 # a list of pids, of which some may have ended meanwhile
		kill -KILL "$sshd_pid" && { kill -KILL $sessions 2>/dev/null || true; }
		;;
	silence)
		nft "add table inet silence; add chain inet silence in { type filter hook input priority 0; };
			add rule inet silence in ip daddr $SERVER drop"
		;;
	full) repository_fill ;;
	disk) disk_fill m2 ;;
	esac || wrong "cannot inject the fault $1"
}

mend() { # mend FAULT
	case $1 in
	machine) fault start m2 ;;
	cut) server_start ;;
	silence) nft delete table inet silence ;;
	full) repository_free ;;
	disk) disk_free m2 ;;
	esac
	case $1 in
	machine | agentd | timerd)
		within "$RECOVERY_S" is_back || bail "m2 does not return after the fault $1: $(cat "$work/answer")"
		;;
	esac
}

is_back() {
	all_answer && ctl status >"$work/answer" 2>&1
	! grep -Eq 'unreachable|not answer|not running|engine' "$work/answer" && all_answer || { sleep 1 && false; }
}
