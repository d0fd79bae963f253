/* Refuses a new machine that lacks a feature which a committed revision uses. Its gateway and its
 * agentd would ignore that part of the revision. */
#include "lib/model/gateway/trust.h"
#include "lib/bus/head-decode.h"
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

static void require(struct eligibility *eligibility, char *const *features, const char *user)
{
	_cleanup_(strv_freep) char **missing =
		features_missing(features, eligibility->request->features);

	if (missing)
		failure_set(
			&eligibility->failure, FAILURE_REFUSED,
			"install the cluster's version of Ployz on that machine, and join again",
			"cannot admit machine %s: it lacks feature %s, which %s uses",
			eligibility->request->name, missing[0], user);
}

/* An entry that cannot be decoded does not prevent a join, because a join removes nothing. */
static void on_entry(const struct stream_entry *entry, void *userdata)
{
	_cleanup_(route_trust_freep) struct route_trust *trust = NULL;
	_cleanup_(head_freep) struct head *head = NULL;
	_cleanup_free_ char *user = NULL;

	if (subject_match(SUBJECT_TRUST, entry->subject, NULL, NULL)) {
		if (codec_parse(&route_trust_schema, entry->data, entry->size, CODEC_LENIENT,
				(void **)&trust, NULL) == 0 &&
		    strv_count(trust->networks))
			require(userdata, (char *[]){ (char *)feature_name(FEATURE_EDGE), NULL },
				TRUST_USER);
	} else if (head_decode(entry->subject, entry->data, entry->size, &head, NULL) == 0) {
		user = xasprintf("namespace %s", head->ns);
		require(userdata, head->features, user);
	}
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
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	_cleanup_(strv_freep) char **missing =
		features_missing(features_supported, request->features);
	_cleanup_free_ char *heads = subject_filter(SUBJECT_NAMESPACE);
	_cleanup_free_ char *trust = subject_filter(SUBJECT_TRUST);
	const char *const filters[] = { heads, trust, NULL };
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
