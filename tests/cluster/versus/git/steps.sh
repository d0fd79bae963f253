# The settings of this project for tests/cluster/versus/side.
# shellcheck disable=SC2034,SC2154 # `side` sets and uses the variables
SERVICES='git web'
STRANGER=192.0.2.3
REPOSITORY=ssh://git@$MACHINE:2222/git/project.git

for key in developer stranger; do
	must ssh-keygen -q -t ed25519 -N '' -f "$work/$key"
done
DEVELOPER_KEY=$(cat "$work/developer.pub")
export DEVELOPER_KEY GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
must git init --quiet "$work/clone"

# The program exits at every start.
break_release() {
	sed -i '1a import missing_dependency' app/web.py
}

# git_as KEY ADDRESS ARGUMENT…: runs git outside, from this address.
git_as() {
	git_ssh="ssh -F none -i $work/$1 -b $2 -o IdentitiesOnly=yes -o IdentityAgent=none -o BatchMode=yes -o ConnectTimeout=10"
	git_ssh="$git_ssh -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile=$work/known-hosts"
	shift 2
	outside git -C "$work/clone" -c core.sshCommand="$git_ssh" -c user.name=Developer -c user.email=developer@git.test "$@"
}

developer() {
	git_as developer "$OUTSIDE" "$@"
}

has_pushed_commit() {
	developer ls-remote "$REPOSITORY" main >"$work/remote" && [ "$(cut -f 1 "$work/remote")" = "${pushed-}" ] && return
	sleep 0.4
	false
}

# OpenSSH refuses an address after four failed logins. The developer has another address, and must still be able to push.
check_project() {
	outside ip address replace "$STRANGER/24" dev eth0
	if ! happens 30 has_pushed_commit; then
		fault "the last commit cannot be fetched over ssh: $(developer ls-remote "$REPOSITORY" 2>&1 | head -n 1)"
		return
	fi
	for _ in 1 2 3 4 5 6; do
		! git_as stranger "$STRANGER" ls-remote "$REPOSITORY" >"$work/stranger.log" 2>&1 || fault 'a wrong key is accepted'
	done
	! grep -q 'Permission denied' "$work/stranger.log" || fault 'the server does not lock out the address with the failed logins'
	developer commit --quiet --allow-empty --message "$name"
	if developer push --quiet "$REPOSITORY" HEAD:refs/heads/main >"$work/push.log" 2>&1; then
		pushed=$(developer rev-parse HEAD)
	else
		fault "the failed logins of another visitor lock the developer out: $(head -n 1 "$work/push.log")"
	fi
}
