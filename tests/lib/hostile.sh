# Functions for shell tests that attack a real cluster. Sourced after tests/lib/cluster.sh. A blocked attempt is
# reported as `refused: WHAT (PROTECTION)`, and one that does not affect other users as `held: WHAT (PROTECTION)`.
# `make check-hostile` lists these results.

# refused WHAT PROTECTION REGEX: checks that the last `run` failed and printed a matching line.
refused() {
	if [ "$code" -ne 0 ] && printf '%s\n%s\n' "$out" "$err" | grep -Eq -e "$3"; then
		pass "refused: $1 ($2)"
	else
		fail "refused: $1 ($2)" "\$ $ran
exit $code, expected a failure and a line with: $3
$out
$err"
	fi
}

# refused_in_log WHAT PROTECTION REGEX: checks that the last `run` failed, and that a matching line with the sender and
# the request was logged after log_mark.
refused_in_log() {
	if [ "$code" -ne 0 ] && logged "$3"; then
		pass "refused: $1 ($2)"
	else
		fail "refused: $1 ($2)" "\$ $ran
exit $code, expected a failure and in the log a line with: $3
$out
$err
$(tail -c "+$((log_size + 1))" "$work/dev.log")"
	fi
}

# log_mark: marks the start of the next attempt in the daemons' log. logged REGEX: waits for a matching line after the
# mark.
log_mark() {
	log_size=$(wc -c <"$work/dev.log")
}
logged() {
	within 30 log_has "$1"
}
log_has() {
	tail -c "+$((log_size + 1))" "$work/dev.log" | grep -Eq -e "$1"
}

# operator_make NAME NAMESPACE: adds an operator who is limited to this namespace, with the context $work/NAME.conf.
operator_make() {
	run ctl operator add "$1" --namespaces "$2" --file "$work/$1.conf"
	exits 0 "$1 is an operator of namespace $2"
}

# as_operator NAME DAEMON.VERB JSON: sends a request as this operator to a local daemon, bypassing the checks of
# ployzctl.
as_operator() {
	BUS_SIGN=$work/$1.conf bus "nats://127.0.0.1:$bus_port" "operator:$(sed -n 's/^password = //p' "$work/$1.conf")" \
		request "ployz.v1.$(cat "$cluster_dir/etc/credentials/machine").$2" "$3"
}

# submit NAME FILE: sends the manifest to leased unchecked, as operator NAME. Sets $submitted to the deploy's id, and
# the results of `run` to its outcome.
submissions=0
submit() {
	submissions=$((submissions + 1))
	submitted=attempt$submissions
	{
		printf 'deploy: %s\nmanifest:\n' "$submitted"
		sed 's/^/  /' "$2"
	} >"$work/request.yaml"
	run as_operator "$1" leased.deploy "@$work/request.yaml"
	case $out in
	'{"ok"'*) run ployzctl --context "$work/$1.conf" deploy attach "$submitted" ;;
	*) code=1 ;;
	esac
}

# manifest NAMESPACE [FIELD…]: prints a manifest with a service that runs until it is stopped; each FIELD is an
# additional line.
manifest() {
	cat <<-END
	namespace: $1
	services:
	  web:
	    image: $image:v1
	    stop_grace: 1s
	    ready: {running: 300ms}
	END
	shift
	for field; do
		printf '    %s\n' "$field"
	done
}

output_of() { # output_of NAMESPACE: prints the output of its container.
	# Each frame has an 8-byte header that ends with the frame's length.
	engine_api GET "/containers/$(containers "$1" | head -n 1)/logs?stdout=1&stderr=1" | perl -0777 -ne '
		while (/\G[\0-\2]\0\0\0(.{4})/gcs) {
			print substr $_, pos, unpack "N", $1;
			pos($_) += unpack "N", $1;
		}'
}
