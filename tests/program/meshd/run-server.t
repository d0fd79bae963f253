#!/bin/sh
# test: gate, 1 s
# Only the errors of nats-server that a migration or a start causes are relabelled.
. tests/lib/tap.sh
. tests/lib/fixture.sh

mkdir "$work/fake"
printf '#!/bin/sh\nprintf %%s "$LINE" >&2\nexit 7\n' >"$work/fake/nats-server"
chmod 755 "$work/fake/nats-server"
echo 'nkey: "UMEMBER"' >"$work/store.conf"

logged() { # logged LINE
	LINE=$1 PATH=$work/fake:$PATH meshd/units/run-server "$work/store.conf" "$work/migrating" 2>&1
}

# The age of the migration's file, when the line is expected, and the line.
while IFS='|' read -r age when line; do
	rm -f "$work/migrating"
	[ "$age" = none ] || echo $(($(date +%s) - age)) >"$work/migrating"
	wanted="[9] [ERR] $line"
	[ -z "$when" ] || wanted="[9] [INF] $line (expected $when)"
	is "$(logged "[9] [ERR] $line")" "$wanted" "age $age: $line"
done <<'END'
0|during a migration|[fd00::1]:4 - lid:19 - authentication error - Nkey "UMEMBER"
0||[fd00::1]:4 - lid:19 - authentication error - Nkey "USTRANGER"
0||127.0.0.1:4 - cid:19 - authentication error - Nkey "UMEMBER"
0|during a migration|[fd00::1]:7422 - lid:74 - Leafnode Error 'Authorization Violation'
none||[fd00::1]:7422 - lid:74 - Leafnode Error 'Authorization Violation'
11||[fd00::1]:7422 - lid:74 - Leafnode Error 'Authorization Violation'
-600||[fd00::1]:7422 - lid:74 - Leafnode Error 'Authorization Violation'
0|during a migration|Error trying to connect to route (attempt 1): dial tcp [fd00::1]:6222: connect: connection refused
0||Error trying to connect to route (attempt 1): dial tcp [fd00::1]:6222: i/o timeout
0|during a migration|Failed to reload server configuration: config reload not supported for ServerName: old=a, new=b
0||Failed to reload server configuration: parse error on line 3
0||JetStream out of resources, will be DISABLED
none|at the start|Error trying to connect as leafnode to remote server "a" (attempt 1): dial tcp a: i/o timeout
none||Error trying to connect as leafnode to remote server "a" (attempt 250): dial tcp a: i/o timeout
END

run logged 'panic'
exits 7 "the exit code is the server's"
is "$(logged '  a\n %s * ')" '  a\n %s * ' 'other lines are unchanged'
done_testing
