#!/bin/sh
# test: long, 90 s; needs: compose proxies
# A first deploy is refused while a service would apply its rule for private addresses to the gateway's. After the printed steps,
# a visitor is still kept out.
. tests/cluster/commands/commands.sh

use docker
proxies=$(realpath "$BUILD/proxies")
compose=$(realpath "$BUILD/compose/docker-compose")
export DOCKER_HOST="unix://$lab/m1/run/docker.sock" CONTAINER_HOST="unix://$lab/m2/run/docker.sock"

# visit ADDRESS URL: prints the status that a visitor with this address gets.
visit() {
	curl -sk --max-time 5 --interface "$1" --connect-to "::$(address m1):" -o /dev/null -w '%{http_code}' "$2"
}
gets() { # gets STATUS ADDRESS URL
	[ "$(visit "$2" "$3")" = "$1" ]
}
# printed REGEX: prints the text between backquotes in $err that begins with it.
printed() {
	echo "$err" | xargs -d '\n' | tr -s ' ' | grep -Eo "\`$1[^\`]*\`" | head -n 1 | tr -d '`'
}
STRANGER=192.0.2.9 FRIEND=10.250.0.9
for visitor in $STRANGER $FRIEND; do
	must ip address add "$visitor/32" dev lo
	must inside m1 ip route add "$visitor/32" via "$(ip -o route get "$(address m1)" | sed 's/.* src \([^ ]*\).*/\1/')"
done

mkdir -p "$work/root/tmp" "$work/root/etc" "$work/root/www" "$work/admin" "$work/site"
for program in /bin/busybox /usr/sbin/nginx; do
	for file in $program $(ldd $program 2>/dev/null | grep -o '/[^ ]*'); do
		install -D "$file" "$work/root$file"
	done
done
chmod 1777 "$work/root/tmp"
echo page >"$work/root/www/index.html"
printf 'root:x:0:0::/:\n' | tee "$work/root/etc/passwd" >"$work/root/etc/group"
printf 'A:10.0.0.0/8\nD:*\n' >"$work/root/etc/private.conf"
tar -c -C "$work/root" -f "$work/root.tar" .
must docker import "$work/root.tar" localhost/servers:1
must podman import "$work/root.tar" localhost/servers:1

# --- a rule in the image of a running project
cd "$work/admin" || exit 1
cat >compose.yaml <<'END'
services:
  admin:
    image: localhost/servers:1
    command: [/bin/busybox, httpd, -f, -p, "8080", -h, /www, -c, /etc/private.conf]
    stop_grace_period: 1s
    x-ployz: {routes: [{http: {port: 8080, hosts: [admin.test]}}]}
END
for program in podman-compose "$compose"; do
	must "$program" up -d
	run ployzctl deploy --take-over --yes
	like "$code $(echo "$err" | xargs -d '\n' | tr -s ' ')" '^6 .*A: 10.0.0.0/8. of /etc/private.conf.*give the route .allow' \
		"a rule in the container of ${program##*/} refuses the takeover"
	[ "$program" = "$compose" ] || must "$program" down
done
sed -i 's|hosts: |allow: [10.0.0.0/8], &|' compose.yaml
ok 'with `allow`, the project is taken over' ployzctl deploy --take-over
ok '  and admits a private address' within 30 gets 200 $FRIEND http://admin.test/
is "$(visit $STRANGER http://admin.test/)" 403 '  but no other'

# --- a mounted rule in a new project
cd "$work/site" || exit 1
must openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=site.test -keyout site.key -out site.crt
nginx_write() { # nginx_write HTTP-SETTINGS LISTEN-OPTION TLS-SETTINGS
	cat >nginx.conf <<-END
	daemon off; master_process off; user root; pid /tmp/pid; events {}
	http {
		access_log off; root /www; allow 10.0.0.0/8; deny all;
		$(for kind in client_body proxy fastcgi uwsgi scgi; do echo "${kind}_temp_path /tmp;"; done)
		server { listen 80; $1 }
		server { listen 443 ssl $2; ssl_certificate /site.crt; ssl_certificate_key /site.key; $3 }
	}
	END
}
cat >compose.yaml <<'END'
services:
  proxy:
    image: localhost/servers:1
    command: [/usr/sbin/nginx, -e, stderr, -c, /nginx.conf]
    stop_grace_period: 1s
    ports: ["80:80", "443:443"]
    volumes: ["./nginx.conf:/nginx.conf:ro", "./site.crt:/site.crt:ro", "./site.key:/site.key:ro"]
