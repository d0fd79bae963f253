/* Facts: publishes the states of this machine's instances in PLOYZ_FACTS, one entry per namespace.
 * Entries are written by compare-and-set, so a foreign entry reveals another machine with the same
 * id. */
#include "agentd/facts/facts.h"
#include "agentd/agentd.h"

/* A list pauses between its entries, for each instance that is starting or draining. In a list of
 * at most SHORT_LIST instances, only the progress of starts waits. */
#define SHORT_LIST 32
#define PAUSE_USEC 50000ull
#define PAUSE_MAX_USEC 1000000ull

/* A state change, reported as deploy progress once the store has acknowledged it. */
struct report {
	uint64_t version; /* the list version that contains the change */
	char *subscriber;
	struct progress progress;
};

/* The instances of one namespace. All changes made in one loop iteration are written as one
 * entry. */
struct fact_list {
	struct facts *facts;
	char *ns;
	struct instance **instances;
	size_t n_instances;
	uint64_t version; /* incremented by each change */
	/* Instance id → version of the instance's last change; absent if unchanged since
	 * loading. */
	struct map touched;
	uint64_t sent;	     /* version of the pending or last write */
	uint64_t acked;	     /* last version that the store acknowledged */
	uint64_t sequence;   /* last known sequence of the subject */
	uint64_t acked_usec; /* time of the last acknowledgement, boot-time clock */
	uint64_t urgent;     /* version of the last change that must not wait for a pause */
	char *stored;	     /* encoded content of the last entry; NULL: unknown */
	char *sending;	     /* encoded content of the pending write */
	char *nonce;	     /* nonce of the pending write */
	struct cas *cas;
	struct bus_request *read; /* reads the last entry after a conflict */
	bool failing;		  /* the last write failed */
	struct failure refused;	  /* set if the entry exceeds the size limit */
	bool cloned;		  /* another machine writes this subject, so writing has stopped */
	struct report *reports;
	size_t n_reports;
};

struct facts {
	struct agentd *agentd;
	const struct facts_ops *ops;
	struct map lists; /* ns → struct fact_list */
	struct deferred *flush;
	struct timer *gather; /* batches changes that are not urgent */
	struct timer *retry;
	struct stream_follow *follow; /* reads the previous process's facts */
	bool loaded;
	int64_t generation;	/* highest known generation of the store; 0: unknown */
	bool failing;		/* the current store error has been logged */
	struct failure refused; /* set if the store refuses all facts, e.g. its disk is full */
	struct failure cloned;	/* set if another machine has the same id */
};

static void flush(void *userdata);

struct facts *facts_new(struct agentd *agentd, const struct facts_ops *ops)
{
	struct facts *facts = xcalloc(1, sizeof(*facts));

	facts->agentd = agentd;
	facts->ops = ops;
	facts->flush = deferred_new(agentd->daemon->loop, flush, facts);
	facts->gather = timer_new(agentd->daemon->loop, flush, facts);
	facts->retry = timer_new(agentd->daemon->loop, flush, facts);
	return facts;
}

