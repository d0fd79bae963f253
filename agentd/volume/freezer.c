/* Freezer: pauses the containers that write to a volume, and resumes them whatever happens. A
 * container is listed in a file before it is paused, so that the next agentd resumes it too. The
 * engine cannot pause a container that waits for its restart, so that one is stopped and started.
 */
#include "agentd/agentd.h"
#include "agentd/volume/volume.h"

#define FILE_NAME "frozen"
#define STOPPED_MARK "+" /* precedes an id in the file */
#define PAUSE_ATTEMPTS 5
#define FILE_MAX_BYTES (1024 * 1024)
#define EXEC_POLL_USEC 20000ull
#define EXEC_GRACE_USEC 500000ull /* for the start of a command that has been created */
#define RETRY_USEC 1000000ull
/* The engine may execute a request of the previous agentd after those of this one. */
#define LATE_USEC (5 * 1000000ull)

struct paused {
	struct freezer *freezer;
	char *id;
	size_t users; /* freezes that need the pause */
	bool done;    /* the engine has confirmed the pause */
	bool asked;   /* for the pause */
	bool held;    /* it was running, and is expected to be paused */
	bool stopped; /* it is stopped instead */
	unsigned refusals;
	char **execs; /* ids of its commands */
	size_t next_exec;
	uint64_t since;
	char *error; /* why the last request has failed, or NULL */
	uint64_t keep_until;
	struct engine_request *request;
	struct timer *retry;
};
struct freeze {
	LIST_ENTRY(freeze) entry;
	struct freezer *freezer;
	char *volume;
	char **containers;
	bool ended;
	bool lapsed;
	char *disturbance; /* why it has lapsed early, or NULL */
	struct timer *limit;
	uint64_t watch_usec;		 /* 0: only `limit` holds */
	uint64_t begun_usec, ended_usec; /* 0: not yet */
};
struct freezer {
	struct agentd *agentd;
	char *path;
	struct map paused;   /* container id → struct paused */
	struct map starting; /* container id → size_t, the calls of freezer_defer() */
	LIST_HEAD(, freeze) freezes;
	struct deferred *changed;
	freezer_start_fn start;
};

static int save(const struct freezer *freezer)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	for (struct map_item *i = NULL; (i = map_next(&freezer->paused, i));)
		strbuf_printf(&text, "%s%s\n",
			      ((const struct paused *)i->value)->stopped ? STOPPED_MARK : "",
			      i->key);
	if (text.size)
		return file_write_atomic(freezer->path, text.text, text.size, 0600);
	return unlink(freezer->path) < 0 && errno != ENOENT ? -errno : 0;
}

/* --- one container */

static void paused_free(void *p)
{
	struct paused *paused = p;

	engine_cancel(paused->request);
	timer_free(paused->retry);
	strv_free(paused->execs);
	free(paused->error);
	free(paused->id);
	free(paused);
}

static void advance(void *userdata);

static void ask(struct paused *paused, const char *method, const char *verb, engine_fn fn)
{
	_cleanup_free_ char *path = xasprintf("/containers/%s/%s", paused->id, verb);

	engine_ask(paused->freezer->agentd->engine, method, path, NULL, ENGINE_USEC, fn, paused,
		   &paused->request);
}

static void take_answer(struct paused *paused, const char *error)
{
	paused->request = NULL;
	free(paused->error);
	paused->error = xstrdup(error);
	deferred_schedule(paused->freezer->changed);
}

static void on_paused(const struct engine_answer *answer, void *userdata);

static void on_refusal_explained(const struct engine_answer *answer, void *userdata)
{
	struct paused *paused = userdata;
	_cleanup_(container_clear) struct container_seen seen = { 0 };

	container_read(answer->json, "", &seen);
	paused->stopped = engine_ok(answer) && seen.restarting;
	if (paused->stopped && save(paused->freezer) == 0) {
		ask(paused, "POST", "stop?t=1", on_paused);
		return;
	}
	paused->done =
		answer->status == 404 || (engine_ok(answer) && !seen.running && !seen.restarting);
	/* It may have been restarted since the refusal. */
	if (paused->done || paused->refusals < PAUSE_ATTEMPTS)
		free(steal(paused->error));
	paused->request = NULL;
	deferred_schedule(paused->freezer->changed);
	advance(paused);
}

static void on_paused(const struct engine_answer *answer, void *userdata)
{
	struct paused *paused = userdata;

	paused->done = engine_ok(answer) || answer->status == 304;
	paused->held = paused->done && !paused->stopped;
	take_answer(paused, paused->done ? NULL : answer->message);
	if (answer->error < 0)
		paused->keep_until = boot_now_usec() + LATE_USEC;
	if (paused->done || answer->error < 0 || paused->stopped) {
		advance(paused);
		return;
	}
	paused->refusals++;
	ask(paused, "GET", "json", on_refusal_explained);
}

