/* Displays a deploy's progress as a redrawn block on a terminal, or as one line per event. */
#include "lib/model/problem/quote.h"
#include "ployzctl/client/deploy/brief.h"

#define USUAL_COLUMNS 80
#define THROTTLE_MIN_USEC (5 * 1000000ull)
#define THROTTLE_MAX_USEC (60 * 1000000ull)
#define BLOCK_MAX 24 /* maximum height of the block; fits a standard terminal */
#define TAIL_MAX 10

struct live_slot {
	char *key;  /* the instance id, or else "service/slot" */
	char *name; /* "service/slot" */
	char *machine;
	int state; /* enum progress_state */
	char *message;
	uint64_t since_usec; /* CLOCK_BOOTTIME of the last state change */
};

struct live {
	FILE *to;
	bool animated;
	bool brief, is_step, omits;
	char *const *absent;
	char **tail;	   /* with `brief`: the last lines of containers' output */
	bool plan;	   /* print the plan when it arrives */
	const char *label; /* may be NULL */
	struct live_slot *slots;
	size_t n_slots;
	struct pairs reasons; /* maps each unprinted failure reason to its output line */
	char *pull;	      /* the last progress line of an image, a volume or a step */
	struct map paces;     /* maps an activity to its struct live_throttle */
	unsigned drawn;	      /* number of block lines currently on the terminal */
	uint64_t begun_usec;  /* start of the deploy in local CLOCK_BOOTTIME; 0: unknown */
};

struct live *live_new(FILE *to, bool animated, bool plan)
{
	struct live *live = xcalloc(1, sizeof(*live));

	live->to = to;
	live->animated = animated;
	live->plan = plan;
	return live;
}

void live_label(struct live *live, const char *label, bool omits)
{
	live->label = label;
	live->omits = omits;
}

void live_abridge(struct live *live, char *const *absent, bool is_step, bool is_asked)
{
	live->absent = absent;
	live->is_step = is_step;
	live->brief = live->animated || is_asked;
}

static const char *live_state(enum progress_state state)
{
	if (state == PROGRESS_PULLING)
		return instance_state_label(INSTANCE_PULLING);
	return state == PROGRESS_NO_STATE ? "?" : progress_state_names[state];
}

static char *pull_line(const struct progress *p)
{
	_cleanup_free_ char *done = size_human((uint64_t)p->done_bytes),
			    *total = size_human((uint64_t)p->total_bytes);

	if (p->total_bytes <= 0)
		return xasprintf("%s: %s", p->machine ? p->machine : "?",
				 p->message ? p->message : "fetching an image");
	return xasprintf("%s: %s (%s of %s)", p->machine ? p->machine : "?",
			 p->message ? p->message : "fetching an image", done, total);
}

/* The total counts whole files, so it predicts the time only if the target has no parts of them.
 * The bytes sent include the names of the files, and can exceed the total. */
static char *copy_line(const struct progress *p)
{
	int64_t left = MAX2(p->total_bytes - p->done_bytes, (int64_t)0);
	_cleanup_free_ char *done = size_human((uint64_t)p->done_bytes);
	_cleanup_free_ char *total = size_human((uint64_t)p->total_bytes);
	_cleanup_free_ char *rate = size_human((uint64_t)p->rate);
	_cleanup_free_ char *time =
		p->rate ? duration_human((uint64_t)((double)left / (double)p->rate * 1e6)) : NULL;
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "volume %s to %s, pass %lld%s: ", p->volume ? p->volume : "?",
		      p->machine ? p->machine : "?", (long long)p->pass,
		      p->message ? " (final)" : "");
	if (p->state == PROGRESS_READY && !p->rate)
		strbuf_printf(&text, "sent %s", done);
	else if (p->state == PROGRESS_READY)
		strbuf_printf(&text, "sent %s at %s/s", done, rate);
	else if (p->pass > 1 &&
		 p->total_bytes) /* only changed blocks are sent; their number is unknown */
		strbuf_printf(&text, "%s at %s/s, from %s of changed files", done, rate, total);
	else if (time && (p->has_basis || !left))
		strbuf_printf(&text, "%s at %s/s", done, rate);
	else if (time)
		strbuf_printf(&text, "%s of %s at %s/s, %s left", done, total, rate, time);
	else
		strbuf_puts(&text, "listing the files");
	return strbuf_steal(&text);
}

