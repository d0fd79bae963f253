/* Facts: keeps the states of this machine's instances, in one list for each namespace. */
#include "agentd/facts/facts-private.h"

/* In a list of at most this many instances, only the progress of starts waits for a pause. */
#define SHORT_LIST 32

struct facts *facts_new(struct agentd *agentd, const struct facts_ops *ops)
{
	struct facts *facts = xcalloc(1, sizeof(*facts));

	facts->agentd = agentd;
	facts->ops = ops;
	facts->flush = deferred_new(agentd->daemon->loop, facts_flush, facts);
	facts->gather = timer_new(agentd->daemon->loop, facts_flush, facts);
	facts->retry = timer_new(agentd->daemon->loop, facts_flush, facts);
	return facts;
}

static void list_free(void *p)
{
	struct fact_list *list = p;

	map_clear(&list->touched, NULL);
	cas_free(list->cas);
	bus_request_cancel(list->read);
	free(list->stored);
	free(list->sending);
	free(list->nonce);
	for (size_t i = 0; i < list->n_instances; i++)
		instance_free(list->instances[i]);
	free(list->instances);
	for (size_t i = 0; i < list->n_reports; i++)
		fact_report_clear(&list->reports[i]);
	free(list->reports);
	failure_clear(&list->refused);
	free(list->ns);
	free(list);
}

void facts_free(struct facts *facts)
{
	if (!facts)
		return;
	stream_follow_free(facts->follow);
	failure_clear(&facts->refused);
	failure_clear(&facts->cloned);
	map_clear(&facts->lists, list_free);
	deferred_free(facts->flush);
	timer_free(facts->gather);
	timer_free(facts->retry);
	free(facts);
}

static struct fact_list *list_of(struct facts *facts, const char *ns)
{
	struct fact_list *list = map_get(&facts->lists, ns);

	if (list)
		return list;
	list = xcalloc(1, sizeof(*list));
	list->facts = facts;
	list->ns = xstrdup(ns);
	map_put(&facts->lists, ns, list);
	return list;
}

bool facts_loaded(const struct facts *facts)
{
	return facts->loaded;
}

static void take_entry(struct fact_list *list, const struct instances *instances)
{
	for (size_t i = 0; i < list->n_instances; i++)
		instance_free(list->instances[i]);
	list->n_instances = 0;
	free(steal(list->instances));
	for (size_t i = 0; i < instances->n_instances; i++)
		*array_add(list->instances, list->n_instances) =
			codec_copy(&instance_schema, &instances->instances[i]);
}

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct facts *facts = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(instances_freep) struct instances *instances = NULL;
	_cleanup_free_ char *ns = NULL;
	struct fact_list *list;

	if (!subject_match(SUBJECT_INSTANCES, entry->subject, NULL, &ns))
		return;
	list = list_of(facts, ns);
	list->sequence = entry->sequence;
	if (codec_parse(&instances_schema, entry->data, entry->size, CODEC_LENIENT,
			(void **)&instances, &failure) < 0) {
		/* Only this machine writes the subject, so the entry can be overwritten. */
		log_warning("cannot decode entry %llu on %s: %s%s%s; the next change will "
			    "overwrite the entry",
			    (unsigned long long)entry->sequence, entry->subject,
			    failure.path ? failure.path : "", failure.path ? ": " : "",
			    failure.message);
		return;
	}
	take_entry(list, instances);
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct facts *facts = userdata;
	int64_t generation = stream_follow_seen(facts->follow)->generation;

	stream_follow_free(steal(facts->follow));
	facts->generation = generation;
	facts->loaded = true;
	facts->failing = false;
	records_write_facts(facts->agentd->records);
	facts->ops->loaded(facts->agentd);
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct facts *facts = userdata;

	if (facts->failing)
		return;
	facts->failing = true;
	if (why->code == FAILURE_NOT_FOUND)
		log_info("%s does not exist; waiting for meshd to create it", STREAM_FACTS);
	else
		log_warning("cannot read this machine's facts from %s: %s; retrying until the "
			    "store answers",
			    STREAM_FACTS, why->message);
	facts->ops->error(facts->agentd);
}

