# shellcheck shell=sh disable=SC2034,SC2154
# One of three replicas hangs, while its probe passes. It gets few requests, so the route stays below `max_errors`.
ns=cinema
complaint='Now and then, a page of cinema.test loads for ever. It works when I reload it.'
page=/file/www/checkout
outage=site-errors
reported='.[0].what | contains("instance cinema.web.1.")'

cause() {
	manifest $ns 'm1, m2, m3' m1 | sed 's/replicas: 1/replicas: 3/' >"$file"
	release 'first release'
	crowd_start viewers 3 $page
	block_checkout $ns/web/1
	blocked_s=$(uptime_s)
}

# The first visitor gives up some seconds after the replica is blocked.
has_lasted() {
	[ "$(uptime_s)" -ge $((blocked_s + NOTICE_S + 10)) ]
}

repair() {
	tool restart '{"target": "cinema/web", "why": "one replica is blocked"}'
}

is_repaired() {
	crowd_was viewers served 10 && visitor_was served 10
}
