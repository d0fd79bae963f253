#!/bin/sh
# test: long, 113 s; needs: clients
# A branch with its own values never runs with those of production, and plans and notes name the variables.
# shellcheck disable=SC2016 # the variables are those of Compose and of the containers
. tests/cluster/access/access.sh

# project NAME <KEYS OF THE SERVICE: it becomes the current directory.
project() {
	mkdir "$work/$1"
	cd "$work/$1" || bail "cannot enter $1"
	{
		printf 'name: %s\nservices:\n  web:\n    stop_grace_period: 0s\n' "$1"
		echo '    x-ployz: {placement: {machines: [m1]}, ready: {running: 100ms}}'
		cat
	} >compose.yaml
}
# Each container appends all that it has got to its volume.
history_of() { # history_of NS
	should ctl exec "$1/web" -- cat /data/seen
}
has_own() { # has_own NS KEY
	should ctl exec "$1/web" -- cat /tmp/seen
	for line in "PAY_KEY=$2" "NESTED=https://$2@pay.test/" "URL=pg://shop:$2@test.db/shop" "CACHE=test.cache:6379" \
		"--key=a $2" --cache=test.cache "config $2" "$2" own-file SANDBOX=1 MAIL=; do
		grep -qxF -e "$line" "$work/output" || wrong "$1 lacks the line $line: $(cat "$work/output")"
	done
	history_of "$1"
	lacks canary
}

