# Runs the test in its own network namespace, so that it can add the addresses of containers without running any.
# Sourced first.
if [ -z "${NETNS-}" ]; then
	if ! unshare --net true 2>/dev/null; then
		echo '1..0 # SKIP cannot create a network namespace'
		exit 0
	fi
	NETNS=1 exec unshare --net sh "$0" "$@"
fi