/* --- before the pause: if Docker freezes a container while it starts a command in it, it never
 * answers for that container again, not even to resume it */

static void begin_freezes(const struct paused *paused)
{
	struct freeze *freeze;

	LIST_FOREACH (freeze, &paused->freezer->freezes, entry) {
		if (freeze->begun_usec || freeze->ended ||
		    !strv_contains(freeze->containers, paused->id))
			continue;
		freeze->begun_usec = boot_now_usec();
		if (freeze->watch_usec)
			timer_arm_within(freeze->limit, freeze->watch_usec);
	}
}

static void check_exec(struct paused *paused);

static void on_exec(const struct engine_answer *answer, void *userdata)
{
	struct paused *paused = userdata;
	bool starting = engine_ok(answer) &&
			!json_integer_value(json_object_get(answer->json, "Pid")) &&
			(json_is_true(json_object_get(answer->json, "Running")) ||
			 boot_now_usec() - paused->since < EXEC_GRACE_USEC);

	paused->request = NULL;
	paused->next_exec++;
	if (starting || answer->error < 0 || !paused->users)
		timer_arm(paused->retry, EXEC_POLL_USEC);
	else
		check_exec(paused);
}

static void check_exec(struct paused *paused)
{
	const char *id = paused->execs ? paused->execs[paused->next_exec] : NULL;
	_cleanup_free_ char *path = id ? xasprintf("/exec/%s/json", id) : NULL;

	if (path) {
		engine_ask(paused->freezer->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_exec,
			   paused, &paused->request);
		return;
	}
	paused->asked = true;
	begin_freezes(paused);
	ask(paused, "POST", "pause", on_paused);
}

static void on_execs(const struct engine_answer *answer, void *userdata)
{
	struct paused *paused = userdata;
	const json_t *id = NULL;
	size_t i = 0;

	paused->request = NULL;
	strv_free(steal(paused->execs));
	paused->next_exec = 0;
	json_array_foreach (json_object_get(answer->json, "ExecIDs"), i, id)
		if (json_is_string(id) && !paused->freezer->agentd->engine->podman)
			strv_push(&paused->execs, xstrdup(json_string_value(id)));
	if (answer->error < 0)
		take_answer(paused, answer->message);
	if (answer->error < 0 || !paused->users)
		advance(paused);
	else
		check_exec(paused);
}

/* --- resuming */

static void resumed(struct paused *paused)
{
	struct freezer *freezer = paused->freezer;
	int r;

	take_answer(paused, NULL);
	paused->held = paused->asked = false;
	if (paused->users) {
		advance(paused);
	} else if (boot_now_usec() < paused->keep_until) {
		timer_arm(paused->retry, RETRY_USEC);
	} else {
		paused_free(map_remove(&freezer->paused, paused->id));
		r = save(freezer);
		if (r < 0)
			log_errno(LOG_WARNING, r, "cannot write %s", freezer->path);
	}
}

static void disturb(struct freeze *freeze, const char *container);

/* The event about the restart may arrive after the end of the freeze. */
static void disturb_users(const struct paused *paused)
{
	struct freeze *freeze;

	LIST_FOREACH (freeze, &paused->freezer->freezes, entry)
		if (strv_contains(freeze->containers, paused->id))
			disturb(freeze, paused->id);
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct paused *paused = userdata;
	_cleanup_(container_clear) struct container_seen seen = { 0 };

	paused->request = NULL;
	container_read(answer->json, "", &seen);
	if (paused->held && !seen.paused && (seen.running || seen.restarting))
		disturb_users(paused);
	if (answer->status == 404 || (engine_ok(answer) && !seen.paused))
		resumed(paused);
	else
		timer_arm(paused->retry, RETRY_USEC);
}

/* The engines also refuse the request for a container that is not paused. */
static void on_resumed(const struct engine_answer *answer, void *userdata)
{
	struct paused *paused = userdata;

	if (engine_ok(answer)) {
		resumed(paused);
		return;
	}
	take_answer(paused, answer->message);
	ask(paused, "GET", "json", on_inspected);
}

static void on_started(const struct engine_answer *answer, void *userdata)
{
	struct paused *paused = userdata;

	take_answer(paused, answer->error < 0 ? answer->message : NULL);
	paused->stopped = answer->error < 0;
	if (paused->stopped)
		timer_arm(paused->retry, RETRY_USEC);
	else
		resumed(paused);
}