char *live_line(const struct progress *p)
{
	const char *more = p->message && *p->message ? p->message : NULL;
	_cleanup_free_ char *line = NULL;

	switch ((enum progress_kind)p->kind) {
	case PROGRESS_PHASE:
		line = xasprintf("%s%s%s", deploy_phase_names[p->phase], more ? ": " : "",
				 more ? more : "");
		break;
	case PROGRESS_SLOT:
		line = xasprintf("%s/%lld %s on %s%s%s", p->service ? p->service : "?",
				 (long long)p->slot, live_state(p->state),
				 p->machine ? p->machine : "?", more ? ": " : "", more ? more : "");
		break;
	case PROGRESS_PULL:
		/* Do not report an image that is already present. */
		line = p->message || p->total_bytes > 0 ? pull_line(p) : NULL;
		break;
	case PROGRESS_COPY:
		/* The events of agentd have no pass, and are meant for leased. */
		line = p->pass ? copy_line(p) : NULL;
		break;
	case PROGRESS_NOTE:
		line = xstrdup(more);
		break;
	case PROGRESS_LINE:
		line = xasprintf("%s | %s", p->service ? p->service : "?",
				 p->message ? p->message : "");
		break;
	case PROGRESS_PLAN:
	case PROGRESS_END:
		break;
	}
	return line ? terminal_text(line) : NULL;
}

/* --- the block */

static void erase(struct live *live)
{
	if (live->drawn)
		terminal_control(live->to, "\x1b[%uA\x1b[J", live->drawn);
	live->drawn = 0;
}

/* Draws one line of the block. The line is truncated to the terminal width, because
 * erase() would miscount a line that wraps. */
static void draw_line(struct live *live, const char *text)
{
	size_t columns = fit_terminal(terminal_descriptor(live->to));
	_cleanup_free_ char *safe = terminal_escape(text);
	size_t bytes = fit_prefix(safe, (columns ? columns : USUAL_COLUMNS) - 1);

	terminal_control(live->to, "%.*s\n", (int)bytes, safe);
	live->drawn++;
}

static void draw(struct live *live)
{
	uint64_t now = boot_now_usec();

	for (char **line = live->tail; line && *line; line++)
		draw_line(live, *line);
	for (size_t i = 0; i < live->n_slots && live->drawn < BLOCK_MAX; i++) {
		const struct live_slot *slot = &live->slots[i];
		_cleanup_free_ char *age = duration_human(now - slot->since_usec);
		_cleanup_free_ char *line = xasprintf("  %-20s %-10s %-12s %8s  %s", slot->name,
						      live_state(slot->state), slot->machine, age,
						      slot->message ? slot->message : "");

		draw_line(live, line);
	}
	if (live->pull && live->drawn < BLOCK_MAX) {
		_cleanup_free_ char *line = xasprintf("  %s", live->pull);

		draw_line(live, line);
	}
	fflush(live->to);
}

void live_tick(struct live *live)
{
	if (!live->animated || !(live->n_slots || live->pull || live->tail))
		return;
	erase(live);
	draw(live);
}

/* `line` is a result of terminal_text(). The lines in `more`, which may be NULL, have no label. */
static void print_above(struct live *live, const char *line, char *const *more)
{
	if (live->animated)
		erase(live);
	terminal_verbatim(live->to, "%s%s%s", live->label ? live->label : "",
			  live->label ? ": " : "", line);
	for (; more && *more; more++)
		terminal_line(live->to, "%s", *more);
	if (live->animated)
		draw(live);
	fflush(live->to);
}

void live_print(struct live *live, const char *format, ...)
{
	_cleanup_free_ char *text = NULL, *safe = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	safe = terminal_text(text);
	print_above(live, safe, NULL);
}

