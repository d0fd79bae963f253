# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/cluster/feeds/feeds.t and its libraries set the variables
# Drains the database's machine with --all while rows are written, and removes the machine. The application cannot answer
# during the database's pause, so the requests of that time are counted apart.

drained=$(db_machine)
remaining=$(others "$drained")
clients_start
drain_since=$(uptime_s)
run on "$drained" machine drain "$drained" --all --yes
exits 1 "$drained, which has the database and a snapshot, is drained through itself" || diag "$out$err"
like "$out" "^machine $drained: .* and 1 volume moved off, [0-9]+ snapshots? stays?\$" 'the volume has moved, and its snapshots stay'
drain_seconds=$(($(uptime_s) - drain_since))
clients_stop
echo "drain: machine=$drained seconds=$drain_seconds requests=$sent failed_requests=$unanswered"
for snapshot in $(printf '%s\n' "$out" | sed -n 's/.*`ployzctl volume rm feeds.data \([a-z0-9-]*\) --on .*/\1/p'); do
	ok 'a snapshot is deleted by the printed step' on "$drained" volume rm feeds/data "$snapshot" --on "$drained" --yes
done
run on "$drained" machine drain "$drained" --all --yes
exits 0 "$drained is empty" || diag "$out$err"
like "$out" 'nothing stays$' 'nothing stays'
unlike "$(db_machine)" "^$drained\$" 'the database runs on another machine'

members=$remaining
observer=${members%% *}
run on "$observer" machine rm "$drained" --yes
exits 0 "$drained is removed without --force" || diag "$out$err"
ok 'and turned off' fault kill "$drained"
find_database
ok 'the application serves on the remaining machines' within 120 serves_again
rows_check 'after the drain'

clients_start
redeploy "$observer"
clients_check 'after the drain'
ok 'no machine reports a problem' within 60 has_no_problems || diag "$(problems_of "$observer")"
