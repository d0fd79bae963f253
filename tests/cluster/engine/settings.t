#!/bin/sh
# test: long, 18 s; needs: clients
# Settings known from Compose, with real containers: cleared entrypoints, volume owners, limits, tmpfs options, host
# addresses, and a registry that requires a password.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

command -v docker-registry >/dev/null || skip_all 'docker-registry is not installed'
cluster_with_images
json='Content-Type: application/json'

# This image runs as nobody. Its entrypoint prints its arguments and then starts testsvc.
base=$(engine_api POST /containers/create -H "$json" -d '{"Image":"'"$image"':v1","User":"nobody","Cmd":["/bin/testsvc"],
	"Entrypoint":["/bin/sh","-c","echo entrypoint: $# arguments; exec /bin/testsvc","sh"]}' |
	sed -n 's/.*"Id":"\([0-9a-f]*\)".*/\1/p')
engine_api POST "/commit?container=$base&repo=$image&tag=user" -H "$json" -d '{}' >"$work/out" || bail 'cannot build an image'
engine_api DELETE "/containers/$base"
at_end "engine_image_rm $image:user"
ns=c$$
at_end "for volume in fresh owned; do engine_api DELETE /volumes/ployz.$ns.\$volume >/dev/null 2>&1; done"

# inside SERVICE SCRIPT: prints the output of the script in the service's container.
inside() {
	exec_id=$(engine_api POST "/containers/$(containers "$ns" "$1")/exec" -H "$json" \
		-d "{\"AttachStdout\":true,\"AttachStderr\":true,\"Tty\":true,\"Cmd\":[\"/bin/sh\",\"-c\",\"$2\"]}" |
		sed -n 's/.*"Id":"\([0-9a-f]*\)".*/\1/p')
	engine_api POST "/exec/$exec_id/start" -H "$json" -d '{"Tty":true}' | tr -d '\r'
}

# printed SERVICE COUNT PATTERN: the output of the service has this many matching lines.
printed() {
	ctl logs "$ns/$1" >"$work/logs" && [ "$(grep -c "$3" "$work/logs")" -eq "$2" ]
}

port=$(free_port)
cat >"$work/compose.yaml" <<END
namespace: $ns
services:
  web:
    image: $image:user
    entrypoint: []
    user: "65534:65534"
    env: {VERSION: 1.10, DEBUG: true}
    files: {/etc/run.sh: {text: "echo ran", mode: "0555"}}
    ports: {http: {port: 8080}}
    publish: [{port: http, host_port: $port, address: 127.0.0.2}]
    ready: {http: {port: http, path: /health}, interval: 0.2s, timeout: 1m30s}
    resources: {shm_size: 1.5Mi, ulimits: {cpu: {soft: 100, hard: 200}, nofile: 300}}
    mounts:
      - {volume: fresh, target: /fresh}
      - {volume: owned, target: /www/}
      - {tmpfs: 1m, target: /scratch, owner: "65534:65534", perm: "0710", exec: true}
      - {tmpfs: 1m, target: /plain}
    stop_grace: 1s
    depends_on: [worker]
  worker:
    image: $image:user
    command: []
    ports: {http: {port: 8080}}
    publish: [{port: http, host_port: $port, address: 127.0.0.3}]
    mounts: [{volume: fresh, target: /www}]
    pre_deploy: {command: [/bin/sh, -c, "echo migrated >/www/state"]}
    stop_grace: 1s
  host:
    image: $image:v1
    command: [/bin/httpd, -f, -p, "8080", -h, /srv]
    files:
      /srv/cgi-bin/ready:
        mode: "0555"
        text: |
          #!/bin/sh
          [ "\$HTTP_HOST \$QUERY_STRING" = 'app.test deep=1&b=2' ] && status=200 || status=500
          printf 'Status: %s X\r\n\r\n' \$status
    ports: {http: {port: 8080}}
    ready: {http: {port: http, host: app.test, path: "/cgi-bin/ready?deep=1&b=2"}, retries: 10}
    stop_grace: 0s
  paused: {image: "$image:v1", replicas: 0}
volumes:
  fresh: {mode: colocated}
  owned: {owner: "12:3000000", perm: "2750"}
  unused:
END
run ctl deploy -f "$work/compose.yaml"
exits 0 'the manifest is deployed, and the probe sends its host and query'
is "$(containers "$ns" paused)" '' 'replicas: 0 starts no container'
ok 'command: [] runs the entrypoint without arguments' within 30 printed worker 1 'entrypoint: 0 arguments'
ok "entrypoint: [] runs only the image's command" printed web 0 entrypoint
is "$(inside web 'echo $VERSION $DEBUG; ulimit -St; ulimit -Ht; ulimit -Hn' | xargs)" '1.10 true 100 200 300' \
	'unquoted variables and ulimits reach the process'
is "$(inside web 'busybox stat -c %u:%g,%a /fresh /www /scratch; busybox stat -c %a /etc/run.sh' | xargs)" \
	'65534:65534,755 12:3000000,2750 65534:65534,710 555' 'volumes, the tmpfs and the file have their owners and modes'
