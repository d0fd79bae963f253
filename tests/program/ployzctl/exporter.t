#!/bin/sh
# test: gate, 3 s
# Tests which `Host` the server of `metrics --listen` answers. No cluster runs, so a served path is one that it does not have.
. tests/lib/tap.sh
. tests/lib/fixture.sh

serve() { # serve ADDRESS
	port=$(free_port)
	start "$work/exporter.log" ployzctl --dir "$work/none" metrics --listen "$1:$port"
	within 30 listens "127.0.0.1:$port" || bail "$(cat "$work/exporter.log")"
}
status_for() { # status_for HEADER PATH [OPTION]
	curl -s --noproxy '*' -o /dev/null -w '%{http_code}' -H "$1" ${3:+"$3"} "http://127.0.0.1:$port$2"
}

serve 127.0.0.1
for host in "127.0.0.1:$port" 127.0.0.1 127.1.2.3:1 localhost "LocalHost:$port" localhost. '[::1]' "[::1]:$port"; do
	is "$(status_for "Host:$host" /other)" 404 "served: '$host'"
done
# Only HTTP/1.0 permits a request without a host; the libmicrohttpd of Debian 13 enforces that.
is "$(status_for Host: /other --http1.0)" 404 "served: ''"
for host in rebound.example "rebound.example:$port" localhost.example 127.0.0.1.example 'localhost rebound.example' 192.0.2.1 '[' localhost:x; do
	is "$(status_for "Host: $host" /metrics)" 403 "refused: $host"
done
is "$(status_for 'hOST: rebound.example' /metrics)" 403 "the case of the header's name does not matter"
end_pid "$started"

serve 0.0.0.0
is "$(status_for 'Host: machine.example' /other)" 404 'on all addresses, every name is served'
done_testing
