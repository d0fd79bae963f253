# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Deploys the example as its README does.

# Every machine has the base images, as it could from a registry.
for member in $members; do
	ok "the base images are loaded on $member" with_engine "$member" examples/desk/image
done
# Each import gets an id of its own, but `heal` needs the very image that has run on the dead machine.
with_engine m1 docker save ployz-redis:1 >"$work/redis.tar" || bail 'cannot save the image of Redis'
for member in $(others m1); do
	with_engine "$member" docker load --input "$work/redis.tar" >"$work/loaded" || bail "cannot load Redis on $member"
done
is "$(for member in $members; do
	with_engine "$member" docker image inspect --format '{{.Id}}' ployz-redis:1
done | sort -u | wc -l)" 1 'all machines have the same image of Redis'
set_edition "$edition"
keep_edits
replaces 'db redis web worker' 'the project is deployed' deploy || bail 'the project is not running'
ok 'every gateway serves it' within 60 serves || bail 'the help desk is not usable'
is "$(http m1 /tickets.json -o /dev/null -w '%{http_code}')" 302 'the tickets are behind the sign-in'
sign_in
clients_start
requests_check 'after the first deploy'
is "$(staff_http m3 /tickets/1/attachment)" "$(head -n 1 "$work/written")" 'the first ticket has its attachment'
replaces '' 'an unchanged project changes nothing' deploy

# A release that is built where it runs saves the time for the copy of its image.
builder=$(machine_of web)
