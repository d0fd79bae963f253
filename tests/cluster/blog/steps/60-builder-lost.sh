# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/blog/blog.t and its libraries set and use the variables
# Switches the machine that has built the images off for good, with both volumes on it, and continues on the standbys.
# Nothing is written after their last refresh, so nothing may be lost.

dead=$builder heir=m3
for service in db web; do
	[ "$(machine_of $service)" = "$dead" ] ||
		ok "$service moves to $dead" on "$observer" migrate blog/$service --to "$dead" --yes
done
clients_start
ok "$heir gets the standbys" on "$observer" volume standby blog --on $heir
clients_check 'while the standbys are made'
ok 'they are refreshed' on "$observer" volume standby blog --on $heir

ok "$dead is switched off" fault kill "$dead"
ok 'the other machines notice it' within 60 is_missed "$dead"
members=$(others "$dead") builder=$heir
for service in db web; do
	run on "$observer" migrate blog/$service --from-standby --yes
	exits 7 "$service continues on its standby; only the removal of its old instance is pending"
done
ok "$dead is removed" on "$observer" machine rm --force "$dead" --yes
ok 'the blog serves again' within 120 serves
is "$(machine_of db) $(machine_of web) $(machine_of cron)" "$heir $heir $heir" "all services run on $heir"
written_check 'on the standbys'