static void advance(void *userdata)
{
	struct paused *paused = userdata;

	if (paused->request)
		return;
	if (!paused->users && paused->stopped &&
	    paused->freezer->start(paused->freezer->agentd, paused->id)) {
		paused->done = paused->stopped = false;
		resumed(paused);
	} else if (!paused->users) {
		paused->done = false;
		ask(paused, "POST", paused->stopped ? "start" : "unpause",
		    paused->stopped ? on_started : on_resumed);
	} else if (!paused->done && !paused->error &&
		   !map_get(&paused->freezer->starting, paused->id)) {
		ask(paused, "GET", "json", on_execs);
	}
}

static struct paused *paused_of(struct freezer *freezer, const char *id)
{
	struct paused *paused = map_get(&freezer->paused, id);

	if (paused)
		return paused;
	paused = xcalloc(1, sizeof(*paused));
	paused->freezer = freezer;
	paused->id = xstrdup(id);
	paused->since = boot_now_usec();
	paused->retry = timer_new(freezer->agentd->daemon->loop, advance, paused);
	map_put(&freezer->paused, id, paused);
	return paused;
}

/* --- one freeze */

void freeze_end(struct freeze *freeze)
{
	if (freeze->ended)
		return;
	freeze->ended = true;
	freeze->ended_usec = boot_now_usec();
	timer_disarm(freeze->limit);
	for (char **id = freeze->containers; id && *id; id++) {
		struct paused *paused = map_get(&freeze->freezer->paused, *id);

		paused->users--;
		timer_arm(paused->retry, 0);
	}
	deferred_schedule(freeze->freezer->changed);
}

static void lapse(void *userdata)
{
	struct freeze *freeze = userdata;

	freeze->lapsed |= !freeze->ended;
	freeze_end(freeze);
}

/* `container` is NULL if it is not known. */
static void disturb(struct freeze *freeze, const char *container)
{
	if (freeze->lapsed)
		return;
	freeze->disturbance =
		container ? xasprintf("container %.12s was started or resumed during the freeze",
				      container)
			  : xstrdup("the engine's events were interrupted during the freeze");
	freeze->lapsed = true;
	freeze_end(freeze);
}

void freeze_watch(struct freeze *freeze, uint64_t usec)
{
	freeze->watch_usec = usec;
	for (char **id = freeze->containers; id && *id; id++)
		if (paused_of(freeze->freezer, *id)->asked)
			begin_freezes(paused_of(freeze->freezer, *id));
}

uint64_t freeze_duration_usec(const struct freeze *freeze)
{
	return freeze->begun_usec ? (freeze->ended_usec ?: boot_now_usec()) - freeze->begun_usec
				  : 0;
}

const char *freeze_disturbance(const struct freeze *freeze)
{
	return freeze->disturbance;
}

int freeze_new(struct freezer *freezer, const char *volume, char *const *containers,
	       uint64_t limit_usec, struct freeze **ret)
{
	struct freeze *freeze = xcalloc(1, sizeof(*freeze));
	int r;

	freeze->freezer = freezer;
	freeze->volume = xstrdup(volume);
	freeze->containers = strv_copy(containers);
	freeze->limit = timer_new(freezer->agentd->daemon->loop, lapse, freeze);
	timer_arm(freeze->limit, limit_usec);
	LIST_INSERT_HEAD(&freezer->freezes, freeze, entry);
	for (char *const *id = containers; id && *id; id++)
		paused_of(freezer, *id)->users++;
	r = save(freezer);
	if (r < 0) {
		freeze_free(freeze);
		return r;
	}
	for (char *const *id = containers; id && *id; id++)
		advance(paused_of(freezer, *id));
	deferred_schedule(freezer->changed);
	*ret = freeze;
	return 0;
}

void freeze_free(struct freeze *freeze)
{
	if (!freeze)
		return;
	freeze_end(freeze);
	LIST_REMOVE(freeze, entry);
	timer_free(freeze->limit);
	strv_free(freeze->containers);
	free(freeze->volume);
	free(freeze->disturbance);
	free(freeze);
}

enum freeze_state freeze_state(const struct freeze *freeze, const char **ret_error)
{
	bool waiting = false;

	if (freeze->lapsed)
		return FREEZE_LAPSED;
	for (char **id = freeze->containers; id && *id; id++) {
		const struct paused *paused = map_get(&freeze->freezer->paused, *id);

		if (!freeze->ended && paused->error && !paused->request) {
			*ret_error = paused->error;
			return FREEZE_FAILED;
		}
		waiting |= freeze->ended ? paused && !paused->users : !paused->done;
	}
	if (freeze->ended)
		return waiting ? FREEZE_RESUMING : FREEZE_RESUMED;
	return waiting ? FREEZE_PAUSING : FREEZE_HELD;
}

