/* Reads the last entry of each subject of PLOYZ_INTENT and PLOYZ_FACTS, from the store or else from
 * the local mirrors. */
#include "lib/model/cluster/alert.h"
#include "lib/model/gateway/trust.h"
#include "lib/bus/head-decode.h"
#include "ployzctl/core/core.h"

void *snapshot_decode(const struct codec_schema *schema, const struct stream_entry *entry,
		      char ***errors)
{
	void *object = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (head_decode_or_parse(schema, entry->subject, entry->data, entry->size, &object,
				 &failure) < 0)
		strv_push(errors, xasprintf("cannot decode entry %llu on %s: %s%s%s",
					    (unsigned long long)entry->sequence, entry->subject,
					    failure.path ? failure.path : "",
					    failure.path ? " " : "", failure.message));
	return object;
}

/* Takes the id from the subject and ignores the id in the entry, as meshd does. */
static void take_member(struct snapshot *snapshot, const struct stream_entry *entry)
{
	struct member *member = snapshot_decode(&member_schema, entry, &snapshot->errors);

	if (!member)
		return;
	free(steal(member->id));
	subject_match(SUBJECT_MEMBER, entry->subject, &member->id, NULL);
	*array_add(snapshot->members, snapshot->n_members) = member;
}

static void take_alert(struct snapshot *snapshot, const struct stream_entry *entry)
{
	_cleanup_(alert_freep) struct alert *alert =
		snapshot_decode(&alert_schema, entry, &snapshot->errors);
	size_t at = snapshot->n_alerts;

	if (!alert || alert->removed)
		return;
	*array_add(snapshot->alerts, snapshot->n_alerts) = NULL;
	for (; at && strcmp(snapshot->alerts[at - 1]->name, alert->name) > 0; at--)
		snapshot->alerts[at] = snapshot->alerts[at - 1];
	snapshot->alerts[at] = steal(alert);
}

struct snapshot_reading {
	struct snapshot *snapshot;
	const struct snapshot_tap *tap; /* may be NULL */
	bool in_order;			/* the facts are read after the log */
};

static void take_entry(const struct stream_entry *entry, void *target)
{
	const struct snapshot_reading *reading = target;
	struct snapshot *snapshot = reading->snapshot;
	_cleanup_free_ char *ns = NULL;
	void *object;

	if (reading->tap && reading->tap->take)
		reading->tap->take(entry, reading->tap->target);
	if (subject_match(SUBJECT_NAMESPACE, entry->subject, &ns, NULL)) {
		object = snapshot_decode(&head_schema, entry, &snapshot->errors);
		if (object)
			*array_add(snapshot->heads, snapshot->n_heads) =
				(struct snapshot_head){ object, entry->sequence, entry->time_usec };
		else
			strv_push(&snapshot->undecodable, steal(ns));
	} else if (subject_match(SUBJECT_MEMBER, entry->subject, NULL, NULL)) {
		take_member(snapshot, entry);
	} else if (subject_match(SUBJECT_ALERT, entry->subject, NULL, NULL)) {
		take_alert(snapshot, entry);
	} else if (subject_match(SUBJECT_TRUST, entry->subject, NULL, NULL)) {
		route_trust_free(snapshot->trust);
		snapshot->trust = snapshot_decode(&route_trust_schema, entry, &snapshot->errors);
	} else if (subject_match(SUBJECT_REGION, entry->subject, NULL, NULL)) {
		object = snapshot_decode(&region_schema, entry, &snapshot->errors);
		if (object)
			*array_add(snapshot->regions, snapshot->n_regions) = object;
	} else if (subject_match(SUBJECT_INSTANCES, entry->subject, NULL, NULL)) {
		object = snapshot_decode(&instances_schema, entry, &snapshot->errors);
		if (object)
			*array_add(snapshot->instances, snapshot->n_instances) =
				(struct snapshot_facts){ object, entry->sequence };
	} else if (subject_match(SUBJECT_MACHINE_FACTS, entry->subject, NULL, NULL)) {
		object = snapshot_decode(&machine_facts_schema, entry, &snapshot->errors);
		if (object)
			*array_add(snapshot->machine_facts, snapshot->n_machine_facts) = object;
	}
}

static int compare_heads(const void *a, const void *b)
{
	const struct snapshot_head *x = a, *y = b;

	return strcmp(x->head->ns, y->head->ns);
}

static int compare_members(const void *a, const void *b)
{
	const struct member *const *x = a, *const *y = b;

	return strverscmp(member_name(*x), member_name(*y));
}

static bool removed(const struct snapshot *snapshot, const char *machine)
{
	for (size_t i = 0; i < snapshot->n_members; i++)
		if (streq(snapshot->members[i]->id, machine))
			return snapshot->members[i]->life_cycle == MACHINE_REMOVED;
	return false;
}

