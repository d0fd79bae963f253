/* Decides how long a command with --wait waits for a namespace's lease, and names the holder. */
#include "ployzctl/client/deploy/deploy.h"

/* Ends the attempts of a command that is refused again and again although the lease is free. */
#define UNEXPLAINED_MAX 10

/* The first call starts the time. */
static bool has_time(const struct ployzctl *ctl, struct waiting *waiting)
{
	if (!waiting->began_usec)
		waiting->began_usec = boot_now_usec();
	return !waiting_is_over(ctl, waiting);
}

bool waiting_may_begin(const struct ployzctl *ctl, struct waiting *waiting)
{
	return has_time(ctl, waiting) && waiting->unexplained++ < UNEXPLAINED_MAX;
}

bool waiting_is_over(const struct ployzctl *ctl, const struct waiting *waiting)
{
	return boot_now_usec() - waiting->began_usec >= ctl->options.wait;
}

static void name_holder(const struct ployzctl *ctl, struct waiting *waiting,
			const struct lease *lease)
{
	_cleanup_free_ char *limit = duration_human(ctl->options.wait);

	if (waiting->epoch == lease->epoch)
		return;
	waiting->epoch = lease->epoch;
	terminal_line(stderr,
		      "waiting up to %s for the lease of namespace %s: %s holds it for %s %s on "
		      "machine %s",
		      limit, lease->ns, lease->operator_ ?: "an unnamed operator",
		      lease->verb ?: "deploy", lease->deploy ?: "-", lease->machine ?: "unknown");
	if (lease->deploy && operation_has(lease->verb, TRAIT_ONLY_COPIES))
		terminal_line(stderr, "to cancel that copy, run `ployzctl deploy cancel %s`",
			      lease->deploy);
}

bool waiting_is_held(const struct ployzctl *ctl, struct waiting *waiting,
		     const struct failure *failure, const struct lease_view *view)
{
	if (failure)
		return failure_is_transient(failure);
	if (view->error || view->lease.state != LEASE_HELD || !view->free_in_ms)
		return false;
	waiting->unexplained = 0;
	name_holder(ctl, waiting, &view->lease);
	return true;
}

static bool ask_is_held(struct ployzctl *ctl, struct waiting *waiting, const char *ns)
{
	const struct lease_ref ref = { .ns = (char *)ns };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(lease_view_freep) struct lease_view *view = NULL;

	await_answer(ctl, SUBJECT_LEASE_SHOW, &ref, REQUEST_USEC, &view, &failure);
	return waiting_is_held(ctl, waiting, view ? NULL : &failure, view);
}

bool waiting_postpones(struct ployzctl *ctl, struct waiting *waiting, const char *ns)
{
	return has_time(ctl, waiting) && ask_is_held(ctl, waiting, ns);
}

int waiting_await(struct ployzctl *ctl, struct waiting *waiting, const char *ns)
{
	if (!waiting_may_begin(ctl, waiting))
		return 0;
	do {
		if (await_pause(ctl, WAITING_POLL_USEC) < 0)
			return -EINTR;
		if (!ask_is_held(ctl, waiting, ns))
			return ctl->ended ? -EINTR : 1;
	} while (!waiting_is_over(ctl, waiting));
	return 0;
}

bool waiting_repeats(const struct ployzctl *ctl, struct waiting *waiting)
{
	const bool repeats = waiting->repeat && !ctl->ended && !ctl->signalled;

	waiting->repeat = false;
	return repeats;
}