END
nginx_write '' '' ''
run ployzctl deploy --yes
like "$code $(echo "$err" | xargs -d '\n')" '^6 .*on port 80, service proxy would .*on port 443, service proxy would' 'a mounted rule refuses a first deploy'
nginx_write "$(printed 'set_real_ip_from [^;]*; real_ip_header X')" "$(printed proxy_protocol)" "$(printed 'set_real_ip_from [^;]*; real_ip_header p')"
echo "    $(printed 'x-ployz: [^`]*proxy_protocol')" >>compose.yaml
ok 'the printed steps permit it' ployzctl deploy
for scheme in http https; do
	ok "  $scheme admits a private address" within 30 gets 200 $FRIEND $scheme://site.test/
	is "$(visit $STRANGER $scheme://site.test/)" 403 '  but no other'
done

# --- the other servers
if ! command -v micromamba >/dev/null; then
	skip 'Caddy, Traefik and Apache follow their steps' 'micromamba is not installed'
	done_testing
fi
must ployzctl ns rm site --yes
modules=/usr/lib/apache2/modules
for file in /usr/sbin/apache2 $(ldd /usr/sbin/apache2 | grep -o '/[^ ]*') $modules/mod_mpm_prefork.so $modules/mod_authz_core.so \
	$modules/mod_authz_host.so $modules/mod_remoteip.so; do
	install -D "$file" "$work/root$file"
done
cp "$proxies/bin/caddy" "$proxies/bin/traefik" "$work/root/bin/"
tar -c -C "$work/root" -f "$work/root.tar" .
must docker import "$work/root.tar" localhost/servers:2
mkdir "$work/others" "$work/others/conf" && cd "$work/others" || exit 1
others_write() { # others_write MATCHER CADDY-SERVERS MIDDLEWARE ENTRY-POINT APACHE
	printf '{\nadmin off\nservers {\n%s\n}\n}\n:80 {\n@out not %s 10.0.0.0/8\nrespond @out 403\nrespond page\n}\n' "$2" "$1" >conf/caddy
	cat >conf/traefik.yaml <<-END
	entryPoints: {web: {address: ":80", $4}}
	providers: {file: {filename: /conf/traefik.yaml}}
	ping: {manualRouting: true}
	http:
	  routers: {all: {rule: 'PathPrefix("/")', service: ping@internal, middlewares: [inner]}}
	  middlewares: {inner: {ipAllowList: {sourceRange: [10.0.0.0/8], $3}}}
	END
	for module in mpm_prefork authz_core authz_host remoteip; do
		echo "LoadModule ${module}_module $modules/mod_$module.so"
	done >conf/apache
	printf 'Listen 80\nServerName a\nPidFile /tmp/pid\nErrorLog /tmp/log\nDocumentRoot /www\n%s\n<Location />\nRequire ip 10\n</Location>\n' "$5" >>conf/apache
}
echo services: >compose.yaml
add_server() { # add_server NAME COMMAND FILE-ENDING
	cat >>compose.yaml <<-END
	  $1: {image: "localhost/servers:2", command: $2, user: "33", tmpfs: [/tmp], stop_grace_period: 1s, volumes: ["./conf/$1$3:/conf/$1$3:ro"],
	    x-ployz: {placement: {machines: [m1]}, routes: [{http: {port: 80, hosts: [$1.test]}}]}}
	END
}
add_server caddy '/bin/caddy run --adapter caddyfile --config /conf/caddy' ''
add_server traefik '/bin/traefik --configFile=/conf/traefik.yaml' .yaml
add_server apache '/usr/sbin/apache2 -d / -f /conf/apache -DFOREGROUND' ''
others_write remote_ip '' '' '' ''
run ployzctl deploy
is "$code $(echo "$err" | grep -c 'would apply')" '6 3' 'the rules of Caddy, Traefik and Apache are refused' || diag "$err"
others_write "$(printed client_ip)" "$(printed trusted_proxies)" "$(printed ipStrategy)" "$(printed forwardedHeaders)" \
	"$(printed RemoteIPHeader && printed RemoteIPInternalProxy)"
ok 'the printed steps permit them' ployzctl deploy
for server in caddy traefik apache; do
	ok "  $server admits a private address" within 30 gets 200 $FRIEND http://$server.test/index.html
	is "$(visit $STRANGER http://$server.test/index.html)" 403 '  but no other'
done
done_testing
