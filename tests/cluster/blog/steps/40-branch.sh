# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/blog/blog.t and its libraries set and use the variables
# Branches the blog under load, and writes to the branch. The default route stays with the source, so the branch is
# reached at its container's address.

in_branch() ( # in_branch COMMAND…
	# shellcheck disable=SC2317 # `http` calls them
	{
		address() { echo "$branch_address"; }
		curl() { inside "$observer" curl "$@"; }
	}
	"$@"
)

clients_start
sort "$work/written" >"$work/written.before"
run on m3 branch blog staging --to "$observer" --yes
exits 0 'the blog is branched'
clients_check 'during the branch'

branch_address=$(instance staging web address)
is "$(in_branch contents | sort | comm -13 - "$work/written.before")" '' 'the branch has the earlier posts and uploads'
for kind in post upload; do
	ok "it accepts a new $kind" in_branch "write_$kind" "staging-$kind" "$observer"
done
is "$(in_branch contents | grep ^staging- | xargs)" 'staging-post staging-upload' 'and has both'
written_check 'in the source'
is "$(grep ^staging- "$work/found")$(on m3 exec blog/web -- find wp-content/uploads -name 'staging-*' 2>&1)" '' \
	'the source has neither'
ok 'the branch is removed' on m3 ns rm staging --volumes --yes
