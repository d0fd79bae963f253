# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/blog/blog.t and its libraries set and use the variables
# Cuts the power of each machine in turn under load, and starts it again. The blog cannot answer without the machines of
# its volumes, so requests may fail.

for rebooted in $members; do
	clients_start
	off_since=$(uptime_s)
	ok "$rebooted loses power" fault kill "$rebooted"
	ok 'the other machines notice it' within 60 is_missed "$rebooted"
	ok "$rebooted starts again" fault start "$rebooted"
	ok 'the blog recovers without a command' within 180 has_recovered
	ok 'and accepts writes' writes_continue
	clients_stop
	echo "reboot: machine=$rebooted seconds=$(($(uptime_s) - off_since)) requests=$sent failed_requests=$unanswered"
	written_check "after the reboot of $rebooted"
done
cron_check 'after the reboots'
