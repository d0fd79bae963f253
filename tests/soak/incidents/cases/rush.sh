# shellcheck shell=sh disable=SC2034,SC2154
# So many visitors come that the probes of both replicas time out. Every visitor must still be served.
ns=concert
complaint='concert.test is very slow since the sale has begun.'
reported='any(.kind == "instance-not-ready" and (.next | contains("scale concert/web=4") and (contains("restart") | not)))'

cause() {
	manifest $ns 'm1, m2, m3' m1 | sed 's/replicas: 1/replicas: 2/; s|path: /health}|path: /work/0}, timeout: 2s|' >"$file"
	release 'first release'
	crowd_start buyers 14 /work/500 60
	stays_quiet 45
	crowd_was buyers served 30 && visitor_was served 40
	tap_result $? 'rush: no request fails'
}

repair() {
	tool scale '{"service": "concert/web", "replicas": 4, "why": "the sale needs more workers"}'
}

is_repaired() {
	has_replicas $ns 4
}
