#!/bin/sh
# test: long, 283 s; needs: compose dist package
# One server on which Compose runs a project with data on port 80, under requests: Ployz takes the project over after
# attempts that fail, and gives it back.
# shellcheck disable=SC2016 # the shells of the server expand the variables
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/install/install.sh

SITE=http://10.9.0.1/cgi-bin/rows
PLACES='data uploads anonymous'

compose() {
	on m1 env -C /srv/shop docker-compose "$@"
}

rows() { # rows PLACE
	outside curl -sf --max-time 5 "$SITE?/$1"
}

# Prints the number of each row that the site has accepted, and the time in milliseconds.
visit() {
	row=0
	while sleep 0.1; do
		row=$((row + 1))
		[ "$(outside curl -s --max-time 1 "$SITE?$row")" != stored ] || echo "$row $(date +%s%3N)"
	done
}

has_accepted() { # has_accepted COUNT
	[ "$(wc -l <"$work/accepted")" -ge "$1" ]
}

takes_rows() {
	within 120 has_accepted $(($(wc -l <"$work/accepted") + 6))
}

longest_gap() { # longest_gap FIRST-LINE
	tail -n "+$1" "$work/accepted" | awk 'NR > 1 && $2 - last > gap { gap = $2 - last } { last = $2 } END { print gap }'
}

lost_rows() {
	cut -d ' ' -f 1 "$work/accepted" | sort >"$work/expected"
	for place in $PLACES; do
		rows "$place" | sort | comm -23 "$work/expected" -
	done | wc -l
}

originals_run() {
	[ "$(compose ps --status running --quiet | wc -l)" -eq "$1" ]
}

