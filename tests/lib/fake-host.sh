# Prepares a host on which ployzctl finds only fakes: see tests/lib/fake-program.pl. Sourced inside `apart`.

[ -n "${APART-}" ] || bail 'a fake host needs private namespaces'
umask 022
mkdir -p "$work/bin" "$work/etc/upper" "$work/etc/work"
mount -t overlay -o "lowerdir=/etc,upperdir=$work/etc/upper,workdir=$work/etc/work" overlay /etc &&
	mount -t tmpfs -o mode=755 tmpfs /var/lib && mount -t tmpfs -o mode=755 tmpfs /usr/local/sbin ||
	bail 'cannot create private mounts'
rm -rf /etc/ployz /etc/systemd/system/multi-user.target.wants/ployz.target
cp "$BUILD/bin/ployzctl" "$work/bin/"
for program in meshd agentd placerd leased routed dnsd certd timerd ployz-volume open-store engine; do
	ln -s "$PWD/tests/lib/fake-program.pl" "$work/bin/$program"
done
for program in nats-server haproxy dockerd podman wireguard-go; do
	ln -s "$PWD/tests/lib/fake-program.pl" "/usr/local/sbin/$program"
done
unset NOTIFY_SOCKET PLOYZ_CONTEXT PLOYZ_DIR GOGC
export FAKES="$work" SUDO_USER=ada PATH="$work/bin:/usr/local/sbin:$PATH"
