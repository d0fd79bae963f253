/* Synchronous requests, which run the loop until the answer arrives. */
#include "ployzctl/ployzctl.h"

struct awaited {
	bool done;
	struct failure *failure;
	const struct codec_schema *schema; /* schema of the answer; NULL: the answer is discarded */
	void *answer;
	const struct record_query *query;
	struct record_list *list;
};

static int run_until_done(struct ployzctl *ctl, const struct awaited *awaited)
{
	while (!awaited->done)
		if (sd_event_run(ctl->loop, UINT64_MAX) < 0)
			return -EINTR;
	return failure_is_set(awaited->failure) ? -EREMOTEIO : 0;
}

static void on_answer(const struct failure *failure, void *answer, void *userdata)
{
	struct awaited *awaited = userdata;

	awaited->done = true;
	if (failure)
		failure_copy(awaited->failure, failure);
	else if (awaited->schema)
		awaited->answer = codec_copy(awaited->schema, answer);
}

int await_answer(struct ployzctl *ctl, enum subject_id subject, const void *request,
		 uint64_t timeout_usec, void *ret, struct failure *failure)
{
	return await_machine(ctl, subject, ctl->machine, request, timeout_usec, ret, failure);
}

int await_machine(struct ployzctl *ctl, enum subject_id subject, const char *machine,
		  const void *request, uint64_t timeout_usec, void *ret, struct failure *failure)
{
	struct awaited awaited = { .failure = failure,
				   .schema = ret ? subjects[subject].reply : NULL };
	struct bus_request *pending;
	int r;

	bus_ask(ctl->bus, subject, machine, request, timeout_usec, on_answer, &awaited, &pending);
	r = run_until_done(ctl, &awaited);
	if (!awaited.done)
		bus_request_cancel(pending);
	if (r == 0 && ret)
		memcpy(ret, &awaited.answer, sizeof(awaited.answer));
	return r;
}

static void on_read(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	struct awaited *awaited = userdata;

	awaited->done = true;
	if (failure)
		failure_copy(awaited->failure, failure);
	else if (entry && codec_parse(awaited->schema, entry->data, entry->size, CODEC_LENIENT,
				      &awaited->answer, &why) < 0)
		failure_set(awaited->failure, FAILURE_REFUSED,
			    "repeat the command with a newer version of ployzctl",
			    "cannot decode entry %llu on %s: %s %s",
			    (unsigned long long)entry->sequence, entry->subject,
			    why.path ? why.path : "it", why.message);
}

int await_entry(struct ployzctl *ctl, const char *stream, const char *subject, uint64_t sequence,
		const struct codec_schema *schema, void *ret, struct failure *failure)
{
	struct awaited awaited = { .failure = failure, .schema = schema };
	struct bus_request *pending;
	int r;

	if (subject)
		stream_last(ctl->bus, STORE_DOMAIN, stream, subject, REQUEST_USEC, on_read,
			    &awaited, &pending);
	else
		stream_at(ctl->bus, STORE_DOMAIN, stream, sequence, REQUEST_USEC, on_read, &awaited,
			  &pending);
	r = run_until_done(ctl, &awaited);
	if (!awaited.done)
		bus_request_cancel(pending);
	memcpy(ret, &awaited.answer, sizeof(awaited.answer));
	return r;
}

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct awaited *awaited = userdata;
	_cleanup_json_ json_t *value = json_bounded(entry->data, entry->size, 0, NULL);

	if (!json_is_object(value))
		session_refuse(FAILURE_INVALID, "skipping the entry",
			       "cannot decode entry %llu on %s: it is not a JSON object",
			       (unsigned long long)entry->sequence, entry->subject);
	else if (entry->sequence > (uint64_t)awaited->query->after)
		record_list_add(awaited->list, entry->subject, steal(value));
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	on_answer(NULL, NULL, userdata);
}

static void on_lost(const struct failure *why, void *userdata)
{
	on_answer(why, NULL, userdata);
}

int await_records(struct ployzctl *ctl, const struct record_query *query, struct record_list *list,
		  struct failure *failure)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	struct awaited awaited = { .failure = failure, .query = query, .list = list };
	_cleanup_(strv_freep) char **filters = NULL;
	_cleanup_(stream_follow_freep) struct stream_follow *follow = NULL;
	struct stream_follow_options options = {
		.domain = query->domain,
		.stream = query->stream,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
		.once = true,
	};

	for (const enum subject_id *id = query->subjects; *id != SUBJECT_COUNT; id++)
		strv_push(&filters, subject_filter(*id));
	options.filters = (const char *const *)filters;
	follow = stream_follow_new(ctl->bus, &options, &ops, &awaited);
	return run_until_done(ctl, &awaited);
}

int await_report(struct ployzctl *ctl, const struct failure *failure)
{
	if (!failure_is_set(failure))
		return ctl->signalled ? EXIT_INTERRUPTED : EXIT_UNREACHABLE;
	session_fail(ctl, failure);
	return ctl->exit_code;
}

int await_flag(struct ployzctl *ctl, const bool *done)
{
	while (!*done)
		if (sd_event_run(ctl->loop, UINT64_MAX) < 0)
			return ctl->exit_code ? ctl->exit_code : EXIT_UNREACHABLE;
	return 0;
}

static void on_paused(void *done)
{
	*(bool *)done = true;
}

int await_pause(struct ployzctl *ctl, uint64_t usec)
{
	bool done = false;
	_cleanup_(timer_freep) struct timer *timer = timer_new(ctl->loop, on_paused, &done);

	timer_arm(timer, usec);
	return await_flag(ctl, &done);
}
