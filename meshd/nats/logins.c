/* Has the configuration of the local bus written when its operators change, and checks by the
 * server's tag that the server uses it. A reload disconnects those who may no longer sign in. */
#include "meshd/nats/logins.h"
#include "meshd/meshd.h"

#define POLL_USEC 50000ULL
/* nats-server 2.10 refuses a reload if the store has moved since its start. */
#define RESTART_USEC (3 * 1000000ULL)
#define OVERDUE_USEC (10 * 1000000ULL) /* it is a problem then, and is requested again */

struct logins {
	struct meshd *meshd;
	struct logins_writer writer;
	struct login_records records;
	int64_t settled; /* sequence of the records; 0: they are incomplete, or in `wanted` */
	struct login_list *wanted; /* NULL: not known yet */
	char *tag;		   /* of `wanted` */
	int64_t sequence, applied; /* of `wanted`, and of the list that the server has */
	bool confirmed, restarted, overdue;
	uint64_t requested_usec; /* boot-time clock; 0: not yet */
	uint64_t stopping_until; /* boot-time clock; until then, a requested restart is awaited */
	struct timer *poll;
	struct bus_request *request;
};

/* A restart would disturb a migration of the store. */
static void insist(struct logins *logins)
{
	const struct meshd *meshd = logins->meshd;
	const uint64_t waited_usec = boot_now_usec() - logins->requested_usec;

	if (!logins->requested_usec || waited_usec >= OVERDUE_USEC) {
		logins->overdue |= logins->requested_usec != 0;
		logins->meshd->reloading_until = boot_now_usec() + STORE_ASK_USEC;
		logins->writer.request(meshd->config, logins->wanted);
		/* The server's time begins after the write, which is slow on a busy disk. */
		logins->requested_usec = boot_now_usec();
	} else if (waited_usec >= RESTART_USEC && !logins->restarted &&
		   !meshd->tracker->note->next && !logins->writer.is_requested(meshd->config)) {
		log_notice("the local bus has not reloaded its operators; restart requested");
		logins->restarted = servers_restart(meshd->config, "nats") == 0;
		if (logins->restarted)
			logins->stopping_until = boot_now_usec() + OVERDUE_USEC;
	}
}

static void on_bus_state(_unused_ bool connected, void *userdata)
{
	struct logins *logins = userdata;

	logins->stopping_until = 0;
}

/* The answer of a server that is about to be restarted does not count. After a late reload, a
 * command would otherwise end just before the bus refuses connections. */
static void on_health(const struct failure *failure, const struct server_health *health,
		      void *userdata)
{
	struct logins *logins = userdata;
	const bool counts = !failure && boot_now_usec() >= logins->stopping_until;

	logins->request = NULL;
	logins->confirmed = counts && streq(health->tag, logins->tag);
	if (logins->confirmed) {
		logins->applied = logins->sequence;
		logins->requested_usec = 0;
		logins->overdue = logins->restarted = false;
		return;
	}
	if (counts)
		insist(logins);
	timer_arm(logins->poll, logins->overdue ? WATCH_ERROR_USEC : POLL_USEC);
}

/* The server drops a request during its reload. */
static void ask_tag(void *userdata)
{
	struct logins *logins = userdata;

	if (!logins->request)
		stream_health_of(logins->meshd->bus, logins->meshd->machine, NULL,
				 STORE_CONFIRM_USEC, on_health, logins, &logins->request);
}

/* A store that has lost entries may have an operator again who was removed. */
void logins_judged(struct logins *logins)
{
	_cleanup_free_ char *before = NULL;

	if (!logins->settled || logins->meshd->verdict.state != STORE_GOOD)
		return;
	before = logins->tag;
	login_list_free(logins->wanted);
	logins->wanted = login_list_of(&logins->records, logins->meshd->machine);
	logins->tag = login_list_tag(logins->wanted);
	logins->sequence = logins->settled;
	logins->settled = 0;
	/* A restored log is shorter, so the sequence of the old one would confirm any entry. */
	if (logins->applied > logins->sequence)
		logins->applied = 0;
	/* The earlier request must not take effect after this list has been confirmed. */
	if (logins->requested_usec && !streq(before, logins->tag)) {
		logins->requested_usec = 0;
		logins->restarted = false;
		insist(logins);
	}
	if (logins->confirmed && streq(before, logins->tag))
		logins->applied = logins->sequence;
	else
		ask_tag(logins);
	logins->confirmed &= streq(before, logins->tag);
}

void logins_take(struct logins *logins, const char *subject, const char *data, size_t size)
{
	logins->settled = 0;
	login_records_take(&logins->records, subject, data, size);
}

void logins_settled(struct logins *logins, const struct watermark *applied)
{
	logins->settled = (int64_t)applied->intent;
	logins_judged(logins);
}

/* The server may have been started with an older list. */
void logins_observe(struct logins *logins, const char *tag)
{
	if (logins->wanted && !streq(tag, logins->tag))
		ask_tag(logins);
}

int64_t logins_applied(const struct logins *logins)
{
	return logins->applied;
}

json_t *logins_unrestricted(const struct logins *logins)
{
	json_t *keys = json_array();

	for (char **key = logins->wanted ? logins->wanted->keys : nullptr; key && *key; key++)
		if (!strv_contains(logins->wanted->restricted, *key))
			json_array_append_new(keys, json_string(*key));
	return keys;
}

void logins_check(const struct logins *logins, struct problem_list *list)
{
	if (logins->overdue)
		problem_add(list, PROBLEM_LOGINS_OUTDATED, NULL,
			    next_step_new("run `systemctl start ployz-logins.path`, and read "
					  "`journalctl -u ployz-logins`"),
			    "the local bus lacks a change of the operators or their password, so a "
			    "removed operator may still read, and a new one cannot sign in");
}

struct logins *logins_new(struct meshd *meshd, struct logins_writer writer)
{
	struct logins *logins = xcalloc(1, sizeof(*logins));

	logins->meshd = meshd;
	logins->writer = writer;
	logins->poll = timer_new(meshd->loop, ask_tag, logins);
	bus_watch_state(meshd->bus, on_bus_state, logins);
	return logins;
}

void logins_free(struct logins *logins)
{
	bus_unwatch_state(logins->meshd->bus, logins);
	bus_request_cancel(logins->request);
	timer_free(logins->poll);
	login_records_clear(&logins->records);
	login_list_free(logins->wanted);
	free(logins->tag);
	free(logins);
}
