/* Writes each list of facts as one entry of PLOYZ_FACTS. Entries are written by compare-and-set, so
 * a foreign entry reveals another machine with the same id. */
#include "agentd/facts/facts-private.h"

/* A list pauses between its entries, for each instance that is starting or draining. */
#define PAUSE_USEC 50000ull
#define PAUSE_MAX_USEC 1000000ull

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
	fact_list_report(list);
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
	enum facts_verdict verdict;

	list->read = NULL;
	if (failure) {
		failed(list, failure);
		return;
	}
	/* An entry that cannot be decoded is attributed to another machine. */
	if (entry)
		codec_parse(&instances_schema, entry->data, entry->size, CODEC_LENIENT,
			    (void **)&instances, NULL);
	verdict = facts_judge(!entry	  ? NULL
			      : instances ? instances
					  : &unknown,
			      sequence, list->sequence, list->nonce, records_incarnation(records),
			      records_previous(records));
	/* A recovery can bring back entries of this machine that its own disk has forgotten. */
	if (verdict == FACTS_CLONED && list->raises != list->facts->raises)
		verdict = FACTS_RETRY;
	list->raises = list->facts->raises;
	switch (verdict) {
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
		list->raises = list->facts->raises;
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
		free(steal(list->stored));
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
		fact_list_report(list);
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

void facts_flush(void *userdata)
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
	list->cloned = false;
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
	facts->raises++;
	failure_clear(&facts->cloned);
	for (struct map_item *i = NULL; (i = map_next(&facts->lists, i));)
		send_again(i->value);
	deferred_schedule(facts->flush);
}

void fact_report_clear(struct report *report)
{
	free(report->subscriber);
	codec_clear(&progress_schema, &report->progress);
}

void fact_list_report(struct fact_list *list)
{
	size_t kept = 0;

	for (size_t i = 0; i < list->n_reports; i++) {
		struct report *report = &list->reports[i];

		if (report->version <= list->acked) {
			progress_send(list->facts->agentd, report->subscriber, &report->progress);
			fact_report_clear(report);
		} else {
			list->reports[kept++] = *report;
		}
	}
	if (kept < list->n_reports)
		memset(list->reports + kept, 0, (list->n_reports - kept) * sizeof(*list->reports));
	list->n_reports = kept;
}
