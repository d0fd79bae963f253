# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/blog/blog.t and its libraries set and use the variables
# Asks for the second build, which was lost with its machine, and follows the printed step on another machine.

# The machine on which web has run the second build may be a remaining one; its operator deletes the unused image.
second_image=$(on "$observer" ns manifest blog "$second_revision" | sed -n 's,.*localhost/ployz/blog/[^:]*:\([0-9a-f]*\).*,\1,p' | sort -u)
[ -n "$second_image" ] || bail "revision $second_revision names no build"
for member in $members; do
	with_engine "$member" docker rmi --force "$second_image" >"$work/out" 2>&1
done

containers blog >"$work/before"
run on "$observer" rollback blog --to "$second_revision"
isnt "$code" 0 'a rollback to the lost build is refused'
like "$out$err" 'image localhost/ployz/blog/web--[0-9a-f]{8}:[0-9a-f]+, which .ployzctl deploy. has built, is on no machine' \
	'the message names the image'
like "$err" "run .ployzctl deploy. in the Compose project's directory to build it again" 'and how to build it again'
is "$(replaced_since "$work/before" blog)" '' 'the refusal replaces nothing'

redeploy_check 'new build' deploy
ok 'every gateway serves the second build' serves_edition 2
cron_check 'at the end'
written_check 'at the end'
