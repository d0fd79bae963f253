#!/bin/sh
# test: long, 600 s; needs: clients offsite browser
# Takes two projects and a branch through the loss of a server, on a terminal of 100 columns, and limits the rows of each
# output and the messages of a chat. The transcripts and the pictures of the page stay in $BUILD/story.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

top=$PWD kept=$BUILD/story figures=
unset http_proxy https_proxy HTTPS_PROXY all_proxy ALL_PROXY
rm -rf "$kept"
mkdir -p "$kept"

# shown NAME CODE ARGUMENT…: runs ployzctl on the terminal, in the directory $project, and agrees to its questions.
shown() {
	shown_name=$1 shown_code=$2 screen=$kept/$1.txt
	shift 2
	(cd "$work/$project" && SCREEN_COLUMNS=100 SCREEN_AGREES=1 "$top/tests/lib/on-screen" ployzctl --dir "$lab/m1" "$@") \
		>"$screen" </dev/null
	is $? "$shown_code" "$shown_name: exit code $shown_code" || diag "$(cat "$screen")"
	text=$(tr -s '\n ' ' ' <"$screen")
}

at_most() { # at_most FIGURE LIMIT COUNT
	ok "$1: $3, of at most $2" test "$3" -le "$2" || diag "$(cat "$screen")"
	figures="$figures $1=$3"
}

rows() {
	wc -l <"$screen"
}

rows_of_notes() { # those above the plan
	sed '/^namespace /,$d' "$screen" | wc -l
}

points_to() { # points_to MACHINE: sets the DNS records of the sites.
	printf '%s\n' '127.0.0.1 localhost' "$(address "$1") board.example www.board.example git.example" \
		"$(address "$1") staging.board.example www.staging.board.example" >"$work/hosts"
}

has_stores() {
	ctl quorum show | grep -q 'tolerates the loss of one'
}

chat_has() { # chat_has REGEX
	grep -Eq -e "$1" "$work/chat"
}

chat_is_complete() {
	chat_has 'ended: branch staging' && chat_has 'ended: machine m3'
}

is_missed() {
	ctl --json doctor | grep -q '"kind":"machine-unreachable"'
}

visit() { # visit PAUSE-S
	while sleep "$1"; do
		get board.example / >/dev/null
	done
}

# --- the first day

export LAB_ENGINE=docker
image=app:1 lab_store=
machines_start 3
gateway=$(address m1):80
within 120 has_stores || bail 'the store does not grow'
points_to m3
mount --bind "$work/hosts" /etc/hosts || bail 'cannot replace /etc/hosts'
listener=$(address m1 | sed 's/[0-9]*$/254/'):8099
start "$work/listener.log" tests/lib/listener "$listener" "$work/chat"
cp -r tests/cluster/story/board tests/cluster/story/team "$work"
printf 'DB_PASSWORD=%s\nMAIL_API_KEY=%s\n' one-password another-key >"$work/board/.env"
echo .env >"$work/board/.gitignore"
git -C "$work/board" init -q && git -C "$work/board" add . &&
	git -C "$work/board" -c user.name=test -c user.email=test@example.com commit -qm 'Add the board' || bail 'cannot commit'

for member in m1 m2; do
	must ctl machine drain $member --no-move --yes
done
for project in board team; do
	shown "plan-$project" 1 plan
	at_most "notes_$project" 8 "$(rows_of_notes)"
	like "$text" 'warning: files that you put into' '  the warning about files is among them'
	shown "deploy-$project" 0 deploy
done
project=board
shown deploy-again 0 deploy
at_most notes_again 1 "$(rows_of_notes)"
like "$text" '^note: -v adds 2 earlier warnings' '  it counts the warnings'
shown deploy-verbose 0 deploy -v
like "$text" 'files that you put into.*unlike under Compose' '  and -v shows everything'
like "$(ctl ns history board -o wide)" "commit $(git -C "$work/board" rev-parse --short HEAD): Add the board" 'the history has the commit'
sed -i 's,\./uploads:/app/uploads$,& # avatars,; s/^      MAIL_API_KEY: .*/&\n      THEME: dark/' "$work/board/compose.yaml"
shown deploy-changed 0 deploy
like "$text" 'warning: files that you put into.* 1 earlier warning ' 'a warning returns when its line changes'
like "$(ctl ns history board -o wide)" 'with uncommitted changes: Add the board' 'the history has that change too'
for member in m1 m2; do
	must ctl machine activate $member
done

shown protect 0 protect --offsite "$work/repository" --recovery-file "$work/prod.recovery" \
	--webhook "http://$listener/chat" --format slack
at_most protect 20 "$(rows)"
like "$text" 'runs twice.*pauses.*\[y/N\].*protected:.* 5 volumes.*next the recovery file' '  it has the costs, the result and the step'
shown branch 0 branch board staging --host board.example=staging.board.example --host www.board.example=www.staging.board.example
must ctl schedule run protect-standby
within 60 is_healthy || bail "the cluster has problems: $(cat "$work/out")"

