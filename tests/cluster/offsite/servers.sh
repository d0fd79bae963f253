# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the test and its libraries set and use the variables
# Real servers for repositories, in the test's own network namespace. Sourced after tests/lib/apart.sh.
#
# Each function NAME_start takes the ADDRESS on which its server listens and the HOST by which clients know it. The
# clients' files are in $servers.

CONDA=$BUILD/conda/bin # see tests/setup/conda
servers=$ENGINE_TMPDIR/servers
mkdir "$servers"

random_word() {
	od -An -N16 -tx1 /dev/urandom | tr -d ' '
}

# Fails where micromamba is missing.
has_conda() {
	[ ! -x "$CONDA/weed" ] || return 0
	! command -v micromamba >/dev/null || bail "cannot find seaweedfs; run \`tests/setup/conda $BUILD/conda\`"
	return 1
}

# sftp_start ADDRESS HOST: sets $sftp to the URL of an empty directory, which $servers/sftp.key opens. A further call
# restarts the server with another key of its own.
sftp_start() {
	if [ -z "${sftp_pid-}" ]; then
		sftp_port=$(free_port)
		mkdir -p /run/sshd
		install -d -o 4242 "$servers/sftp"
		ssh-keygen -q -t ed25519 -N '' -f "$servers/sftp.key"
		printf '%s:*:%s::/:/bin/sh\n' root 0:0 backup 4242:4242 sshd 4243:4243 >"$servers/passwd"
		cat >"$servers/sshd.conf" <<-END
		ListenAddress $1:$sftp_port
		HostKey $servers/host.key
		AllowUsers backup
		AuthorizedKeysFile $servers/sftp.key.pub
		AuthenticationMethods publickey
		KexAlgorithms curve25519-sha256
		StrictModes no
		PidFile none
		DisableForwarding yes
		Subsystem sftp internal-sftp
		ForceCommand internal-sftp
		END
	else
		end_pid "$sftp_pid"
		rm "$servers/host.key"
	fi
	ssh-keygen -q -t ed25519 -N '' -f "$servers/host.key"
	start "$work/sshd.log" unshare --mount --propagation unchanged sh -ec '
		mount -n --bind "$1/passwd" /etc/passwd
		exec /usr/sbin/sshd -D -e -f "$1/sshd.conf"' sh "$servers"
	sftp_pid=$started sftp=sftp://backup@$2:$sftp_port/$servers/sftp
	within 30 grep -q 'Server listening' "$work/sshd.log" || bail "sshd does not start: $(cat "$work/sshd.log")"
}

# Writes the self-signed certificate $servers/tls.crt of a host, unless it exists.
tls_prepare() {
	[ -e "$servers/tls.crt" ] ||
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -addext "subjectAltName=DNS:$1" \
			-keyout "$servers/tls.key" -out "$servers/tls.crt" 2>"$work/openssl.log" || bail "$(cat "$work/openssl.log")"
}

# s3_start ADDRESS HOST: sets $s3 to the URL of a server without buckets, which $servers/s3.env with $s3_secret opens.
s3_start() {
	s3_port=$(free_port) s3_secret=$(random_word)/+
	tls_prepare "$2"
	mkdir "$servers/s3"
	printf 'AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n' plt-access "$s3_secret" >"$servers/s3.env"
	cat >"$servers/s3.json" <<-END
	{"identities": [{"name": "backup", "actions": ["Admin", "Read", "Write", "List"],
	  "credentials": [{"accessKey": "plt-access", "secretKey": "$s3_secret"}]}]}
	END
	start "$work/weed.log" env -C "$servers/s3" "$CONDA/weed" server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 \
		-master.telemetry=false -master.volumeSizeLimitMB=1024 -volume.max=100 -volume.port="$(free_port)" \
		-volume.preStopSeconds=0 -s3 -s3.ip.bind="$1" -s3.port="$s3_port" -s3.config="$servers/s3.json" \
		-s3.cert.file="$servers/tls.crt" -s3.key.file="$servers/tls.key"
	s3_pid=$started s3=s3:https://$2:$s3_port
	within 120 listens "$1:$s3_port" || bail "seaweedfs does not start: $(tail -n 20 "$work/weed.log")"
}

# rest_start ADDRESS HOST [OPTION…]: sets $rest to the URL of an empty server, which $servers/rest.env with
# $rest_secret opens. The password has characters that a URL must escape.
rest_start() {
	rest_port=$(free_port) rest_secret=${rest_secret-$(random_word)}
	rest_address=$1:$rest_port rest=rest:https://$2:$rest_port
	tls_prepare "$2"
	shift 2
	printf "RESTIC_REST_USERNAME=backup\\nRESTIC_REST_PASSWORD='%s'\\n" "$rest_secret@:/%" >"$servers/rest.env"
	export RCLONE_USER=backup RCLONE_PASS="$rest_secret@:/%"
	start "$work/rclone.log" rclone serve restic --config /dev/null --addr "$rest_address" --cert "$servers/tls.crt" \
		--key "$servers/tls.key" "$@" "$servers/rest"
	unset RCLONE_USER RCLONE_PASS
	within 60 listens "$rest_address" || bail "rclone does not start: $(cat "$work/rclone.log")"
}

# credentials_of RECOVERY-FILE: prints each secret of the file on a line; of an ssh key, a line of its private part.
credentials_of() {
	jq -r '.password, .log_key, (.variables // {} | .AWS_SECRET_ACCESS_KEY, .RESTIC_REST_PASSWORD[:32]),
		(.ssh_key // "" | split("\n")[4]) | values' "$1"
}
