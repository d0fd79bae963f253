/* Keeps the records of the last deploys in memory, and stores those that the store has missed.
 *
 * A deploy reports its outcome even if the store does not answer. The store then still has an
 * unfinished record, which `doctor` reports as a stopped deploy until it is replaced. */
#include "leased/leased.h"

#define STORE_AGAIN_USEC (2 * 1000000ULL)

struct ended {
	struct leased *leased;
	struct deploy *record;
	int64_t generation;	     /* of the store in which the deploy ran; 0: unknown */
	struct timer *retry_timer;   /* NULL: the store needs nothing */
	struct bus_request *request; /* the pending read or write */
};

static void ended_free(struct ended *ended)
{
	bus_request_cancel(ended->request);
	timer_free(ended->retry_timer);
	deploy_free(ended->record);
	free(ended);
}

static void drop(struct leased *leased, size_t at)
{
	ended_free(leased->ended[at]);
	leased->n_ended--;
	memmove(leased->ended + at, leased->ended + at + 1,
		(leased->n_ended - at) * sizeof(struct ended *));
}

static void on_stored(enum stream_outcome outcome, _unused_ uint64_t sequence,
		      _unused_ const struct failure *failure, void *userdata)
{
	struct ended *ended = userdata;

	ended->request = NULL;
	if (outcome == STREAM_DONE)
		timer_free(steal(ended->retry_timer));
	else
		timer_arm(ended->retry_timer, STORE_AGAIN_USEC);
}

/* Writes only where the record is unfinished or absent, because another holder may have closed the
 * deploy. */
static void on_last(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct ended *ended = userdata;
	_cleanup_(deploy_freep) struct deploy *stored = failure ? NULL : record_decode(entry);

	ended->request = NULL;
	if (failure) {
		timer_arm(ended->retry_timer, STORE_AGAIN_USEC);
	} else if (!entry || (stored && !deploy_phase_is_end((enum deploy_phase)stored->phase))) {
		record_append(ended->leased, ended->record, entry ? entry->sequence : 0, on_stored,
			      ended, &ended->request);
	} else {
		timer_free(steal(ended->retry_timer));
	}
}

/* A recovered store may lack the deploy's commit, so there only its log can give the outcome. The
 * record is forgotten, and `deploy attach` then reads that log. */
static void store_again(void *userdata)
{
	struct ended *ended = userdata;
	struct leased *leased = ended->leased;
	_cleanup_free_ char *subject =
		subject_make(SUBJECT_DEPLOY_STATUS, ended->record->ns, ended->record->deploy);
	size_t at = 0;

	if (!projection_is_live(leased->projection)) {
		timer_arm(ended->retry_timer, STORE_AGAIN_USEC);
	} else if (!ended->generation || ended->generation == leased_generation(leased)) {
		stream_last(leased->daemon->bus, STORE_DOMAIN, STREAM_STATUS, subject,
			    CAS_STORE_USEC, on_last, ended, &ended->request);
	} else {
		while (leased->ended[at] != ended)
			at++;
		drop(leased, at);
	}
}

/* Returns the oldest record that the store does not wait for, or else the oldest. */
static size_t find_dispensable(const struct leased *leased)
{
	for (size_t i = 0; i < leased->n_ended; i++)
		if (!leased->ended[i]->retry_timer)
			return i;
	return 0;
}

void ended_add(const struct execution *execution)
{
	struct leased *leased = execution->leased;
	struct ended *ended = xcalloc(1, sizeof(*ended));

	ended->leased = leased;
	ended->record = codec_copy(&deploy_schema, execution->rollout->record);
	ended->generation = execution->rollout->generation;
	if (execution->unstored) {
		ended->retry_timer = timer_new(leased->daemon->loop, store_again, ended);
		timer_arm(ended->retry_timer, STORE_AGAIN_USEC);
	}
	if (leased->n_ended == RECORDS_KEPT)
		drop(leased, find_dispensable(leased));
	leased->ended[leased->n_ended++] = ended;
}

const struct deploy *ended_find(const struct leased *leased, const char *deploy)
{
	for (size_t i = 0; i < leased->n_ended; i++)
		if (streq(leased->ended[i]->record->deploy, deploy))
			return leased->ended[i]->record;
	return NULL;
}

void ended_clear(struct leased *leased)
{
	while (leased->n_ended)
		ended_free(leased->ended[--leased->n_ended]);
}