/* --- events */

static struct live_slot *slot_of(struct live *live, const struct progress *p)
{
	_cleanup_free_ char *name =
		xasprintf("%s/%lld", p->service ? p->service : "?", (long long)p->slot);
	const char *key = p->instance ? p->instance : name;
	struct live_slot *slot;

	for (size_t i = 0; i < live->n_slots; i++)
		if (streq(live->slots[i].key, key))
			return &live->slots[i];
	slot = array_add(live->slots, live->n_slots);
	slot->key = xstrdup(key);
	slot->name = terminal_text(name);
	return slot;
}

/* Both agentd and leased report the state of a slot, so a repeated state is not shown. Each restart
 * of a candidate has its own message. A row takes its machine from each event, because an older
 * leased reports the stop of the old instance, on the old machine, under the id of the new one. */
static bool slot_changed(struct live *live, const struct progress *p)
{
	struct live_slot *slot = slot_of(live, p);

	free(slot->machine);
	slot->machine = terminal_text(p->machine);
	if (slot->state == p->state &&
	    !(p->state == PROGRESS_STARTING && p->message && !streq(p->message, slot->message)))
		return false;
	free(slot->message);
	slot->state = p->state;
	slot->message = p->message ? terminal_text(p->message) : NULL;
	slot->since_usec = boot_now_usec();
	return true;
}

bool live_throttle_due(struct live_throttle *throttle, uint64_t now_usec)
{
	if (now_usec < throttle->next_usec)
		return false;
	throttle->interval_usec =
		throttle->interval_usec ? 2 * throttle->interval_usec : THROTTLE_MIN_USEC;
	if (throttle->interval_usec > THROTTLE_MAX_USEC)
		throttle->interval_usec = THROTTLE_MAX_USEC;
	throttle->next_usec = now_usec + throttle->interval_usec;
	return true;
}

/* The events of concurrent activities alternate, so each activity has its own throttle. */
static bool is_due(struct live *live, const struct progress *p)
{
	_cleanup_free_ char *key =
		xasprintf("%d %d %s %s %s", p->kind, p->state, p->machine ? p->machine : "",
			  p->volume ? p->volume : "", p->message ? p->message : "");
	struct live_throttle *throttle = map_get(&live->paces, key);

	if (!throttle) {
		throttle = xcalloc(1, sizeof(*throttle));
		map_put(&live->paces, key, throttle);
	}
	return live_throttle_due(throttle, boot_now_usec());
}

static bool pull_changed(struct live *live, const struct progress *p)
{
	if (!live->animated)
		return p->state == PROGRESS_READY || is_due(live, p);
	free(live->pull);
	live->pull = live_line(p);
	live_tick(live);
	return false;
}

/* On a terminal, a running pass is shown in the block. */
static bool copy_changed(struct live *live, const struct progress *p)
{
	if (!p->pass)
		return false;
	if (live->animated) {
		free(live->pull);
		live->pull = p->state == PROGRESS_READY ? NULL : live_line(p);
		live_tick(live);
	}
	if (p->state == PROGRESS_READY)
		return true;
	return !live->animated && p->rate && is_due(live, p);
}

static void show_plan(struct live *live, const struct plan *plan)
{
	_cleanup_(strv_freep) char **lines = tree_plan(plan, NULL);
	_cleanup_free_ char *heading = terminal_text(lines[0]);

	print_above(live, heading, lines + 1);
}

static bool is_output(const struct progress *p)
{
	return p->kind == PROGRESS_LINE || p->heading;
}

/* Whether the note is about an absent machine that the plan has already named. */
static bool repeats_absence(const struct live *live, const struct progress *p)
{
	return p->absent && strv_contains(live->absent, p->absent);
}

static void add_to_tail(struct live *live, const char *line)
{
	char **tail = strv_copy(strv_count(live->tail) < TAIL_MAX ? live->tail : live->tail + 1);

	strv_push(&tail, xasprintf("  %s", line));
	strv_free(live->tail);
	live->tail = tail;
	live_tick(live);
}

