/* Tests the answer to store.reclaim if the store or the quorum changes while it runs. */
#include "meshd/integrity/integrity.h"
#include "meshd/meshd.h"

#include "tests/tap.h"

static struct {
	poll_fn fn;
	void *userdata;
} polled;
static struct operations {
	operations_fn fn;
	void *userdata;
} queued;
static char *answered;

/* --- a store that accepts every change */

int require_local_store(_unused_ const struct meshd *meshd, _unused_ struct failure *failure)
{
	return 0;
}

int require_good_store(_unused_ const struct meshd *meshd, _unused_ struct failure *failure)
{
	return 0;
}

struct store_verdict store_judge(_unused_ const struct marker *marker,
				 _unused_ const struct marker *known,
				 _unused_ const struct init_request *request,
				 _unused_ const struct poll *poll)
{
	return (struct store_verdict){ .state = STORE_GOOD };
}

struct polling *poll_start(_unused_ struct meshd *meshd, poll_fn fn, void *userdata)
{
	polled.fn = fn;
	polled.userdata = userdata;
	return NULL;
}

struct operations *operations_new(_unused_ struct meshd *meshd, operations_fn fn, void *userdata)
{
	queued = (struct operations){ fn, userdata };
	return NULL;
}

void operations_run(_unused_ struct operations *operations)
{
	queued.fn(NULL, queued.userdata);
}

void bus_call_ok(_unused_ struct bus_call *call, _unused_ const void *object)
{
	answered = xstrdup("ok");
}

void bus_call_fail(_unused_ struct bus_call *call, const struct failure *failure)
{
	answered = xasprintf("%s%s", failure->message, failure->in_doubt ? " (in doubt)" : "");
}

/* --- the cases */

static const struct row {
	const char *name;
	int64_t revision; /* of the quorum, after the request has arrived */
	const char *last; /* why the last poll fails, or NULL */
	const char *answer;
} rows[] = {
	{ "nothing changes", 1, NULL, "ok" },
	{ "the last poll is not answered", 1, "no leader", "no leader (in doubt)" },
	{ "the quorum changes", 2, NULL,
	  "cannot compact the store: a change of the quorum has begun" },
};

static void answer_poll(const char *why)
{
	struct poll *poll = xcalloc(1, sizeof(*poll));

	if (why)
		failure_set(&poll->unanswered, FAILURE_NO_QUORUM, NULL, "%s", why);
	polled.fn(poll, polled.userdata);
}

static void check(const struct row *row, sd_event *loop)
{
	struct quorum quorum = { .revision = 1 };
	struct quorum_note note = { .current = &quorum };
	struct tracker tracker = { .note = &note };
	struct meshd meshd = { .loop = loop, .tracker = &tracker, .has_store = true };
	struct store_reclaim_request request = { .secrets = false };

	compact_serve_reclaim((struct bus_call *)&request, &request, &meshd);
	quorum.revision = row->revision;
	answer_poll(NULL);
	if (meshd.compaction)
		answer_poll(row->last);
	is(answered, row->answer, row->name);
	free(steal(answered));
}

int main(void)
{
	sd_event *loop = NULL;

	if (sd_event_new(&loop) < 0)
		return 1;
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i], loop);
	sd_event_unref(loop);
	return tap_done();
}
