/* Sends several requests at once, and keeps their answers until the verb reads them. */
#include "ployzctl/core/core.h"

/* A pending request. It has an index, because further requests move the items. */
struct asking {
	struct answers *answers;
	size_t index;
	uint64_t sent_usec;
	struct bus_request *request;
};

static struct machine_answer *begin(struct answers *answers, const char *machine)
{
	struct machine_answer *answer = array_add(answers->items, answers->count);

	answer->machine = xstrdup(machine);
	answer->asking = xmalloc(sizeof(*answer->asking));
	*answer->asking = (struct asking){ answers, answers->count - 1, boot_now_usec(), NULL };
	answers->pending++;
	return answer;
}

static struct machine_answer *end(struct asking *asking, const struct failure *failure)
{
	struct machine_answer *answer = &asking->answers->items[asking->index];

	asking->answers->pending--;
	answer->took_usec = boot_now_usec() - asking->sent_usec;
	if (failure)
		failure_copy(&answer->failure, failure);
	free(steal(answer->asking));
	return answer;
}

void answers_clear(struct answers *answers)
{
	for (size_t i = 0; i < answers->count; i++) {
		struct machine_answer *answer = &answers->items[i];

		if (answer->asking)
			bus_request_cancel(answer->asking->request);
		if (answer->value)
			codec_destroy(subjects[answer->subject].reply, answer->value);
		free(answer->asking);
		free(answer->machine);
		failure_clear(&answer->failure);
		json_decref(answer->reply);
		free(answer->entry);
	}
	free(answers->items);
	*answers = (struct answers){ 0 };
}

/* --- requests to daemons */

static void on_answer(const struct failure *failure, void *value, void *userdata)
{
	struct machine_answer *answer = end(userdata, failure);

	if (!failure)
		answer->value = codec_copy(subjects[answer->subject].reply, value);
}

static void on_waiting(const char *what, _unused_ void *userdata)
{
	terminal_line(stderr, "waiting for %s", what);
}

struct deadline answers_deadline(const struct ployzctl *ctl, enum subject_id subject,
				 uint64_t timeout_usec)
{
	const bool reports =
		!ctl->verb || (ctl->verb->effect == VERB_READS && !(ctl->verb->flags & VERB_SLOW));

	if (timeout_usec < REQUEST_USEC || (reports && subject != SUBJECT_PLAN))
		return (struct deadline){ .at_usec = 0 };
	return (struct deadline){ .at_usec = boot_now_usec() + STEP_DEADLINE_USEC,
				  .waiting = on_waiting };
}

void answers_ask(struct ployzctl *ctl, struct answers *answers, enum subject_id subject,
		 const char *machine, const void *request, uint64_t timeout_usec)
{
	struct machine_answer *answer = begin(answers, machine);
	const struct deadline deadline = answers_deadline(ctl, subject, timeout_usec);

	answer->subject = subject;
	bus_ask_until(ctl->bus, subject, machine, request, timeout_usec, &deadline, on_answer,
		      answer->asking, &answer->asking->request);
}

void answers_ask_each(struct ployzctl *ctl, struct answers *answers, enum subject_id subject,
		      char *const *machines, const void *request, uint64_t timeout_usec)
{
	for (; machines && *machines; machines++)
		answers_ask(ctl, answers, subject, *machines, request, timeout_usec);
}

/* --- answers without a schema */

static void on_reply(int error, const struct bus_message *reply, void *userdata)
{
	struct machine_answer *answer = end(userdata, NULL);

	answer->error = error;
	if (error < 0)
		return;
	answer->reply = json_bounded(reply->data, reply->size, JSON_ALLOW_NUL, NULL);
	answer->status = json_object_get(answer->reply, "ok");
}

void answers_ask_json(struct ployzctl *ctl, struct answers *answers, const char *subject,
		      const char *body, uint64_t timeout_usec)
{
	struct asking *asking = begin(answers, NULL)->asking;

	bus_request(ctl->bus, subject, NULL, body, strlen(body), timeout_usec, on_reply, asking,
		    &asking->request);
}

void answers_ask_status(struct ployzctl *ctl, struct answers *answers, const char *machine,
			const char *daemon, uint64_t timeout_usec)
{
	_cleanup_free_ char *subject = subject_status(machine, daemon);

	answers_ask_json(ctl, answers, subject, "{}", timeout_usec);
	answers->items[answers->count - 1].machine = xstrdup(machine);
	answers->items[answers->count - 1].daemon = daemon;
}

/* --- entries of streams */

/* The copy is one allocation. */
static struct stream_entry *entry_copy(const struct stream_entry *entry)
{
	const size_t subject_size = strlen(entry->subject) + 1;
	struct stream_entry *copy = xmalloc(sizeof(*copy) + subject_size + entry->size + 1);
	char *subject = (char *)(copy + 1), *data = subject + subject_size;

	*copy = *entry;
	copy->subject = memcpy(subject, entry->subject, subject_size);
	copy->data = memcpy(data, entry->data, entry->size + 1);
	return copy;
}

static void on_entry(const struct failure *failure, const struct stream_entry *entry,
		     void *userdata)
{
	struct machine_answer *answer = end(userdata, failure);

	if (!failure && entry)
		answer->entry = entry_copy(entry);
}

static void on_served(const struct failure *failure, void *answer, void *userdata)
{
	manifests_deliver(failure, answer, on_entry, userdata);
}

void answers_ask_entry(struct ployzctl *ctl, struct answers *answers,
		       const struct entry_query *query)
{
	struct asking *asking = begin(answers, NULL)->asking;
	const char *domain = query->domain ? query->domain : STORE_DOMAIN;
	const uint64_t usec = query->timeout_usec ? query->timeout_usec : REQUEST_USEC;

	if (ctl->is_restricted && streq(query->stream, STREAM_MANIFESTS))
		manifests_ask(ctl, query, on_served, asking, &asking->request);
	else if (!query->subject)
		stream_at(ctl->bus, domain, query->stream, query->sequence, usec, on_entry, asking,
			  &asking->request);
	else if (query->sequence)
		stream_next(ctl->bus, domain, query->stream, query->subject, query->sequence, usec,
			    on_entry, asking, &asking->request);
	else
		stream_last(ctl->bus, domain, query->stream, query->subject, usec, on_entry, asking,
			    &asking->request);
}
