#!/bin/sh
# test: long, 40 s; needs: clients
# What an operator sees of a route below a protected one, of a slow request, and of a schedule whose service is removed.
# shellcheck disable=SC2016 # the messages have backquotes
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/cluster/volumes/verbs.sh

manifest() { # manifest SERVICE [ROUTE]
	cat >"$work/shop.yaml" <<-END
	namespace: shop
	services:
	  $1:
	    image: $image:v1
	    command: [/bin/testsvc]
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [shop.test], auth: {secret: staff}}}${2:+, {http: {port: http, hosts: [shop.test], $2\}\}}]
	    stop_grace: 1s
	END
}

counts_slow() {
	[ "$(ctl --json top shop --routes | jq -s 'map(select(.kind == "route").slow) | max')" = 1 ]
}

# shellcheck disable=SC2119 # the default options
cluster_with_images
echo ann:sesame | ctl secret set shop/staff >/dev/null
manifest web
succeeds deploy -f "$work/shop.yaml"
manifest web 'path: /slow'
is_refused 6 'route shop.test/slow does not inherit the `auth` of route shop.test/' deploy -f "$work/shop.yaml" --yes
said '`open: true`'
exits_with 6 plan -f "$work/shop.yaml"
[ "$(get_status shop.test /slow/1)" = 401 ] || wrong 'the route is open'
manifest web 'path: /slow, open: true'
succeeds deploy -f "$work/shop.yaml"
succeeds doctor
case_result 'a route below a protected one is refused until it is declared open' "$work/out"

get shop.test /slow/1500 >/dev/null
within 30 counts_slow || wrong "top does not count it: $(ctl --json top shop --routes)"
succeeds logs --gateway shop
said '200 GET shop.test/slow/1500 \(shop\.web\.0\.[^,]*, 1\.[5-9] s, id [0-9]{16}-[0-9]+\): slow: .* until it responded'
case_result 'a slow request is counted and listed' "$work/out"

manifest web 'path: /slow'
exits_with 6 deploy -f "$work/shop.yaml"
web_manifest blog 1 blog | sed 's,hosts: \[blog.test\],hosts: [news.test]\, path: /blog,' >"$work/blog.yaml"
{ web_manifest news 1 news && echo 'grants: {news.test: [blog]}'; } >"$work/news.yaml"
succeeds deploy -f "$work/news.yaml"
succeeds deploy -f "$work/blog.yaml"
sed -i 's,hosts: \[news.test\],&\, allow: [192.0.2.0/24],' "$work/news.yaml"
succeeds deploy -f "$work/news.yaml"
reports route-open || wrong "doctor does not report the route: $(ctl doctor)"
succeeds deploy -f "$work/blog.yaml"
sed -i 's,path: /blog,&\, open: true,' "$work/blog.yaml"
succeeds deploy -f "$work/blog.yaml"
succeeds doctor
case_result 'a route that was open stays so, and is a problem until it is declared' "$work/out"

succeeds schedule add report --cron '0 3 * * *' -- run shop/web -- /bin/true
manifest site
exits_with 1 plan -f "$work/shop.yaml"
said 'schedule report needs service web.*`ployzctl schedule rm report`'
succeeds --brief deploy -f "$work/shop.yaml"
said 'schedule report needs service web'
succeeds schedule rm report
case_result 'a deploy that renames a service names its schedule' "$work/out"
done_testing
