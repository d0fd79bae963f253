# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/cluster.t and its other steps
# Half-way, what the release cannot serve is refused, and the key `place` reaches its daemons as `placement`.

# one_service NAMESPACE LINE: a manifest whose service has this further line.
one_service() {
	cat <<-END
	namespace: $1
	services:
	  web:
	    image: plt/svc:1
	    entrypoint: [/bin/testsvc]
	    ready: {running: 200ms}
	    stop_grace: 1s
	    $2
	END
}

# refused_for MACHINES NAME: the last command was refused because of these machines, given in alphabetical order.
refused_for() {
	exits 6 "$2"
	is "$(printf '%s\n' "$out" "$err" | sed -n 's/.*which machines\{0,1\} \(.*\) lacks\{0,1\};.*/\1/p' | head -n 1 |
		tr -s ', ' '\n' | sort | xargs)" "$1" "the refusal names $1"
}

if release_has secret-seal; then
	ok 'half-way, secret seal works' ctl m1 secret seal
	ok 'it also works through an old leased' ctl m1 --machine m2 secret seal
else
	run ctl m1 secret seal
	refused_for 'm2 m3' 'half-way, secret seal is refused'
	run ctl m1 --machine m2 secret seal
	refused_for 'm2 m3' 'it is also refused for an old leased'
	is "$(ctl m1 -o json machine ls | grep '"features":\[.*"secret-seal"' | grep -o '"name":"m."')" '"name":"m1"' \
		'only m1 has recorded the feature'
	is "$(ctl m1 upgrade plan | sed -n 's/^feature secret-seal is missing on //p' | tr -s ', ' '\n' | sort | xargs)" 'm2 m3' \
		'upgrade plan shows who lacks it'
fi

one_service placed 'place: {machines: [m3]}' | put m1 placed.yaml
ok 'a manifest with place is deployed through an old leased' ctl m1 --machine m2 deploy -f /root/placed.yaml
is "$(on m3 docker ps --quiet --filter label=ployz.namespace=placed | wc -l)" 1 'its instance runs on the named machine'
one_service placed 'placement: {machines: [m3]}' | put m1 placed.yaml
ok 'for the release, the same manifest with placement changes nothing' \
	on m1 /root/release-ployzctl --machine m2 plan -f /root/placed.yaml
ok 'the namespace is removed' ctl m1 ns rm placed --yes