is "$(inside web 'cat /fresh/state')" migrated "the image's user wrote to a new volume, which two services share"
mounts=$(inside web 'cat /proc/mounts')
like "$mounts" ' /dev/shm .*size=1536k' 'shm_size is applied'
like "$mounts" ' /plain .*noexec' 'a tmpfs does not allow programs by default'
unlike "$mounts" ' /scratch .*noexec' 'unless it has exec'
for address in 127.0.0.2 127.0.0.3; do
	ok "one host port is served on $address" curl -sf -o /dev/null "http://$address:$port/health"
done

# agentd restarts the instances of Podman itself, and must not wait for the other user of the volume or port.
inside worker 'kill 1' >/dev/null
ok 'a service restarts while another one uses its volume' within 30 printed worker 2 entrypoint
sed -i 's/DEBUG: true/DEBUG: false/' "$work/compose.yaml"
run ctl deploy -f "$work/compose.yaml"
exits 0 'a service is replaced while another one uses its port number'
is "$(inside web 'busybox stat -c %u:%g,%a /www')" 12:3000000,2750 'an empty volume keeps its owner'
ok 'the namespace is removed' ctl ns rm "$ns" --yes

# --- a private registry

registry=127.0.0.1:$(free_port)
password=$(head -c 512 /dev/urandom | tr -dc a-z0-9 | head -c 30)
printf 'ada:%s\n' "$(printf %s "$password" | perl -ne 'print crypt($_, q($2y$04$) . q(.) x 22)')" >"$work/htpasswd"
cat >"$work/registry.yaml" <<END
version: 0.1
storage: {filesystem: {rootdirectory: "$work/registry"}}
http: {addr: "$registry"}
auth: {htpasswd: {realm: test, path: "$work/htpasswd"}}
END
start "$work/registry.log" docker-registry serve "$work/registry.yaml"
within 20 curl -s -o /dev/null "http://$registry/v2/" || bail "the registry does not start: $(cat "$work/registry.log")"
engine_api POST "/images/$image:v2/tag?repo=$registry/app&tag=1"
at_end "engine_image_rm $registry/app:1"
engine_api POST "/images/$registry/app/push?tag=1&tlsVerify=false" >"$work/out" \
	-H "X-Registry-Auth: $(printf '{"username":"ada","password":"%s"}' "$password" | base64 -w 0 | tr +/ -_)"
! grep -q '"error"' "$work/out" || bail "cannot push the image: $(cat "$work/out")"
engine_image_rm "$registry/app:1"

cat >"$work/private.yaml" <<END
namespace: $ns
services:
  web: {image: "$registry/app:1", pull: always, ports: {http: {port: 8080}}, stop_grace: 0s}
END
deploy_private() {
	run ctl deploy -v -f "$work/private.yaml"
	printf '%s\n' "$out" "$err" >>"$work/printed"
}
deploy_private
like "$err" 'cannot fetch image.*ployzctl registry login' 'without credentials the pull fails, with a hint'

mkdir "$work/docker"
printf '{"auths":{"%s":{"auth":"%s"}}}' "$registry" "$(printf 'ada:%s' "$password" | base64 -w 0)" >"$work/docker/config.json"
export DOCKER_CONFIG="$work/docker"
run ctl registry login system/other.test
like "$err" 'cannot import the credentials for other.test from .*config.json: the file has no credentials for that registry' 'an unknown registry'
ok "credentials for all namespaces are imported from Docker" ctl registry login "system/$registry"
deploy_private
exits 0 'the image is pulled with them'

echo wrong | ctl registry login "$ns/$registry" --username ada >"$work/out"
deploy_private
like "$err" "cannot fetch image.*stored login $ns/$registry .*ployzctl registry logout $ns/$registry" "the namespace's own credentials take precedence"
echo "$password" | ctl registry login "$ns/$registry" --username ada >>"$work/printed"
ok 'the credentials for all namespaces are removed' ctl registry logout "system/$registry"
deploy_private
exits 0 "the image is pulled with the namespace's new password"
echo value | ctl secret set "$ns/other" >"$work/out"
is "$(ctl registry ls | cut -d ' ' -f 1 | xargs)" "REGISTRY $ns/$registry" 'registry ls lists only current credentials'
sed -i 's/pull: always,/& env: {OTHER: {secret: other}},/' "$work/private.yaml"
deploy_private
exits 0 'a deploy uses both a secret and credentials'

ctl --json registry ls >>"$work/printed"
encoded=$(printf '{"serveraddress":"%s","username":"ada","password":"%s"}' "$registry" "$password" | base64 -w 0 | head -c 60)
is "$(grep -rlaF -e "$password" -e "$encoded" "$cluster_dir" "$work/dev.log" "$work/printed")" '' \
	'the password is in no output, log or stored file'
ok 'the namespace is removed again' ctl ns rm "$ns" --yes
done_testing
