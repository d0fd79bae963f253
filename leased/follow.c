/* Tracks the member records, the leases and the reachability of machines. */
#include "leased/leased.h"

/* Maintains the machine view: the machines whose gateways, resolvers and agents take part in
 * deploys. */
static void on_entry(const char *subject, uint64_t sequence, const char *data, size_t size,
		     void *userdata)
{
	struct leased *leased = userdata;
	_cleanup_free_ char *id = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *decoded = NULL;

	if (!subject_match(SUBJECT_MEMBER, subject, &id, NULL))
		return;
	if (data &&
	    codec_parse(&member_schema, data, size, CODEC_LENIENT, &decoded, &failure) < 0) {
		/* Keep the last good state; otherwise the machine would be left out of deploys. */
		log_warning("cannot decode entry %llu on %s: %s%s%s; using the last good entry",
			    (unsigned long long)sequence, subject, failure.path ? failure.path : "",
			    failure.path ? ": " : "", failure.message);
		return;
	}
	if (decoded && member_takes_part(decoded))
		map_put(&leased->members, id, leased);
	else
		map_remove(&leased->members, id);
	member_free(decoded);
}

/* An idle timerd has no heartbeats from the store, and relies on this event. */
static void publish_position(const struct leased *leased)
{
	const struct watermark unknown = { 0 };
	const bool live = projection_is_live(leased->projection);

	bus_event(leased->daemon->bus, SUBJECT_LOG_POSITION, leased->machine, NULL,
		  live ? projection_applied(leased->projection) : &unknown);
}

static void on_stale(_unused_ bool stale, void *userdata)
{
	publish_position(userdata);
}

static void on_settled(_unused_ const struct watermark *applied, void *userdata)
{
	struct leased *leased = userdata;

	publish_position(leased);
	daemon_status(leased->daemon, "%zu machine%s taking part in deploys", leased->members.count,
		      leased->members.count == 1 ? "" : "s");
}

/* Polls all executions, because they may be waiting for the machine view or for a machine. */
static void on_checked(void *userdata)
{
	struct leased *leased = userdata;
	struct execution *execution;

	LIST_FOREACH (execution, &leased->executions, entry)
		deferred_schedule(execution->poll);
}

static const struct projection_ops projection_ops = {
	.checked = on_checked,
	.entry = on_entry,
	.settled = on_settled,
	.stale = on_stale,
};

bool leased_members(const struct leased *leased, char ***ret)
{
	const struct map_item *item = NULL;
	char **members = NULL;

	while ((item = map_next(&leased->members, item)))
		strv_push(&members, xstrdup(item->key));
	strv_sort(members);
	*ret = members;
	return projection_is_live(leased->projection);
}

int64_t leased_generation(const struct leased *leased)
{
	return projection_applied(leased->projection)->generation;
}

/* Notifies a local holder as soon as its lease is broken or taken over, so that it does not
 * continue until its deadline. */
static void on_lease(const struct lease *lease, uint64_t revision, void *userdata)
{
	struct leased *leased = userdata;
	struct execution *execution, *next;

	for (execution = LIST_FIRST(&leased->executions); execution; execution = next) {
		next = LIST_NEXT(execution, entry);
		if (execution->lease && streq(execution->rollout->ns, lease->ns))
			held_lease_observe(execution->lease, lease, revision);
	}
}

int leased_follow(struct leased *leased)
{
	_cleanup_free_ char *members = subject_filter(SUBJECT_MEMBER);
	const char *const filters[] = { members, NULL };
	const struct projection_options options = {
		.machine = leased->machine,
		.intent = filters,
	};
	int r;

	leased->projection = projection_new(leased->daemon->bus, &options, &projection_ops, leased);
	leased->watch = lease_watch_new(leased->daemon->bus, on_lease, leased);
	r = observer_new(leased->daemon->bus, leased->machine, leased->projection, on_checked,
			 leased, &leased->observer);
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot subscribe to machine reachability events");
	return 0;
}
