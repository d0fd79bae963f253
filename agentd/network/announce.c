/* Announce: delays the first start of a container until the local resolver and the packet filters
 * of all machines know its address.
 *
 * The address travels in the container's fact. Once the store has the fact, each daemon is asked to
 * confirm that it has applied the store up to that entry. The wait for a daemon is limited, so that
 * a machine that is down does not stop a deploy. The addresses in one entry share one round of
 * requests. */
#include "agentd/network/network.h"
#include "agentd/agentd.h"

struct confirmer {
	struct round *round;
	enum subject_id subject;
	char *machine;
	struct bus_request *request;
	struct timer *retry;
	LIST_ENTRY(confirmer) link;
};

struct round {
	struct agentd *agentd;
	unsigned references;
	struct applied_request request;
	uint64_t number;
	uint64_t began_usec;		   /* time of the first requests, boot-time clock */
	LIST_HEAD(, confirmer) confirmers; /* the daemons that have not confirmed yet */
};

struct announcement {
	struct agentd *agentd;
	char *ns, *instance;
	struct watermark wanted;
	struct round *round; /* NULL: the store does not have the fact yet, or `ended` is set */
	bool ended;
	void (*done)(void *userdata);
	void *userdata;
	LIST_ENTRY(announcement) link;
};

static void confirmer_free(struct confirmer *confirmer)
{
	LIST_REMOVE(confirmer, link);
	bus_request_cancel(confirmer->request);
	timer_free(confirmer->retry);
	free(confirmer->machine);
	free(confirmer);
}

static void round_unref(struct round *round)
{
	struct confirmer *next;

	if (!round || --round->references)
		return;
	for (struct confirmer *at = LIST_FIRST(&round->confirmers); at; at = next) {
		next = LIST_NEXT(at, link);
		confirmer_free(at);
	}
	free(round->request.ns);
	free(round);
}

/* Returns an announcement that waits for the round, or NULL. */
static struct announcement *round_member(const struct round *round)
{
	struct announcement *announcement;

	LIST_FOREACH (announcement, &round->agentd->announcements.list, link)
		if (announcement->round == round)
			break;
	return announcement;
}

/* A callback may free any announcement. */
static void round_end(struct round *round)
{
	struct announcement *announcement;

	round->references++;
	while ((announcement = round_member(round))) {
		round->references--;
		announcement->round = NULL;
		announcement->ended = true;
		announcement->done(announcement->userdata);
	}
	round_unref(round);
}

/* Returns how long the start waits for a daemon whose request has failed in this way. It does not
 * wait for a machine that has no container to connect to, nor for a resolver that is not running,
 * which loads the address when it starts. */
static uint64_t wait_limit(const struct confirmer *confirmer, const struct failure *failure)
{
	const struct round *round = confirmer->round;
	const struct agentd *agentd = round->agentd;
	bool slow = failure->code == FAILURE_TIMEOUT;

	if (confirmer->subject == SUBJECT_DNSD_APPLIED)
		return slow ? ANNOUNCE_SLOW_USEC : 0;
	if (!streq(confirmer->machine, agentd->config->daemon.machine) &&
	    !filter_has_target(agentd->filter, confirmer->machine, round->request.ns))
		return 0;
	return slow ? ANNOUNCE_SLOW_USEC : ANNOUNCE_ABSENT_USEC;
}

static void on_answer(const struct failure *failure, _unused_ void *answer, void *userdata)
{
	struct confirmer *confirmer = userdata;
	struct round *round = confirmer->round;
	struct agentd *agentd = round->agentd;
	uint64_t limit = failure ? wait_limit(confirmer, failure) : 0;
	const struct announcement *announcement;

	confirmer->request = NULL;
	if (boot_now_usec() - round->began_usec < limit) {
		timer_arm(confirmer->retry, ANNOUNCE_RETRY_USEC);
		return;
	}
	LIST_FOREACH (announcement, &agentd->announcements.list, link)
		if (limit && announcement->round == round)
			log_warning("cannot confirm the address of %s: %s; starting the container, "
				    "whose first connections may fail",
				    announcement->instance, failure->message);
	if (!streq(confirmer->machine, agentd->config->daemon.machine))
		unconfirmed_set(agentd, confirmer->machine, round->number, !failure);
	confirmer_free(confirmer);
	if (LIST_EMPTY(&round->confirmers))
		round_end(round);
}

