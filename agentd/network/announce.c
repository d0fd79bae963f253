/* Announce: delays the first start of a container until the local resolver and the packet filters
 * of all machines know its address.
 *
 * The address travels in the container's fact. Once the store has the fact, each daemon is asked to
 * confirm that it has applied the store up to that entry. The wait for a daemon is limited, so that
 * a machine that is down does not stop a deploy. */
#include "agentd/network/network.h"
#include "agentd/agentd.h"

struct confirmer {
	struct announcement *announcement;
	enum subject_id subject;
	char *machine;
	struct bus_request *request;
	struct timer *retry;
	LIST_ENTRY(confirmer) link;
};

struct announcement {
	struct agentd *agentd;
	char *ns, *instance;
	struct watermark wanted;
	uint64_t round;			   /* 0: the store does not have the fact yet */
	uint64_t began_usec;		   /* time of the first requests, boot-time clock */
	LIST_HEAD(, confirmer) confirmers; /* the daemons that have not confirmed yet */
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

/* Returns how long the start waits for a daemon whose request has failed in this way. It does not
 * wait for a machine that has no container to connect to, nor for a resolver that is not running,
 * which loads the address when it starts. */
static uint64_t wait_limit(const struct confirmer *confirmer, const struct failure *failure)
{
	const struct announcement *announcement = confirmer->announcement;
	const struct agentd *agentd = announcement->agentd;
	bool slow = failure->code == FAILURE_TIMEOUT;

	if (confirmer->subject == SUBJECT_DNSD_APPLIED)
		return slow ? ANNOUNCE_SLOW_USEC : 0;
	if (!streq(confirmer->machine, agentd->config->daemon.machine) &&
	    !filter_has_target(agentd->filter, confirmer->machine, announcement->ns))
		return 0;
	return slow ? ANNOUNCE_SLOW_USEC : ANNOUNCE_ABSENT_USEC;
}

static void on_answer(const struct failure *failure, _unused_ void *answer, void *userdata)
{
	struct confirmer *confirmer = userdata;
	struct announcement *announcement = confirmer->announcement;
	struct agentd *agentd = announcement->agentd;
	uint64_t limit = failure ? wait_limit(confirmer, failure) : 0;

	confirmer->request = NULL;
	if (boot_now_usec() - announcement->began_usec < limit) {
		timer_arm(confirmer->retry, ANNOUNCE_RETRY_USEC);
		return;
	}
	if (limit)
		log_warning("cannot confirm the address of %s: %s; starting the container, whose "
			    "first connections may fail",
			    announcement->instance, failure->message);
	if (!streq(confirmer->machine, agentd->config->daemon.machine))
		unconfirmed_set(agentd, confirmer->machine, announcement->round, !failure);
	confirmer_free(confirmer);
	if (announce_is_done(announcement))
		announcement->done(announcement->userdata);
}

static void ask(void *userdata)
{
	struct confirmer *confirmer = userdata;
	const struct announcement *announcement = confirmer->announcement;
	const struct applied_request request = { announcement->ns, announcement->wanted };

	bus_ask(announcement->agentd->daemon->bus, confirmer->subject, confirmer->machine, &request,
		ANNOUNCE_ASK_USEC, on_answer, confirmer, &confirmer->request);
}

static void add_confirmer(struct announcement *announcement, enum subject_id subject,
			  const char *machine)
{
	struct confirmer *confirmer = xcalloc(1, sizeof(*confirmer));

	confirmer->announcement = announcement;
	confirmer->subject = subject;
	confirmer->machine = xstrdup(machine);
	confirmer->retry = timer_new(announcement->agentd->daemon->loop, ask, confirmer);
	LIST_INSERT_HEAD(&announcement->confirmers, confirmer, link);
	ask(confirmer);
}

/* Sends the requests if the store has the fact. Each round asks for at least as much as the rounds
 * before it, so a machine that confirms one has confirmed those too. This machine's own filter is
 * asked as well: it must know the containers that have started elsewhere. */
static void begin_round(struct announcement *announcement)
{
	struct agentd *agentd = announcement->agentd;
	struct announcements *all = &agentd->announcements;
	const char *self = agentd->config->daemon.machine;
	const struct instance *fact = facts_get(agentd->facts, announcement->instance);
	_cleanup_(strv_freep) char **machines = NULL;

	if (announcement->round || !fact)
		return;
	announcement->wanted.facts = (int64_t)facts_sequence(agentd->facts, fact);
	if (!announcement->wanted.facts)
		return;
	if (all->wanted.generation != announcement->wanted.generation)
		all->wanted = announcement->wanted;
	watermark_raise(&all->wanted, &announcement->wanted);
	announcement->wanted = all->wanted;
	announcement->round = ++all->rounds;
	announcement->began_usec = boot_now_usec();
	add_confirmer(announcement, SUBJECT_DNSD_APPLIED, self);
	add_confirmer(announcement, SUBJECT_AGENT_APPLIED, self);
	machines = filter_machines(agentd->filter);
	for (char **machine = machines; machine && *machine; machine++)
		if (!streq(*machine, self))
			add_confirmer(announcement, SUBJECT_AGENT_APPLIED, *machine);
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
	begin_round(announcement);
	return announcement;
}

void announce_free(struct announcement *announcement)
{
	struct confirmer *next;

	if (!announcement)
		return;
	for (struct confirmer *at = LIST_FIRST(&announcement->confirmers); at; at = next) {
		next = LIST_NEXT(at, link);
		confirmer_free(at);
	}
	LIST_REMOVE(announcement, link);
	free(announcement->ns);
	free(announcement->instance);
	free(announcement);
}

bool announce_is_done(const struct announcement *announcement)
{
	return !announcement || (announcement->round && LIST_EMPTY(&announcement->confirmers));
}

void announce_stored(struct agentd *agentd)
{
	struct announcement *announcement;

	LIST_FOREACH (announcement, &agentd->announcements.list, link)
		begin_round(announcement);
}
