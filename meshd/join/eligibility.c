/* Refuses a new machine that lacks a feature which a committed revision uses. Its gateway and its
 * agentd would ignore that part of the revision. */
#include "meshd/join/join.h"

struct eligibility {
	const struct admit_request *request;
	struct stream_follow *follow;
	struct deferred *end;
	struct failure failure;
	eligibility_fn fn;
	void *userdata;
};

void eligibility_free(struct eligibility *eligibility)
{
	if (!eligibility)
		return;
	stream_follow_free(eligibility->follow);
	deferred_free(eligibility->end);
	failure_clear(&eligibility->failure);
	free(eligibility);
}

/* A head that cannot be decoded is served by no machine, so it does not prevent a join. */
static void on_head(const struct stream_entry *entry, void *userdata)
{
	struct eligibility *eligibility = userdata;
	_cleanup_(head_freep) struct head *head = NULL;
	_cleanup_(strv_freep) char **missing = NULL;

	if (codec_parse(&head_schema, entry->data, entry->size, CODEC_LENIENT, (void **)&head,
			NULL) < 0)
		return;
	missing = features_missing(head->features, eligibility->request->features);
	if (missing)
		failure_set(
			&eligibility->failure, FAILURE_REFUSED,
			"install the cluster's version of Ployz on that machine, and join again",
			"cannot admit machine %s: it lacks feature %s, which namespace %s uses",
			eligibility->request->name, missing[0], head->ns);
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct eligibility *eligibility = userdata;

	deferred_schedule(eligibility->end);
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct eligibility *eligibility = userdata;

	failure_copy(&eligibility->failure, why);
	deferred_schedule(eligibility->end);
}

static void on_end(void *userdata)
{
	struct eligibility *eligibility = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	stream_follow_free(steal(eligibility->follow));
	failure_move(&failure, &eligibility->failure);
	eligibility->fn(failure_is_set(&failure) ? &failure : NULL, eligibility->userdata);
}

/* The heads are read only for a machine that lacks a feature of this one. */
struct eligibility *eligibility_check(struct bus *bus, const struct admit_request *request,
				      eligibility_fn fn, void *userdata)
{
	static const struct stream_follow_ops ops = { .entry = on_head,
						      .live = on_live,
						      .lost = on_lost };
	_cleanup_(strv_freep) char **missing =
		features_missing(features_supported, request->features);
	_cleanup_free_ char *heads = subject_filter(SUBJECT_NAMESPACE);
	const char *const filters[] = { heads, NULL };
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = STREAM_INTENT,
		.filters = filters,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
		.once = true,
	};
	struct eligibility *eligibility = xcalloc(1, sizeof(*eligibility));

	eligibility->request = request;
	eligibility->fn = fn;
	eligibility->userdata = userdata;
	eligibility->end = deferred_new(bus_loop(bus), on_end, eligibility);
	if (missing)
		eligibility->follow = stream_follow_new(bus, &options, &ops, eligibility);
	else
		deferred_schedule(eligibility->end);
	return eligibility;
}
