/* Log merge: puts the lines of several containers into the order of their times. */
#include "agentd/agentd.h"
#include "agentd/output/kept.h"

/* A container whose output has ended is followed again after this time; it may have restarted. */
#define REFOLLOW_USEC (5 * 1000000ULL)
#define SENT_LINES_MAX 65536 /* further lines with the same time may be sent twice */

enum merge_phase {
	MERGE_BEGIN,
	MERGE_PREPARE, /* checks and counts one part at a time, the newest first */
	MERGE_BACKLOG,
	MERGE_CAUGHT_UP,
};

/* The lines that a follower has got with the time of its last line. */
struct sent_lines {
	int64_t usec;
	uint64_t *hashes;
	size_t count;
	size_t next, end; /* the hashes of the lines that the open source may still read again */
};

/* One container. */
struct part {
	TAILQ_ENTRY(part) link; /* in `open` */
	struct kept_log *log;
	struct log_range range;
	struct log_source *source; /* NULL: not open */
	bool existed;		   /* at the time of the request */
	bool checked;
	bool enough;	     /* `tail` does not reach its beginning */
	int64_t lines;	     /* those counted; later, those still expected */
	int64_t torn_usec;   /* the end of the damage that was reported */
	int64_t lost_usec;   /* the end of the loss that a follower knows of */
	uint64_t ended_usec; /* boot-time clock */
	struct sent_lines sent;
};

struct log_merge {
	struct agentd *agentd;
	const struct agent_logs *request;
	struct log_range range;
	struct agent_streaming *page;
	int64_t opened_usec;
	enum merge_phase phase;
	struct map containers; /* container → struct part */
	struct part **parts;
	size_t n_parts, next;
	TAILQ_HEAD(, part) open;
	struct rotation *rotation;
	struct map counts; /* replica → struct log_count */
	int64_t instances;
	loop_fn wake;
	void *userdata;
};

struct log_merge *log_merge_new(struct agentd *agentd, const struct agent_logs *request,
				const struct log_range *range, struct agent_streaming *page,
				loop_fn wake, void *userdata)
{
	struct log_merge *merge = xmalloc(sizeof(*merge));

	*merge = (struct log_merge){ .agentd = agentd,
				     .request = request,
				     .range = *range,
				     .page = page,
				     .opened_usec = (int64_t)time_now_usec(),
				     .wake = wake,
				     .userdata = userdata };
	TAILQ_INIT(&merge->open);
	return merge;
}

static void part_free(void *value)
{
	struct part *part = value;

	log_source_free(part->source);
	kept_log_free(part->log);
	free(part->sent.hashes);
	free(part);
}

static void count_free(void *value)
{
	struct log_count *count = value;

	free(count->service);
	free(count);
}

void log_merge_free(struct log_merge *merge)
{
	if (!merge)
		return;
	rotation_free(merge->rotation);
	map_clear(&merge->containers, part_free);
	map_clear(&merge->counts, count_free);
	free((void *)merge->parts);
	free(merge);
}

static const char *machine_of(const struct log_merge *merge)
{
	return merge->agentd->config->daemon.machine;
}

/* --- parts */

static void open_part(struct log_merge *merge, struct part *part)
{
	part->source = log_source_new(merge->agentd, part->log, &part->range, merge->wake,
				      merge->userdata);
	part->sent.next = 0;
	part->sent.end = part->sent.count;
	TAILQ_INSERT_TAIL(&merge->open, part, link);
}

/* Notifies a follower of lines that were lost before the follower had read them. */
static void add_later_gap(struct log_merge *merge, struct part *part)
{
	const struct kept_log *log = part->log;

	if (!log->loss || log->lost_until_usec <= MAX2(part->lost_usec, part->range.since_usec))
		return;
	part->lost_usec = log->lost_until_usec;
	strv_push(&merge->page->gaps, kept_log_loss(log, machine_of(merge)));
}

static void close_part(struct log_merge *merge, struct part *part)
{
	const char *error = log_source_error(part->source);

	if (!error && merge->phase == MERGE_BACKLOG && part->range.skip && part->lines > 0)
		error = "its oldest lines were deleted while it was read";
	if (error)
		strv_push_unique(&merge->page->errors,
				 xasprintf("cannot read the output of %s on machine %s: %s",
					   part->log->instance, machine_of(merge), error));
	if (part->range.follow) {
		add_later_gap(merge, part);
		part->range.since_usec = log_source_next_usec(part->source);
	}
	part->ended_usec = boot_now_usec();
	TAILQ_REMOVE(&merge->open, part, link);
	log_source_free(steal(part->source));
}

