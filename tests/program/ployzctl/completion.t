#!/bin/sh
# test: gate, 25 s
# Tests the candidates of `ployzctl complete` with a real store, and presses Tab in bash, zsh and fish.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

# shellcheck disable=SC2119 # the default streams
{ bus_start && streams_make; } || bail 'cannot start the bus'
append() {
	"$BUILD/tool/bus" "$bus_url" append "ployz.v1.intent.$1" "$2" any >"$work/out" || bail "cannot append to $1"
}
append member.m1 '{"id":"m1","name":"box","region":"eu","life_cycle":"active"}'
append member.m2 '{"id":"m2","name":"old","region":"eu","life_cycle":"removed"}'
append namespace.gone '{"namespace":"gone","revision":2}'
append namespace.shop '{"namespace":"shop","revision":1,"volumes":[{"name":"data","machine":"m1"}],
	"services":[{"name":"web","slots":[{"slot":0,"instance":"w0","machine":"m1"}]},{"name":"db"}]}'
mirrors_make || bail 'cannot create the mirrors'

export HOME="$work/home" PLOYZ_CONTEXT=prod SCRIPTS="$PWD/ployzctl/meta/completion"
unset XDG_CONFIG_HOME XDG_DATA_HOME XDG_CACHE_HOME ZDOTDIR
mkdir -p "$HOME/.config/ployz" "$HOME/lab/run"
printf 'bus = %s\nmachine = m1\n' "$bus_url" | tee "$HOME/lab/run/operator.conf" >"$HOME/.config/ployz/prod.conf"
touch "$HOME/manifest.yaml" "$HOME/labels"

# offers: `WORDS|PREFIX|CANDIDATES` on each line of standard input.
offers() {
	while IFS='|' read -r words prefix wanted; do
		# shellcheck disable=SC2086 # a list of words
		run timeout 4 ployzctl complete -- $words "$prefix"
		is "$code$err $(cut -f 1 "$work/run.out" | xargs)" "0 $wanted" "$words $prefix<Tab>"
	done
}
offers <<'END'
|vol|volume
|comp|
volume|s|show snapshot standby
deploy|s|show sweep
help|quo|quorum
help quorum|st|step-down
status|--ver|--verbose --version
dev|--mach|--machines
dev boot||
ps -o||wide json
ps||shop shop/web shop/db
ps shop||
logs -f --tail 5 shop||shop shop/web web shop/db db
logs --tail||
logs --||
migrate|shop/w|shop/web
migrate|shop/web/|shop/web/0
migrate shop/web --to||box
migrate|--to=b|--to=box
volume --json show||shop/data
secret set||shop/
region rm||eu
deploy -f||:files
--dir||:directories
--context||prod :files
--context nosuch ps||
END

PLOYZ_CONTEXT=nosuch
offers <<'END'
ps||
--context prod ps||shop shop/web shop/db
ps --context=prod||shop shop/web shop/db
ns --dir ~/lab show||shop
END
PLOYZ_CONTEXT=prod
run ployzctl complete
exits 2 'the words are required'

# --- real shells

cat >"$HOME/.bashrc" <<'END'
. /usr/share/bash-completion/bash_completion
. "$SCRIPTS/ployzctl.bash"
PS1='ready>'
END
cat >"$HOME/.zshrc" <<'END'
fpath=($SCRIPTS $fpath)
autoload compinit && compinit -u -D
bindkey -e
PS1='ready>'
END
# The directories generated_completions keep fish from parsing all manual pages.
mkdir -p "$HOME/.config/fish" "$HOME/.local/share/fish/generated_completions" "$HOME/.cache/fish/generated_completions"
cat >"$HOME/.config/fish/config.fish" <<'END'
set -p fish_complete_path $SCRIPTS
set fish_autosuggestion_enabled 0
function fish_prompt; echo 'ready>'; end
END
cat >"$work/lines" <<'END'
logs shop/w|logs shop/web X
--dir 'lab' logs shop/d|--dir lab logs shop/db X
--context=nosuch logs shop/w|--context=nosuch logs shop/wX
machine inspect |machine inspect box X
volume sn|volume snapshot X
status --verb|status --verbose X
migrate --to=b|migrate --to=box X
secret set s|secret set shop/X
deploy -f man|deploy -f manifest.yaml X
deploy --file=man|deploy --file=manifest.yaml X
--dir la|--dir lab/X
END
for shell in bash zsh fish; do
	: >"$HOME/completed"
	sed 's/^/ployzctl /; s/|.*//' "$work/lines" |
		env -C "$HOME" TERM=vt100 timeout 90 zsh -f "$PWD/tests/lib/press-tab.zsh" "$shell" -i
	is "$(cat "$HOME/completed")" "$(sed 's/.*|/ployzctl /' "$work/lines")" "$shell completes names, verbs, options and files"
done

# --- a store that hangs, then a bus that hangs, then none

kill -STOP "${store_pid:?}"
offers <<'END'
ps|s|shop shop/web shop/db
END
kill -STOP "$bus_pid"
offers <<'END'
ps|s|
ps|--js|--json
END
kill -CONT "$bus_pid" "$store_pid"
end_pid "$bus_pid"
offers <<'END'
ps|s|
END
done_testing
