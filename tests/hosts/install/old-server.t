#!/bin/sh
# test: long, 300 s; needs: compose dist newest-docker package proxies
# A server with a history: Debian 12's Docker, iptables that reject all input but ssh, and two projects behind one Caddy
# with HTTPS. Both move in under requests, by the printed steps. Docker is then upgraded, and the server reboots.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/install/install.sh
. tests/hosts/install/old-server.sh

command -v micromamba >/dev/null || skip_all 'Caddy comes from micromamba, which is not installed'

# --- visitors

request() { # request SITE QUERY [MACHINE]
	request_machine=${3:-m1}
	outside curl -sf --max-time 15 --cacert "$work/roots.pem" --resolve "$1.example:443:10.9.0.${request_machine#m}" \
		"https://$1.example/cgi-bin/rows?$2"
}

# Prints the number of each row, the time in milliseconds, and `stored` or `failed`.
visit() { # visit SITE
	row=0
	while sleep 0.1; do
		row=$((row + 1))
		answer=$(request "$1" "$row")
		echo "$row $(date +%s%3N) ${answer:-failed}"
	done
}

has_stored() { # has_stored SITE COUNT
	[ "$(grep -c stored "$work/$1")" -ge "$2" ]
}

both_take_rows() {
	for site in shop blog; do
		within 120 has_stored "$site" $(($(grep -c stored "$work/$site") + 6)) || return
	done
}

# The following two measure from here.
mark() {
	marked=$(date +%s%3N)
}

longest_gap() { # longest_gap SITE
	awk -v from="$marked" '$3 == "stored" { if ($2 > from && $2 - last > gap) gap = $2 - last; last = $2 } END { print gap }' "$work/$1"
}

failures() { # failures SITE
	awk -v from="$marked" '$2 > from && $3 != "stored"' "$work/$1" | wc -l
}

lost_rows() { # lost_rows SITE
	awk '$3 == "stored" { print $1 }' "$work/$1" | sort >"$work/expected"
	request "$1" all | sort | comm -23 "$work/expected" - | wc -l
}

is_down_briefly() { # is_down_briefly SITE
	diag "$1 was down for $(longest_gap "$1") ms; Compose restarts it in $restart_ms ms"
	[ "$(longest_gap "$1")" -le $((restart_ms + 10000)) ]
}

answer_everywhere() {
	for machine in m1 m2; do
		request shop all "$machine" && request blog all "$machine" || return
	done
}

# --- the server

# The rules and their file are those of a provider's image.
firewall_start() {
	mkdir "$old_root/etc/iptables"
	cat >"$old_root/etc/iptables/rules.v4" <<-END
	*filter
	-A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT
	-A INPUT -p icmp -j ACCEPT
	-A INPUT -i lo -j ACCEPT
	-A INPUT -p tcp --dport 22 -j ACCEPT
	-A INPUT -j REJECT --reject-with icmp-host-prohibited
	-A FORWARD -j REJECT --reject-with icmp-host-prohibited
	COMMIT
	END
	cat >"$old_root/etc/systemd/system/rules.service" <<-END
	[Unit]
	Before=docker.service
	[Service]
	Type=oneshot
	ExecStart=iptables-restore /etc/iptables/rules.v4
	[Install]
	WantedBy=multi-user.target
	END
	must on m1 systemctl enable --now rules.service
	must on m1 systemctl restart docker
}

images_import() {
	mkdir -p "$work/app/bin" "$work/app/www/cgi-bin" "$work/caddy/bin"
	cp /bin/busybox "$work/app/bin/"
	cat >"$work/app/www/cgi-bin/rows" <<-'END'
	#!/bin/busybox sh
	echo
	[ "$QUERY_STRING" != all ] || exec busybox cat /data/rows
	echo "$QUERY_STRING" >>/data/rows && echo stored
	END
	chmod 755 "$work/app/www/cgi-bin/rows"
	cp "$BUILD/proxies/bin/caddy" "$home/ca.pem" "$work/caddy/bin/"
	# Caddy needs the dynamic loader.
	for library in $(ldd /bin/sh | grep -o '/[^ ]*'); do
		install -D "$library" "$work/caddy$library"
	done
	for image in app caddy; do
		tar -c -C "$work/$image" . | on m1 docker import --change 'ENV PATH=/bin' - $image:1 >"$work/out" || bail "cannot import $image"
	done
}

