#!/bin/sh
# test: long, 39 s; needs: clients
# Tests that secrets reach only the container that names them. The test searches for the secret values on the disk, in
# every stream, in the output of all programs, in every command line, and in agentd's memory.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

plant() { # a multiple of three bytes, so that its base64 does not depend on the following bytes
	head -c 512 /dev/urandom | tr -dc a-z0-9 | head -c 30
}
variable=$(plant) second=$(plant) file=$(plant)
plain=plain$(plant | head -c 25)

gates_make
cluster_with_images
everything=$work/everything # all that ployzctl has printed
: >"$everything"

ctl_said() { # ctl_said ARGUMENT…: like `run ctl`, and saves the output for the search.
	run ctl "$@"
	printf '%s\n%s\n' "$out" "$err" >>"$everything"
}

set_secret() { # set_secret NAME VALUE
	printf '%s\n' "$2" | ctl secret set "shop/$1" >>"$everything" 2>&1
}

shop() {
	cat <<-END
	namespace: shop
	services:
	  web:
	    image: $image:v1
	    command: [/bin/testsvc, --name, web]
	    env: {PLAIN: $plain, PASSWORD: {secret: db}}
	    files:
	      /etc/plain: {text: "$plain", mode: "0400"}
	      /run/key: {secret: key}
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [shop.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	END
}

# --- before they exist
shop >"$work/shop.yaml"
ctl_said deploy -f "$work/shop.yaml"
exits 6 'a secret that does not exist is refused'
like "$err" 'secret shop/db does not exist; store it with .ployzctl secret set shop/db' 'with the next step'

# --- stored
ok 'a value from standard input' set_secret db "$variable"
printf '%s\n%s\n' "$file" 'second line' >"$work/key"
ctl_said secret set shop/key --file "$work/key"
exits 0 'another from a file'
rm "$work/key"
ctl_said secret set shop/db "$variable"
exits 2 'refused: a value on the command line (no such argument)'
: >"$everything" # which repeats the argument
ctl_said secret ls
like "$out" '^shop/db +1 +1 +1 ' 'listed with version and machines'
ctl_said --json secret ls shop
like "$out" '"name":"key"' 'as JSON, too'
unlike "$out" '"sealed"' 'without what is sealed'

# --- used
ctl_said deploy -v -f "$work/shop.yaml"
exits 0 'a deploy that names them'
is "$(get shop.test /env/PASSWORD)" "$variable" 'the variable has its value'
is "$(get shop.test /file/run/key)" "$file
second line" 'the file has its bytes'
ctl_said plan -f "$work/shop.yaml"
exits 0 'the same versions change nothing'

# --- the search
memory=$(sed -n 's/^secrets = //p' "$cluster_dir/etc/ployz.conf")
container=$(containers shop)
engine_root=$(engine_api GET /info | sed -n 's/.*"DockerRootDir":"\([^"]*\)".*/\1/p')

base64_of() {
	printf %s "$1" | base64
}
found_below() { # found_below VALUE PATH…: prints the files that contain the value, plain or encoded.
	sought=$1
	shift
	grep -raslF -e "$sought" -e "$(base64_of "$sought")" "$@"
}
not_below() { # not_below NAME PATH…
	not_name=$1
	shift
	for value in "$variable" "$second" "$file"; do
		where=$(found_below "$value" "$@")
		[ -z "$where" ] || break
	done
	is "$where" '' "$not_name"
}
command_lines() {
	cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\0' '\n' >"$work/cmdlines"
}
in_memory() { # in_memory PID VALUE…: prints the values that occur in the writable memory of the process.
	perl -e '
		my $pid = shift;
		open my $maps, "<", "/proc/$pid/maps" or die "maps: $!\n";
		open my $memory, "<:raw", "/proc/$pid/mem" or die "mem: $!\n";
		while (<$maps>) {
			my ($from, $to) = /^([0-9a-f]+)-([0-9a-f]+) rw/ or next;
			sysseek $memory, hex $from, 0 or next;
			my $bytes = "";
			1 while sysread $memory, $bytes, hex($to) - hex($from) - length $bytes, length $bytes;
			print "$_\n" for grep { index($bytes, $_) >= 0 } @ARGV;
		}' "$@"
}
search() { # search WHEN
	for show in 'ps' 'ns show shop' 'ns history shop' 'deploy ls' 'events' 'status' 'status -v' 'logs --tail 100 shop' 'secret ls'; do
		# shellcheck disable=SC2086 # the words of a verb
		ctl_said $show
		# shellcheck disable=SC2086
		ctl_said --json $show
	done
	engine_api GET "/containers/$container/json" >"$work/inspected"
	command_lines
	not_below "$1: in no file of the cluster: streams, mirrors, state, logs" "$cluster_dir" "$work/dev.log"
	not_below "$1: in nothing that ployzctl printed" "$everything"
	not_below "$1: in no command line" "$work/cmdlines"
	is "$(in_memory "$(pid_of agentd)" "$variable" "$second" "$file")" '' "$1: no longer in the memory of agentd"
	is "$(found_below "$file" "$work/inspected")" '' "$1: the file's is not in what the engine shows"
	is "$(found_below "$file" "$engine_root/containers")" '' "$1: nor in what it stores"
}

isnt "$(found_below "$plain" "$cluster_dir/state/store")" '' 'a plain value is found in the streams'
isnt "$(found_below "$plain" "$cluster_dir/state/agentd")" '' 'and in what agentd stores'
isnt "$(found_below "$variable" "$work/inspected" "$engine_root/containers/$container")" '' \
	'a variable is known to the engine'
isnt "$(in_memory "$(pid_of agentd)" "$(sed -n 's/^key = //p' "$cluster_dir/etc/credentials/agentd.conf")")" '' \
	'the key that opens them is in the memory of agentd'
search 'after the deploy'
is "$(stat -c %a "$cluster_dir/state/agentd/orders/"*.json)" 600 'what agentd was given is its own'
is "$(stat -c %a "$cluster_dir/etc/credentials/agentd.conf")" 600 'and so is its key'

# --- another version
set_secret db "$second"
ctl_said plan -f "$work/shop.yaml"
exits 1 'another version is a change'
like "$out" 'env.PASSWORD: version 1 of secret db to version 2 of secret db' 'which the plan names'
ctl_said deploy -f "$work/shop.yaml"
is "$(get shop.test /env/PASSWORD)" "$second" 'the next deploy uses it'
ctl_said diff shop 1
like "$out" 'env.PASSWORD.version: 1 to 2' 'revisions differ in the version'
ctl_said rollback shop --accept-variables
exits 0 'back'
is "$(get shop.test /env/PASSWORD)" "$variable" 'to the version of that revision'
container=$(containers shop)
search 'after a rollback'

# --- agentd restarts an exited container with its secrets
opened() { # files in memory that have it
	grep -rlF "$file" "$memory" 2>/dev/null
}
address() {
	engine_api GET "/containers/$container/json" | sed -n 's/.*"IPAddress":"\(10[^"]*\)".*/\1/p'
}
serves_file() { # by its own address: the gateway needs the store to learn of another one
	address=$(address)
	[ -n "$address" ] && curl -sf --max-time 5 "http://$address:8080/file/run/key" | grep -qF "$file"
}
is "$(lines "$(opened)")" 1 'one opened file, in memory'
engine_api POST "/containers/$container/kill" >/dev/null
ok 'a killed container runs again' within 30 serves_file

# --- a reboot without the bus: processes, memory and the packet filter are lost, and the engine starts nothing
boot_without_bus() {
	keep_away agentd bus store
	engine_api POST "/containers/$container/kill" >/dev/null
	rm -r "${memory:?}"/*
}
is_filtered() {
	address=$(address)
	[ -n "$address" ] && nft list map inet "$bridge" sources | grep -qF "$address : goto from-shop"
}
boot_without_bus
is "$(opened)" '' 'nothing is left in memory'
let_back agentd
ok 'agentd opens them and starts the container, without bus and store' within 30 serves_file
ok 'behind the packet filter as it was last' is_filtered
let_back bus store
is_ready() {
	ctl --json ps shop | grep -q '"state":"ready"' && answers shop.test /env/PASSWORD "$variable"
}
ok 'with them all is as before' within 60 is_ready
is "$(containers shop)" "$container" 'in the same container'
boot_without_bus
rm "$cluster_dir/state/agentd/filter.nft"
let_back agentd
is_refused() {
	grep -q "cannot start shop.web.*: the packet filter's tables do not exist" "$work/dev.log"
}
ok 'without these tables nothing is started' within 20 is_refused
is "$(opened)" '' 'nor opened'
let_back bus store
ok 'until the bus is there' within 60 is_ready

# --- a machine that cannot decrypt the secrets because its key has changed
keep_away agentd meshd
sed -i /^key/d "$cluster_dir/etc/credentials/agentd.conf"
"$BUILD/bin/meshd" --config "$cluster_dir/etc/ployz.conf" --state "$cluster_dir/state/meshd" --prepare >"$work/prepare.log" 2>&1
let_back agentd meshd
sealed_again() {
	set_secret key "$file" && ctl deploy -f "$work/shop.yaml" && [ "$(get shop.test /env/PASSWORD)" = "$second" ]
}
ok 'a deploy seals the versions that exist to its new key' within 60 sealed_again
container=$(containers shop)

# --- removed
ctl_said secret rm shop/db
exits 2 'a removal needs a confirmation'
ctl_said secret rm shop/db --yes
exits 0 'removed'
is "$(get shop.test /env/PASSWORD)" "$second" 'what runs keeps it'
ctl_said deploy -f "$work/shop.yaml"
exits 6 'the next deploy is refused'
set_secret db "$second"
ctl_said secret ls
like "$out" '^shop/db +3 +3 ' 'a version is never used again'
search 'at the end'

ctl ns rm shop --yes >/dev/null 2>&1
is "$(opened)" '' 'nothing stays in memory'
is "$(ls "$cluster_dir/state/agentd/orders")" '' 'nor on the disk'
end_pid "$dev_pid" 60
ok 'dev leaves nothing in memory' test ! -e "$memory"
done_testing
