# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# With a release that has these features: a rehearsal, a preview with its safeguards, and limits for pauses and moves.

release_has previews || return 0

journal_manifest shown '{machines: [m2]}' | sed 's/^    stop_grace: 1s/&\n    movable: true/; s/^  data:/& {max_pause: 45s, pause_budget: 20s}/' |
	put m1 shown.yaml
ok_or_bail 'the release deploys its keys for pauses and moves' ctl m1 deploy -f /root/shown.yaml
ok_or_bail 'that service gets a record' journal_add shown first
on m1 sed -i 's,command: \[/bin/testsvc,&\, --name\, second,' /root/shown.yaml
ok_or_bail 'the release rehearses a change' ctl m1 deploy --rehearse --yes -f /root/shown.yaml
echo ann:sesame | put m1 passwords
ok_or_bail 'the release makes a preview' \
	ctl m1 branch shown preview --host shown.test=preview.test --internal --auth /root/passwords --expire 7d --yes

preview_status() { # preview_status USER:PASSWORD
	on m1 curl -s --max-time 10 -o /dev/null -w '%{http_code}' -H 'Host: preview.test' --user "$1" http://10.9.0.1/health
}

preview_safeguards() {
	ctl m1 --json ns show preview | jq -c '.lineage | [.internal, .auth, .expires]'
}

previews_check() { # previews_check WHEN
	journal_has shown first "$1, the rehearsed service has its data"
	ok "$1, its manifest changes nothing" ctl m1 plan -f /root/shown.yaml
	is "$(preview_safeguards)" "$preview_before" "$1, the preview has its safeguards and its date"
	ok "$1, it accepts its password" within 30 eval '[ "$(preview_status ann:sesame)" = 200 ]'
	is "$(preview_status ann:wrong)" 401 "$1, it refuses another"
}
preview_before=$(preview_safeguards)
like "$preview_before" '^\[true,true,"20' 'the release has stored the safeguards'
previews_check 'in the release'
