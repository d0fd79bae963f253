/* Runs the session's loop until an answer has arrived. */
#include "lib/bus/head-decode.h"
#include "lib/store/streams.h"
#include "ployzctl/core/core.h"

/* --- the loop */

static int report_loop_failure(const struct ployzctl *ctl, int error)
{
	if (ctl->in_doubt)
		return session_refuse(FAILURE_UNKNOWN,
				      "run `ployzctl status -v` to see the outcome",
				      "cannot follow the change: %s", strerror(-error));
	if (error == -EACCES)
		return session_refuse(FAILURE_UNREACHABLE,
				      "if the operator still exists, " NEXT_REPEAT,
				      "cannot sign in to the bus again: the operator was removed, "
				      "or the password was replaced");
	return session_refuse(FAILURE_BUG, NULL, "cannot run the event loop: %s", strerror(-error));
}

int await_turn(struct ployzctl *ctl, uint64_t usec)
{
	int r;

	if (ctl->ended)
		return -EINTR;
	r = sd_event_run(ctl->loop, terminal_status_show(usec));
	terminal_status_hide();
	/* lib/bus ends the loop with a negative errno. */
	if (r >= 0)
		sd_event_get_exit_code(ctl->loop, &r);
	if (r < 0)
		session_end(ctl, report_loop_failure(ctl, r));
	return ctl->ended ? -EINTR : 0;
}

int await_side_loop(struct ployzctl *side)
{
	return sd_event_new(&side->loop);
}

int await_flag(struct ployzctl *ctl, const bool *done)
{
	while (!*done)
		if (await_turn(ctl, UINT64_MAX) < 0)
			return -EINTR;
	return 0;
}

int await_end(struct ployzctl *ctl)
{
	while (await_turn(ctl, UINT64_MAX) == 0)
		continue;
	return ctl->exit_code;
}

static void set_flag(void *flag)
{
	*(bool *)flag = true;
}

int await_pause(struct ployzctl *ctl, uint64_t usec)
{
	bool done = false;
	_cleanup_(timer_freep) struct timer *timer = timer_new(ctl->loop, set_flag, &done);

	timer_arm(timer, usec);
	return await_flag(ctl, &done);
}

int await_condition(struct ployzctl *ctl, bool (*holds)(const void *userdata), const void *userdata,
		    uint64_t end_usec)
{
	for (uint64_t now = boot_now_usec(); now < end_usec && !holds(userdata);
	     now = boot_now_usec())
		if (await_turn(ctl, end_usec - now) < 0)
			return -EINTR;
	return 0;
}

int await_report(const struct ployzctl *ctl, const struct failure *failure)
{
	if (failure && failure_is_set(failure))
		return session_report(failure);
	return ctl->ended ? ctl->exit_code : EXIT_INTERRUPTED;
}

/* --- requests */

int await_answers(struct ployzctl *ctl, const struct answers *answers)
{
	while (answers->pending)
		if (await_turn(ctl, UINT64_MAX) < 0)
			return -EINTR;
	return 0;
}

int await_machines(struct ployzctl *ctl, enum subject_id subject, char *const *machines,
		   const void *request, uint64_t timeout_usec, struct answers *ret)
{
	if (ctl->ended)
		return -EINTR;
	answers_ask_each(ctl, ret, subject, machines, request, timeout_usec);
	return await_answers(ctl, ret);
}

int await_only_answer(struct ployzctl *ctl, struct answers *answers, struct failure *failure)
{
	if (await_answers(ctl, answers) < 0)
		return -EINTR;
	if (!failure_is_set(&answers->items[0].failure))
		return 0;
	failure_move(failure, &answers->items[0].failure);
	return -EREMOTEIO;
}

int await_machine(struct ployzctl *ctl, enum subject_id subject, const char *machine,
		  const void *request, uint64_t timeout_usec, void *ret, struct failure *failure)
{
	_cleanup_(answers_clear) struct answers answers = { 0 };
	int r;

	/* Nobody would see the outcome of a change that is requested after the end. */
	if (ctl->ended)
		return -EINTR;
	answers_ask(ctl, &answers, subject, machine, request, timeout_usec);
	r = await_only_answer(ctl, &answers, failure);
	if (r == 0 && ret) {
		void *value = steal(answers.items[0].value);

		memcpy(ret, &value, sizeof(value));
	}
	return r;
}

int await_answer(struct ployzctl *ctl, enum subject_id subject, const void *request,
		 uint64_t timeout_usec, void *ret, struct failure *failure)
{
	return await_machine(ctl, subject, ctl->machine, request, timeout_usec, ret, failure);
}

int await_status(struct ployzctl *ctl, const char *machine, const char *daemon,
		 uint64_t timeout_usec, json_t **ret)
{
	_cleanup_(answers_clear) struct answers answers = { 0 };
	int r;

	answers_ask_status(ctl, &answers, machine, daemon, timeout_usec);
	r = await_answers(ctl, &answers);
	*ret = json_incref(answers.items[0].status);
	return r;
}

