# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# With a release that reads Compose files: two projects with two revisions each, which avoid m3, because its losses would add more. From
# 0.4.0 on, a release stores some of their keys beside the manifest, and leaves them out of its hash.

release_has compose || return 0

# roaming_project NAMESPACE GREETING: writes the project to /root/NAMESPACE on m1.
roaming_project() {
	mkdir -p "$(lab_root m1)/root/$1"
	put m1 "$1/compose.yaml" <<-END
	services:
	  db:
	    image: plt/journal:1
	    command: [/bin/testsvc]
	    environment: {SAY: $2}
	    restart: always
	    stop_grace_period: 1s
	    expose: [8080]
	    healthcheck: {test: [CMD, /bin/testsvc, --exit, "0"], interval: 10s, retries: 7}
	    volumes: ["data:/data"]
	    x-ployz:
	      placement: {machines: [m1, m2]}
	      routes: [{http: {port: 8080, hosts: [$1.test]}}]
	  worker:
	    image: plt/journal:1
	    command: [/bin/testsvc]
	    restart: always
	    stop_grace_period: 1s
	    depends_on: [db]
	    x-ployz:
	      placement: {machines: [m1, m2]}
	volumes:
	  data:
	END
	! release_has alike || echo 'networks: {default: {name: inner}}' >>"$(lab_root m1)/root/$1/compose.yaml"
}

for project in restarted migrated; do
	for greeting in first second; do
		roaming_project $project $greeting
		ok_or_bail "the release deploys the $greeting revision of $project" ctl m1 deploy --yes -f /root/$project/compose.yaml
	done
	ok_or_bail "$project gets a record" journal_add $project kept
done
