# shellcheck shell=sh
# shellcheck disable=SC2154 # the variables are shared with tests/release/cluster.t and its other steps
# The contexts of the release and those with only a key, before and after the password of the buses is replaced.

ok_or_bail "the release's ployzctl adds an operator" on m1 /root/release-ployzctl operator add older --namespaces spare --file /root/older.conf
ok 'its context works with the release' on m1 /root/release-ployzctl --context /root/older.conf ns ls
ok_or_bail 'this tree adds one' ctl m1 operator add newer --namespaces spare --file /root/newer.conf
is "$(on m1 grep -c password /root/newer.conf)" 0 'its context has no password'
ok 'the upgraded bus accepts its key' ctl m1 --context /root/newer.conf ns ls

run ctl m1 operator rotate --yes
exits 0 'the password is replaced'
if release_has revocation; then
	ok 'the context of the release needs no password' on m1 /root/release-ployzctl --context /root/older.conf ns ls
else
	like "$err" 'may have the old password:.* older' 'the command names the context of the release'
	run on m1 /root/release-ployzctl --context /root/older.conf ns ls
	exits 3 'the old password no longer works'
fi
ok 'this tree signs in with the key of that context' ctl m1 --context /root/older.conf ns ls
ok "the release's ployzctl reads the machine's new password" on m1 /root/release-ployzctl ns ls
for name in older newer; do
	ok_or_bail "operator $name is removed" ctl m1 operator rm $name
	run ctl m1 --context /root/$name.conf ns ls
	like "$err" 'cannot sign in' 'it can no longer read'
done
ok_or_bail 'the cluster is healthy with the new password' within 180 is_healthy
