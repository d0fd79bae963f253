#!/bin/sh
# test: long, 1030 s; needs: clients offsite s3 feeds-image blog-image package
# Recovers from the loss of every machine. examples/feeds and examples/blog take writes on three booted machines, and the
# schedule backs them up: over SFTP with Debian's restic, then over S3 with a newer one. The machines are destroyed with
# their disks, and each backup is restored on two new ones.
#
# The test itself is m9 on the lab's switch. It has the clients, the repositories and a registry. ONLY=sftp or ONLY=s3
# leaves the other repository out. TEST_DOCKER=newest gives the machines the newest Docker.
# shellcheck disable=SC2030,SC2031 # a client of another host sets HOST in a subshell
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/crash.sh
. tests/hosts/lab/lab.sh
. tests/hosts/platforms/registry.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/blog/blog.sh
. tests/cluster/offsite/servers.sh

HOST=blog.localhost
OUTSIDE=10.9.0.9
ARCHITECTURE=$(dpkg --print-architecture)
ATTEMPTS_MAX=3
KINDS='row post upload'

# --- machines

# ctl ARGUMENT…: runs ployzctl in the home directory of root on $observer.
ctl() {
	on "$observer" env -C /root ployzctl "$@" >"$work/ctl.out" 2>&1
	ctl_code=$?
	tee -a "$work/seen" <"$work/ctl.out"
	return $ctl_code
}

# prepare COMMAND…: runs a command without which the test cannot continue.
prepare() {
	"$@" >"$work/out" 2>&1 || bail "$* ends with $?: $(cat "$work/out")"
}

# machines_boot MACHINE…: they become the $members, and the first gets the package. Their restic is behind a wrapper that
# records its user and arguments.
machines_boot() {
	members=$* observer=$1
	for member; do
		lab_machine "$member"
		root=$(lab_root "$member")
		install -m 666 /dev/null "$root/mnt/restic.log"
		ln -s /usr/bin/restic "$root/usr/local/lib/restic"
		printf '#!/bin/sh\necho "$(id -un) $*" >>/mnt/restic.log\nexec /usr/local/lib/restic "$@"\n' >"$root/usr/local/bin/restic"
		chmod 755 "$root/usr/local/bin/restic"
		install -D -m 644 "$servers/tls.crt" "$root/etc/ssl/certs/ca-certificates.crt"
		mkdir -p "$root/etc/docker"
		echo "{\"insecure-registries\": [\"$registry\"]}" >"$root/etc/docker/daemon.json"
		prepare on "$member" systemctl reload docker.service
	done
	diag "$(on "$observer" docker info --format 'Docker {{.ServerVersion}} {{.DriverStatus}}')"
	lab_install "$observer"
}

use_newer_restic() {
	for member in $members; do
		install "$CONDA/restic" "$(lab_root "$member")/usr/local/lib/restic"
	done
}

machines_destroy() {
	for member in $members; do
		on "$member" journalctl --no-pager --all --output=export | cat - "$(lab_root "$member")/mnt/restic.log" >>"$work/seen"
	done
	for member in $members; do
		lab_remove "$member"
	done
}

# Prints each new command line of the test and its machines.
watch_arguments() {
	exec perl -e '
		$| = 1;
		while (1) {
			for (glob "/proc/[0-9]*/cmdline") {
				open my $file, "<", $_ or next;
				my $line = join("", <$file>) =~ tr/\0/ /r;
				print "$line\n" unless $seen{$line}++;
			}
			select undef, undef, undef, 0.5;
		}'
}

# --- clients; they trust only the CA of the first cluster