/* Drops the instances of removed members, and the regions that were removed. */
static void drop_removed(struct snapshot *snapshot)
{
	size_t left = 0;

	for (size_t i = 0; i < snapshot->n_instances; i++)
		if (removed(snapshot, snapshot->instances[i].list->machine))
			instances_free(snapshot->instances[i].list);
		else
			snapshot->instances[left++] = snapshot->instances[i];
	snapshot->n_instances = left;
	left = 0;
	for (size_t i = 0; i < snapshot->n_regions; i++)
		if (snapshot->regions[i]->removed)
			region_free(snapshot->regions[i]);
		else
			snapshot->regions[left++] = snapshot->regions[i];
	snapshot->n_regions = left;
}

void snapshot_clear(struct snapshot *snapshot)
{
	for (size_t i = 0; i < snapshot->n_heads; i++)
		head_free(snapshot->heads[i].head);
	for (size_t i = 0; i < snapshot->n_members; i++)
		member_free(snapshot->members[i]);
	for (size_t i = 0; i < snapshot->n_regions; i++)
		region_free(snapshot->regions[i]);
	for (size_t i = 0; i < snapshot->n_machine_facts; i++)
		machine_facts_free(snapshot->machine_facts[i]);
	for (size_t i = 0; i < snapshot->n_instances; i++)
		instances_free(snapshot->instances[i].list);
	for (size_t i = 0; i < snapshot->n_alerts; i++)
		alert_free(snapshot->alerts[i]);
	route_trust_free(snapshot->trust);
	free(snapshot->alerts);
	free(snapshot->heads);
	free(snapshot->members);
	free(snapshot->regions);
	free(snapshot->machine_facts);
	free(snapshot->instances);
	strv_free(snapshot->errors);
	strv_free(snapshot->undecodable);
	*snapshot = (struct snapshot){ 0 };
}

void snapshot_free(struct snapshot *snapshot)
{
	if (snapshot)
		snapshot_clear(snapshot);
	free(snapshot);
}

const char *snapshot_domain(const struct ployzctl *ctl, const struct snapshot *snapshot)
{
	return snapshot->mirror ? ctl->local : STORE_DOMAIN;
}

/* Whether a deploy has committed between the reads of the two streams. */
static bool lacks_facts(const struct snapshot *snapshot)
{
	for (size_t i = 0; i < snapshot->n_heads; i++)
		if (snapshot->heads[i].head->generation == snapshot->applied.generation &&
		    snapshot->heads[i].head->facts > snapshot->applied.facts)
			return true;
	return false;
}

/* Returns the filters for these kinds of subject, and for each namespace that of `named`, whose
 * last placeholder is the namespace; or NULL for all subjects. The caller owns the list. */
static char **filters_of(const struct snapshot_tap *tap, const enum subject_id *kinds, size_t count,
			 enum subject_id named)
{
	char **filters = NULL;

	if (!tap || !tap->namespaces)
		return NULL;
	for (size_t i = 0; i < count; i++)
		strv_push(&filters, subject_filter(kinds[i]));
	for (char *const *ns = tap->namespaces; *ns; ns++)
		strv_push(&filters, named == SUBJECT_INSTANCES ? subject_make(named, "*", *ns)
							       : subject_make(named, *ns, NULL));
	return filters;
}

/* `usec` limits the wait for the first answer of the store. */
static int read_streams(struct ployzctl *ctl, struct snapshot_reading *reading, uint64_t usec,
			struct failure *failure)
{
	static const enum subject_id intent_kinds[] = { SUBJECT_MEMBER,	  SUBJECT_OPERATOR,
							SUBJECT_SCHEDULE, SUBJECT_ALERT,
							SUBJECT_TRUST,	  SUBJECT_REGION };
	static const enum subject_id fact_kinds[] = { SUBJECT_MACHINE_FACTS };
	_cleanup_(strv_freep) char **intent_filters =
		filters_of(reading->tap, intent_kinds, ARRAY_SIZE(intent_kinds), SUBJECT_NAMESPACE);
	_cleanup_(strv_freep) char **fact_filters =
		filters_of(reading->tap, fact_kinds, ARRAY_SIZE(fact_kinds), SUBJECT_INSTANCES);
	struct snapshot *snapshot = reading->snapshot;
	struct stream_scan intent = { .domain = snapshot_domain(ctl, snapshot),
				      .stream = STREAM_INTENT,
				      .filters = (const char *const *)intent_filters,
				      .from = STREAM_FROM_LAST_PER_SUBJECT,
				      .take = take_entry,
				      .target = reading };
	struct stream_scan facts = intent;
	_cleanup_(scanning_freep) struct scanning *first = scanning_new(ctl, &intent),
						  *second = NULL;
	_cleanup_(stream_seen_clear) struct stream_seen seen = { 0 };
	int r = 0;

	facts.stream = STREAM_FACTS;
	facts.filters = (const char *const *)fact_filters;
	if (!reading->in_order) {
		second = scanning_new(ctl, &facts);
		r = await_stream(ctl, STREAM_INTENT, usec, &seen, failure);
	}
	if (r == 0)
		r = await_scanning(first, failure);
	if (r == 0)
		r = second ? await_scanning(second, failure) : await_scan(ctl, &facts, failure);
	snapshot->applied = (struct watermark){ .generation = intent.generation,
						.intent = (int64_t)intent.last,
						.facts = (int64_t)facts.last };
	return r;
}

