# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/cluster/feeds/feeds.t and its libraries set the variables
# Serves the application over HTTPS, with one more key in its manifest, and then without it again.

sed 's/hosts: \[feeds.localhost\]/&, tls: auto/' "$work/feeds.yaml" >"$work/secure.yaml"
run on m2 deploy -f "$work/secure.yaml"
exits 0 'the application is deployed with tls: auto'
on m3 cert ca >"$work/ca.pem"
for member in $members; do
	like "$(curl -sS --noproxy '*' --max-time 30 --cacert "$work/ca.pem" --connect-to "::$(address "$member"):443" \
		--user "admin:$admin_password" -w ' over HTTP/%{http_version}' "https://$HOST/v1/me" 2>&1)" \
		'"username":"admin".* over HTTP/2$' "the administrator signs in over HTTPS at $member"
	like "$(http "$member" / --head 2>&1)" "^location: https://$HOST/" "whose port 80 redirects"
done
run on m1 deploy -f "$work/feeds.yaml"
exits 0 'it is deployed without TLS again'
ok 'and answers on port 80' http m3 /healthcheck
