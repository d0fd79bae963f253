# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Copies a production that sends mail at its start.

MAIL_SERVER=192.0.2.25

mails() {
	grep -c mail "$work/mail"
}

outside_add $MAIL_SERVER || bail 'cannot add the mail server'
start "$work/mail" perl -MIO::Socket::IP -e '$| = 1; my $server = IO::Socket::IP->new(LocalHost => shift, LocalPort => 25, Listen => 9);
	print "ready\n"; print "mail\n" while $server->accept' $MAIL_SERVER
within 30 grep -q ready "$work/mail" || bail 'the mail server does not start'
append desk/wsgi.py 'import contextlib, socket' 'with contextlib.suppress(OSError):' \
	"    socket.create_connection(('$MAIL_SERVER', 25), 2).close()"
run operate plan --rehearse
like "$code $out" '^rehearsal of desk: passed' 'a release that sends mail is rehearsed' || diag "$err"
is "$(mails)" 0 '  and the mail server gets nothing'
ok 'the same release is deployed' operate deploy
ok '  and then sends mail' within 30 grep -q mail "$work/mail"

ok 'a repository is set' on "$observer" offsite set "$work/repository" --recovery-file "$work/desk.recovery" --cron '0 0 1 1 *'
ok '  and gets a backup' on "$observer" offsite backup
mails_before=$(mails)
ok 'a branch with the default options starts' on "$observer" branch desk trial --yes
ok 'so does a restore under another name' on "$observer" offsite restore desk --as earlier --yes
is "$(mails)" "$mails_before" '  and neither sends mail'
for copy in trial earlier; do
	ok "$copy is removed" on "$observer" ns rm $copy --volumes --yes
done
ok 'a branch with --allow-outside starts' on "$observer" branch desk trial --replicas 1 --allow-outside --yes
isnt "$(mails)" "$mails_before" '  and sends mail'
ok 'it is removed' on "$observer" ns rm trial --volumes --yes
ok 'the backups are turned off' on "$observer" schedule rm offsite
revert_edits
ok 'the last good release is deployed again' operate deploy