static void report_clear(struct report *report)
{
	free(report->subscriber);
	codec_clear(&progress_schema, &report->progress);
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
		report_clear(&list->reports[i]);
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
	struct fact_list *list = list_of(facts, instance->ns);
	struct report *report;
	char *why = xstrdup(reason);

	instance->state = (int)state;
	free(instance->reason);
	instance->reason = why;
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

static void send_reports(struct fact_list *list)
{
	size_t kept = 0;

	for (size_t i = 0; i < list->n_reports; i++) {
		struct report *report = &list->reports[i];

		if (report->version <= list->acked) {
			progress_send(list->facts->agentd, report->subscriber, &report->progress);
			report_clear(report);
		} else {
			list->reports[kept++] = *report;
		}
	}
	if (kept < list->n_reports)
		memset(list->reports + kept, 0, (list->n_reports - kept) * sizeof(*list->reports));
	list->n_reports = kept;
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

/* --- writing */

/* Clears the store's refusal; called once no write is outstanding. Otherwise the refusal would
 * block every start, and no later write would clear it. */
static void forget_refusal(struct facts *facts)
{
	if (!facts->failing)
		return;
	for (struct map_item *i = NULL; (i = map_next(&facts->lists, i));)
		((struct fact_list *)i->value)->failing = false;
	facts->failing = false;
	failure_clear(&facts->refused);
}

/* Called when this list has nothing left to write. Another list may still have a refused write
 * outstanding. */
static void withdraw(struct fact_list *list)
{
	list->failing = false;
	failure_clear(&list->refused);
	for (struct map_item *i = NULL; (i = map_next(&list->facts->lists, i));)
		if (((struct fact_list *)i->value)->failing)
			return;
	forget_refusal(list->facts);
}

static void acknowledged(struct fact_list *list, uint64_t sequence)
{
	struct facts *facts = list->facts;

	if (facts->failing)
		log_notice("%s accepts facts again", STREAM_FACTS);
	forget_refusal(facts);
	failure_clear(&list->refused);
	list->acked = list->sent;
	list->acked_usec = boot_now_usec();
	list->sequence = sequence;
	free(list->stored);
	list->stored = steal(list->sending);
	send_reports(list);
	facts->ops->stored(facts->agentd);
	if (list->acked != list->version)
		deferred_schedule(facts->flush);
}

/* Records a failed write; the retry sends the latest facts. */
static void failed(struct fact_list *list, const struct failure *failure)
{
	struct facts *facts = list->facts;

	list->failing = true;
	/* An oversized entry affects only this namespace, and is not retried until its facts
	 * change. */
	if (failure->code == FAILURE_TOO_LARGE) {
		failure_copy(&list->refused, failure);
	} else {
		list->sent = list->acked;
		timer_arm_within(facts->retry, FACTS_RETRY_USEC);
	}
	if (failure->code == FAILURE_REFUSED)
		failure_copy(&facts->refused, failure);
	if (facts->failing)
		return;
	facts->failing = true;
	log_warning("cannot append the facts of namespace %s: %s; retrying every second", list->ns,
		    failure->message);
}

/* Two machines with the same id would execute each other's commands. agentd overwrites nothing and
 * starts nothing until an operator has changed one of the ids. */
static void cloned(struct fact_list *list, uint64_t sequence)
{
	struct facts *facts = list->facts;

	list->cloned = true;
	failure_set(&facts->cloned, FAILURE_REFUSED,
		    "give one of the two machines a different id, then restart agentd",
		    "cannot publish facts for machine %s: another machine with this id wrote the "
		    "facts of namespace %s (entry %llu of %s)",
		    facts->agentd->config->daemon.machine, list->ns, (unsigned long long)sequence,
		    STREAM_FACTS);
	log_write(LOG_CRIT, NULL, "%s; %s; no instances will be started until then",
		  facts->cloned.message, facts->cloned.hint);
}

/* The subject's last entry determines whether the write succeeded and which sequence the next write
 * must expect. */
static void on_read(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct fact_list *list = userdata;
	const struct records *records = list->facts->agentd->records;
	_cleanup_(instances_freep) struct instances *instances = NULL;
	const struct instances unknown = { 0 };
	uint64_t sequence = entry ? entry->sequence : 0;

	list->read = NULL;
	if (failure) {
		failed(list, failure);
		return;
	}
	/* An entry that cannot be decoded is attributed to another machine. */
	if (entry)
		codec_parse(&instances_schema, entry->data, entry->size, CODEC_LENIENT,
			    (void **)&instances, NULL);
	switch (facts_judge(!entry	? NULL
			    : instances ? instances
					: &unknown,
			    sequence, list->sequence, list->nonce, records_incarnation(records),
			    records_previous(records))) {
	case FACTS_STORED:
		acknowledged(list, sequence);
		break;
	case FACTS_RETRY:
		list->sequence = sequence;
		list->sent = list->acked;
		timer_arm_within(list->facts->retry, FACTS_RETRY_USEC);
		break;
	case FACTS_CLONED:
		cloned(list, sequence);
		break;
	}
}

static void read_back(struct fact_list *list)
{
	_cleanup_free_ char *subject = subject_make(
		SUBJECT_INSTANCES, list->facts->agentd->config->daemon.machine, list->ns);

	stream_last(list->facts->agentd->daemon->bus, STORE_DOMAIN, STREAM_FACTS, subject,
		    FACTS_READ_USEC, on_read, list, &list->read);
}

static void on_appended(enum cas_outcome outcome, uint64_t sequence, const struct failure *failure,
			void *userdata)
{
	struct fact_list *list = userdata;

	cas_free(steal(list->cas));
	switch (outcome) {
	case CAS_DONE:
		acknowledged(list, sequence);
		break;
	case CAS_REFUSED:
		failed(list, failure);
		break;
	case CAS_SUPERSEDED:
	case CAS_CONFLICT:
		read_back(list);
		break;
	case CAS_UNKNOWN:
		failed(list, failure);
		read_back(list);
		break;
	}
}

static void on_waiting(const char *why, void *userdata)
{
	struct fact_list *list = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	list->failing = true;
	if (stream_disk_full(why, NULL, &failure))
		failure_copy(&list->facts->refused, &failure);
	if (!list->facts->failing) {
		list->facts->failing = true;
		log_warning("cannot append the facts of namespace %s: %s; retrying", list->ns, why);
	}
}

static json_t *encode(const struct fact_list *list)
{
	const char *machine = list->facts->agentd->config->daemon.machine;
	_cleanup_free_ struct instance *instances =
		xcalloc(list->n_instances + 1, sizeof(*instances));
	const struct instances entry = { (char *)machine, list->ns, instances, list->n_instances,
					 NULL };

	for (size_t i = 0; i < list->n_instances; i++)
		instances[i] = *list->instances[i]; /* borrowed for the encoding */
	return codec_encode(&instances_schema, &entry);
}

static void send_list(struct fact_list *list)
{
	struct agentd *agentd = list->facts->agentd;
	_cleanup_free_ char *subject =
		subject_make(SUBJECT_INSTANCES, agentd->config->daemon.machine, list->ns);
	_cleanup_free_ char *text = NULL, *id = id_new();
	_cleanup_json_ json_t *json = encode(list);
	struct cas_options options = { .stream = STREAM_FACTS,
				       .key = subject,
				       .expected = list->sequence,
				       .deadline_usec = boot_now_usec() + FACTS_APPEND_USEC,
				       .eager = true };

	free(list->sending);
	list->sending = json_text(json);
	list->sent = list->version;
	/* Skip the append if the content equals the stored entry. */
	if (streq(list->sending, list->stored)) {
		list->acked = list->sent;
		withdraw(list);
		send_reports(list);
		list->facts->ops->stored(agentd);
		return;
	}
	free(list->nonce);
	list->nonce = xasprintf("%s-%s", records_incarnation(agentd->records), id);
	json_object_set_new(json, "nonce", json_string(list->nonce));
	text = json_text(json);
	options.text = text;
	options.nonce = list->nonce;
	assert(!list->cas);
	list->cas = cas_append(agentd->daemon->bus, &options, on_appended, on_waiting, list);
}

static bool is_due(const struct fact_list *list)
{
	if (list->cas || list->read || list->cloned || list->acked == list->version)
		return false;
	return !failure_is_set(&list->refused) || list->sent != list->version;
}

/* Returns the time that must pass between two entries. Every machine handles each entry, so the
 * pause grows with the number of instances that are about to change again. The last change of a
 * deploy therefore does not wait. */
static uint64_t pause_usec(const struct fact_list *list)
{
	uint64_t changing = 0;

	if (list->urgent > list->acked)
		return 0;
	for (size_t i = 0; i < list->n_instances; i++) {
		int state = list->instances[i]->state;

		changing += state == INSTANCE_PULLING || state == INSTANCE_CREATED ||
			    state == INSTANCE_STARTING || state == INSTANCE_DRAINING;
	}
	if (changing <= 1)
		return 0;
	return MIN2((changing - 1) * PAUSE_USEC, PAUSE_MAX_USEC);
}

static void flush(void *userdata)
{
	struct facts *facts = userdata;
	uint64_t now = boot_now_usec();

	/* Nothing is written until the previous process's facts have been read. */
	if (!facts->loaded)
		return;
	for (struct map_item *i = NULL; (i = map_next(&facts->lists, i));) {
		struct fact_list *list = i->value;
		uint64_t next;

		if (!is_due(list))
			continue;
		next = list->acked_usec + pause_usec(list);
		if (next > now)
			timer_arm_within(facts->gather, next - now);
		else
			send_list(list);
	}
}

/* Forces a new write, because the stored content is unknown. */
static void send_again(struct fact_list *list)
{
	free(steal(list->stored));
	list->version++;
	for (size_t i = 0; i < list->n_instances; i++)
		map_put(&list->touched, list->instances[i]->id, (void *)(uintptr_t)list->version);
}

void facts_generation(struct facts *facts, int64_t generation)
{
	bool raised = facts->generation && generation > facts->generation;

	facts->generation = MAX2(facts->generation, generation);
	if (!raised)
		return;
	log_notice("the store's generation is now %lld; sending this machine's facts again",
		   (long long)generation);
	for (struct map_item *i = NULL; (i = map_next(&facts->lists, i));)
		send_again(i->value);
	deferred_schedule(facts->flush);
}

void facts_check(const struct facts *facts, struct problem_list *list)
{
	if (!facts->loaded)
		problem_add(list,
			    "this machine's facts have not been read yet; waiting for the store");
	problem_add_failure(list, facts_refused(facts, NULL));
	for (struct map_item *i = NULL; (i = map_next(&facts->lists, i));)
		problem_add_failure(list, facts_refused(facts, i->key));
}

json_t *facts_status(const struct facts *facts)
{
	json_t *namespaces = json_object();

	for (struct map_item *i = NULL; (i = map_next(&facts->lists, i));) {
		const struct fact_list *list = i->value;

		json_object_set_new(namespaces, list->ns,
				    json_pack("{s:I, s:I, s:b, s:b}", "instances",
					      (json_int_t)list->n_instances, "sequence",
					      (json_int_t)list->sequence, "acknowledged",
					      list->acked == list->version, "cloned",
					      list->cloned));
	}
	return json_pack("{s:b, s:o}", "loaded", facts->loaded, "namespaces", namespaces);
}