# project NAME SOURCE: ann's copy of the file has the route.
project() {
	mkdir -p "$old_root/srv/$1" "$home/$1"
	printf 'FROM app:1\nCOPY Dockerfile /\n' | tee "$home/$1/Dockerfile" >"$old_root/srv/$1/Dockerfile"
	cat >"$old_root/srv/$1/compose.yaml" <<-END
	name: $1
	networks: {edge: {external: true}}
	volumes: {data: {}}
	services:
	  web:
	    $2
	    command: [/bin/busybox, httpd, -f, -p, "8080", -h, /www]
	    restart: unless-stopped
	    stop_grace_period: 1s
	    networks: [edge]
	    volumes: ["data:/data"]
	END
	echo "    x-ployz: {routes: [{http: {port: 8080, hosts: [$1.example], tls: auto}}]}" |
		cat "$old_root/srv/$1/compose.yaml" - >"$home/$1/compose.yaml"
	must compose "$1" up -d
}

# proxy_write GLOBAL-OPTIONS PORTS
proxy_write() {
	mkdir -p "$old_root/srv/proxy"
	cat >"$old_root/srv/proxy/Caddyfile" <<-END
	{
	acme_ca https://ca.example:14000/dir
	acme_ca_root /bin/ca.pem
	email ops@shop.example
	$1
	}
	END
	printf '%s.example {\nreverse_proxy %s-web-1:8080\n}\n' shop shop blog blog >>"$old_root/srv/proxy/Caddyfile"
	cat >"$old_root/srv/proxy/compose.yaml" <<-END
	networks: {edge: {external: true}}
	volumes: {data: {}}
	services:
	  caddy:
	    image: caddy:1
	    command: [caddy, run, --config, /Caddyfile]
	    restart: always
	    environment: {HOME: /data}
	    extra_hosts: ["ca.example:10.9.0.4"]
	    networks: [edge]
	    ports: [$2]
	    volumes: ["data:/data", "./Caddyfile:/Caddyfile:ro"]
	END
}

# --- the printed steps, from $out and $err

follow_firewall_steps() {
	# shellcheck disable=SC2016 # the backquotes are text
	printf '%s\n' "$err" | sed -n 's/^warning: on machine m1, a firewall [^`]*`\([^`]*\)`.*/\1/p' >"$work/commands"
	diag "$(cat "$work/commands")"
	[ -s "$work/commands" ] && on m1 sh -e <"$work/commands"
}

follow_proxy_steps() {
	printf '%s\n' "$out" "$err" >"$work/steps"
	grep -o 'gateway-fallback-.*' "$work/steps" >>"$old_root/etc/ployz/ployz.conf" &&
		on m1 sh -ec "$(grep -o 'systemctl restart [a-z -]*' "$work/steps")" || return
	proxy_write "$(sed -n '/^ *servers {/,/^       }/p' "$work/steps")" \
		"$(sed -n 's/^ *\(127.0.0.1:[0-9]*:[0-9]*\)$/"\1"/p' "$work/steps" | paste -sd,)"
	sed -n '/^ *http:.. {/,/}/p' "$work/steps" >>"$old_root/srv/proxy/Caddyfile"
	grep -q 'docker compose up -d. in /srv/proxy' "$work/steps" && compose proxy up -d
}

