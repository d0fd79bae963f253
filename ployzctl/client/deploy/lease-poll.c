/* Polls a namespace's lease until it is free, or the time of --wait is over. */
#include "ployzctl/client/deploy/deploy.h"

struct lease_poll {
	struct ployzctl *ctl;
	struct waiting *waiting;
	const char *machine;
	char *ns;
	lease_poll_fn fn;
	void *userdata;
	struct timer *timer;
	struct bus_request *request;
};

static void on_lease(const struct failure *failure, void *answer, void *userdata)
{
	struct lease_poll *poll = userdata;
	const bool held = waiting_is_held(poll->ctl, poll->waiting, failure, answer);

	poll->request = NULL;
	if (held && !waiting_is_over(poll->ctl, poll->waiting))
		lease_poll_start(poll);
	else
		poll->fn(held, failure ? NULL : answer, poll->userdata);
}

static void ask(void *userdata)
{
	struct lease_poll *poll = userdata;
	const struct lease_ref ref = { .ns = poll->ns };

	bus_ask(poll->ctl->bus, SUBJECT_LEASE_SHOW, poll->machine, &ref, REQUEST_USEC, on_lease,
		poll, &poll->request);
}

struct lease_poll *lease_poll_new(struct ployzctl *ctl, struct waiting *waiting,
				  const char *machine, char *ns, lease_poll_fn fn, void *userdata)
{
	struct lease_poll *poll = xmalloc(sizeof(*poll));

	*poll = (struct lease_poll){ .ctl = ctl,
				     .waiting = waiting,
				     .machine = machine,
				     .ns = ns,
				     .fn = fn,
				     .userdata = userdata,
				     .timer = timer_new(ctl->loop, ask, poll) };
	return poll;
}

void lease_poll_start(struct lease_poll *poll)
{
	timer_arm(poll->timer, WAITING_POLL_USEC);
}

void lease_poll_stop(struct lease_poll *poll)
{
	timer_disarm(poll->timer);
	bus_request_cancelp(&poll->request);
}

void lease_poll_free(struct lease_poll *poll)
{
	if (!poll)
		return;
	bus_request_cancel(poll->request);
	timer_free(poll->timer);
	free(poll);
}