static void follow_part(struct log_merge *merge, struct part *part)
{
	part->range = merge->range;
	part->range.tail = -1;
	part->lost_usec = part->existed ? part->log->lost_until_usec : 0;
	part->range.since_usec = MAX2(merge->range.since_usec, merge->opened_usec + 1);
	open_part(merge, part);
}

/* Whether the last selected lines may be others than the last lines. */
static bool is_search(const struct log_merge *merge)
{
	return merge->range.grep || merge->range.until_usec < INT64_MAX;
}

void log_merge_add(struct log_merge *merge, const struct kept_log *log)
{
	struct part *part = map_get(&merge->containers, log->container);

	if (!kept_log_is_selected(log, merge->request))
		return;
	if (part) {
		if (part->range.follow && !part->source && part->log->kind == KEPT_LIVE &&
		    merge->agentd->engine->up &&
		    boot_now_usec() - part->ended_usec >= REFOLLOW_USEC)
			open_part(merge, part);
		return;
	}
	part = xcalloc(1, sizeof(*part));
	part->log = codec_copy(&kept_log_schema, log);
	/* Lines without times cannot be merged, and may be from a namespace that was removed. */
	if (log->untimed && !merge->request->deploy && !merge->request->replaced) {
		kept_log_lose(part->log, LOSS_UNTIMED, log->saved_usec);
		part->log->n_segments = 0;
	}
	merge->instances += log->kind == KEPT_LIVE || part->log->n_segments;
	map_put(&merge->containers, log->container, part);
	if (merge->phase == MERGE_CAUGHT_UP) {
		follow_part(merge, part);
		return;
	}
	*array_add(merge->parts, merge->n_parts) = part;
	part->range = merge->range;
	part->range.follow = false;
	part->existed = log->kind == KEPT_LIVE;
	if (is_search(merge) && part->existed)
		part->range.until_usec = MIN2(part->range.until_usec, merge->opened_usec);
}

/* --- preparation */

static int newest_first(const void *a, const void *b)
{
	const struct kept_log *x = (*(struct part *const *)a)->log,
			      *y = (*(struct part *const *)b)->log;

	if ((x->kind == KEPT_LIVE) != (y->kind == KEPT_LIVE))
		return x->kind == KEPT_LIVE ? -1 : 1;
	if (x->saved_usec != y->saved_usec)
		return x->saved_usec > y->saved_usec ? -1 : 1;
	return (x->epoch < y->epoch) - (x->epoch > y->epoch);
}

static int by_first_line(const void *a, const void *b)
{
	const struct kept_log *x = (*(struct part *const *)a)->log,
			      *y = (*(struct part *const *)b)->log;

	if (x->first_usec != y->first_usec)
		return x->first_usec < y->first_usec ? -1 : 1;
	return strcmp(x->instance, y->instance);
}

static void enter(struct log_merge *merge, enum merge_phase phase,
		  int (*order)(const void *, const void *))
{
	if (merge->parts)
		qsort((void *)merge->parts, merge->n_parts, sizeof(struct part *), order);
	merge->next = 0;
	merge->phase = phase;
}

/* With the history, `tail` applies to all instances of a slot together. */
static struct log_count *count_of(struct log_merge *merge, const struct kept_log *log)
{
	_cleanup_free_ char *slot = xasprintf("%s/%lld", log->service, (long long)log->slot);
	const char *key = merge->request->history ? slot : log->instance;
	struct log_count *count = map_get(&merge->counts, key);

	if (!count) {
		count = xmalloc(sizeof(*count));
		*count = (struct log_count){ xstrdup(log->service), log->slot, 0 };
		map_put(&merge->counts, key, count);
	}
	return count;
}

/* Finds the lines that belong to `tail`. They are read again later, so none stays in memory. */
static enum log_step count_part(struct log_merge *merge, struct part *part)
{
	struct log_count *count = count_of(merge, part->log);
	const int64_t wanted = merge->range.tail - count->lines;

	if (wanted && !part->source) {
		part->range.tail = is_search(merge) ? -1 : wanted;
		open_part(merge, part);
	}
	if (part->source) {
		const enum log_step step = log_source_step(part->source);

		for (; log_source_peek(part->source); log_source_pop(part->source))
			part->lines++;
		if (step != LOG_STEP_END)
			return step;
		close_part(merge, part);
	}
	if (!part->lines)
		part->range.tail = 0;
	if (is_search(merge) && part->lines > wanted)
		part->range.skip = part->lines - wanted;
	part->enough = part->lines >= wanted;
	part->lines = MIN2(part->lines, wanted);
	count->lines += part->lines;
	return LOG_STEP_END;
}