# http MACHINE PATH [OPTION…]: sends a request for $HOST over HTTPS.
http() {
	http_to=10.9.0.${1#m} http_url=https://$HOST$2
	shift 2
	curl -sS --fail-with-body --noproxy '*' --max-time 120 --cacert "$work/ca.pem" --connect-to "::$http_to:443" "$@" "$http_url"
}

categories() ( # categories MACHINE [OPTION…]
	HOST=feeds.localhost machine=$1
	shift
	http "$machine" /v1/categories --user "admin:$admin_password" "$@"
)

write_row() { # write_row NAME MACHINE
	categories "$2" --data "{\"title\": \"$1\"}"
}

# Writes through every gateway until $work/stop exists. $work/written gets each acknowledged write with its time.
write_all() {
	count=0
	until [ -e "$work/stop" ]; do
		for gateway in $members; do
			count=$((count + 1))
			for kind in $KINDS; do
				! "write_$kind" "$kind-$count" "$gateway" || echo "$kind-$count $(date +%s)" >>"$work/written"
			done
			sleep 3
		done
	done
}

# has_written COUNT SECOND: whether this many writes of each kind were acknowledged in that second or later.
has_written() {
	for kind in $KINDS; do
		[ "$(awk -v kind="$kind-" -v since="$2" 'index($1, kind) == 1 && $2 >= since' "$work/written" | wc -l)" -ge "$1" ] || return
	done
}

# Prints the name of each row and post, and the content of each upload.
stored() {
	categories "$observer" | jq -r '.[].title'
	list posts slug
	list media source_url | sed 's,^http://,url = https://,' >"$work/urls"
	http "$observer" /edition.txt --config "$work/urls"
}

notes_version() ( # notes_version MACHINE
	HOST=notes.localhost
	http "$1" /version
)

all_serve() {
	for member in $members; do
		categories "$member" >"$work/answer" 2>&1 || wrong "feeds does not answer on $member: $(cat "$work/answer")"
		api "$member" users/me >"$work/answer" 2>&1 || wrong "the blog does not answer on $member: $(cat "$work/answer")"
		[ "$(http "$member" /edition.txt 2>&1)" = 1 ] || wrong "$member does not serve the image that Compose has built"
		version=$(notes_version "$member" 2>&1)
		[ "$version" = "first $ARCHITECTURE" ] || wrong "$member serves '$version' instead of the committed image of notes"
	done
}

machine_of() { # machine_of NAMESPACE SERVICE
	ctl ps "$1" | awk -v service="$2" '$2 == service { print $4 }'
}

# --- the applications

deploy_feeds() {
	prepare on m1 docker import -c 'ENV PATH=/usr/bin' - ployz-feeds:1 <"$feeds_tar"
	printf %s "$db_password" | prepare ctl secret set feeds/db-password || exit
	printf %s "$admin_password" | prepare ctl secret set feeds/admin-password || exit
	sed 's/hosts: \[feeds.localhost\]/&, tls: auto/; /^  db:/a\    placement: {machines: [m3]}' examples/feeds/feeds.yaml \
		>"$work/feeds.yaml"
	prepare ctl deploy -f - <"$work/feeds.yaml"
}

deploy_blog() {
	prepare on m1 docker import -c 'ENV PATH=/usr/bin' - ployz-wordpress:1 <"$(echo "$blog_tars" | grep /wordpress-)"
	prepare on m1 docker import -c 'ENV PATH=/usr/bin' - ployz-mariadb:1 <"$(echo "$blog_tars" | grep /mariadb-)"
	set_edition 1
	echo "DB_PASSWORD=$db_password" >"$project/.env"
	cat >"$project/compose.override.yaml" <<-END
	services:
	  web:
	    x-ployz:
	      routes: [{http: {port: 80, hosts: [$HOST], tls: auto}}]
	      placement: {machines: [m1]}
	END
	cp -r "$project" "$(lab_root m1)/root/"
	prepare on m1 env -C /root/blog ployzctl deploy
	ctl cert ca >"$work/ca.pem"
	prepare install_blog m2
	prepare http m3 /wp-login.php --cookie-jar "$work/cookies" --data "log=admin&pwd=$admin_password"
	nonce=$(http m1 '/wp-admin/admin-ajax.php?action=rest-nonce' --cookie "$work/cookies")
}

deploy_notes() {
	prepare ctl deploy -f - <<-END
	namespace: notes
	services:
	  web:
	    image: $registry/notes:latest
	    command: [httpd, -f, -p, '8080', -h, /www]
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [notes.localhost], tls: auto}}]
	    ready: {http: {port: http, path: /version}}
	END
}

# --- backups

# run_since SECOND: prints the outcome of the first run of the schedule that was due after that second.
run_since() {
	ctl --json schedule show offsite |
		jq -er --argjson since "$1" '[.runs[] | select(.machine and .due_s > $since)] | min_by(.due_s).outcome'
}

has_ended() { # has_ended SECOND
	outcome=$(run_since "$1") && [ "$outcome" != running ] || ! sleep 5
}

# back_up NAME REPOSITORY OPTION…: lets the schedule make one backup. Keeps $work/NAME.recovery, and lists the writes
# that the backup must have in $work/NAME.expected.
back_up() {
	name=$1 repository=$2 since=$(date +%s)
	shift 2
	within 300 has_written 3 "$since" || bail "the applications take no writes: $(tail "$work/writer.log")"
	succeeds offsite set "$repository" --cron '* * * * *' --recovery-file "$name.recovery" "$@"
	! grep -q warning "$work/out" || wrong "set warns: $(cat "$work/out")"
	mv "$(lab_root m1)/root/$name.recovery" "$work/" || bail "$problems"
	credentials_of "$work/$name.recovery" >>"$work/credentials"
	within 120 run_since "$since" || bail "the schedule starts no run: $problems"
	succeeds schedule pause offsite
	within 1200 has_ended "$since" || wrong 'the run does not end'
	succeeds schedule show offsite
	said 'backup 1 of .* has blog \(2 volumes, [23] images\), feeds \(1 volume, 1 image\), notes \(1 image\);'
	[ "$outcome" = succeeded ] || wrong "the outcome is '$outcome'"
	grep -q '^ployz-timerd .*--stdin-filename=feeds.data.tar' "$(lab_root m3)/mnt/restic.log" ||
		wrong "timerd has not run restic on the volume's machine"
	cat "$(lab_root m3)/mnt/restic.log" >>"$work/seen" && : >"$(lab_root m3)/mnt/restic.log"
	began=$(ctl --json offsite ls | jq -rs 'map(select(.state == "complete") | .time | fromdate) | max // empty')
	[ -n "$began" ] || bail "there is no complete backup: $(cat "$work/out")"
	awk -v began="$began" '$2 < began { print $1 }' "$work/written" | sort >"$work/$name.expected"
	within 300 has_written 1 "$(date +%s)" || wrong "the applications take no more writes: $(tail "$work/writer.log")"
	case_result "$name: the schedule backs up both applications while they take writes" "$work/out"
}

