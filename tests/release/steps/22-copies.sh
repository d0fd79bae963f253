# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# With a release that has these features: copies of volumes, a certificate and a Compose project.

release_has branches || return 0

# Each machine has imported plt/svc:1 by itself, so its ids differ. This image is the same on all.
ok_or_bail 'm1 gets a second image' on m1 docker tag plt/svc:1 plt/journal:1
ok_or_bail 'the release copies it to the other machines' ctl m1 image push plt/journal:1
copies_make late
# The rolling upgrade fails over all of m3, and makes this standby afterwards.
is_rolling || spare_make late m1

journal_manifest signed '{machines: [m1]}' | sed 's/hosts: \[signed.test\]/&, tls: local/' | put m1 signed.yaml
ok_or_bail 'the release deploys a route with tls' ctl m1 deploy -f /root/signed.yaml
ctl m1 cert ca | put m1 release-ca.pem
release_serial=$(certificate_of m1)
ok_or_bail 'the release serves a certificate' [ -n "$release_serial" ]

# The release makes the volume one for each machine, because a global service reads it.
mkdir "$(lab_root m1)/root/composed"
echo TOKEN=from-dotenv | put m1 composed/.env
put m1 composed/compose.yaml <<'END'
services:
  db:
    image: plt/journal:1
    command: [/bin/testsvc]
    environment: {TOKEN: "${TOKEN}"}
    restart: always
    stop_grace_period: 1s
    volumes: ["data:/data"]
    x-ployz:
      placement: {machines: [m2]}
      routes: [{http: {port: 8080, hosts: [composed.test]}}]
  shipper:
    image: plt/journal:1
    command: [/bin/testsvc]
    restart: always
    stop_grace_period: 1s
    volumes: ["data:/logs:ro"]
    deploy: {mode: global}
volumes:
  data:
END
ok_or_bail 'the release deploys a Compose project' ctl m1 deploy -f /root/composed/compose.yaml
ok_or_bail 'the project gets a record' journal_add composed kept
