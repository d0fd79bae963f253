# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# The requests that this tree has added must reach other machines without a further step by the operator. A leaf link
# keeps the permissions that it got when it connected.

# senders PROGRAMS: prints `USER SUBJECT` for each request to a machine, and each user that may send it.
senders() {
	"$1/ployzctl" --json schema | perl -MJSON::PP -nle '
		my $row = decode_json($_);
		next unless $row->{kind} eq "request" && $row->{subject} =~ /^[^<]*<machine>[^<]*$/;
		print "$_ $row->{subject}" for split " ", $row->{askers} // ""' | sort
}

# is_answered FROM USER SUBJECT TO: the request is not an object, so the daemon answers with an error and changes
# nothing. The client checks the name of the server's user, and therefore needs the machine's list of users.
is_answered() {
	password=$(on "$1" sed -n 's/^password = //p' "/etc/ployz/credentials/$2.conf")
	to=$(on "$4" cat /etc/ployz/credentials/machine)
	nsenter --target "$(lab_pid "$1/init")" --net unshare --mount \
		sh -c 'mount --bind "$0/etc/passwd" /etc/passwd && exec bus "$@"' "$(lab_root "$1")" nats://127.0.0.1:422 \
		"$2:$password" request "${3%%<*}$to${3#*>}" '[]' 30 >"$work/answer" 2>&1
	cat "$work/answer"
	grep -q '^{"error"' "$work/answer"
}

senders "$RELEASE/build/bin" >"$work/senders"
senders "$BUILD/bin" | comm -13 "$work/senders" - >"$work/new-senders"
while read -r user subject <&4; do
	for pair in m1:m2 m2:m3 m3:m1; do
		ok "$user on ${pair%:*} gets an answer from ${pair#*:} on $subject" \
			is_answered "${pair%:*}" "$user" "$subject" "${pair#*:}"
	done
done 4<"$work/new-senders"
