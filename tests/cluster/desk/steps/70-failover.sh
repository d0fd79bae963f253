# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Switches the machine of the web service off, and continues on the standby of its uploads, on a terminal.

tasks_check 'before the failover'
dead=$(machine_of web)
all_members=$members
members=$(others "$dead")
observer=${members%% *} builder=${members%% *}
for service in db redis; do
	[ "$(machine_of $service)" != "$dead" ] ||
		ok "$service leaves $dead" on "$observer" migrate desk/$service --to "$observer" --yes
done
ok 'the uploads get a standby' on "$observer" volume standby desk/uploads --on "$observer"
ok "$dead is switched off" fault kill "$dead"
ok 'the others notice that' within 120 is_missed "$dead"
on_screen 'a failover' 7 migrate desk/web --from-standby --yes
# Each machine has imported the database's image by itself, and a plan rightly warns if it uses two of them.
is "$(grep 'warning:\|cannot \|^ployzctl:' "$work/screen" | grep -v 'image ployz-feeds:1 differs')" '' \
	'it prints no warning and no error'
like "$(tail -n 2 "$work/screen")" '^site desk is back' 'it says that the site is back'
like "$(last_url_page)" "Help desk $edition" 'and its URL answers'
echo "# figure silence_ms=$(cat "$work/silence")"

members=$all_members
ok "$dead is switched on" fault start "$dead"
ok 'the printed step cleans it up' within 120 on "$observer" deploy sweep desk