static void on_checked(void *userdata)
{
	struct log_merge *merge = userdata;
	struct kept_log *log = merge->parts[merge->next]->log;
	const struct kept_log *known = map_get(&merge->agentd->kept->logs, log->container);

	rotation_free(steal(merge->rotation));
	if (known) {
		log->loss = known->loss;
		log->lost_from_usec = known->lost_from_usec;
		log->lost_until_usec = known->lost_until_usec;
	}
	merge->wake(merge->userdata);
}

static void begin_backlog(struct log_merge *merge)
{
	for (struct map_item *i = NULL; (i = map_next(&merge->counts, i));) {
		const struct log_count *count = i->value;

		*array_add(merge->page->counts, merge->page->n_counts) =
			(struct log_count){ xstrdup(count->service), count->slot, count->lines };
	}
	enter(merge, MERGE_BACKLOG, by_first_line);
}

static enum log_step prepare(struct log_merge *merge)
{
	struct part *part = NULL;
	enum log_step step = LOG_STEP_END;

	if (merge->next == merge->n_parts) {
		begin_backlog(merge);
		return LOG_STEP_MORE;
	}
	part = merge->parts[merge->next];
	if (!part->checked && part->log->kind == KEPT_LIVE && merge->request->page &&
	    merge->agentd->engine->up)
		merge->rotation = rotation_check(merge->agentd, part->log, on_checked, merge);
	part->checked = true;
	if (merge->rotation)
		return LOG_STEP_WAIT;
	if (merge->range.tail >= 0)
		step = count_part(merge, part);
	if (step != LOG_STEP_END)
		return step;
	merge->next++;
	return LOG_STEP_MORE;
}

/* --- lines */

static void add_line(struct log_merge *merge, const struct kept_log *log,
		     const struct log_line *line)
{
	struct progress *progress = array_add(merge->page->lines, merge->page->n_lines);
	_cleanup_free_ char *text = str_valid(line->text, line->size);

	progress->kind = PROGRESS_LINE;
	progress->at = time_format(time_now_usec());
	progress->machine = xstrdup(machine_of(merge));
	progress->ns = xstrdup(log->ns);
	progress->service = xstrdup(log->service);
	progress->slot = log->slot;
	progress->instance = xstrdup(log->instance);
	progress->stream = xstrdup(line->stream);
	if (!log->untimed)
		progress->written = agent_logs_time((uint64_t)line->usec);
	if (strlen(text) != line->size || memcmp(text, line->text, line->size) != 0)
		progress->bytes = base64_text(line->text, line->size);
	if (line->cut)
		progress->message =
			xasprintf("%s … (line truncated at %d KiB)", text, LINE_MAX_BYTES / 1024);
	else
		progress->message = steal(text);
}

/* Passes over the sent lines that precede this line, if the saved log lacks the beginning of the
 * line's second. */
static void skip_lost_lines(struct part *part, uint64_t hash)
{
	const struct kept_log *log = part->log;
	struct sent_lines *sent = &part->sent;

	if (sent->next || !log->loss || log->lost_until_usec < sent->usec - 1)
		return;
	while (sent->next < sent->end && sent->hashes[sent->next] != hash)
		sent->next++;
}

/* Omits a line that was already sent. After the removal of a container, its follower continues in
 * the saved log. Podman 4 gives that log only whole seconds, so the last second is read again. The
 * texts are compared, because a rotation may have deleted the beginning of that second. */
static void add_line_once(struct log_merge *merge, struct part *part)
{
	const struct log_line *line = log_source_peek(part->source);
	const uint64_t hash = map_hash(line->text, line->size);
	struct sent_lines *sent = &part->sent;

	if (line->usec != sent->usec) {
		free(sent->hashes);
		*sent = (struct sent_lines){ .usec = line->usec };
	}
	if (part->log->kind != KEPT_LIVE) {
		skip_lost_lines(part, hash);
		if (sent->next < sent->end && sent->hashes[sent->next] == hash) {
			sent->next++;
			return;
		}
	}
	if (sent->count < SENT_LINES_MAX)
		*array_add(sent->hashes, sent->count) = hash;
	add_line(merge, part->log, line);
}

