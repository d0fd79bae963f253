/* Snapshot: reads heads, members, regions, claims, backups, schedules and one namespace's policy
 * from the store's leader. */
#include "placerd/placerd.h"

#include "lib/model/gateway/pause.h"
#include "lib/model/recovery/offsite.h"
#include "lib/model/cluster/rehearsal-name.h"
#include "lib/model/rules/spare.h"

struct snapshot_reading {
	char *ns;      /* the planned namespace; NULL: all */
	uint64_t head; /* minimum sequence of the namespace's last entry; 0: any */
	uint64_t last; /* sequence of the last entry of `ns` so far; 0: none */
	snapshot_fn fn;
	void *userdata;
	struct stream_follow *follow;
	struct timer *deadline;
	struct deferred *completion;
	struct failure lost; /* why the store could not be read at the last attempt */
	bool live;
};

static void reading_free(struct snapshot_reading *reading)
{
	if (!reading)
		return;
	stream_follow_free(reading->follow);
	timer_free(reading->deadline);
	deferred_free(reading->completion);
	failure_clear(&reading->lost);
	free(reading->ns);
	free(reading);
}

static void stamp_free(void *value)
{
	struct stamp *stamp = value;

	if (!stamp)
		return;
	manifest_free(stamp->manifest);
	offsite_state_free(stamp->offsite);
	schedule_record_free(stamp->schedule);
	free(stamp);
}

void snapshot_free(struct snapshot *s)
{
	if (!s)
		return;
	reading_free(s->reading);
	map_clear(&s->stamps, stamp_free);
	for (size_t i = 0; i < s->n_members; i++) {
		member_free(s->members[i].placeholder);
		probe_free(s->members[i].probe);
		free(s->members[i].probe_error);
		volume_listed_free(s->members[i].copies);
		machine_usage_free(s->members[i].usage);
		liveness_clear(&s->members[i].liveness);
	}
	free(s->namespaces);
	free(s->members);
	free(s->regions);
	free(s->claims);
	map_clear(&s->policies, NULL);
	strv_free(s->unreadable);
	for (size_t i = 0; i < s->n_warnings; i++)
		warning_free(s->warnings[i]);
	free(s->warnings);
	view_clear(&s->view);
	free(s);
}

void snapshot_retire(struct placerd *placerd, struct snapshot *s)
{
	snapshot_free(placerd->last);
	placerd->last = xcalloc(1, sizeof(*s));
	placerd->last->view = s->view;
	placerd->last->stamps = s->stamps;
	s->view = (struct view){ 0 };
	s->stamps = (struct map)MAP_INIT;
	snapshot_free(s);
}

static void forget(struct snapshot *s, const char *subject)
{
	view_take(&s->view, subject, 0, NULL, 0);
	stamp_free(map_remove(&s->stamps, subject));
}

/* Removes the subjects that only the previous snapshot had, and resets the marks of the others. */
static void forget_undelivered(struct snapshot *s)
{
	for (struct map_item *i = NULL; (i = map_next(&s->stamps, i));) {
		struct stamp *stamp = i->value;

		s->is_protected |= stamp->delivered && spare_is_protected_by(stamp->schedule);
		if (stamp->delivered)
			stamp->delivered = false;
		else
			forget(s, i->key);
	}
}

struct namespace_entry *snapshot_namespace(const struct snapshot *s, const char *ns)
{
	for (size_t i = 0; i < s->n_namespaces; i++)
		if (streq(s->namespaces[i].head->ns, ns))
			return &s->namespaces[i];
	return NULL;
}

struct member_entry *snapshot_member(const struct snapshot *s, const char *machine)
{
	for (size_t i = 0; i < s->n_members; i++)
		if (streq(s->members[i].member->id, machine))
			return &s->members[i];
	return NULL;
}

/* Returns the next map item whose last entry is decodable, or NULL. Other items are skipped,
 * because a plan must not rely on an older entry. */
static const struct view_item *next_good(const struct snapshot *s, const struct map *map,
					 struct map_item **at)
{
	while ((*at = map_next(map, *at))) {
		const struct view_item *item = (*at)->value;

		if (!map_get(&s->view.errors, item->subject))
			return item;
	}
	return NULL;
}

static void list_good(struct snapshot *s)
{
	const struct view_item *item;
	struct map_item *at = NULL;

	view_apply(&s->view, NULL);
	while ((item = next_good(s, &s->view.heads, &at)))
		*array_add(s->namespaces, s->n_namespaces) =
			(struct namespace_entry){ item->object,
						  map_get(&s->stamps, item->subject) };
	while ((item = next_good(s, &s->view.members, &at)))
		if (member_takes_part(item->object))
			array_add(s->members, s->n_members)->member = item->object;
	while ((item = next_good(s, &s->view.regions, &at)))
		*array_add(s->regions, s->n_regions) = item->object;
	while ((item = next_good(s, &s->view.claims, &at)))
		*array_add(s->claims, s->n_claims) =
			(struct route_claimed){ item->object, item->sequence };
	while ((item = next_good(s, &s->view.policies, &at)))
		map_put(&s->policies, at->key, item->object);
}