void facts_load(struct facts *facts)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	_cleanup_free_ char *filter =
		subject_make(SUBJECT_INSTANCES, facts->agentd->config->daemon.machine, "*");
	const char *const filters[] = { filter, NULL };
	struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = STREAM_FACTS,
		.filters = filters,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
	};

	facts->follow = stream_follow_new(facts->agentd->daemon->bus, &options, &ops, facts);
}

bool facts_are_unreadable(const struct facts *facts)
{
	return !facts_loaded(facts) && facts->failing;
}

struct instance *facts_get(struct facts *facts, const char *id)
{
	for (struct map_item *i = NULL; (i = map_next(&facts->lists, i));) {
		struct fact_list *list = i->value;

		for (size_t j = 0; j < list->n_instances; j++)
			if (streq(list->instances[j]->id, id))
				return list->instances[j];
	}
	return NULL;
}

struct instance *facts_add(struct facts *facts, struct instance *instance)
{
	struct fact_list *list = list_of(facts, instance->ns);
	struct instance **added = array_add(list->instances, list->n_instances);

	*added = instance;
	facts_touch(facts, instance);
	return instance;
}

static bool may_wait(const struct fact_list *list, const struct instance *instance)
{
	const int state = instance->state;

	if (instance->slot == INSTANCE_RUN_SLOT || instance->lost || instance->finished)
		return false;
	if (list->n_instances <= SHORT_LIST)
		return state == INSTANCE_CREATED || state == INSTANCE_STARTING ||
		       state == INSTANCE_READY;
	return state != INSTANCE_UNREADY && state != INSTANCE_FAILED;
}

void facts_touch(struct facts *facts, const struct instance *instance)
{
	struct fact_list *list = list_of(facts, instance->ns);

	facts->ops->changed(facts->agentd);
	list->version++;
	map_put(&list->touched, instance->id, (void *)(uintptr_t)list->version);
	if (!may_wait(list, instance))
		list->urgent = list->version;
	/* An instance gets no traffic before it is ready, so its fact can be batched with those of
	 * the deploy's other instances, or with the result of its first probe. A pre_deploy command
	 * cannot wait: it resolves names at once, and the resolver identifies it by the address in
	 * its fact. */
	if (instance->slot == INSTANCE_RUN_SLOT)
		deferred_schedule(facts->flush);
	else if (instance->state == INSTANCE_PULLING || instance->state == INSTANCE_CREATED)
		timer_arm_within(facts->gather, FACTS_GATHER_USEC);
	else if (instance->state == INSTANCE_STARTING)
		timer_arm_within(facts->gather, FACTS_PROBE_USEC);
	else
		deferred_schedule(facts->flush);
}

void facts_state(struct facts *facts, struct instance *instance, enum instance_state state,
		 const char *reason, const char *subscriber)
{
	facts_explain(facts, instance, state, (struct instance_reason){ .text = reason },
		      subscriber);
}

void facts_explain(struct facts *facts, struct instance *instance, enum instance_state state,
		   struct instance_reason reason, const char *subscriber)
{
	struct fact_list *list = list_of(facts, instance->ns);
	struct report *report;

	instance->state = (int)state;
	instance->unhealthy = false;
	instance->returning &= state == INSTANCE_UNREADY;
	instance_set_reason(instance, reason);
	free(instance->since);
	instance->since = time_format(time_now_usec());
	facts_touch(facts, instance);
	if (!subscriber)
		return;
	report = array_add(list->reports, list->n_reports);
	report->version = list->version;
	report->subscriber = xstrdup(subscriber);
	codec_init(&progress_schema, &report->progress);
	report->progress.kind = PROGRESS_SLOT;
	report->progress.ns = xstrdup(instance->ns);
	report->progress.service = xstrdup(instance->service);
	report->progress.slot = instance->slot;
	report->progress.instance = xstrdup(instance->id);
	report->progress.state = PROGRESS_STATE_OF(state);
	/* `reason` may point to the old instance->reason, which was freed above. */
	report->progress.message = xstrdup(instance->reason);
}

