# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# A context of the release and one of this tree, before and after the password of the buses is replaced.

ok_or_bail 'this tree adds an operator' ctl m1 operator add newer --namespaces spare --file /root/newer.conf
is "$(on m1 grep -c password /root/newer.conf)" 0 'its context has no password'
ok 'the upgraded bus accepts its key' ctl m1 --context /root/newer.conf ns ls

run ctl m1 operator rotate --yes
exits 0 'the password is replaced'
release_has revocation || like "$err" 'may have the old password:.* clerk' 'the command names the context of the release'
ok 'this tree signs in with the key of that context' ctl m1 --context /root/clerk.conf ns ls
if is_rolling; then
	ok "so does the release's ployzctl" on m1 /root/release-ployzctl --context /root/clerk.conf ns ls
	ok "the release's ployzctl reads the machine's new password" on m1 /root/release-ployzctl ns ls
fi
for name in clerk newer; do
	ok_or_bail "operator $name is removed" ctl m1 operator rm $name
	run ctl m1 --context /root/$name.conf ns ls
	like "$err" 'cannot sign in' 'it can no longer read'
done
ok_or_bail 'the cluster is healthy with the new password' within 180 is_healthy
