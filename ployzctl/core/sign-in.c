/* Signs in to the bus with the context's password, or else with its key. A context whose password
 * was replaced thus keeps working for as long as its operator exists. */
#include "ployzctl/core/context.h"

#define TUNNEL_CONNECT_USEC (10 * 1000000ULL)

static int open_bus(const struct ployzctl *ctl, sd_event *loop, struct bus **ret,
		    struct failure *failure)
{
	const struct context *context = &ctl->context;
	struct bus_options options = { .url = context->bus ?: SESSION_BUS,
				       .name = "ployzctl",
				       .user = streq(context->user, "") ? NULL : context->user,
				       .password = context->password,
				       .connect_usec = ctl->tunnel ? TUNNEL_CONNECT_USEC : 0,
				       .resends = true };
	int r = -EACCES;

	if (ctl->options.bus)
		options.url = ctl->options.bus;
	if (context->password || !context_uses_key(context))
		r = bus_open(loop, &options, ret, failure);
	if (r != -EACCES || !context->signing_key)
		return r;
	failure_clear(failure);
	options.user = USER_OPERATOR;
	options.key = context->signing_key;
	r = bus_open(loop, &options, ret, failure);
	if (r != -EACCES)
		return r;
	if (!context->password)
		failure_set(failure, FAILURE_REFUSED,
			    "if the operator was removed, get a new file from `ployzctl operator "
			    "add NAME`; otherwise run `ployzctl doctor` as root on that machine",
			    "cannot sign in to the bus of %s: operator %s does not exist there, or "
			    "has another key",
			    ctl->tunnel ? ctl->tunnel->host : options.url, context->operator_);
	else if (ctl->tunnel ? context->logins != NULL : !context->key)
		failure_set(failure, FAILURE_UNREACHABLE,
			    "get a new file from `ployzctl operator add NAME`",
			    "cannot sign in to the bus of %s: the context's password is wrong",
			    ctl->tunnel ? ctl->tunnel->host : options.url);
	return r;
}

int session_sign_in(const struct ployzctl *ctl, sd_event *loop, struct bus **ret,
		    struct failure *failure)
{
	const struct context *context = &ctl->context;
	_cleanup_free_ char *key = signature_public_key(context->signing_key);
	int r = 0;

	if (context->signing_key &&
	    (!key || !context->operator_ || !name_valid(context->operator_)))
		return failure_set(failure, FAILURE_INVALID,
				   "restore the `operator` and `signing-key` lines in that file",
				   "cannot sign requests: %s has no valid operator key",
				   ctl->context_file);
	r = open_bus(ctl, loop, ret, failure);
	if (r < 0 || !key)
		return r;
	bus_sign_as(*ret, context->operator_, context->signing_key);
	if (ctl->schedule)
		bus_sign_for(*ret, ctl->schedule);
	return 0;
}
