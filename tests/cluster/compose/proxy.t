#!/bin/sh
# test: long, 33 s; needs: compose
# A real nginx in front of a service: aliases, `replace_with` under load, and the default routes for HTTP and TLS.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

nginx=$(command -v nginx) || bail 'nginx is not installed; run make check-compose'
secure=127.0.0.1:$(free_port)
cluster_with_images --gateway-https "$secure"

root=$work/nginx
mkdir -p "$root/etc" "$root/var/lib/nginx"
cp "$nginx" "$root/nginx"
ldd "$nginx" | grep -o '/[^ ]*' | xargs cp --dereference --parents -t "$root"
echo 'root:x:0:0::/:' >"$root/etc/passwd"
echo 'root:x:0:' >"$root/etc/group"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=own -keyout "$root/key" -out "$root/cert" 2>/dev/null
cat >"$root/conf" <<'END'
daemon off; master_process off; user root; pid /pid;
events {}
http {
	access_log off;
	proxy_next_upstream off;
	server {
		listen 8080;
		location / { proxy_pass http://my_app:8080; add_header Upstream $upstream_addr; }
		location /dotted { proxy_pass http://app.LOCAL:8080/; }
		location /.well-known/ { return 200 challenge; }
	}
	server { listen 8443 ssl; ssl_certificate /cert; ssl_certificate_key /key; return 200 passed; }
}
END
tar -C "$root" -c . | engine_api POST "/images/create?fromSrc=-&repo=$image&tag=nginx" \
	-H 'Content-Type: application/x-tar' --data-binary @- >/dev/null
at_end "engine_image_rm $image:nginx"

# deploy_shop ARGUMENTS [UPDATE]
deploy_shop() {
	cat >"$work/shop.yaml" <<-END
	namespace: shop
	services:
	  front:
	    image: $image:nginx
	    command: [/nginx, -e, stderr, -c, /conf]
	    ports: {http: {port: 8080}, https: {port: 8443}}
	    routes: [{http: {port: http}}, {http: {port: https, tls: passthrough}}]
	    depends_on: [app]
	    replace_with: [app]
	  app:
	    image: $image:v1
	    command: [/bin/testsvc, --name, $1]
	    ports: {http: {port: 8080}}
	    aliases: [my_app, App.local, both.meet.jitsi, side]
	    update: ${2:-start-first}
	  side:
	    image: $image:v1
	    command: [/bin/testsvc, --name, side]
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [side.test, "*.wild.test"], tls: local}}]
	    aliases: [both.meet.jitsi]
	    depends_on: [app]
	    pre_deploy: {command: [/bin/nslookup, -type=a, app.local]}
	END
	run ctl deploy -f "$work/shop.yaml"
}

resolves() { # resolves NAME: prints the addresses that a container of the namespace gets.
	ctl exec shop/side -- /bin/nslookup -type=a "$1" </dev/null | sed -n 's/^Address: \([0-9.]*\)$/\1/p' | sort -u
}

addresses() {
	for service; do
		ask "$service.shop.ployz.internal" A
	done | sort
}

upstreams() {
	for _ in $(seq 20); do
		echo "http://$gateway/"
	done | xargs curl -si --max-time 15 | sed -n 's/^upstream: \(.*\):.*/\1/ip' | sort -u
}

tls_answers() { # tls_answers HOST TEXT
	[ "$(curl -sk --max-time 15 --connect-to "::$secure" "https://$1/" | head -n 1)" = "$2" ]
}

deploy_shop one
exits 0 'a candidate and a pre_deploy command resolve aliases in the first deploy'
ok 'nginx reaches the service' answers any.test /dotted one
is "$(resolves MY_app.)" "$(addresses app)" 'an alias without the search domain'
is "$(resolves both.meet.jitsi.shop.ployz.internal)" "$(addresses app side)" 'a shared alias with it'
is "$(resolves side.)" "$(addresses side)" 'the name of a service takes precedence'
is "$(ask_status my_app.shop.ployz.internal A)" NXDOMAIN 'no alias outside the namespace'

ok 'TLS for an unknown host is passed through' tls_answers any.test passed
ok 'and TLS without a name' tls_answers 127.0.0.1 passed
ok 'the gateway ends TLS for its own host' within 30 tls_answers side.test side
ok 'and for its wildcard' within 30 tls_answers a.wild.test side
ok 'the default route gets the challenge' answers any.test /.well-known/acme-challenge/abcdefghijklmnopqrstuvwxyz challenge
web_manifest blog 1 blog | sed 's/hosts: .blog.test./tls: passthrough/' >"$work/blog.yaml"
like "$(ctl plan -f "$work/blog.yaml" 2>&1)" 'tls/: it belongs to namespace shop' 'only one namespace has the route'

before=$(addresses front)
deploy_shop one
is "$(addresses front)" "$before" 'an unchanged deploy keeps nginx'

load_start any.test /slow/300
deploy_shop two
exits 0 'a deploy under load'
ok 'nginx has the new instance' answers any.test / two
ok 'a rollback' ctl rollback shop --yes
ok 'nginx has its instance' answers any.test / one
for replicas in 2 1; do
	ok "scale to $replicas" ctl scale "shop/app=$replicas"
	is "$(upstreams)" "$(addresses app)" 'nginx has exactly the committed instances'
done
ok 'a restart' ctl restart shop/app
load_end
load_was_clean 'no request failed'

since=$(date +%s.%N)
deploy_shop four
is "$(engine_api GET "/events?since=$since&until=$(date +%s.%N)" | jq -r 'select(.Action == "kill" or .Action == "destroy") |
	.Actor.Attributes["ployz.service"]' | grep -v side | uniq | xargs)" 'front app' 'the old nginx is gone before its upstream stops'

deploy_shop three stop-first
ok 'nginx has the instance of a stop-first deploy' answers any.test / three
deploy_shop 'four, --exit, "3"' stop-first
exits 6 'a stop-first deploy fails'
ok 'the restarted instance has kept its address' within 30 answers any.test / three
done_testing
