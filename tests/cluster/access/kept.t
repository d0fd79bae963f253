#!/bin/sh
# test: long, 30 s; needs: clients
# A job deploys without the project's secret files, replaced values stay away, and own values outlast a failed branch.
# shellcheck disable=SC2016 # the variables are those of Compose and of the containers
. tests/cluster/access/access.sh

runs_with() { # runs_with NS LINE…
	should ctl exec "$1/web" -- sh -c 'env; for file in /run/secrets/* /app/tls.key; do cat $file; echo; done'
	shift
	for line; do
		grep -qxF -e "$line" "$work/output" || wrong "no line $line: $(cat "$work/output")"
	done
}
# A checkout has only the Compose file, to which the script for sed is applied.
checkout() { # checkout [SCRIPT]
	cd "$work/checkout" || bail 'cannot enter the checkout'
	sed "${1-}" "$work/shop/compose.yaml" >compose.yaml
}
original() {
	cd "$work/shop" || bail 'cannot enter the project'
}

access_start 1
mkdir "$work/shop" "$work/checkout"
original
cat >compose.yaml <<'END'
name: shop
services:
  web:
    image: localhost/site:1
    command: [sh, -c, 'test "$$MAIL" != broken && exec testsvc', '${PASSWORD}']
    stop_grace_period: 0s
    x-ployz: {ready: {running: 500ms}}
    env_file: app.env
    environment:
      EDITION: one
      KEY: ${KEY:?}
      URL: ${URL}
      MAIL: ${MAIL:-default}
      LOGIN: shop:${PASSWORD}@db${OPTIONAL}
    secrets: [file, variable]
    volumes: ['./tls.key:/app/tls.key:ro']
secrets: {file: {file: file.txt}, variable: {environment: PASSWORD}}
END
printf '%s\n' KEY=first-key PASSWORD=password HOST=live.test 'URL=https://${HOST}/' MAIL=live >.env
printf '%s\n' LINE=of-file EMPTY= >app.env
echo file-value >file.txt
echo tls-value >tls.key
should ctl deploy
add_key ci --namespaces 'pr-*' --branch-from shop
add_key reader --read-only
prepared production

checkout
should ctl plan
prints '^kept from namespace shop: HOST, KEY, MAIL, PASSWORD, URL, app.env, .*file.txt'
should ctl plan --keep-variables
should key reader plan
checkout s/one/two/
KEY=second-key should ctl deploy
lacks 'first-key'
runs_with shop EDITION=two KEY=second-key URL=https://live.test/ MAIL=live LOGIN=shop:password@db LINE=of-file EMPTY= \
	file-value password tls-value
checkout 's/EDITION: one/COPY: ${KEY}${NEW}/; s/@db/@other/; s/\[file,/[{source: file, target: other},/'
should ctl deploy
runs_with shop COPY=second-key LOGIN=shop:password@other file-value
case_result 'a deploy keeps what it is not given, also in a new or a changed place'

for edit in 's/site:1/site:${KEY}/' 's/env_file:/labels: [a=$KEY]\n    &/' 's/env_file:/build: {args: [KEY]}\n    &/'; do
	checkout "$edit"
	fails 'variable KEY: its value is secret so far' ctl deploy
	lacks 'second-key'
done
case_result 'refused: a kept value in a readable place'

original
key reader plan >"$work/output" 2>&1
lacks replaced
fails 'KEY would return to a value that has been replaced' ctl deploy --yes
KEY=third-key should ctl deploy --dry-run
case_result 'an old .env is refused, and a read-only key learns nothing of that'

should ctl rollback shop --to 1
prints '^these keep their newest values: KEY;'
runs_with shop EDITION=one KEY=second-key
should ctl ns history shop
prints rollback
checkout
set_secret shop/MAIL by-hand
should ctl secret ls shop
prints '^shop/MAIL .next deploy. .* web '
should key reader secret ls shop
prints '^shop/KEY '
should ctl deploy
runs_with shop MAIL=by-hand KEY=second-key
fails 'differs only in values that have been replaced: MAIL' ctl rollback shop
should ctl rollback shop --accept-variables
runs_with shop MAIL=live KEY=second-key
case_result 'a rollback keeps the newest values, and `secret set` changes one'

checkout s/one/preview/
echo HOST=own.test >"$work/own.env"
should key ci branch shop pr-1 --env-file "$work/own.env" --env web/PASSWORD=own
should key ci deploy --namespace pr-1
runs_with pr-1 EDITION=preview KEY=second-key URL=https://own.test/ LOGIN=shop:own@db LINE=of-file file-value
should key ci plan --namespace pr-1
should key ci branch shop pr-2
should key ci deploy --namespace pr-2
runs_with pr-2 EDITION=preview KEY=second-key LOGIN=shop:password@db
case_result 'a preview keeps its own committed values'

original
echo MAIL=broken >"$work/own.env"
fails 'pr-3 keeps its own variables' key ci branch shop pr-3 --env-file "$work/own.env" --env KEY=own-key
set_secret pr-3/ployz-branch-env MAIL=own
fails 'it is a removed branch' key ci deploy --namespace pr-3
should key ci deploy --namespace pr-3 --not-a-copy
runs_with pr-3 KEY=own-key MAIL=own
set_secret pr-3/compose-secret-file own-file
should key ci deploy --namespace pr-3
should key ci rollback pr-3 --to 1
runs_with pr-3 KEY=own-key MAIL=own own-file
should key ci branch pr-3 pr-4
should key ci deploy --namespace pr-4
runs_with pr-4 KEY=own-key MAIL=own own-file
case_result 'own values apply after a failed branch, also in a rollback and in a branch of that namespace'
done_testing
