#!/bin/sh
# test: gate, 19 s
# Tests the other spellings of verbs and options, the counterparts of other programs' verbs, and the short help.
# shellcheck disable=SC2086,SC2016 # the rows are lists of words; backquotes are text
. tests/lib/tap.sh
. tests/lib/fixture.sh

export PLOYZ_DIR="$work/no-cluster"
ployzctl help | sed -n 's/^  \([a-z][a-z-]\{1,\}\( [a-z][a-z-]\{1,\}\)\{0,1\}\) .*/\1/p' >"$work/verbs"
[ "$(wc -l <"$work/verbs")" -gt 100 ] || bail 'the verbs cannot be read from the help'

means() { # means WORDS VERB
	like "$(ployzctl $1 --help 2>&1)" "^Usage: ployzctl $2( |\$)" "$1 means $2"
}
while read -r verb; do
	case $verb in
	dev) continue ;; # it parses its options like a daemon
	*' ls') means "${verb% *} list" "$verb" ;;
	*' rm')
		means "${verb% *} remove" "$verb"
		means "${verb% *} delete" "$verb"
		;;
	esac
	means "$verb -y --yes" "$verb"
done <"$work/verbs"
means list 'ns ls'
means '-y ns rm' 'ns rm'
means 'backup list' 'backup FILE'

run env PLOYZ_SCHEDULE=nightly ployzctl ns delete shop -y
like "$code $err" "^2 .*cannot schedule 'ns rm'" 'a scheduled run refuses another spelling too'
run ployzctl schedule add a --every 1h -- volume remove shop/data -y
like "$code $err" "^2 .*cannot schedule 'volume rm'" 'and so does `schedule add`'

compose='attach bridge build commit config cp create down events exec export images kill logs ls pause port ps publish pull push
	restart rm run scale start stats stop top unpause up version volumes wait watch'
kubectl='annotate api-resources api-versions apply auth autoscale certificate cluster-info completion cordon debug delete describe
	diff drain edit explain expose get kustomize label patch plugin port-forward proxy replace rollout set taint uncordon'
for word in $compose $kubectl; do
	unlike "$(ployzctl $word --help 2>&1)" 'did you mean|run `ployzctl help`$' "$word is a verb, or has a counterpart"
done
while IFS='|' read -r words step; do
	run ployzctl $words
	like "$code $err" "^2 .*not a verb; .*$step" "$words"
done <<'END'
up -d|ployzctl deploy
down -v|ployzctl ns rm
stop web|scale NS/SERVICE=0
rollout undo|ployzctl rollback
get pods|ployzctl ps
get nodes|ployzctl machine ls
list volumes|ployzctl volume ls
delete namespace shop|ployzctl ns rm
node drain m2|ployzctl machine drain
image delete a|ployzctl image prune
registry remove a|ployzctl registry logout
secrets|secret ls
snapshot|volume snapshot
statsu|did you mean 'status'
END

run ployzctl
exits 2 'no verb is an error'
is "$(awk 'length > 80 || NR > 23' "$work/run.err")" '' 'its help fits one screen'
sed -n 's/^  \(.*[^ ]\)   *[A-Z].*/\1/p' "$work/run.err" >"$work/daily"
ok 'it has the daily verbs' grep -qx deploy "$work/daily"
is "$(sed 's/ /","/g; s/.*/["command","&"]/' "$work/daily" | parse-only | sort -u)" accepted 'its examples parse'
done_testing