LAB_BARE=yes lab_begin
workstation_start
server m1 12
account m1 root
{ lab_apt m1 update && lab_apt m1 install docker.io; } >"$work/out" 2>&1 || bail "$(cat "$work/out")"
cp "$BUILD/compose/docker-compose" "$(lab_root m1)/usr/local/bin/"
mkdir -p "$work/image/bin" "$work/image/www/cgi-bin" "$(lab_root m1)/srv/shop/uploads"
cp /bin/busybox "$work/image/bin/"
cat >"$work/image/www/cgi-bin/rows" <<'END'
#!/bin/busybox sh
echo
case $QUERY_STRING in
/*) busybox cat "$QUERY_STRING/rows" ;;
*) echo "$QUERY_STRING" | busybox tee -a /data/rows /uploads/rows >>/anonymous/rows && echo stored ;;
esac
END
chmod 755 "$work/image/www/cgi-bin/rows"
tar -c -C "$work/image" . | on m1 docker import --change 'VOLUME /anonymous' --change 'ENV PATH=/bin' - shop:1 >"$work/image.id" ||
	bail 'cannot make the image'
tee "$home/compose.yaml" >"$(lab_root m1)/srv/shop/compose.yaml" <<'END'
name: shop
services:
  web:
    image: shop:1
    command: [/bin/busybox, httpd, -f, -p, "8080", -h, /www]
    restart: always
    stop_grace_period: 1s
    ports: ["80:8080"]
    depends_on: [cache]
    volumes: ["db_data:/data", "./uploads:/uploads"]
  cache:
    image: shop:1
    command: [/bin/busybox, httpd, -f, -p, "8080"]
    restart: unless-stopped
    ports: ["3000:8080", "127.0.0.1:3001:8080"]
    stop_grace_period: 1s
volumes: {db_data: {}}
END
echo 'services: {web: {command: [/bin/busybox, sh, -c, "echo wrong >/data/rows; busybox sleep 2; exit 1"]}}' >"$home/broken.yaml"
echo 'services: {web: {healthcheck: {test: [CMD, /bin/busybox, "false"], start_period: 10m}}}' >"$home/endless.yaml"
ok_or_bail 'Compose runs the project' compose up -d
begin=$(date +%s%3N)
{ compose down && compose up -d && within 60 rows data; } >"$work/out" 2>&1 || bail "$(cat "$work/out")"
restart_ms=$(($(date +%s%3N) - begin))
tar -c -C "$work/image" bin | on m1 docker import - shop:1 >"$work/out" || bail 'cannot move the tag to another image'
visit >>"$work/accepted" &
end_later $!

ok_or_bail 'init accepts the busy port' ctl init prod ssh://root@m1
ok '  and the site stays' takes_rows
ok '  without a problem' within 60 ctl doctor || diag "$(ctl doctor 2>&1)"
run ctl plan
like "$code $(echo "$out" | xargs -d '\n')" '^1 .*db-data on m1: gets the data of shop_db_data' 'plan names the source of a volume' || diag "$err"
like "$out" 'gets the data of /srv/shop/uploads' '  and of a directory'
run ctl deploy --yes
like "$code $(echo "$err" | tail -n 1)" '^2 .*add --take-over' 'a deploy must choose'

run ctl deploy --take-over -f compose.yaml -f broken.yaml
like "$err" 'the Compose project runs again' 'a deploy fails'
ok '  and Compose takes more rows' takes_rows
is "$(lost_rows)" 0 '  with its own data'
is "$(on m1 docker volume ls --quiet | grep -c '^ployz')" "$(echo "$err" | grep -c 'the copy of volume .* stays on machine m1')" \
	'  and each copy that stays is named'

ctl deploy --take-over -f compose.yaml -f endless.yaml >"$work/endless" 2>&1 &
end_later $!
ok 'a deploy has stopped the project' within 120 grep -q 'web/0 starting' "$work/endless" || diag "$(cat "$work/endless")"
ok_or_bail '  when the server reboots' lab_reboot m1
ok '  and Compose takes more rows, without a client' takes_rows || diag "$(ctl doctor 2>&1)"
ok '  in all its containers' originals_run 2

first=$(wc -l <"$work/accepted")
run ctl deploy --take-over
exits 0 'the deploy takes the project over' || bail 'the project is not deployed'
ok '  and the site takes rows' takes_rows
is "$(lost_rows)" 0 '  and has all earlier ones'
diag "down for $(longest_gap "$first") ms; Compose restarts in $restart_ms ms"
ok '  its other ports answer' within 10 on m1 curl -s --fail-early http://10.9.0.1:3000/ http://127.0.0.1:3001/
ok '  after at most 5 s more than a restart' test "$(longest_gap "$first")" -le $((restart_ms + 5000)) || diag "$err"
is "$(on m1 sh -c 'docker ps --quiet | xargs docker inspect --format {{.Image}}' | sort -u)" "$(cat "$work/image.id")" \
	'  with the image that was running'
on m1 docker tag "$(cat "$work/image.id")" shop:1
ok '  the next plan changes nothing' ctl plan
ok 'protect' ctl protect --yes
ok_or_bail 'the server reboots' lab_reboot m1
ok '  and the site takes rows' takes_rows
ok '  without the originals' originals_run 0

ok 'the namespace is removed' on m1 ployzctl ns rm shop --yes
run on m1 ployzctl uninit --yes
exits 0 'and so is the cluster'
live=$err
ok_or_bail 'Compose creates its containers' compose create --force-recreate
for place in $PLACES; do
	volume=$(echo "$live" | grep -v cache | awk "/live data of volume shop.*$place/ { print \$1 }")
	from=$(on m1 docker volume inspect --format '{{.Mountpoint}}' "$volume") &&
		to=$(on m1 docker inspect --format "{{range .Mounts}}{{if eq .Destination \"/$place\"}}{{.Source}}{{end}}{{end}}" shop-web-1) ||
		bail "cannot find the data of /$place: $live"
	ok "  /$place is copied back" on m1 rsync -aHAX --numeric-ids --delete "${from:?}/" "${to:?}/"
done
ok_or_bail 'Compose starts the project' compose up -d
ok '  which takes rows' takes_rows
is "$(lost_rows)" 0 '  and has all earlier ones'
done_testing
