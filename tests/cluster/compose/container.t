#!/bin/sh
# test: long, 57 s; needs: compose
# Tests a container's options, directories in `files`, fields of secrets and `expand` on Docker and Podman.
# shellcheck disable=SC2016 # agentd and the containers' shells expand the variables
. tests/cluster/commands/commands.sh

deploy_app() { # deploy_app BASE64 COMMAND [OPTION]
	cat >"$work/app.yaml" <<END
namespace: system
volumes: {$engine: {owner: "12:12"}}
services:
  $engine:
    image: ployz-hello:1
    placement: {machines: [$machine]}
    command: $2
    pre_deploy: {command: [sh, -c, 'echo "pre \$PWD" && [ "\$0" = "\$WORD" ]', '\$(WORD)']}
    ready: {exec: [sh, -c, '[ "\$0" = "\$WORD" ] && [ -e /tmp/up ] && echo >/tmp/probed', '\$(WORD)']}
    env: {WORD: {secret: all, field: word}, NONE: {secret: all, field: none}}
    expand: [WORD]
    stop_grace: 1s
    working_dir: /new
    init: true
    read_only: true
    tty: true
    extra_hosts: ["six:2001:db8::1", "machine:host-gateway"]
    devices: ["/dev/zero:/dev/own:r"]
    group_add: ["44"]
    resources: {cpu_limit: 1000, memory_limit: 64M}
    mounts: [{volume: $engine, target: /www/var/data}, {tmpfs: 1M, target: /www/tmp}, {tmpfs: 1M, target: /tmp}]
    files:
      /www: {directory: true, mode: "0555"}
      /www/empty: ""
      /www/hollow: {directory: true, mode: "0500"}
      /www/sub/binary: {base64: $1, mode: "0755"}
      /www/sub/word: {secret: all, field: word}
      /www/var/data/inner: inner
END
	run ployzctl deploy -f "$work/app.yaml" ${3:+"$3"}
}
serve='[sh, -c, "echo hi; [ $0 = $WORD ] && echo >/tmp/up; exec sleep 999", "$(WORD)"]'
describe='echo "$PWD [${NONE-unset}]"; id -G | grep -ow 44; [ $$ != 1 ] && grep -q init /proc/1/cmdline && echo init
	cd /www; stat -c %n:%a . empty hollow sub/binary; ls; base64 sub/binary; cat sub/word var/data/inner; echo
	for at in / /www /www/tmp /www/var/data; do touch $at/x 2>/dev/null && echo $at; done
	head -c 3 /dev/own | base64; grep six /etc/hosts
	grep -c "^$(sed -n "s/^nameserver //p" /etc/resolv.conf).*machine" /etc/hosts'
files='/new [] 44 init .:555 empty:444 hollow:500 sub/binary:755 empty hollow sub tmp var AP8A hunter2inner /www/tmp'
has_one_tree() {
	[ "$(find "$lab/$machine/state/agentd/files" -maxdepth 1 -name 'system.*' | wc -l)" = 1 ]
}

# Fails if a file was not read, as when agentd renames a temporary one during the search.
search_secret() {
	grep -rl hunter2 "$lab"/m?/state "$lab"/m?/log >"$work/found" 2>&1 || [ $? = 1 ]
}

echo '{"word": "hunter2", "none": ""}' | on m1 secret set system/all >"$work/out" 2>&1 || bail "$(cat "$work/out")"
revision=1
for each in docker podman; do
	use $each
	service=system/$engine
	# The service of Podman takes the place of the other, with a new volume.
	deploy_app AP8A "$serve" --accept-hidden-data
	exits 0 'the command, pre_deploy and the probe are expanded'
	like "$out$err" 'pre /new' 'pre_deploy has the options' || bail 'the other checks need the service'
	run ployzctl exec "$service" -- sh -c "$describe"
	is "$(echo "$out" | xargs)" "$files /www/var/data AAAA 2001:db8::1 six 1" 'so has the instance' || diag "$err"
	run ployzctl run "$service" -- sh -c "$describe; echo \$0" '$(WORD)'
	is "$(echo "$out" | xargs)" "$files /www/var/data AAAA 2001:db8::1 six 1 \$(WORD)" 'and run, whose words are literal' || diag "$err"
	like "$(ployzctl logs "$service")" 'hi$' 'logs shows the output of a terminal'

	inside "$machine" kill -KILL "$(cat "$lab/$machine/run/agentd.pid")"
	within 60 ployzctl exec "$service" -- sh -c 'rm /tmp/probed'
	ok 'a restarted agentd expands the probe' within 60 ployzctl exec "$service" -- cat /tmp/probed

	deploy_app AP8B "$serve"
	like "$out$err" '~ files\./www/sub/binary' 'the plan names a changed binary file'
	like "$(ployzctl diff system $revision)" 'base64: \(3 bytes, sha256:.* to \(3 bytes' 'diff summarises it'
	revision=$((revision + 2))
	like "$(ployzctl logs --previous "$service")" 'hi$' 'logs --previous'
	ok 'the old directories are removed' within 60 has_one_tree

	deploy_app AP8B '[sh, -c, "echo oops; exit 3"]'
	like "$out$err" 'exit code 3.*oops' 'a failure quotes the output'
	sed -i '/init:/d; /pre_deploy:/d; s/command: .*/command: ["$(WORD)"]/' "$work/app.yaml"
	run ployzctl deploy -f "$work/app.yaml"
	like "$out$err" 'the program of its command is missing' 'an expanded program is not quoted'
done
happens 10 search_secret
is "$(cat "$work/found")" '' 'no state file or log has the secret'
done_testing