/* Truncates the list. array_add requires zeroed memory after the last element. */
static void keep(struct fact_list *list, size_t kept)
{
	if (kept == list->n_instances)
		return;
	memset(list->instances + kept, 0, (list->n_instances - kept) * sizeof(*list->instances));
	list->n_instances = kept;
	list->version++;
	/* The shorter list may fit into an entry. */
	failure_clear(&list->refused);
	list->facts->ops->changed(list->facts->agentd);
	deferred_schedule(list->facts->flush);
}

void facts_drop(struct facts *facts, struct instance *instance)
{
	struct fact_list *list = list_of(facts, instance->ns);
	size_t kept = 0;

	for (size_t i = 0; i < list->n_instances; i++)
		if (list->instances[i] != instance)
			list->instances[kept++] = list->instances[i];
	assert(kept + 1 == list->n_instances);
	keep(list, kept);
	map_remove(&list->touched, instance->id);
	instance_free(instance);
}

void facts_forget(struct facts *facts, const char *ns, const struct map *controls)
{
	struct fact_list *list = map_get(&facts->lists, ns);
	size_t kept = 0;

	if (!list)
		return;
	for (size_t i = 0; i < list->n_instances; i++) {
		struct instance *instance = list->instances[i];

		if (states_is_end((enum instance_state)instance->state) &&
		    !map_get(controls, instance->id)) {
			map_remove(&list->touched, instance->id);
			instance_free(instance);
		} else {
			list->instances[kept++] = instance;
		}
	}
	keep(list, kept);
}

uint64_t facts_sequence(const struct facts *facts, const struct instance *instance)
{
	const struct fact_list *list = map_get(&facts->lists, instance->ns);

	/* Only this instance's last change matters; changes to other instances may still be
	 * pending. */
	return list && (uintptr_t)map_get(&list->touched, instance->id) <= list->acked
		       ? list->sequence
		       : 0;
}

void facts_each(struct facts *facts, void (*fn)(struct instance *fact, void *userdata),
		void *userdata)
{
	for (struct map_item *i = NULL; (i = map_next(&facts->lists, i));) {
		struct fact_list *list = i->value;

		for (size_t j = 0; j < list->n_instances; j++)
			fn(list->instances[j], userdata);
	}
}

const struct failure *facts_refused(const struct facts *facts, const char *ns)
{
	const struct fact_list *list = ns ? map_get(&facts->lists, ns) : NULL;

	if (failure_is_set(&facts->cloned))
		return &facts->cloned;
	if (failure_is_set(&facts->refused))
		return &facts->refused;
	return list && failure_is_set(&list->refused) ? &list->refused : NULL;
}

void facts_check(const struct facts *facts, struct problem_list *list)
{
	if (!facts->loaded)
		problem_add(list, PROBLEM_FACTS_UNREAD, NULL,
			    next_step_new("waiting for the store"),
			    "this machine's facts have not been read yet");
	problem_add_failure(list, PROBLEM_FACTS_REFUSED, NULL, facts_refused(facts, NULL));
	for (struct map_item *i = NULL; (i = map_next(&facts->lists, i));)
		problem_add_failure(list, PROBLEM_FACTS_REFUSED, OBJECT_OF(i->key),
				    facts_refused(facts, i->key));
}

json_t *facts_status(const struct facts *facts, const struct map *omitted)
{
	json_t *namespaces = json_object();

	for (struct map_item *i = NULL; (i = map_next(&facts->lists, i));) {
		const struct fact_list *list = i->value;

		if (map_get(omitted, list->ns) && list->acked == list->version)
			continue;
		json_object_set_new(namespaces, list->ns,
				    json_pack("{s:I, s:I, s:b, s:b}", "instances",
					      (json_int_t)list->n_instances, "sequence",
					      (json_int_t)list->sequence, "acknowledged",
					      list->acked == list->version, "cloned",
					      list->cloned));
	}
	return json_pack("{s:b, s:o}", "loaded", facts->loaded, "namespaces", namespaces);
}