/* A machine whose record cannot be decoded may still have instances, so it is probed too. */
static void add_placeholder(struct snapshot *s, const char *id, const char *error)
{
	struct member *member = codec_new(&member_schema);

	member->id = xstrdup(id);
	member->life_cycle = MACHINE_STANDBY;
	*array_add(s->members, s->n_members) =
		(struct member_entry){ .placeholder = member, .member = member, .error = error };
}

static void list_errors(struct snapshot *s)
{
	for (struct map_item *i = NULL; (i = map_next(&s->view.errors, i));) {
		_cleanup_free_ char *name = NULL;

		*array_add(s->warnings, s->n_warnings) =
			warning_new(WARNING_ENTRY_UNDECODABLE, OBJECT_OF(i->key), NEXT_NONE,
				    "cannot decode %s", (const char *)i->value);
		if (subject_match(SUBJECT_NAMESPACE, i->key, &name, NULL))
			strv_push(&s->unreadable, steal(name));
		else if (subject_match(SUBJECT_MEMBER, i->key, &name, NULL))
			add_placeholder(s, name, i->value);
	}
}

static void warn_paused(struct snapshot *s)
{
	const struct view_item *item = map_get(&s->view.pauses, s->reading->ns);
	const struct route_pause *pause = item ? item->object : NULL;

	if (pause && pause->paused)
		*array_add(s->warnings, s->n_warnings) =
			warning_new(WARNING_ROUTES_PAUSED, OBJECT_OF(pause->ns), NEXT_NONE,
				    "routes of namespace %s stay paused until you run `ployzctl "
				    "route resume %s`",
				    pause->ns, pause->ns);
}

static bool is_complete(const struct snapshot *s)
{
	return s->reading->live && s->reading->last >= s->reading->head;
}

/* Stops reading and calls the callback. */
static void finish(struct snapshot *s, const struct failure *failure)
{
	snapshot_fn fn = s->reading->fn;
	void *userdata = s->reading->userdata;

	reading_free(steal(s->reading));
	fn(failure_is_set(failure) ? failure : NULL, userdata);
}

static void check_namespace(struct snapshot *s, struct failure *failure)
{
	_cleanup_free_ char *owner = rehearsal_owner(s->reading->ns);
	_cleanup_free_ char *policy = subject_make(SUBJECT_POLICY, owner, NULL);
	_cleanup_free_ char *set_policy =
		xasprintf("set the policy again with `ployzctl ns policy %s KEY=VALUE`", owner);
	const char *policy_error = map_get(&s->view.errors, policy);

	warn_paused(s);
	if (strv_contains(s->unreadable, s->reading->ns))
		failure_set(failure, FAILURE_FAILED,
			    "check that all machines run the same version of Ployz",
			    "cannot decode entry %llu of namespace %s: it may have been written by "
			    "a newer version of Ployz",
			    (unsigned long long)s->reading->last, s->reading->ns);
	/* The default policy may permit more than the undecodable policy does. */
	else if (policy_error)
		failure_set(failure, FAILURE_FAILED, set_policy,
			    "cannot decode the policy of namespace %s: %s", s->reading->ns,
			    policy_error);
	else if (!s->n_members)
		failure_set(failure, FAILURE_NOT_READY,
			    "run `ployzctl status` to check that meshd is running",
			    "cannot plan namespace %s: the store has no member record",
			    s->reading->ns);
}

static void complete(void *userdata)
{
	struct snapshot *s = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!is_complete(s))
		return;
	forget_undelivered(s);
	list_good(s);
	list_errors(s);
	if (s->reading->ns)
		check_namespace(s, &failure);
	finish(s, &failure);
}

static void check_complete(struct snapshot *s)
{
	if (is_complete(s))
		deferred_schedule(s->reading->completion);
}

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct snapshot *s = userdata;
	_cleanup_free_ char *ns = NULL;
	const bool own = subject_match(SUBJECT_NAMESPACE, entry->subject, &ns, NULL) &&
			 streq(ns, s->reading->ns);
	struct stamp *stamp = map_get(&s->stamps, entry->subject);

	/* A restored store may reuse a sequence. */
	if (!stamp || stamp->sequence != entry->sequence || stamp->time_usec != entry->time_usec) {
		forget(s, entry->subject);
		view_take(&s->view, entry->subject, entry->sequence, entry->data, entry->size);
		stamp = xmalloc(sizeof(*stamp));
		*stamp = (struct stamp){ .sequence = entry->sequence,
					 .time_usec = entry->time_usec };
		map_put(&s->stamps, entry->subject, stamp);
		if (subject_match(SUBJECT_OFFSITE_SAVED, entry->subject, NULL, NULL))
			codec_parse(&offsite_state_schema, entry->data, entry->size, CODEC_LENIENT,
				    (void **)&stamp->offsite, NULL);
		if (subject_match(SUBJECT_SCHEDULE, entry->subject, NULL, NULL))
			codec_parse(&schedule_record_schema, entry->data, entry->size,
				    CODEC_LENIENT, (void **)&stamp->schedule, NULL);
	}
	stamp->delivered = true;
	if (own) {
		s->reading->last = entry->sequence;
		/* A deploy must notice if the store has dropped its own manifest. */
		manifest_free(steal(stamp->manifest));
	}
	check_complete(s);
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct snapshot *s = userdata;

	s->reading->live = true;
	check_complete(s);
}