/* --- HTTP */

static void on_http(const struct http_answer *answer, void *userdata)
{
	struct http_call *call = userdata;

	call->error = answer->error;
	call->status = answer->status;
	call->retry_after_s = answer->retry_after_s;
	snprintf(call->body_start, sizeof(call->body_start), "%s", answer->body);
	if (call->wants_json)
		call->json = json_loadb(answer->body, answer->size, 0, NULL);
	call->text = str_valid(answer->text, strlen(answer->text));
}

int await_http(struct ployzctl *ctl, struct http_call *calls, size_t count)
{
	_cleanup_(http_freep) struct http *http = NULL;
	const int made = count ? http_new(ctl->loop, &http) : 0;

	for (size_t i = 0; i < count; i++) {
		calls[i].options.done = on_http;
		calls[i].options.userdata = &calls[i];
		calls[i].error = made < 0 ? made : http_start(http, &calls[i].options, NULL);
		if (calls[i].error < 0)
			calls[i].text = xstrdup(strerror(-calls[i].error));
	}
	for (size_t i = 0; i < count; i++)
		while (!calls[i].text)
			if (await_turn(ctl, UINT64_MAX) < 0)
				return -EINTR;
	return 0;
}

/* --- single entries */

bool await_restriction(struct ployzctl *ctl)
{
	_cleanup_json_ json_t *status = nullptr;

	if (bus_uses_key(ctl->bus) && boot_now_usec() >= ctl->access_until_usec &&
	    await_status(ctl, ctl->local, "meshd", REQUEST_USEC, &status) == 0)
		manifests_take_status(ctl, status);
	return ctl->is_restricted;
}

int await_raw_entry(struct ployzctl *ctl, const struct entry_query *query,
		    struct stream_entry **ret, struct failure *failure)
{
	_cleanup_(answers_clear) struct answers answers = { 0 };
	int r;

	if (streq(query->stream, STREAM_MANIFESTS))
		await_restriction(ctl);
	answers_ask_entry(ctl, &answers, query);
	r = await_only_answer(ctl, &answers, failure);
	*ret = steal(answers.items[0].entry);
	return r;
}

int await_decode(const struct machine_answer *answer, const struct codec_schema *schema, void *ret,
		 struct failure *failure)
{
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	const struct stream_entry *entry = answer->entry;
	void *object = NULL;
	int r = 0;

	if (failure_is_set(&answer->failure)) {
		failure_copy(&why, &answer->failure);
		failure_move(failure, &why);
		r = -EREMOTEIO;
	}
	if (entry && head_decode_or_parse(schema, entry->subject, entry->data, entry->size, &object,
					  &why) < 0) {
		failure_set(failure, FAILURE_REFUSED,
			    "repeat the command with a newer version of ployzctl",
			    "cannot decode entry %llu on %s: %s %s",
			    (unsigned long long)entry->sequence, entry->subject,
			    why.path ? why.path : "it", why.message);
		r = -EREMOTEIO;
	}
	memcpy(ret, &object, sizeof(object));
	return r;
}

int await_entry(struct ployzctl *ctl, const char *stream, const char *subject, uint64_t sequence,
		const struct codec_schema *schema, void *ret, struct failure *failure)
{
	const struct entry_query query = { .stream = stream,
					   .subject = subject,
					   .sequence = sequence };
	_cleanup_(answers_clear) struct answers answers = { 0 };

	memset(ret, 0, sizeof(void *));
	if (streq(stream, STREAM_MANIFESTS))
		await_restriction(ctl);
	answers_ask_entry(ctl, &answers, &query);
	if (await_answers(ctl, &answers) < 0)
		return -EINTR;
	return await_decode(answers.items, schema, ret, failure);
}

/* --- reads of the store that end with a callback of lib/store */

struct read {
	bool done;
	struct failure failure;
	struct stream_scan *scan;
	struct stream_seen *seen;
};

static void on_read(const struct failure *failure, void *userdata)
{
	struct read *read = userdata;

	read->done = true;
	if (failure)
		failure_copy(&read->failure, failure);
}

static int await_read(struct ployzctl *ctl, struct read *read, struct failure *failure)
{
	if (await_flag(ctl, &read->done) < 0) {
		failure_clear(&read->failure);
		return -EINTR;
	}
	if (!failure_is_set(&read->failure))
		return 0;
	failure_move(failure, &read->failure);
	return -EREMOTEIO;
}

static void on_info(const struct failure *failure, const json_t *info, void *userdata)
{
	struct read *read = userdata;

	on_read(failure, read);
	if (!failure)
		stream_seen_parse(info, read->seen);
}

int await_stream(struct ployzctl *ctl, const char *stream, uint64_t timeout_usec,
		 struct stream_seen *ret, struct failure *failure)
{
	struct read read = { .seen = ret };
	struct bus_request *request;
	int r;

