# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Runs the commands that `doctor` recommends for the upgraded cluster. No problem may remain.

# The step for a volume without a backup needs a repository. The later steps need the release's nats-server, so
# tests/hosts/install/upgrade.t takes the step that changes it.
ctl m1 --json doctor | grep -Ev '"kind":"(volume-unprotected|nats-unmaintained)"' |
	grep -o '`ployzctl [^`]*`' | tr -d '`' | awk '!seen[$0]++' >"$work/advice"
while read -r advice <&4; do
	# shellcheck disable=SC2086 # the words of the command
	ok "the recommended \`$advice\` works" on m1 $advice
done 4<"$work/advice"
ok 'no problem remains' within 120 is_healthy
