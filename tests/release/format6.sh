# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/release/machines.sh and its libraries set the variables
# Makes and uses what only a release with format 6 stores: a Compose project that it has taken over, with derived keys,
# an inherited address and host name, and a branch with its own values; the schedules of `protect`; chained backups.
# Using a project changes it, so each check has its own set of namespaces: taken-SET and own-SET.

DERIVED_KEYS='check_from_image check_interval check_ports check_retries fail_fast follow_addresses restart_hung'

# --- a Compose project and its branch

# taken_project NAMESPACE: writes the project to /root/NAMESPACE on m1.
taken_project() {
	mkdir "$(lab_root m1)/root/$1"
	echo TOKEN=production | put m1 "$1/.env"
	put m1 "$1/compose.yaml" <<-END
	services:
	  db:
	    image: plt/journal:1
	    command: [/bin/testsvc]
	    restart: always
	    stop_grace_period: 1s
	    expose: [8080]
	    volumes: ["data:/data"]
	    x-ployz:
	      placement: {machines: [m2]}
	      routes: [{http: {port: 8080, hosts: [$1.test]}}]
	  web:
	    image: plt/journal:1
	    command: [/bin/testsvc]
	    environment: {URL: "pg://shop:\${TOKEN}@db"}
	    restart: always
	    stop_grace_period: 1s
	    depends_on: [db]
	    healthcheck: {test: [CMD, /bin/testsvc, --exit, "0"], interval: 10s, retries: 7}
	    x-ployz:
	      placement: {machines: [m1]}
	      routes: [{http: {port: 8080, hosts: [web.$1.test]}}]
	volumes:
	  data: {x-ployz: {standby: false}}
	END
}

# original_start NAMESPACE: starts the service db on m2 with the labels that Compose would give it, and with one record.
original_start() {
	label=--label=com.docker.compose
	echo original | put m2 log &&
		on m2 docker volume create "$label.project=$1" "$label.volume=data" "$1_data" &&
		on m2 docker run --detach --name "$1-db-1" --restart always --stop-timeout 1 --volume "$1_data:/data" \
			"$label.project=$1" "$label.service=db" "$label.oneoff=False" plt/journal:1 /bin/testsvc &&
		on m2 docker cp /root/log "$1-db-1:/data/"
}

original_field() { # original_field NAMESPACE TEMPLATE
	on m2 docker inspect --format "$2" "$1-db-1"
}

# identity_of NAMESPACE: prints the host name and the address of db, and the container of web, which depends on db.
identity_of() {
	within 60 journal_get "$1" /health
	echo "$(journal_get "$1" /env/HOSTNAME) $(journal_get "web.$1" /resolve/db)" \
		"$(on m1 docker ps --quiet --filter "label=ployz.namespace=$1")"
}

derived_keys_of() { # derived_keys_of NAMESPACE
	ctl m1 --json ns manifest "$1" | grep -Eo '"(fail_fast|check_[a-z_]*|follow_addresses|restart_hung)"' | sort -u | xargs
}

taken_make() { # taken_make SET
	taken=taken-$1 own=own-$1
	taken_project "$taken"
	ok_or_bail "the Compose project $taken runs" original_start "$taken"
	ok_or_bail 'the release takes it over' ctl m1 deploy --take-over -f "/root/$taken/compose.yaml"
	is "$(derived_keys_of "$taken")" "$DERIVED_KEYS" 'the release has derived keys'
	identity_of "$taken" >"$work/identity.$1"
	like "$(cat "$work/identity.$1")" "^$(original_field "$taken" '{{.Config.Hostname}}') [0-9.]+ [0-9a-f]+\$" \
		'db has the host name of the original, and an address'
	ok_or_bail 'the release replaces db' ctl m1 restart "$taken/db"
	echo TOKEN=own | put m1 own.env
	ok_or_bail 'the release makes a branch with its own values' ctl m1 branch "$taken" "$own" --env-file /root/own.env \
		--host "$taken.test=$own.test" --host "web.$taken.test=web.$own.test" --yes
}

taken_is_whole() { # taken_is_whole SET WHEN
	journal_has "taken-$1" original "$2, the project has the data of the original"
	ok "$2, it has its value" within 30 serves "web.taken-$1" /env/URL pg://shop:production@db
	ok "$2, its branch has another" within 30 serves "web.own-$1" /env/URL pg://shop:own@db
	is "$(derived_keys_of "taken-$1")" "$DERIVED_KEYS" "$2, the revision has the derived keys"
}