access_start 2
project shop <<'END'
    image: localhost/site:${TAG:-1}
    entrypoint:
      - sh
      - -c
      - >-
        { env; printf '%s\n' "$$@"; for file in /app.conf /run/secrets/*; do cat $$file; echo; done; } |
        tee /tmp/seen >>/data/seen; exec testsvc
      - sh
    command: --key="a ${PAY_KEY}" --cache=${CACHE_HOST:-canary.cache}
    env_file: [{path: .env, required: false}]
    environment:
      - URL=pg://shop:${PAY_KEY:?}@${DB_HOST}/${DB_NAME}
      - SANDBOX
      - MAIL=${MAIL_HOST:-canary.mail}
      - MODE=${DB_NAME:+named}
      - CACHE=${CACHE_HOST:-canary.cache}:6379
    configs: [{source: app, target: /app.conf}]
    secrets: [file, variable]
    tmpfs: [/tmp]
    volumes: ['data:/data']
configs: {app: {content: 'config ${PAY_KEY}'}}
secrets: {file: {file: key.txt}, variable: {environment: PAY_KEY}}
volumes: {data: {}}
END
printf '%s\n' PAY_KEY=canary-key 'NESTED=https://${PAY_KEY}@pay.test/' DB_HOST=canary.db DB_NAME=shop LOG_VERSION=info >.env
printf canary-file >key.txt
printf '%s\r\n' "PAY_KEY='own\$key'" PAY_KYE=typo SANDBOX=1 MAIL_HOST= >"$work/own.env"
should ctl deploy
history_of shop
prints '^URL=pg://shop:canary-key@canary.db/shop$'
add_key ci --namespaces 'pr-*' --branch-from shop
add_key reader --read-only
prepared production

branch() { # branch NAME OPTION…: works without the project's files.
	(cd / && key ci branch shop "$@" --volumes fresh --env DB_HOST=test.db --env web/CACHE_HOST=test.cache)
}
set_secret pr-1/compose-secret-file own-file
set_secret pr-1/file misnamed
should branch pr-1 --env-file "$work/own.env"
prints '^shared with shop: DB_NAME, LOG_VERSION, MODE$'
prints 'nothing in the project uses variable PAY_KYE'
prints 'no service of the branch uses secret pr-1/file; .*set pr-1/compose-secret-file'
has_own pr-1 'own$key'
should ctl ns manifest pr-1
lacks 'own.key'
case_result "held: starting a branch with production's values (its own values)"

sed -i s/info/debug/ .env
PAY_KEY=canary-of-the-shell should key ci deploy --namespace pr-1
prints '^shared with shop: DB_NAME, MODE$'
has_own pr-1 'own$key'
should key ci plan --namespace pr-1
should key reader plan --namespace pr-1
should key ci restart pr-1/web
has_own pr-1 'own$key'
should key ci rollback pr-1 --to 1
lacks 'recorded as a deploy'
has_own pr-1 'own$key'
prints LOG_VERSION=debug
cp -r . "$work/checkout"
cd "$work/checkout" || bail 'cannot enter the checkout'
sed -i '/canary/d; s/debug/warn/' .env
rm key.txt
should key ci deploy --namespace pr-1
has_own pr-1 'own$key'
[ "$(grep -c '^URL=pg://shop:own.key@test.db/shop$' "$work/output")" = 5 ] || wrong "not five starts: $(cat "$work/output")"
cd "$work/shop" || bail 'cannot return'
case_result "held: a deploy, a restart, a rollback and a fresh checkout with production's values (the branch's own values)"

set_secret pr-1/ployz-branch-env PAY_KEY=second
should key ci deploy --namespace pr-1
should key ci rollback pr-1 --to 1
prints 'recorded as a deploy'
has_own pr-1 second
should key ci branch pr-1 pr-2 --yes
should key ci deploy --namespace pr-2
has_own pr-2 second
case_result 'a later value outlasts a rollback, and a branch of the branch has all values'

fails 'variable TAG: the project also uses it in .web image' branch pr-3 --env TAG=2
fails 'variable DB_NAME: the project also uses it in .web env MODE' branch pr-3 --env DB_NAME=
echo DB_HOST=other >"$work/bad.env"
fails 'sets it too' ctl secret set pr-1/ployz-branch-env -f "$work/bad.env"
echo 'URL=pg://${OTHER}' >"$work/bad.env"
fails 'bad.env:1:1: the line needs a variable' branch pr-3 --env-file "$work/bad.env"
fails 'the line needs a variable' ctl secret set pr-1/ployz-branch-env -f "$work/bad.env"
fails 'it has no variable' branch pr-3 --env-file /dev/null
fails 'sets it too' branch pr-3 --env-file "$work/own.env" --env PAY_KEY=readable
should key ci ns rm pr-2 --volumes --yes
should key ci ns rm pr-1 --volumes --yes
fails 'had an env file' branch pr-1 --copy-secrets
should ctl secret rm shop/ployz-variable-uses --yes
fails 'PAY_KEY: it may be a part of other values' key ci branch shop pr-3 --env PAY_KEY=x --dry-run
should ctl secret ls
lacks pr-
case_result 'refused: a value that would not take effect everywhere (ployzctl checks each use)'

should key ci branch shop pr-4 --volumes fresh
prints "^shared with shop: .*PAY_KEY"
should ctl deploy
prints '~ env.LOG_VERSION: '
should key ci deploy --namespace pr-4
prints '~ env.LOG_VERSION: '
lacks 'env\.(PAY|URL)'
should ctl rollback shop --dry-run
prints '~ env.LOG_VERSION: '
lacks 'env\.(PAY|URL)'
fails env.LOG_VERSION ctl diff shop 1
lacks 'env\.(PAY|URL)'
should key ci branch shop pr-3 --env PAY_KEY=x --dry-run
should key ci ns rm pr-4 --volumes --yes
case_result 'a plan and a diff list only the changed variable'

should key ci branch shop pr-4 --volumes fresh
PAY_KEY=sandbox should key ci deploy --namespace pr-4
should key ci ns rm pr-4 --volumes --yes
fails 'pr-4/compose-env-web had its own value' key ci branch shop pr-4 --dry-run
case_result "a second branch is refused only if a deploy gave the first one other values than the source's"

should key ci branch shop pr-1 --reset-env --copy-secrets --dry-run
lacks 'removed branch'
should ctl ns rm shop --volumes --yes
case_result '--reset-env does not warn of the variables that it leaves out'

project site <<'END'
    image: localhost/site:1
    command: [testsvc]
    environment: {URL: 'password=${PASSWORD} host=${HOST}', LEVEL: '${LEVEL}'}
    volumes: ['./.env:/app/.env:ro']
END
release() { # release PASSWORD HOST LEVEL
	printf 'PASSWORD=%s\nHOST=%s\nLEVEL=%s\n' "$@" >.env
	should ctl deploy --accept-variables
	ctl doctor >"$work/output" 2>&1
}
release old first info
fails 'also gets it in the file /app/.env; .*secret set copy/compose-file-env' ctl branch site copy --env PASSWORD=own
set_secret copy/compose-file-env PASSWORD=own
should ctl branch site copy --env PASSWORD=own
should ctl exec copy/web -- sh -c 'cat /app/.env; env'
lacks '=old'
set_secret copy/compose-env-web '{"HOST":"own","URL":"whole"}'
should ctl deploy --namespace copy
should ctl exec copy/web -- env
prints '^URL=whole$'
should ctl ns rm copy --yes
fails 'it is a removed branch' ctl deploy --namespace copy
should ctl ns rm copy --volumes --yes
case_result "refused: a branch that reads production's value from a mounted env file (ployzctl reads that file)"

should ctl machine drain m2 --yes
should ctl machine rm m2 --yes
release old second debug
prints 'site/compose-env-web \(PASSWORD in URL\), site/compose-file-env'
release new second debug
lacks site/compose
release new second info
prints 'site/compose-env-web \(LEVEL\)'
should ctl machine rm m2 --dismiss
release new second info
lacks 'could decrypt'
case_result 'the note about a removed machine lasts until each value is new, or until it is dismissed'
done_testing