int snapshot_read_tapped(struct ployzctl *ctl, uint64_t usec, const struct snapshot_tap *tap,
			 struct snapshot **ret, struct failure *failure)
{
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = xcalloc(1, sizeof(*snapshot));
	struct snapshot_reading reading = { .snapshot = snapshot, .tap = tap };
	int r = read_streams(ctl, &reading, usec, &why);

	reading.in_order = true;
	if (r == 0 && lacks_facts(snapshot)) {
		snapshot_clear(snapshot);
		r = read_streams(ctl, &reading, usec, &why);
	}
	if (r < 0 && r != -EINTR) {
		session_note_mirrors(ctl, &why);
		snapshot_clear(snapshot);
		snapshot->mirror = true;
		reading.tap = NULL;
		r = read_streams(ctl, &reading, usec, failure);
	}
	if (r < 0)
		return r;
	if (snapshot->n_heads)
		qsort(snapshot->heads, snapshot->n_heads, sizeof(*snapshot->heads), compare_heads);
	if (snapshot->n_members)
		qsort(snapshot->members, snapshot->n_members, sizeof(struct member *),
		      compare_members);
	drop_removed(snapshot);
	for (char **error = snapshot->errors; !(tap && tap->quiet) && error && *error; error++)
		session_refuse(FAILURE_INVALID, "skipping it", "%s", *error);
	*ret = steal(snapshot);
	return 0;
}

int snapshot_add_removed(struct ployzctl *ctl, struct snapshot *snapshot, const char *ns,
			 struct failure *failure)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, NULL);
	const struct entry_query query = { .stream = STREAM_INTENT, .subject = subject };
	_cleanup_free_ struct stream_entry *entry = NULL;
	_cleanup_(head_freep) struct head *head = NULL;
	const int r =
		snapshot_head(snapshot, ns) ? 0 : await_raw_entry(ctl, &query, &entry, failure);

	if (entry)
		head = snapshot_decode(&head_schema, entry, &snapshot->errors);
	if (!head || !head_is_empty(head) || head->open)
		return r;
	*array_add(snapshot->heads, snapshot->n_heads) =
		(struct snapshot_head){ steal(head), entry->sequence, entry->time_usec };
	qsort(snapshot->heads, snapshot->n_heads, sizeof(*snapshot->heads), compare_heads);
	return 0;
}

int snapshot_read_within(struct ployzctl *ctl, uint64_t usec, struct snapshot **ret,
			 struct failure *failure)
{
	return snapshot_read_tapped(ctl, usec, NULL, ret, failure);
}

int snapshot_read(struct ployzctl *ctl, struct snapshot **ret, struct failure *failure)
{
	return snapshot_read_within(ctl, REQUEST_USEC, ret, failure);
}

bool snapshot_is_cut_off(const struct ployzctl *ctl, const struct snapshot *snapshot,
			 const char *machine)
{
	return snapshot->mirror && !streq(machine, ctl->local);
}

const struct snapshot_head *snapshot_head(const struct snapshot *snapshot, const char *ns)
{
	for (size_t i = 0; i < snapshot->n_heads; i++)
		if (streq(snapshot->heads[i].head->ns, ns))
			return &snapshot->heads[i];
	return NULL;
}

const struct instance *snapshot_instance(const struct snapshot *snapshot, const char *machine,
					 const char *id)
{
	const struct instance *found = NULL;

	for (size_t i = 0; !found && i < snapshot->n_instances; i++)
		if (streq(snapshot->instances[i].list->machine, machine))
			found = instances_find(snapshot->instances[i].list, id);
	return found;
}

char **snapshot_finished(const struct snapshot *snapshot, char *const *machines)
{
	char **ids = NULL;

	for (size_t i = 0; i < snapshot->n_instances; i++) {
		const struct instances *list = snapshot->instances[i].list;

		for (size_t j = 0; strv_contains(machines, list->machine) && j < list->n_instances;
		     j++)
			if (list->instances[j].finished && !list->instances[j].job)
				strv_push(&ids, xstrdup(list->instances[j].id));
	}
	return ids;
}

const struct machine_facts *snapshot_machine_facts(const struct snapshot *snapshot,
						   const char *machine)
{
	for (size_t i = 0; i < snapshot->n_machine_facts; i++)
		if (streq(snapshot->machine_facts[i]->machine, machine))
			return snapshot->machine_facts[i];
	return NULL;
}

const struct member *snapshot_member(const struct snapshot *snapshot, const char *machine)
{
	const struct member *found = NULL;

	for (size_t i = 0; i < snapshot->n_members; i++) {
		const struct member *member = snapshot->members[i];

		if (streq(member->id, machine))
			return member;
		if (member->life_cycle != MACHINE_REMOVED && streq(member->name, machine))
			found = member;
	}
	return found;
}

char **snapshot_machines(const struct snapshot *snapshot)
{
	char **ids = NULL;

	for (size_t i = 0; i < snapshot->n_members; i++)
		if (snapshot->members[i]->life_cycle != MACHINE_REMOVED)
			strv_push(&ids, xstrdup(snapshot->members[i]->id));
	return ids;
}
