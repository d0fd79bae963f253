# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# With a release that has these features: a schedule, a job, an alert, narrow keys and an off-site backup.

release_has offsite || return 0

# Only the test starts runs.
LEAP_DAY='0 0 29 2 *'

lab_machine m6 none
install "$BUILD/tool/testsvc" "$(lab_root m6)/root"
ok_or_bail 'the receiver of alerts starts' on m6 systemd-run /root/testsvc

cp "$(command -v busybox)" "$work/sh"
tar -c --transform 's,^,bin/,' -C "$work" sh -C "$BUILD/tool" testsvc | put m1 timed.tar
ok_or_bail 'm1 gets an image with a shell' on m1 docker import /root/timed.tar plt/timed:1
{
	journal_manifest timed '{machines: [m2]}' | sed 's,plt/journal,plt/timed,; /^volumes:/,$d'
	cat <<-END
	  report:
	    image: plt/timed:1
	    command: [/bin/sh, -c, 'echo " job" >>/data/log']
	    mounts: [{volume: data, target: /data}]
	    schedule: {cron: '$LEAP_DAY', zone: UTC, timeout: 48h}
	volumes:
	  data: {mode: colocated}
	END
} | put m1 timed.yaml
ok_or_bail 'the release deploys a job' ctl m1 deploy -f /root/timed.yaml
ok_or_bail 'its volume gets a record' journal_add timed first
timed_records=first
ok_or_bail 'the release adds a schedule' \
	ctl m1 schedule add marker --cron "$LEAP_DAY" -- exec timed/db -- /bin/sh -c 'echo " scheduled" >>/data/log'
runs_once 'in the release' m1

ok_or_bail 'the release adds an alert' ctl m1 alert add hook --webhook http://m6:8080/append/alert/root/alerts
ok_or_bail 'the release sends it' ctl m1 alert test hook
ok_or_bail 'the release adds a read-only operator' release_operator add auditor --read-only --file /root/auditor.conf
ok_or_bail 'the release adds an operator with a pattern' release_operator add movers --namespaces 'moved-*' --file /root/movers.conf

ok_or_bail 'the release creates a repository' ctl m1 offsite set sftp:root@m6:/srv/repository --ssh-key /root/.ssh/id_ed25519 \
	--recovery-file /root/shop.recovery --cron "$LEAP_DAY" --keep last=9
ok_or_bail 'the release makes an off-site backup' ctl m1 schedule run offsite
release_backup_time=$(ctl m1 --json offsite ls | field time)
cp "$(lab_root m1)/root/shop.recovery" "$(lab_root m1)/root/release-ca.pem" "$work"
