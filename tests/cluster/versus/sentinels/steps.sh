# The settings of this project for tests/cluster/versus/side.
# shellcheck disable=SC2034
SERVICES='sentinel-1 web'

# The program exits at every start.
break_release() {
	sed -i '1i import missing_dependency' app/web.py
}

# A Sentinel never forgets another one, so those of earlier releases count towards the majority unless their addresses are reused.
# They also count as usable for some seconds. Three Sentinels are the majority of at most five.
has_quorum() {
	[ "$(fetch /quorum | grep -c '^+OK [345] usable')" -eq 3 ] || { sleep 0.4 && false; }
}

check_project() {
	happens 30 has_quorum || fault "the Sentinels could not promote the replica: $(fetch /quorum 2>&1 | sort -u | xargs)"
}

has_other_primary() {
	new_primary=$(fetch /primary) && [ "$new_primary" != "$1" ] || { sleep 0.4 && false; }
}

is_replicated() {
	[ "$(fetch /link)" = ok ] || { sleep 0.4 && false; }
}

# Redis acknowledges writes also without a replica, so the step waits until the replica has connected after the reboot.
last_steps() {
	within 60 is_replicated || bail 'the replica does not follow the primary'
	step_begin failover
	{ old_primary=$(fetch /primary) && fetch /hang --data ''; } || fault 'cannot block the primary'
	happens 45 has_other_primary "$old_primary" || fault 'the Sentinels do not promote the replica'
	step_end
}