/* --- the freezer */

int freezer_new(struct agentd *agentd, loop_fn changed, freezer_start_fn start,
		struct freezer **ret)
{
	struct freezer *freezer = *ret = xcalloc(1, sizeof(*freezer));
	_cleanup_(strv_freep) char **ids = NULL;
	_cleanup_free_ char *text = NULL;
	int r;

	freezer->agentd = agentd;
	freezer->start = start;
	freezer->path = xasprintf("%s/" FILE_NAME, agentd->config->daemon.state);
	freezer->changed = deferred_new(agentd->daemon->loop, changed, agentd);
	r = file_read(freezer->path, FILE_MAX_BYTES, &text, NULL);
	if (r < 0)
		return r == -ENOENT ? 0 : log_errno(LOG_ERR, r, "cannot read %s", freezer->path);
	ids = strv_split(text, "\n");
	for (char **id = ids; id && *id; id++) {
		bool stopped = str_starts(*id, STOPPED_MARK);
		struct paused *paused = paused_of(freezer, *id + stopped);

		log_notice("resuming container %.12s, which may still be frozen", paused->id);
		paused->stopped = stopped;
		paused->keep_until = boot_now_usec() + LATE_USEC;
		timer_arm(paused->retry, 0);
	}
	return 0;
}

void freezer_free(struct freezer *freezer)
{
	if (!freezer)
		return;
	map_clear(&freezer->paused, paused_free);
	map_clear(&freezer->starting, free);
	deferred_free(freezer->changed);
	free(freezer->path);
	free(freezer);
}

bool freezer_knows(const struct freezer *freezer, const char *container)
{
	return map_get(&freezer->paused, container);
}

void freezer_defer(struct freezer *freezer, const char *container)
{
	size_t *count = map_get(&freezer->starting, container);

	if (!count) {
		count = xcalloc(1, sizeof(*count));
		map_put(&freezer->starting, container, count);
	}
	++*count;
}

void freezer_proceed(struct freezer *freezer, const char *container)
{
	const struct paused *paused = map_get(&freezer->paused, container);
	size_t *count = map_get(&freezer->starting, container);

	if (--*count)
		return;
	free(map_remove(&freezer->starting, container));
	if (paused)
		timer_arm(paused->retry, 0);
}

bool freezer_holds(const struct freezer *freezer, char *const *volumes)
{
	const struct freeze *freeze;

	LIST_FOREACH (freeze, &freezer->freezes, entry)
		if (!freeze->ended && strv_contains(volumes, freeze->volume))
			return true;
	return false;
}

bool freezer_concerns(const struct freezer *freezer, const char *volume,
		      const struct writer *writer)
{
	_cleanup_(volume_copy_freep) struct volume_copy *copy = codec_new(&volume_copy_schema);

	return writer && container_volume_parse(freezer->agentd->migrated, volume, copy) &&
	       streq(copy->ns, writer->ns) && strv_contains(writer->volumes, copy->volume);
}

void freezer_started(struct freezer *freezer, const char *container, const struct writer *writer)
{
	const struct paused *paused = map_get(&freezer->paused, container);
	struct freeze *freeze;

	LIST_FOREACH (freeze, &freezer->freezes, entry) {
		if (freeze->ended)
			continue;
		if (strv_contains(freeze->containers, container)
			    ? paused->done
			    : freezer_concerns(freezer, freeze->volume, writer))
			disturb(freeze, container);
	}
}

void freezer_engine_lost(struct freezer *freezer)
{
	struct freeze *freeze;

	LIST_FOREACH (freeze, &freezer->freezes, entry)
		if (!freeze->ended)
			disturb(freeze, NULL);
}

bool freezer_release(struct freezer *freezer)
{
	struct freeze *freeze;

	LIST_FOREACH (freeze, &freezer->freezes, entry)
		lapse(freeze);
	return !freezer->paused.count;
}

void freezer_check(const struct freezer *freezer, struct problem_list *list)
{
	for (struct map_item *i = NULL; (i = map_next(&freezer->paused, i));) {
		const struct paused *paused = i->value;

		if (!paused->users && paused->error && timer_is_armed(paused->retry))
			problem_raise(list, PROBLEM_CONTAINER_FROZEN, OBJECT_OF(paused->id),
				      next_local("run `docker unpause %.12s`", paused->id),
				      "cannot resume the frozen container %.12s: %s", paused->id,
				      paused->error);
	}
}
