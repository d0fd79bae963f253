/* Log seek (pure): finds the lines that follow a damaged one in Docker's log.
 *
 * Docker ends a file at a line that it cannot decode, usually without an error. `tail` counts line
 * ends from the back, so it can begin behind that line. After each answer, probes with a growing
 * `tail` therefore look for lines in the times for which the answer had none. If there are some,
 * a binary search finds the first. The log may grow meanwhile. */
#include "agentd/output/kept.h"

#define PAUSE_MIN_USEC 1000000 /* a shorter pause is not searched */
#define EMPTY_RETRIES 2	       /* for damaged lines in a row */
#define PROBES_MAX 200	       /* of one search */
#define TAIL_MAX (1 << 30)
#define DOCKER_ERROR "Error grabbing logs: "

void log_seek_begin(struct log_seek *seek, const struct log_range *range, bool podman,
		    int64_t now_usec)
{
	*seek = (struct log_seek){ .state = podman || !range->tail ? SEEK_OFF : SEEK_READ,
				   .wanted = *range,
				   .request = *range,
				   .asked_usec = now_usec,
				   .last_usec = MAX2(range->since_usec - 1, 0) };
	/* Only a later line shows that the answer has reached this time. */
	if (seek->state == SEEK_READ)
		seek->request.until_usec = INT64_MAX;
}

/* --- lines */

/* After damage in the older file, Docker continues with the newer one, which looks like a pause. */
static void note_pause(struct log_seek *seek, int64_t usec, int64_t records)
{
	struct log_search *pause = &seek->pause;
	const bool has_start =
		seek->has_lines || (seek->wanted.since_usec && seek->wanted.tail < 0);

	if (has_start &&
	    usec - seek->last_usec > MAX2(pause->before_usec - pause->after_usec, PAUSE_MIN_USEC))
		*pause = (struct log_search){ .after_usec = seek->last_usec, .before_usec = usec };
	else if (usec > pause->after_usec && usec < pause->before_usec)
		pause->before_usec = usec;
	pause->tail += records;
}

/* A probe that begins too early is read on: it may be behind the damage, and then loses nothing. */
static void judge_probe(struct log_seek *seek, int64_t usec)
{
	struct log_search *search = &seek->search;
	const bool inside = usec < search->before_usec;

	if (usec <= search->after_usec) {
		seek->state = SEEK_EARLY;
		seek->enough = !search->found;
	} else if (seek->state == SEEK_EARLY && inside) {
		seek->state = SEEK_RESUME;
		search->blocked = false;
	} else {
		if (seek->state == SEEK_PROBE && (inside || !search->found))
			seek->state = SEEK_LATE;
		search->found |= inside;
		search->repeats += usec == search->before_usec;
		seek->enough = true;
	}
}

static bool take_resumed(struct log_seek *seek, int64_t usec, struct kept_log *log)
{
	struct log_search *search = &seek->search;

	seek->enough = usec >= search->before_usec;
	if (seek->enough)
		return false;
	if (search->blocked) {
		if (!log->torn_until_usec || search->after_usec < log->torn_from_usec)
			log->torn_from_usec = search->after_usec;
		log->torn_until_usec = MAX2(log->torn_until_usec, usec);
	}
	search->blocked = false;
	search->after_usec = MAX2(search->after_usec, usec);
	search->resumed = true;
	return true;
}

bool log_seek_take(struct log_seek *seek, const struct lines *lines, const char *text, size_t size,
		   struct kept_log *log)
{
	const int64_t usec = (int64_t)lines->written_usec;
	const int64_t records = (int64_t)(lines->stamps - seek->stamps);

	seek->stamps = lines->stamps;
	if (seek->state == SEEK_OFF)
		return true;
	if (seek->enough ||
	    (lines->broken && !records && memmem(text, size, DOCKER_ERROR, strlen(DOCKER_ERROR))))
		return false;
	if (seek->state == SEEK_PROBE || seek->state == SEEK_EARLY)
		judge_probe(seek, lines->stamps ? usec : 0);
	if (seek->state == SEEK_READ)
		note_pause(seek, usec, records);
	else if (seek->state != SEEK_RESUME || !take_resumed(seek, usec, log))
		return false;
	seek->has_lines = true;
	seek->last_usec = MAX2(seek->last_usec, usec);
	seek->enough = usec > seek->wanted.until_usec;
	return !seek->enough;
}

/* --- requests */

static bool ask(struct log_seek *seek, enum seek_state state, int64_t tail)
{
	seek->state = state;
	seek->request = (struct log_range){ .tail = tail, .until_usec = INT64_MAX };
	seek->enough = false;
	seek->stamps = 0;
	return true;
}

static bool begin_search(struct log_seek *seek, int64_t after_usec, int64_t before_usec,
			 int64_t tail)
{
	seek->search = (struct log_search){
		.after_usec = after_usec, .before_usec = before_usec, .tail = tail, .step = 1
	};
	return after_usec < MIN2(before_usec, seek->wanted.until_usec) &&
	       ask(seek, SEEK_PROBE, tail + 1);
}

/* The step also grows after a failed probe, because new lines move the damage away from the end. */
static bool continue_search(struct log_seek *seek)
{
	struct log_search *search = &seek->search;
	const int64_t tail = seek->request.tail;
	const int64_t limit =
		seek->has_lines || seek->wanted.tail < 0 ? TAIL_MAX : seek->wanted.tail;
	/* After `until`, the number of later lines is unknown, so a probe can pass all missed ones.
	 */
	const bool bisects = search->found || seek->last_usec > seek->wanted.until_usec;

	/* The search ends if the log begins with the line after the pause. */
	if (!search->found && !search->blocked && search->repeats > 1 + EMPTY_RETRIES)
		return false;
	if (seek->state == SEEK_PROBE &&
	    tail < MIN2(search->tail + search->step + EMPTY_RETRIES, limit))
		return ask(seek, SEEK_PROBE, tail + 1);
	if (seek->state == SEEK_LATE) {
		search->tail = tail;
		search->step *= search->halved ? 1 : 2;
	} else {
		search->step = bisects ? search->step / 2 : 0;
		search->blocked = true;
	}
	search->halved = seek->state != SEEK_LATE;
	if (search->step && search->tail < limit && ++search->probes < PROBES_MAX)
		return ask(seek, SEEK_PROBE, MIN2(search->tail + search->step, limit));
	return search->found && ask(seek, SEEK_RESUME, search->tail);
}

bool log_seek_next(struct log_seek *seek, int64_t now_usec)
{
	const struct log_search last = seek->search, pause = seek->pause;

	switch (seek->state) {
	case SEEK_OFF:
		return false;
	case SEEK_READ:
		if (!seek->wanted.follow &&
		    begin_search(seek, pause.after_usec, pause.before_usec, pause.tail))
			return true;
		break;
	case SEEK_RESUME:
		seek->polls = seek->wanted.follow;
		if (last.resumed && (!seek->enough || !seek->at_end) &&
		    begin_search(seek, last.after_usec, last.before_usec,
				 seek->at_end ? 0 : pause.tail))
			return true;
		break;
	case SEEK_IDLE:
		seek->at_end = !seek->polls;
		break;
	default:
		if (continue_search(seek))
			return true;
	}
	seek->state = SEEK_IDLE;
	if (seek->at_end)
		return false;
	seek->at_end = true;
	return begin_search(seek, seek->last_usec,
			    seek->wanted.follow ? now_usec : seek->asked_usec, 0);
}