taken_use() { # taken_use SET WHEN
	taken=taken-$1 own=own-$1 file=/root/taken-$1/compose.yaml
	taken_is_whole "$1" "$2"
	ok "$2, the unchanged project changes nothing" ctl m1 plan -f "$file"
	ok "$2, nor does it in the branch" ctl m1 plan -f "$file" --namespace "$own"
	for planned in "$taken" "$own"; do
		like "$(ctl m1 plan -f "$file" --namespace "$planned" 2>&1)" ' (0 to start, 0 to replace, 0 to remove, 2 kept|nothing to change)$' \
			"$2, $planned keeps its containers"
	done

	ok "$2, this tree replaces db" ctl m1 restart "$taken/db"
	is "$(identity_of "$taken")" "$(cat "$work/identity.$1")" "$2, db keeps its host name and address, and web keeps running"
	if is_rolling; then
		ok "$2, the release's ployzctl replaces db" release_ctl restart "$taken/db"
		is "$(identity_of "$taken")" "$(cat "$work/identity.$1")" "$2, that keeps them too"
	fi
	is "$(original_field "$taken" '{{.State.Running}} {{.HostConfig.RestartPolicy.Name}}')" 'false no' "$2, the original stays stopped"

	on m1 sed -i 's/@db/@other/' "$file"
	ok "$2, this tree deploys a change to the branch" ctl m1 deploy -f "$file" --namespace "$own"
	ok "$2, the change uses the branch's value" within 30 serves "web.$own" /env/URL pg://shop:own@other
	if is_rolling; then
		run release_ctl plan -f "$file" --namespace "$own"
		if [ "$1" = half ]; then
			# The release's placerd would store the derived keys beside the manifest again.
			is "$(printf '%s\n' "$out" | sed -n 's/^ *[-+~] //p' | xargs)" 'namespace derived keys: in the manifest to beside the manifest' \
				"$2, the release would only move the derived keys"
		else
			exits 0 "$2, the release's ployzctl finds no further change"
		fi
		ok "$2, it rolls the branch back" release_ctl rollback "$own" --to 1 --yes
	else
		ok "$2, the branch is rolled back" ctl m1 rollback "$own" --to 1 --yes
	fi
	taken_is_whole "$1" "$2 and after these changes"
}

# --- the schedules of `protect`

protect_check() { # protect_check WHEN
	journal_has guarded 'saved later' "$1, the volume of the release's failover has its data"
	like "$(ctl m1 --json deploy ls guarded)" '"verb":"failover"' "$1, that failover is listed"
	is "$(ctl m1 --json protect --dry-run | protected_objects)" 'volume guarded/data' "$1, protect lists the standby"
	! is_rolling || is "$(release_ctl --json protect --dry-run | protected_objects)" 'volume guarded/data' "$1, so does the release's"
	is "$(heal_outage)" 5s "$1, the healing has its trigger"
}

# Reads the list of `protect`, and prints the volume of the namespace guarded if it is protected.
protected_objects() {
	perl -MJSON::PP -nle 'print $_->{object} for grep { $_->{protected} } @{ decode_json($_)->{items} }' | grep guarded/
}

heal_outage() {
	ctl m1 --json schedule show protect-heal | sed -n 's/.*"on_outage":"\([^"]*\)".*/\1/p'
}

# --- chained backups

# chain_check WHEN NAMESPACE: both versions continue the chain, and neither takes the other for another writer.
chain_check() {
	chain_is_whole "$1"
	is_rolling || return 0
	ok "$1, the release's ployzctl adds a backup after that of this tree" release_ctl offsite backup "$2"
	chain_is_whole "$1 and that backup"
	is "$(release_ctl --json offsite ls | field foreign)" '' "$1, nor does the release find one"
}

chain_is_whole() { # chain_is_whole WHEN
	ctl m1 --json offsite ls >"$work/backups"
	is "$(sed 1d "$work/backups" | field id | grep -c .)" $(($(wc -l <"$work/backups") - 1)) "$1, each later backup has a predecessor"
	is "$(field foreign <"$work/backups")" '' "$1, no backup is of another writer"
}
