#!/bin/sh
# test: long, 140 s; needs: certbot compose dist https package
# An old server whose nginx runs on the host, with one certificate from `certbot --nginx` for two sites, and a rule in DOCKER-USER.
# One site moves in by the guide and the printed steps. Chromium then reaches it from the other, and certbot still renews.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/install/install.sh
. tests/hosts/install/old-server.sh

# A script for sh: runs its first argument with this machine's programs, and with the test's directories in /etc.
ON_HOST="mount --bind '$work/nginx' /etc/nginx && mount --bind '$work/letsencrypt' /etc/letsencrypt && eval \"\$1\""

host() { # host COMMAND-LINE
	nsenter --target "$(lab_pid m1/init)" --net unshare --mount env no_proxy='*' sh -c "$ON_HOST" sh "$1"
}

guide() { # guide REGEX: prints the lines of the guide's examples that begin with it.
	sed -n '/^## Keep an existing proxy/,$ s/^ *//p' docs/visitors.md | grep -E "^($1)"
}

# sites_write HTTP HTTPS SETTINGS SHOP: the first two are the arguments of `listen`. Without HTTPS, there is no certificate yet.
sites_write() {
	live=/etc/letsencrypt/live/sites
	cat >"$work/nginx/nginx.conf" <<-END
	pid $work/nginx/pid; error_log $work/nginx.errors; events {}
	http {
		access_log off;
		$3
		${2:+ssl_certificate $live/fullchain.pem; ssl_certificate_key $live/privkey.pem;}
		server {
			listen $1; ${2:+listen $2 ssl http2;} server_name blog.site.example;
			location / { return 200 "blog for \$remote_addr"; }
			location /shop { return 302 https://shop.site.example/index.html; }
		}
		server { listen $1; ${2:+listen $2 ssl http2;} server_name shop.site.example; $4 }
	}
	END
}

serves() { # serves SITE TEXT
	outside curl -sf --max-time 15 --cacert "$work/roots.pem" --resolve "$1.site.example:443:10.9.0.1" "https://$1.site.example/" | grep "$2"
}

renews() {
	host 'certbot renew --force-renewal --no-random-sleep-on-renew' >"$work/renewal" 2>&1
}

key_of() {
	outside openssl s_client -connect 10.9.0.1:443 -servername "$1.site.example" </dev/null 2>/dev/null | openssl x509 -pubkey -noout |
		openssl pkey -pubin -outform der | openssl dgst -sha256 -binary | base64
}

# Prints the page that a browser gets when it follows the blog's link to the shop. It shares connections only within one domain.
browse() {
	outside timeout 200 chromium --headless --no-sandbox --disable-gpu --disable-quic --no-first-run --no-proxy-server \
		--disable-background-networking --disable-component-update --user-data-dir="$(mktemp -d "$work/profile.XXXXXX")" \
		--host-resolver-rules='MAP *.example 10.9.0.1, MAP * ~NOTFOUND' \
		--ignore-certificate-errors-spki-list="$(key_of blog),$(key_of shop)" --dump-dom https://blog.site.example/shop 2>/dev/null | xargs -d '\n'
}

LAB_BARE=yes lab_begin
workstation_start
server m1 12
account m1 root
old_root=$(lab_root m1)
name ca.example 10.9.0.4 m1 m4
name 'shop.site.example blog.site.example' 10.9.0.1 m1
must lab_apt m1 update
must lab_apt m1 install docker.io
cp "$BUILD/compose/docker-compose" "$old_root/usr/local/bin/"
ca_start

mkdir -p "$work/app/bin" "$work/app/www" "$work/nginx" "$work/letsencrypt" "$old_root/srv/shop" "$home/shop"
cp /bin/busybox "$work/app/bin/"
echo the-shop >"$work/app/www/index.html"
tar -c -C "$work/app" . | on m1 docker import - app:1 >"$work/out" || bail 'cannot import the image'
cat >"$work/compose.yaml" <<-END
name: shop
services:
  web:
    image: app:1
    command: [/bin/busybox, httpd, -f, -p, "8080", -h, /www]
    stop_grace_period: 1s
END
echo '    ports: ["127.0.0.1:8001:8080"]' | cat "$work/compose.yaml" - >"$old_root/srv/shop/compose.yaml"
must compose shop up -d

cat >"$work/letsencrypt/cli.ini" <<-END
server = https://10.9.0.4:14000/dir
no-verify-ssl = true
non-interactive = true
agree-tos = true
register-unsafely-without-email = true
nginx-sleep-seconds = 3
work-dir = $work/certbot
logs-dir = $work/certbot
END
to_shop='location / { proxy_pass http://127.0.0.1:8001; }'
sites_write 80 '' '' "$to_shop"
start "$work/nginx.log" nsenter --target "$(lab_pid m1/init)" --net unshare --mount sh -c "$ON_HOST" sh 'exec nginx -g "daemon off;"'
must within 30 test -s "$work/nginx/pid"
must host 'certbot certonly --nginx --cert-name sites -d shop.site.example,blog.site.example'
sites_write 80 443 '' "$to_shop"
must host 'nginx -s reload'
must within 30 serves shop the-shop

# --- the guide
ok_or_bail 'init accepts the server' ctl init prod ssh://root@m1 --gateway wait
must ctl acme set --email ops@shop.example --directory https://ca.example:14000/dir --ca ca.pem
guide 'gateway-fallback-https? =' >>"$old_root/etc/ployz/ployz.conf"
must on m1 systemctl restart ployz-routed ployz-placerd
http="$(guide 'gateway-fallback-http =' | cut -d ' ' -f 3) proxy_protocol"
https="$(guide 'gateway-fallback-https =' | cut -d ' ' -f 3) proxy_protocol"
settings=$(guide 'set_real_ip_from|real_ip_header|port_in_redirect' | sed s/SOURCE/127.0.0.1/ | head -n 3)
sites_write "$http" "$https" "$settings" "$to_shop"
must host 'nginx -s reload'
ok_or_bail "nginx moves by the guide, and sees the visitor's address" within 90 eval "serves blog 'for 10.9.0.4' && ctl doctor"
renews
isnt $? 0 'certbot no longer renews'
guide http-01-port >>"$work/letsencrypt/cli.ini"
ok "  until it has the guide's line" renews || diag "$(cat "$work/renewal")"

# --- the takeover
route_write() { # route_write KEYS
	echo "    x-ployz: {routes: [{http: {port: 8080, hosts: [shop.site.example], tls: auto$1}}]}" | cat "$work/compose.yaml" - >"$home/shop/compose.yaml"
}
must on m1 iptables -I DOCKER-USER -s 10.9.0.77 -j DROP
route_write ''
run ctl deploy --take-over --yes -f shop/compose.yaml
like "$code $(echo "$err" | xargs -d '\n')" '^6 .*would bypass .*10.9.0.77.* give the route .allow' 'a rule in DOCKER-USER refuses the takeover'
route_write ', allow: [10.9.0.4]'
run ctl deploy --take-over -f shop/compose.yaml
exits 0 '  until the route has `allow`' || bail "$err"
steps=$err
ok_or_bail 'the gateway serves the shop' within 120 serves shop the-shop

like "$(browse)" '502 Bad Gateway' 'a browser that comes from the blog still asks nginx'
# shellcheck disable=SC2016 # the backquotes are text
sites_write "$http" "$https" "$settings" "$(echo "$steps" | sed -n 's/^ *nginx: .* with `\([^`]*\)`.*/\1/p')"
must host 'nginx -s reload'
renews
isnt $? 0 'the certificate for both sites is not renewed'
like "$(browse)" the-shop 'after the printed step, the browser gets the shop' || diag "$steps"

ok 'the printed command orders a certificate' host "$(echo "$steps" | sed -n '/^ *certbot certonly/ s/NAME/sites/p' | grep . || echo false)"
ok '  which is renewed' renews || diag "$(cat "$work/renewal")"
ok 'both sites answer' eval 'serves blog blog && serves shop the-shop'
ok '  without a problem' within 60 ctl doctor || diag "$(ctl doctor 2>&1)"
done_testing
