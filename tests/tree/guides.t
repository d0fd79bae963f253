#!/bin/sh
# test: gate, 8 s
# Every line for ployz.conf, fragment of a manifest and ployzctl command in the guides passes its parser.
# tests/tree/examples.pl describes what counts as an example.
. tests/lib/tap.sh
. tests/lib/fixture.sh

run tests/tree/examples.pl README.md docs/*.md ployzctl/meta/mcp/SKILL.md
is "$code $err$(printf '%s\n' "$out" | grep -v '^ok ')" '0 ' 'the parsers accept every example'
for least in configuration:5 yaml:50 command:300 option:15; do
	ok "the check finds the examples: ${least%:*}" [ "$(printf '%s\n' "$out" | grep -c "^ok ${least%:*} ")" -ge "${least#*:}" ]
done

# Each row is the name of a guide, its text with one mistake, and a part of the reason.
cat >"$work/rows" <<'END'
value~`gateway-access-log = maybe`~must be yes or no
key~    gateway-acces-log = yes~no daemon has this key
range~```ini\nmtu=5\n```~must be a number
service~```yaml\nready: {running: 1y}\n```~must be a duration
volume~    volumes:\n      data: {snapshot: sometimes}~must be one of
route~`tls: automatic`~must be auto
misspelt~`replica: 3`~unknown key
probe~`{running: soon}`~must be a duration
project~```yaml\nservices:\n  web: {image: a, x-ployz: {pull: maybe}}\n```~must be one of
extension~`x-ployz: {mode: sharde}`~must be one of
compose~`read_only: maybe`~must be true or false
verb~`ployzctl quorum\nsett 3`~not a verb
missing~    ployzctl migrate --to m2~an argument is missing
surplus~```console\n$ echo | ployzctl ps a b >file\n```~too many arguments
continued~    ployzctl --context prod heal \\\n        --unreachable-for 5~must be a duration
bare~`ns rm shop --volume`~unknown option
option~`--older-than 1y`~must be a duration
cron~    ployzctl schedule add a --cron '0 25 * * *' -- heal~25
scheduled~    ployzctl schedule add a --every 1d -- image prune~ask for confirmation
policy~`ployzctl ns policy shop registry=maybe`~must be true or false
age~`ployzctl offsite restore shop --at yesterday`~not a duration or a time
retention~`ployzctl offsite set /mnt --keep dayly=3`~dayly
client~```json\n{"command": "ployzctl", "args": ["mcp", "--directroy", "a"]}\n```~unknown option
END
while IFS='~' read -r name text _; do
	printf '# Title\n\n%b\n' "$text" >"$work/$name.md"
done <"$work/rows"
run tests/tree/examples.pl "$work"/*.md
while IFS='~' read -r name _ reason; do
	like "$(printf '%s\n' "$out" | grep -F "/$name.md: ")" "^refused .* => .*$reason" "a mistake is found: $name"
done <"$work/rows"
done_testing