static void ask(void *userdata)
{
	struct confirmer *confirmer = userdata;
	const struct round *round = confirmer->round;

	bus_ask(round->agentd->daemon->bus, confirmer->subject, confirmer->machine, &round->request,
		ANNOUNCE_ASK_USEC, on_answer, confirmer, &confirmer->request);
}

static void add_confirmer(struct round *round, enum subject_id subject, const char *machine)
{
	struct confirmer *confirmer = xcalloc(1, sizeof(*confirmer));

	confirmer->round = round;
	confirmer->subject = subject;
	confirmer->machine = xstrdup(machine);
	confirmer->retry = timer_new(round->agentd->daemon->loop, ask, confirmer);
	LIST_INSERT_HEAD(&round->confirmers, confirmer, link);
	ask(confirmer);
}

/* Sends the requests. Each round asks for at least as much as the rounds before it, so a machine
 * that confirms one has confirmed those too. This machine's own filter is asked as well: it must
 * know the containers that have started elsewhere. */
static struct round *round_new(const struct announcement *announcement)
{
	struct agentd *agentd = announcement->agentd;
	struct announcements *all = &agentd->announcements;
	const char *self = agentd->config->daemon.machine;
	_cleanup_(strv_freep) char **machines = filter_machines(agentd->filter);
	struct round *round = xcalloc(1, sizeof(*round));

	if (all->wanted.generation != announcement->wanted.generation)
		all->wanted = announcement->wanted;
	watermark_raise(&all->wanted, &announcement->wanted);
	round->agentd = agentd;
	round->request = (struct applied_request){ xstrdup(announcement->ns), all->wanted };
	round->number = ++all->rounds;
	round->began_usec = boot_now_usec();
	add_confirmer(round, SUBJECT_DNSD_APPLIED, self);
	add_confirmer(round, SUBJECT_AGENT_APPLIED, self);
	for (char **machine = machines; machine && *machine; machine++)
		if (!streq(*machine, self))
			add_confirmer(round, SUBJECT_AGENT_APPLIED, *machine);
	return round;
}

/* Once the store has the fact, joins a round that covers it, or else a new one. */
static void join_round(struct announcement *announcement)
{
	struct agentd *agentd = announcement->agentd;
	const struct announcement *other;
	const struct instance *fact;

	if (announcement->round || announcement->ended)
		return;
	fact = facts_get(agentd->facts, announcement->instance);
	announcement->wanted.facts = fact ? (int64_t)facts_sequence(agentd->facts, fact) : 0;
	if (!announcement->wanted.facts)
		return;
	LIST_FOREACH (other, &agentd->announcements.list, link)
		if (other->round && streq(other->ns, announcement->ns) &&
		    watermark_reached(&other->wanted, &announcement->wanted))
			break;
	announcement->round = other ? other->round : round_new(announcement);
	announcement->round->references++;
}

struct announcement *announce_new(struct agentd *agentd, const struct agent_command *command,
				  const char *instance, void (*done)(void *userdata),
				  void *userdata)
{
	struct announcement *announcement;

	if (!agentd->filter)
		return NULL;
	announcement = xcalloc(1, sizeof(*announcement));
	announcement->agentd = agentd;
	announcement->ns = xstrdup(command->ns);
	announcement->instance = xstrdup(instance);
	/* The resolver needs the head that names the open deploy, and the filters need the access
	 * rules that were committed before it. */
	announcement->wanted.generation = command->generation;
	announcement->wanted.intent = command->opened;
	announcement->done = done;
	announcement->userdata = userdata;
	LIST_INSERT_HEAD(&agentd->announcements.list, announcement, link);
	join_round(announcement);
	return announcement;
}

void announce_free(struct announcement *announcement)
{
	if (!announcement)
		return;
	round_unref(announcement->round);
	LIST_REMOVE(announcement, link);
	free(announcement->ns);
	free(announcement->instance);
	free(announcement);
}

bool announce_is_done(const struct announcement *announcement)
{
	return !announcement || announcement->ended;
}

void announce_stored(struct agentd *agentd)
{
	struct announcement *announcement;

	LIST_FOREACH (announcement, &agentd->announcements.list, link)
		join_round(announcement);
}
