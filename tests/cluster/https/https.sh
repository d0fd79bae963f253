# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the test and its libraries set and use the variables
# Three machines, and clients for their gateways. Sourced by a test that has called `apart`.
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh
. tests/cluster/https/supply.sh

# The machines inherit this file, which the test may rewrite.
echo nameserver 192.0.2.53 >"$work/resolv.conf"
mount --bind "$work/resolv.conf" /etc/resolv.conf || bail 'cannot replace /etc/resolv.conf'

https_start() { # https_start [OPTION…]
	lab_start 3 "$@"
	within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"
}

# site NAMESPACE ROUTE…: writes $work/NAMESPACE.yaml, with one instance on m1. Each ROUTE has the keys of an http route.
site() {
	site_ns=$1
	shift
	{
		web_manifest "$site_ns" 1 "$site_ns" | grep -v routes:
		printf '    placement: {machines: [m1]}\n    routes:\n'
		printf '      - http: {port: http, %s}\n' "$@"
	} >"$work/$site_ns.yaml"
}

deploys() { # deploys NAMESPACE [MACHINE]: sets $code, $out and $err.
	run on "${2:-m1}" deploy -f "$work/$1.yaml"
}

# fetch MACHINE HOST [CURL-OPTION…]: prints the status of a request over HTTPS, with $work/trusted.pem as the only roots.
fetch() {
	fetch_at=$(address "$1") fetch_host=$2
	shift 2
	curl -sS -o /dev/null -w '%{http_code}\n' --max-time 10 --cacert "$work/trusted.pem" --connect-to "::$fetch_at:443" "$@" \
		"https://$fetch_host/" 2>&1
}

served() { # served HOST [MACHINE…]: whether these gateways, or all, serve the host with a trusted certificate.
	served_host=$1
	shift
	served_machines=${*:-$members}
	for served_by in $served_machines; do
		served_status=$(fetch "$served_by" "$served_host")
		[ "$served_status" = 200 ] || { echo "$served_by: $served_status" && return 1; }
	done
}

serial_of() { # serial_of HOST [MACHINE]
	serial_at "$(address "${2:-m1}"):443" "$1"
}

has_problem() { # has_problem REGEX
	ctl -o json doctor | grep -E "$1"
}

# Prints the files of the machines' disks, the logs and the command lines in which a private key is readable.
readable_keys() {
	grep -rlas -D skip 'PRIVATE KEY' "$lab" "$work/lab.log" /proc/[0-9]*/cmdline
}
