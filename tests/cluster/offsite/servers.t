#!/bin/sh
# test: long, 244 s; needs: clients offsite s3
# Tests each kind of server with Debian's restic and a newer one, on one machine: a backup and its way back, the
# retention, a lock that a killed restic has left, and what wrong credentials get.
# SERVERS selects some, such as `debian-sftp newer-s3`.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/offsite/servers.sh

DEBIAN_RESTIC=$(command -v restic) || bail 'run `tests/setup/packages offsite`'

# The wrapper selects the version and records the arguments. If $work/die exists, it kills the next backup that has a
# lock.
mkdir "$work/bin"
cat >"$work/bin/restic" <<END
#!/bin/sh
echo "\$*" >>$work/seen
export SSL_CERT_FILE=$servers/tls.crt
case \$* in *' backup '*)
	if rm $work/die 2>/dev/null; then
		{ head -c 2M && kill -KILL 0; } </dev/zero | $work/restic "\$@"
	fi
esac
exec $work/restic "\$@"
END
chmod 755 "$work/bin/restic"
PATH=$work/bin:$PATH
export XDG_CACHE_HOME="$work/cache"

ctl() {
	ployzctl --dir "$cluster_dir" "$@" >"$work/ctl.out" 2>&1
	ctl_code=$?
	tee -a "$work/seen" <"$work/ctl.out"
	return $ctl_code
}

# fails REGEX ARGUMENT…
fails() {
	fails_pattern=$1
	shift
	ctl "$@" >"$work/out" </dev/null
	[ "$ctl_code" -eq 6 ] || wrong "$* ends with $ctl_code instead of 6"
	said "$fails_pattern"
}

# round_trip NAME REPOSITORY OPTION…
round_trip() {
	name=$1 repository=$2 recovery=$work/$version-$1.recovery
	shift 2
	succeeds offsite set "$repository" --recovery-file "$recovery" --keep last=1 "$@"
	! grep -q warning "$work/out" || wrong "set warns: $(cat "$work/out")"
	credentials_of "$recovery" >>"$work/credentials"
	: >"$work/die"
	ctl offsite backup >"$work/out" && wrong 'a backup succeeds although restic was killed'
	succeeds offsite backup
	succeeds schedule run offsite
	said 'backup 2 of .* has shop \(1 volume\).*removed 1 backup'
	succeeds offsite verify --from "$recovery"
	succeeds offsite restore shop --from "$recovery" --as "$version-$name" --yes
	ployzctl --dir "$cluster_dir" volume export "$version-$name/data" 2>"$work/out" | tar -xO ./file | cmp -s - "$work/file" ||
		wrong "the restored volume differs: $(cat "$work/out")"
	succeeds ns rm "$version-$name" --volumes --yes
	jq '.password = "wrong"' "$recovery" >"$work/wrong.recovery"
	fails 'the password is wrong' offsite ls --from "$work/wrong.recovery"
	case_result "$version restic, $name: a backup follows a killed one, replaces an older one, and is restored"
}

# is_not_set REGEX REPOSITORY OPTION…
is_not_set() {
	not_set_pattern=$1
	shift
	fails "$not_set_pattern" offsite set "$@" --recovery-file "$work/none"
	! rm "$work/none" 2>/dev/null || wrong 'the refusal leaves a recovery file'
}

try_sftp() {
	round_trip sftp "$sftp/$version" --ssh-key "$servers/sftp.key"
	is_not_set 'Permission denied.*; let the server accept the key' "$sftp/other" --ssh-key "$work/other.key"
	is_not_set 'Connection refused' "sftp://backup@localhost:$(free_port)//other" --ssh-key "$servers/sftp.key"
	is_not_set 'cannot create repository.*ermission denied' "${sftp%/sftp}/other" --ssh-key "$servers/sftp.key"
	sftp_start 127.0.0.1 localhost
	fails 'Host key verification failed.*--accept-host-key' offsite backup
	is_not_set 'Host key verification failed' "$sftp/$version"
	fails 'Host key verification failed' offsite ls --from "$recovery"
	succeeds offsite verify --from "$recovery" --accept-host-key
	succeeds offsite set "$sftp/$version" --accept-host-key --recovery-file "$work/$version-again.recovery"
	succeeds offsite backup
	case_result "$version restic, sftp: a wrong key, port or directory and a new key of the server are refused"
}

try_append_only() {
	deleting=$rest
	rest_start 127.0.0.1 localhost --append-only
	succeeds offsite set "$rest/$version" --env-file "$servers/rest.env" --recovery-file "$work/$version-append.recovery"
	said 'warning: cannot remove a test snapshot.*--keep all'
	ctl offsite backup >"$work/out"
	[ "$ctl_code" -eq 7 ] || wrong "the backup ends with $ctl_code instead of 7"
	! grep -q ^removed "$work/out" || wrong 'it reports a removal'
	rest=$deleting
	case_result "$version restic, rest: a server that permits no deletion is noticed" "$work/out"
}

try_rest() {
	round_trip rest "$rest/$version" --env-file "$servers/rest.env"
	sed 's/@/-/' "$servers/rest.env" >"$work/wrong.env"
	fails '401' offsite ls --from "$recovery" --env-file "$work/wrong.env"
	is_not_set '401' "$rest/other" --env-file "$work/wrong.env"
	is_not_set 'connection refused' "rest:https://localhost:$(free_port)/other" --env-file "$servers/rest.env"
	case_result "$version restic, rest: a wrong password or port is refused"
	# Older versions report a refused deletion themselves.
	[ "$version" = debian ] || try_append_only
}

try_s3() {
	round_trip s3 "$s3/$version/shop" --env-file "$servers/s3.env"
	sed 's/+$//' "$servers/s3.env" >"$work/wrong.env"
	is_not_set '[Ss]ignature|Access Denied' "$s3/other" --env-file "$work/wrong.env"
	case_result "$version restic, s3: a wrong key is refused"
}

ssh-keygen -q -t ed25519 -N '' -f "$work/other.key"
sftp_start 127.0.0.1 localhost
rest_start 127.0.0.1 localhost
! has_conda || s3_start 127.0.0.1 localhost
engine_start || bail "$engine_reason"
# shellcheck disable=SC2119 # it needs no option
cluster_start
head -c 3M /dev/urandom >"$work/file"
tar -C "$work" -c file | ctl volume import shop/data >"$work/out" || bail "$(cat "$work/out")"

for case in ${SERVERS:-debian-sftp debian-rest debian-s3 newer-sftp newer-rest newer-s3}; do
	version=${case%-*} program=$DEBIAN_RESTIC
	[ "$version" = debian ] || program=$CONDA/restic
	if { [ "$version" = newer ] || [ "${case#*-}" = s3 ]; } && ! has_conda; then
		skip "$case" 'micromamba is not installed'
		continue
	fi
	ln -sf "$program" "$work/restic"
	"try_${case#*-}"
done

is "$(grep -rhaFf "$work/credentials" "$work/seen" "$cluster_dir/log")" '' 'no argument, output or log has a credential'
done_testing