# --- the loss

start "$work/visitors.log" visit 0.5
: >"$work/chat"
turn_off m3
ok 'the chat gets the loss' within 120 chat_has 'problem: sites .*board.example.* are down.*cause: machine m3 does not answer'
shown doctor-lost 1 doctor
like "$text" '^sites [^ ]*example.* are down.*failover m3.*branch staging is down.*without a ready replica: services board/web' '  the sites come first, then the branch, and the services that are down'
HOME=$work PLOYZ_DIR=$lab/m1 NODE_PATH=$BUILD/browser/node_modules \
	node tests/cluster/story/pictures.mjs "$kept" >"$work/page" 2>&1
like "$(cat "$work/page")" '^harms harm-site.* harm-branch$' 'the page has the same order'
like "$(cat "$work/page")" '^links https://board.example/' '  links to the sites'
like "$(cat "$work/page")" '^badge site fails' '  and says that a site fails'

# Some of these requests fail between the commit and its arrival at the gateway.
start "$work/crowd.log" visit 0.01
crowd_pid=$started
shown failover 0 failover m3
end_pid "$crowd_pid"
at_most failover 25 "$(rows)"
like "$text" 'lose all writes.*\[y/N\]' '  it asks for the writes'
like "$text" 'namespaces (board, team|team, board) are back.*5 volumes have lost.*branch staging stays down.*next 1\. change the DNS' \
	'  it ends with what works, what is lost, what is down, and the steps'
ok '  which is true' get board.example /
shown doctor-branch 1 doctor
like "$text" 'start the machine, or remove branch staging with `ployzctl ns rm staging`' '  it advises ns rm'
unlike "$text" 'machine rm --force' '  and not the removal of the machine'
like "$text" 'volumes .* lack a standby.* wait .* for schedule protect-standby, or run `ployzctl volume standby --all`' \
	'  the volumes without a standby share one line, with the time of their repair'
unlike "$text" 'answers? with errors' '  the errors of the outage are over'
ok 'the chat gets the return' within 120 chat_has 'ended: sites .*board.example'

old=$(id_of m3)
shown machine-rm 0 machine rm --force m3
at_most machine_rm 20 "$(rows)"
like "$text" 'loses volumes staging/[^ ]*, staging/[^ ]*, staging/[^ ]* with.*\[y/N\].*machine m3: removed.*--wiped' \
	'  it names the volumes before the question'
shown doctor-removed 1 doctor
like "$text" '^hosts .* resolve to machine m3 .*DNS records' '  the DNS records come first'

# --- the replacement, which makes the store grow

points_to m1
rm -rf "${lab:?}/m3/etc" "$lab/m3/state" "$lab/m3/engine"
turn_on m3
succeeds machine invite
grep -v ' ' "$work/out" >"$lab/m3/token"
check_while_growing() {
	ctl --json doctor >>"$work/checks" 2>&1
	has_stores
}
within 180 check_while_growing || bail 'the store does not grow'
shown doctor 1 doctor
at_most doctor 15 "$(rows)"
unlike "$(cat "$work/checks" "$screen")" 'view-stale|view of the store|store-unreachable|store-no-quorum|quorum-unhealthy' \
	'the change of the store is no problem'
like "$text" 'branch staging is down.*ns rm staging --volumes.*ready: all replicas of namespaces board, team' \
	'  it ends with the branch, and with what works'
must ctl machine rm "$old" --dismiss
like "$(ctl doctor)" 'cert rotate' 'the keys are a problem after --dismiss'
must ctl machine rm "$old" --wiped
unlike "$(ctl doctor)" 'cert rotate' 'but not after --wiped'
shown standby 0 volume standby --all
shown ns-rm 0 ns rm staging --volumes
shown doctor-end 0 doctor

ok 'the chat gets the end' within 400 chat_is_complete
screen=$kept/chat.txt
cut -d ' ' -f 4- "$work/chat" | jq -r .text >"$screen"
at_most chat 4 "$(wc -l <"$work/chat")"
unlike "$(cat "$screen")" 'lack a standby|no longer has a standby' '  and nothing that a schedule would have repaired'

# --- the step for a machine that has only a branch

must ctl image push "$image" --to m3
must ctl branch board trial --host board.example=trial.example --host www.board.example=www.trial.example --to m3 --yes
turn_off m3
within 60 is_missed || bail 'm3 is not missed'
shown doctor-trial 1 doctor
like "$text" '`ployzctl ns rm trial`' 'the step for another branch'
shown ns-rm-trial 7 ns rm trial
shown doctor-trial-removed 1 doctor
unlike "$text" 'branch trial is down|ns rm trial`' '  ends its problem'
case_result 'every other command succeeds'
echo "story:$figures"
done_testing