	stream_info(ctl->bus, STORE_DOMAIN, stream, timeout_usec, on_info, &read, &request);
	r = await_read(ctl, &read, failure);
	if (!read.done)
		bus_request_cancel(request);
	return r;
}

int await_keyring(struct ployzctl *ctl, enum keyring_part part, struct keyring *ret,
		  struct failure *failure)
{
	struct read read = { .done = false };
	_cleanup_(store_reading_freep) struct store_reading *reading =
		keyring_read(ctl->bus, part, ret, on_read, &read);

	return await_read(ctl, &read, failure);
}

/* --- scans */

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	const struct read *read = userdata;

	if (!read->done)
		read->scan->take(entry, read->scan->target);
}

static void on_live(uint64_t sequence, void *userdata)
{
	struct read *read = userdata;

	read->scan->last = sequence;
	read->done = true;
}

struct scanning {
	struct ployzctl *ctl;
	struct read read;
	struct stream_follow *follow;
	struct timer *timer;
	bool extended; /* the time limit has grown with the round trip */
};

static void on_timeout(void *userdata)
{
	struct scanning *scanning = userdata;
	struct read *read = &scanning->read;

	if (read->done)
		return;
	if (!scanning->extended) {
		scanning->extended = true;
		timer_arm(scanning->timer, bus_allowance_usec(scanning->ctl->bus));
		return;
	}
	failure_set(&read->failure, FAILURE_TIMEOUT, NEXT_STATUS,
		    "cannot read stream %s: it does not answer in time", read->scan->stream);
	read->done = true;
}

struct scanning *scanning_new(struct ployzctl *ctl, struct stream_scan *scan)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_read };
	const struct stream_follow_options options = {
		.domain = scan->domain ? scan->domain : STORE_DOMAIN,
		.stream = scan->stream,
		.filters = scan->filters,
		.from = scan->from,
		.sequence = scan->sequence,
		.once = true,
		.eager = true,
	};
	struct scanning *scanning = xcalloc(1, sizeof(*scanning));

	scanning->ctl = ctl;
	scanning->read.scan = scan;
	scanning->follow = stream_follow_new(ctl->bus, &options, &ops, &scanning->read);
	scanning->timer = timer_new(ctl->loop, on_timeout, scanning);
	if (scan->timeout_usec)
		timer_arm(scanning->timer, scan->timeout_usec);
	return scanning;
}

void scanning_free(struct scanning *scanning)
{
	if (!scanning)
		return;
	stream_follow_free(scanning->follow);
	timer_free(scanning->timer);
	failure_clear(&scanning->read.failure);
	free(scanning);
}

int await_scanning(struct scanning *scanning, struct failure *failure)
{
	const int r = await_read(scanning->ctl, &scanning->read, failure);

	if (r == 0)
		scanning->read.scan->generation = stream_follow_seen(scanning->follow)->generation;
	return r;
}

int await_scan(struct ployzctl *ctl, struct stream_scan *scan, struct failure *failure)
{
	_cleanup_(scanning_freep) struct scanning *scanning = scanning_new(ctl, scan);

	return await_scanning(scanning, failure);
}

int await_releases(struct ployzctl *ctl, struct stream_scan *scan, struct failure *failure)
{
	struct entry_query query = { .domain = scan->domain,
				     .stream = STREAM_MANIFESTS,
				     .subject = scan->filters[0],
				     .sequence = 1 };

	if (!await_restriction(ctl))
		return await_scan(ctl, scan, failure);
	for (;;) {
		_cleanup_free_ struct stream_entry *entry = nullptr;
		const int r = await_raw_entry(ctl, &query, &entry, failure);

		if (!entry)
			return r;
		scan->take(entry, scan->target);
		query.sequence = entry->sequence + 1;
	}
}

struct record_target {
	int64_t after;
	struct record_list *list;
};

static void take_record(const struct stream_entry *entry, void *userdata)
{
	const struct record_target *target = userdata;
	_cleanup_json_ json_t *value = json_bounded(entry->data, entry->size, 0, NULL);

	if (!json_is_object(value))
		session_refuse(FAILURE_INVALID, "skipping the entry",
			       "cannot decode entry %llu on %s: it is not a JSON object",
			       (unsigned long long)entry->sequence, entry->subject);
	else if (entry->sequence > (uint64_t)target->after)
		record_list_add(target->list, entry->subject, steal(value));
}

int await_records(struct ployzctl *ctl, const struct record_query *query, struct record_list *list,
		  struct failure *failure)
{
	_cleanup_(strv_freep) char **filters = NULL;
	struct record_target target = { query->after, list };
	struct stream_scan scan = { .domain = query->domain,
				    .stream = query->stream,
				    .from = STREAM_FROM_LAST_PER_SUBJECT,
				    .take = take_record,
				    .target = &target };

	for (const enum subject_id *id = query->subjects; *id != SUBJECT_COUNT; id++)
		strv_push(&filters, subject_filter(*id));
	scan.filters = (const char *const *)filters;
	return await_scan(ctl, &scan, failure);
}