# The restored schedule is paused, and is due every minute.
is_only_overdue() {
	ctl doctor >"$work/doctor" || [ "$(grep -v '^  ' "$work/doctor" | sed 's/ at .*//')" = 'the off-site backup that was due' ]
}

# recover NAME: makes a cluster of the two $members, and restores that backup. A restore that fails is repeated, as it
# advises, so that the remaining checks can run.
recover() {
	name=$1 commands=1
	cp "$work/$name.recovery" "$(lab_root "$observer")/root/"
	prepare ctl init "after-$name"
	prepare ctl machine add "root@${members#* }"
	until ctl offsite restore --from "$name.recovery" --yes >"$work/out"; do
		wrong "restore $commands fails: $(cat "$work/out")"
		[ "$commands" -lt $ATTEMPTS_MAX ] || break
		commands=$((commands + 1))
	done
	diag "restore_commands=$commands"
	all_serve
	case_result "$name: one command serves every namespace on two new machines, with its certificate and image" "$work/out"

	said "service db is placed on machine $(machine_of feeds db) instead of m3"
	case_result "$name: the placement that names an old machine is mapped"

	stored 2>"$work/out" | sort | comm -13 - "$work/$name.expected" >"$work/missing"
	diag "lost=$(wc -l <"$work/missing")"
	[ ! -s "$work/missing" ] || wrong "these are lost: $(xargs <"$work/missing")"
	case_result "$name: all $(wc -l <"$work/$name.expected") rows, posts and uploads from before the backup exist" "$work/out"

	for kind in $KINDS; do
		"write_$kind" "$kind-new" "${members#* }" >"$work/out" 2>&1 || wrong "a new $kind is refused: $(cat "$work/out")"
	done
	succeeds offsite ls
	said ' complete '
	within 120 is_only_overdue || wrong "doctor finds another problem: $(ctl doctor)"
	case_result "$name: the new cluster takes writes, reads the repository, and lacks only its next backup"
}

# --- the first cluster

feeds_tar=$(examples/feeds/image --tar) && blog_tars=$(examples/blog/image --tar) || bail 'cannot build the images'
lab_begin
lab_switch plug 9 $$ || bail 'cannot connect the test to the switch'
start "$work/arguments" watch_arguments
tls_prepare m9
sftp_start $OUTSIDE m9
registry_start $OUTSIDE:5000
registry_publish notes latest first "$ARCHITECTURE"

machines_boot m1 m2 m3
prepare ctl init before
deploy_notes
succeeds offsite set /mnt/backups --cron @yearly --recovery-file directory.recovery
succeeds schedule run offsite
said 'backup 1 of .* has notes'
succeeds offsite verify
case_result "a directory below /mnt can be used from timerd's sandbox"

prepare ctl machine add root@m2 root@m3
is_refused 6 'on machine m2' offsite set /mnt/backups --recovery-file directory.recovery
said 'mount the same storage below /mnt on every machine'
case_result 'it is refused once other machines lack it'

deploy_feeds
deploy_blog
all_serve
case_result 'the applications serve over HTTPS'
start "$work/writer.log" write_all
writer_pid=$started

if [ "${ONLY-}" != s3 ]; then
	cp "$servers/sftp.key" "$(lab_root m1)/root/"
	back_up sftp "$sftp/shop" --ssh-key sftp.key
fi
if [ "${ONLY-}" != sftp ] && has_conda; then
	s3_start $OUTSIDE m9
	use_newer_restic
	cp "$servers/s3.env" "$(lab_root m1)/root/"
	back_up s3 "$s3/backups/shop" --env-file s3.env
fi
: >"$work/stop"
wait "$writer_pid"
machines_destroy
registry_publish notes latest second "$ARCHITECTURE"

# --- the new clusters

if [ -e "$work/sftp.recovery" ]; then
	machines_boot m4 m5
	recover sftp
	machines_destroy
fi
if [ -e "$work/s3.recovery" ]; then
	machines_boot m6 m7
	use_newer_restic
	recover s3
	machines_destroy
fi
has_conda || skip 'the recovery over S3' 'micromamba is not installed'

grep -aq 'restic .* backup --stdin' "$work/arguments" || wrong 'the arguments of restic were not seen'
grep -aq '^_SYSTEMD_UNIT=ployz-timerd' "$work/seen" || wrong "timerd's journal was not read"
grep -aFf "$work/credentials" "$work/arguments" "$work/seen" >"$work/out" && wrong 'a credential is shown'
case_result 'no argument, journal or output has a credential' "$work/out"
done_testing
