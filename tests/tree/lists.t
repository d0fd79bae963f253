#!/bin/sh
# test: gate, 2 s
# The hand-kept lists of the long tests are complete. Whoever adds a verb, a request or a tool must also add its case there.
. tests/lib/tap.sh
. tests/lib/fixture.sh

# lacking 'WANTED' 'LISTED': prints the wanted words that are not listed.
lacking() {
	printf '%s\n' "$1" | grep -vxF "$(printf '%s\n' "$2" | tr -s ' \t' '\n')" | xargs
}

decisions() { # decisions FILE COLUMN
	sed '1,/^cat >.*decisions" <<END$/d; /^END$/,$d' "$1" | cut -d ' ' -f "$2"
}

verbs=$(ployzctl help | sed -n '/^Options/q; s/^  \([a-z][a-z-]*\( [a-z][a-z-]*\)\{0,1\}\)  .*/\1/p' | tr ' ' -)
[ "$(echo "$verbs" | wc -l)" -gt 60 ] || bail 'cannot read the verbs from the help'

# --- an operator of another namespace

# The context verbs use no key of the cluster, and `ui` only has the requests of the verbs that read. The others are those
# of the release 6075a18a.
EXEMPT='context-add context-ls context-rm context-use ui
	backup-key backup-show backup deploy-attach deploy-cancel deploy-ls deploy-show deploy-sweep deploy dev-boot dev-cut
	dev-delay dev-heal dev-kill dev-loss dev-mesh dev-pause dev-resume dev-start dev diff dns-query doctor events help
	image-push init join lease-break lease-ls lease-show machine-activate machine-add machine-drain machine-inspect
	machine-invite machine-label machine-ls machine-rename machine-rm machine-rtt machine-standby ns-history ns-ls
	ns-policy ns-rm ns-show operator-ls operator-rm plan ps quorum-plan quorum-replace quorum-set quorum-show
	quorum-step-down recover region-ls region-rm region-set registry-login registry-logout registry-ls restore rollback
	route-ls schema secret-ls secret-rm secret-set status store-accept store-compact store-usage uninit upgrade-plan
	upgrade-run version'
file=tests/cluster/access/shared.sh
tried=$(sed -En "s/^verb(_fails)? ('([a-z -]+)'|([a-z-]+)) .*/\3\4/p" $file | tr ' ' -)
is "$(lacking "$verbs" "$tried $EXEMPT")" '' 'every verb since the release 6075a18a was tried' || diag "add a line to $file"

# --- narrow keys

# These act on this host without a key, or only run other verbs.
LOCAL='backup-key backup-show context-add context-ls context-rm context-use convert dev dev-cut dev-delay dev-heal dev-kill
	dev-loss dev-pause dev-resume dev-start help init join mcp schema ui uninit version'
file=tests/cluster/agents/keys-verbs.t
is "$(lacking "$verbs" "$(decisions $file 2) $LOCAL")" '' 'every verb has a decision' || diag "add a row to $file"

file=tests/cluster/agents/keys-subjects.t
ployzctl --json schema | jq -r '"\(.subject) \(.kind) \(.askers)"' |
	sed -n 's/^ployz\.v1\.<machine>\.\([^ ]*\) request .*operator.*/\1/p' | sort >"$work/requests"
is "$(decisions $file 1 | sort | diff - "$work/requests")" '' 'every request of operators has a decision' ||
	diag "correct the rows of $file"

# --- the tools of MCP

file=tests/cluster/agents/clients.t
ployzctl mcp --allow-changes <<END | jq -r '.result.tools[]?.name' | sort >"$work/tools"
{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18"}}
{"jsonrpc":"2.0","id":2,"method":"tools/list"}
END
is "$(awk '$1 == "gives" { print $2 }' $file | sort -u | diff - "$work/tools")" '' 'the clients call every tool' ||
	diag "correct the calls in $file"

# --- JSON Schemas; tests/cluster/agents/schemas.t compares them with what the verbs print

WITHOUT_JSON='cert-renew cert-rotate cp dev dev-cut dev-delay dev-heal dev-kill dev-loss dev-pause dev-resume dev-start exec
	help mcp metrics offsite-choose run volume-export'
is "$(lacking "$verbs" "$(ployzctl schema --json-schema | tr ' ' -) $WITHOUT_JSON")" '' 'every verb has a schema, or prints no JSON' ||
	diag "add the verb's schema, or name the verb in $0"

# --- the page

is "$(sed -n 's/^const LOOP_EXITS = \([0-9]*\);.*/\1/p' ployzctl/report/ui/page/model.js)" \
	"$(sed -n 's/^#define INSTANCE_LOOP_EXITS //p' lib/model/namespace/instance.h)" 'the page counts a crash loop as the programs do'

# --- fuzz targets

is "$(lacking "$(basename -s .c tests/unit/fuzz/*.c)" "$(find tests/unit/fuzz/corpus -type f | cut -d / -f 5 | uniq)")" '' \
	'every fuzz target has a corpus' || diag 'add an input below tests/unit/fuzz/corpus'

done_testing