static void on_restart(void *userdata)
{
	struct snapshot *s = userdata;

	view_clear(&s->view);
	map_clear(&s->stamps, stamp_free);
	s->reading->last = 0;
	s->reading->live = false;
}

/* The stream follower retries automatically; a restarting store answers within two seconds. */
static void on_lost(const struct failure *why, void *userdata)
{
	struct snapshot *s = userdata;

	s->reading->live = false;
	if (!failure_is_set(&s->reading->lost))
		timer_arm_within(s->reading->deadline, LOST_USEC);
	failure_copy(&s->reading->lost, why);
}

static void on_deadline(void *userdata)
{
	struct snapshot *s = userdata;
	const struct snapshot_reading *reading = s->reading;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (is_complete(s)) { /* completed in this iteration of the event loop */
		complete(s);
		return;
	}
	if (reading->live)
		failure_set(&failure, FAILURE_NOT_READY,
			    "check the store with `ployzctl status`, then retry",
			    "cannot plan namespace %s from entry %llu: its last entry in the store "
			    "is %llu",
			    reading->ns, (unsigned long long)reading->head,
			    (unsigned long long)reading->last);
	else if (failure_is_set(&reading->lost))
		failure_copy(&failure, &reading->lost);
	else
		failure_set(&failure, FAILURE_NO_QUORUM, NEXT_STATUS ", then retry",
			    "cannot read " STREAM_INTENT ": timed out after %llu s",
			    (unsigned long long)(SNAPSHOT_USEC / 1000000));
	finish(s, &failure);
}

/* The caller owns the list. Claims matter only to a plan that adds a route. */
static char **filters_of(const struct snapshot_scope *scope)
{
	static const enum subject_id kinds[] = { SUBJECT_MEMBER, SUBJECT_REGION,
						 SUBJECT_OFFSITE_SAVED };
	char **filters = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		strv_push(&filters, subject_filter(kinds[i]));
	for (char *const *ns = scope->only; ns && *ns; ns++)
		if (name_valid(*ns))
			strv_push_unique(&filters, subject_make(SUBJECT_NAMESPACE, *ns, NULL));
	if (!scope->only) {
		strv_push(&filters, subject_filter(SUBJECT_NAMESPACE));
		strv_push(&filters, subject_filter(SUBJECT_ROUTE));
	}
	if (scope->ns) {
		_cleanup_free_ char *owner = rehearsal_owner(scope->ns);

		strv_push(&filters, subject_make(SUBJECT_POLICY, owner, NULL));
		strv_push(&filters, subject_make(SUBJECT_PAUSE, scope->ns, NULL));
		strv_push(&filters, subject_filter(SUBJECT_SCHEDULE));
	} else {
		strv_push(&filters, subject_filter(SUBJECT_POLICY));
	}
	return filters;
}

struct snapshot *snapshot_read(struct placerd *placerd, const struct snapshot_scope *scope,
			       snapshot_fn fn, void *userdata)
{
	static const struct stream_follow_ops ops = {
		.entry = on_entry,
		.live = on_live,
		.restart = on_restart,
		.lost = on_lost,
	};
	_cleanup_(strv_freep) char **filters = filters_of(scope);
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = STREAM_INTENT,
		.filters = (const char *const *)filters,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
		.eager = true,
	};
	struct snapshot *s = placerd->last ? steal(placerd->last) : xcalloc(1, sizeof(*s));
	struct snapshot_reading *reading = xcalloc(1, sizeof(*reading));

	s->reading = reading;
	reading->ns = xstrdup(scope->ns);
	reading->head = scope->head;
	reading->fn = fn;
	reading->userdata = userdata;
	reading->completion = deferred_new(placerd->daemon->loop, complete, s);
	reading->deadline = timer_new(placerd->daemon->loop, on_deadline, s);
	timer_arm(reading->deadline, SNAPSHOT_USEC + bus_allowance_usec(placerd->daemon->bus));
	reading->follow = stream_follow_new(placerd->daemon->bus, &options, &ops, s);
	return s;
}