/* Reports the latest loss of each service within the requested times. */
static void add_gaps(struct log_merge *merge)
{
	_cleanup_(map_clear_borrowed) struct map latest = MAP_INIT;

	for (size_t i = 0; i < merge->n_parts; i++) {
		struct kept_log *log = merge->parts[i]->log;
		const struct kept_log *other = map_get(&latest, log->service);

		if (log->loss && (!merge->parts[i]->enough || log->loss == LOSS_DAMAGED) &&
		    log->lost_until_usec >= merge->range.since_usec &&
		    log->lost_from_usec <= merge->range.until_usec &&
		    (!other || log->lost_until_usec > other->lost_until_usec))
			map_put(&latest, log->service, log);
	}
	for (struct map_item *i = NULL; (i = map_next(&latest, i));)
		strv_push(&merge->page->gaps, kept_log_loss(i->value, machine_of(merge)));
}

static void add_damage(struct log_merge *merge, struct part *part)
{
	const struct kept_log *log = part->log;
	_cleanup_free_ char *from = NULL, *until = NULL;

	if (log->torn_until_usec <= MAX2(part->torn_usec, merge->range.since_usec) ||
	    log->torn_from_usec >= merge->range.until_usec || (part->enough && !part->existed))
		return;
	part->torn_usec = log->torn_until_usec;
	from = log->torn_from_usec ? time_format((uint64_t)log->torn_from_usec) : NULL;
	until = time_format((uint64_t)log->torn_until_usec);
	strv_push(&merge->page->gaps,
		  xasprintf("some lines of %s/%s on machine %s between %s and %s cannot be read: "
			    "the engine's log is damaged, as after a full disk or a power failure",
			    log->ns, log->service, machine_of(merge), from ?: "its start", until));
}

static void end_backlog(struct log_merge *merge)
{
	for (size_t i = 0; i < merge->n_parts; i++)
		add_damage(merge, merge->parts[i]);
	add_gaps(merge);
	merge->phase = MERGE_CAUGHT_UP;
	for (size_t i = 0; merge->range.follow && i < merge->n_parts; i++)
		if (merge->parts[i]->existed)
			follow_part(merge, merge->parts[i]);
}

static int64_t next_usec(const struct part *part)
{
	return log_source_peek(part->source)->usec;
}

static bool precedes(const struct part *a, const struct part *b)
{
	if (next_usec(a) != next_usec(b))
		return next_usec(a) < next_usec(b);
	return a->log->epoch < b->log->epoch;
}

/* A saved log is opened only when its first line is due, so few are open at a time. */
static bool open_next(struct log_merge *merge, const struct part *first)
{
	struct part *part = merge->next < merge->n_parts ? merge->parts[merge->next] : NULL;

	if (!part || (first && part->log->first_usec > next_usec(first)))
		return false;
	merge->next++;
	if (merge->range.follow && part->existed)
		part->range.until_usec = MIN2(part->range.until_usec, merge->opened_usec);
	if (part->range.tail != 0 && part->log->first_usec <= part->range.until_usec)
		open_part(merge, part);
	return true;
}

/* The backlog needs the next line of every part. Later lines are sent as they arrive. */
static enum log_step merge_lines(struct log_merge *merge)
{
	struct part *part = NULL, *first = NULL;

	TAILQ_FOREACH (part, &merge->open, link) {
		enum log_step step = LOG_STEP_WAIT;

		if (log_source_peek(part->source)) {
			if (!first || precedes(part, first))
				first = part;
			continue;
		}
		step = log_source_step(part->source);
		if (step == LOG_STEP_END) {
			close_part(merge, part);
			return LOG_STEP_MORE;
		}
		if (step == LOG_STEP_MORE || merge->phase == MERGE_BACKLOG)
			return step;
	}
	if (open_next(merge, first))
		return LOG_STEP_MORE;
	if (first) {
		if (merge->phase == MERGE_CAUGHT_UP)
			add_damage(merge, first);
		if (merge->range.follow)
			add_line_once(merge, first);
		else
			add_line(merge, first->log, log_source_peek(first->source));
		log_source_pop(first->source);
		first->lines--;
		return LOG_STEP_MORE;
	}
	if (merge->phase == MERGE_BACKLOG)
		end_backlog(merge);
	return merge->range.follow ? LOG_STEP_WAIT : LOG_STEP_END;
}

enum log_step log_merge_step(struct log_merge *merge)
{
	if (merge->phase == MERGE_BEGIN)
		enter(merge, MERGE_PREPARE, newest_first);
	return merge->phase == MERGE_PREPARE ? prepare(merge) : merge_lines(merge);
}

bool log_merge_has_caught_up(const struct log_merge *merge)
{
	return merge->phase == MERGE_CAUGHT_UP;
}

void log_merge_describe(const struct log_merge *merge)
{
	merge->page->instances = merge->instances;
	merge->page->caught_up = log_merge_has_caught_up(merge);
	free(merge->page->opened);
	merge->page->opened = agent_logs_time((uint64_t)merge->opened_usec);
}