static void show(struct live *live, const struct progress *p)
{
	_cleanup_free_ char *line = live_line(p);

	/* Only leased reports the elapsed time. Derive the start time from that value, so that
	 * events from agentd can be timed too. */
	if (p->elapsed_ms > 0)
		live->begun_usec = boot_now_usec() - (uint64_t)p->elapsed_ms * 1000;
	if (p->kind == PROGRESS_PLAN && p->plan && live->plan)
		show_plan(live, p->plan);
	if (p->kind == PROGRESS_SLOT && (!slot_changed(live, p) || live->animated || live->brief)) {
		live_tick(live);
		return;
	}
	if (p->kind == PROGRESS_PULL && (!pull_changed(live, p) || live->brief))
		return;
	if (p->kind == PROGRESS_COPY && (!copy_changed(live, p) || live->brief))
		return;
	if (p->kind == PROGRESS_NOTE && !is_due(live, p))
		return;
	if (p->kind == PROGRESS_PHASE && !deploy_phase_is_end((enum deploy_phase)p->phase))
		free(steal(live->pull));
	if (!line || repeats_absence(live, p) || (live->brief && p->kind == PROGRESS_PHASE))
		return;
	if (live->omits && p->kind != PROGRESS_NOTE && !is_output(p)) {
		terminal_status_set("namespace %s: %s", live->label, line);
		return;
	}
	if (live->brief && is_output(p)) {
		add_to_tail(live, line);
		return;
	}
	if (live->brief && live->is_step && !p->warns) {
		free(live->pull);
		live->pull = steal(line);
		live_tick(live);
		return;
	}
	/* After `deploy attach`, the elapsed time is unknown until leased reports it. */
	if (!live->begun_usec && live->plan) {
		live_print(live, "           %s", line);
		return;
	}
	if (!live->begun_usec)
		live->begun_usec = boot_now_usec();
	live_print(live, "%7.1f s  %s", (double)(boot_now_usec() - live->begun_usec) / 1000000,
		   line);
}

/* --- failure reasons, each printed once: in the outcome or just before it */

static bool is_failure(const struct progress *p)
{
	return (p->kind == PROGRESS_SLOT || p->kind == PROGRESS_PULL) &&
	       p->state == PROGRESS_FAILED;
}

void live_progress(struct live *live, const struct progress *p)
{
	struct progress shown = *p;

	if (p->message && is_failure(p) && !pairs_get(&live->reasons, p->message)) {
		_cleanup_free_ char *line = live_line(p);

		pairs_add(&live->reasons, p->message, line);
	}
	/* Later events of a failed instance repeat the failure reason; omit it from those
	 * events. */
	if (p->kind != PROGRESS_LINE && pairs_get(&live->reasons, p->message))
		shown.message = NULL;
	show(live, &shown);
}

void live_collapse(struct live *live, const struct deploy *record)
{
	struct quote_reference quote;

	if (!live->brief)
		return;
	erase(live);
	if (record->phase != DEPLOY_FAILED ||
	    (record->failure && quote_reference_find(record->failure->message ?: "", &quote)))
		return;
	for (char **line = live->tail; line && *line; line++)
		terminal_verbatim(live->to, "%s", *line);
}

void live_end(struct live *live, const char *outcome)
{
	live->animated = false; /* keep the block on screen; later output follows it */
	for (size_t i = 0; i < live->reasons.count; i++)
		if (!outcome || !strstr(outcome, live->reasons.items[i].key))
			live_print(live, "           %s", live->reasons.items[i].value);
	pairs_free(&live->reasons);
}

void live_free(struct live *live)
{
	if (!live)
		return;
	for (size_t i = 0; i < live->n_slots; i++) {
		free(live->slots[i].key);
		free(live->slots[i].name);
		free(live->slots[i].machine);
		free(live->slots[i].message);
	}
	free(live->slots);
	strv_free(live->tail);
	map_clear(&live->paces, free);
	pairs_free(&live->reasons);
	free(live->pull);
	free(live);
}