LAB_BARE=yes lab_begin
workstation_start
server m1 12
server m2 13
account m1 root
account m2 root
old_root=$(lab_root m1)
name ca.example 10.9.0.4 m1 m2 m4
name 'shop.example blog.example' 10.9.0.1 m1 m2
must lab_apt m1 update
must lab_apt m1 install docker.io
cp "$BUILD/compose/docker-compose" "$old_root/usr/local/bin/"
ca_start
firewall_start
images_import
must on m1 docker network create edge
project shop 'image: app:1'
project blog 'build: .'
proxy_write '' '"80:80", "443:443"'
must compose proxy up -d
within 120 request shop 0 && within 120 request blog 0 || bail "Caddy does not serve the sites: $(compose proxy logs 2>&1)"
begin=$(date +%s%3N)
must compose shop down
must compose shop up -d
must within 60 request shop 0
restart_ms=$(($(date +%s%3N) - begin))
for site in shop blog; do
	visit "$site" >>"$work/$site" &
	end_later $!
done
must both_take_rows

mark
run ctl init prod ssh://root@m1
exits 0 'init accepts the server' || bail "$err"
ok '  and prints rules for its firewall' follow_firewall_steps
ok_or_bail 'a second server joins' ctl machine add ssh://root@m2
must ctl acme set --email ops@shop.example --directory https://ca.example:14000/dir --ca ca.pem
run ctl plan -f shop/compose.yaml
like "$code $(echo "$out$err" | xargs -d '\n')" '^6 .*the proxy proxy-caddy-1' 'plan names the proxy'
is "$(failures shop) $(failures blog)" '0 0' 'no request has failed until now'

mark
ok_or_bail 'the proxy moves by the printed steps' follow_proxy_steps
ok_or_bail '  and serves both sites' both_take_rows
ok '  also on port 80' within 10 outside curl -sf --resolve shop.example:80:10.9.0.1 http://shop.example/
ok '  soon' is_down_briefly shop
ok '  without a problem' within 60 ctl doctor || diag "$(ctl doctor 2>&1)"

mark
run ctl deploy --take-over -f shop/compose.yaml
like "$err" 'blog-web-1 and the project .* add --accept-neighbours' 'the other project in its network needs an option'
ok_or_bail 'the first project moves in' ctl deploy --take-over --accept-neighbours -f shop/compose.yaml
ok '  and takes rows' both_take_rows
ok '  after at most 10 s more than a restart' is_down_briefly shop
is "$(lost_rows shop) $(failures blog)" '0 0' '  no row is lost, and the other site fails no request'

mark
echo 'services: {web: {entrypoint: [/bin/busybox, sh, -c, "busybox sleep 2; exit 1"]}}' >"$home/blog/broken.yaml"
run ctl deploy --take-over -f blog/compose.yaml -f blog/broken.yaml
like "$err" 'the Compose project runs again' 'the first attempt of the second project fails'
ok '  and Compose takes more rows' both_take_rows
is "$(lost_rows blog) $(failures shop)" '0 0' '  no row is lost, and the other site fails no request'

mark
ok_or_bail 'the second attempt succeeds' ctl deploy --take-over -f blog/compose.yaml
ok '  and the site takes rows' both_take_rows
ok '  after at most 10 s more than a restart' is_down_briefly blog
is "$(lost_rows blog) $(failures shop)" '0 0' '  no row is lost, and the other site fails no request'
ok 'both sites answer on every machine' within 60 answer_everywhere

# An upgrade keeps the image store, which the script in sbin would change.
cp -r --remove-destination "$BUILD/docker/usr" "$old_root/"
mv "$old_root/usr/libexec/docker/dockerd" "$old_root/usr/sbin/dockerd"
must on m1 systemctl restart containerd docker
like "$(on m1 docker version --format '{{.Server.Version}}')" '^(2[89]|[3-9][0-9])\.' 'Docker is upgraded'
ok '  and both sites answer on every machine' within 90 answer_everywhere || lab_explain m1
ok_or_bail 'the server reboots' lab_reboot m1
ok '  and both sites answer on every machine' within 120 answer_everywhere || lab_explain m1
ok '  without a problem' within 60 ctl doctor || diag "$(ctl doctor 2>&1)"
is "$(lost_rows shop) $(lost_rows blog)" '0 0' '  with all rows'
is "$(compose shop ps --quiet)$(compose blog ps --quiet)" '' '  and without the originals'
done_testing
