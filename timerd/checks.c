/* Decides when this machine runs the checks of the alerts, and keeps the memory of what was sent.
 *
 * The stored memory names the machine that runs the checks, and each of the others polls it.
 * Without the store, the first reachable machine runs them. Nothing here uses the wall clock. */
#include "timerd/timerd.h"

#define POLL_USEC (5 * SECOND_USEC) /* for each machine that would take over earlier */
#define POLL_MAX_USEC (60 * SECOND_USEC)
#define SILENT_USEC (60 * SECOND_USEC) /* exceeds the interval and the time limit of a check */
#define STORE_USEC (2 * SECOND_USEC)

/* One round reads the memory, may claim the checks, may run one, and may store the result. At any
 * time, one of `timer`, `request`, `cas` and `process` is pending. */
struct checks {
	struct timerd *timerd;
	const struct checks_ops *ops;
	char *subject, *path;
	struct observer *observer;
	struct timer *timer;
	struct bus_request *request;
	struct cas *cas;
	struct subprocess *process;
	struct alert_memory *memory;  /* the stored one, with this machine's later changes */
	struct alert_memory *written; /* by `cas` */
	uint64_t sequence;	      /* of the stored memory */
	bool has_store;		      /* in this round */
	bool claiming;		      /* `cas` takes over the checks */
	char *replaced; /* the unreachable machine from which this one has taken over, or NULL */
	char *error;	/* why the last check has failed, or NULL */
	char *logged;	/* the last such reason in the log */
	char *saved;	/* the essence of the file at `path` */
	/* CLOCK_BOOTTIME */
	uint64_t due_usec;     /* of this machine's next check */
	uint64_t checked_usec; /* when this machine saw the number of checks change */
	uint64_t claimed_usec; /* when it saw the machine change */
};

/* --- the local copy */

/* Returns what a restart must not lose, without the countdowns, which change with each check. */
static char *essence(const struct alert_memory *memory)
{
	struct strbuf out = STRBUF_INIT;

	for (size_t i = 0; i < memory->n_problems; i++) {
		const struct alert_problem *entry = &memory->problems[i];
		_cleanup_free_ char *owed = strv_join(entry->owed, ",");

		strbuf_printf(&out, "%s %s %d%d%d %s\n", entry->problem.kind ?: "",
			      entry->problem.object ?: "", entry->present, entry->open,
			      entry->unshared, owed ?: "");
	}
	for (size_t i = 0; i < memory->n_deliveries; i++)
		strbuf_printf(&out, "%s %lld\n", memory->deliveries[i].name,
			      (long long)memory->deliveries[i].version);
	return strbuf_steal(&out);
}

static void save(struct checks *checks)
{
	_cleanup_free_ char *now = essence(checks->memory), *text = NULL;
	int r = 0;

	if (streq(now, checks->saved))
		return;
	free(checks->saved);
	checks->saved = steal(now);
	text = codec_print(&alert_memory_schema, checks->memory);
	r = file_write_atomic(checks->path, text, strlen(text), 0600);
	if (r < 0)
		log_warning("cannot write %s: %s; a restart without a quorum may repeat alerts",
			    checks->path, strerror(-r));
}

static struct alert_memory *load(const char *path)
{
	_cleanup_free_ char *text = NULL;
	void *memory = NULL;
	size_t size = 0;
	int r = file_read(path, ALERT_MEMORY_MAX, &text, &size);

	if (r == 0)
		r = codec_parse(&alert_memory_schema, text, size, CODEC_LENIENT, &memory, NULL);
	if (r < 0 && r != -ENOENT)
		log_warning("cannot read %s: %s; alerts may be repeated", path, strerror(-r));
	return memory ?: codec_new(&alert_memory_schema);
}

/* Takes ownership of `memory`. */
static void adopt(struct checks *checks, struct alert_memory *memory)
{
	if (memory->checks != checks->memory->checks)
		checks->checked_usec = boot_now_usec();
	if (!streq(memory->machine, checks->memory->machine))
		checks->claimed_usec = boot_now_usec();
	alert_memory_free(checks->memory);
	checks->memory = memory;
	save(checks);
}

/* --- whose turn it is */

static bool is_reachable(const struct checks *checks, const char *machine)
{
	return observation_of(observer_observation(checks->observer), machine) !=
	       OBSERVED_UNREACHABLE;
}

/* Returns the number of reachable machines with a lower id that may run the checks. */
static size_t rank(const struct checks *checks)
{
	const struct timerd *timerd = checks->timerd;
	size_t count = 0;

	for (struct map_item *i = NULL; (i = map_next(&timerd->keyring.members, i));)
		count += strcmp(i->key, timerd->machine) < 0 && is_reachable(checks, i->key) &&
			 checks->ops->may_run(timerd->alerts, i->key);
	return count;
}

/* A URL may fail only for one machine, because of its network or its clock. The first two machines
 * then take turns, each between two checks of the other. A turn lasts until the machine has tried
 * the webhook, which may have to wait. */
static bool retries_urls(const struct checks *checks, uint64_t now)
{
	const struct alert_memory *memory = checks->memory;
	bool failing = false;

	for (size_t i = 0; i < memory->n_deliveries; i++)
		failing |= (memory->deliveries[i].webhook_error &&
			    !streq(memory->deliveries[i].failed_on, checks->timerd->machine)) ||
			   memory->deliveries[i].heartbeat_error;
	return failing && rank(checks) <= 1 && now - checks->claimed_usec > SILENT_USEC &&
	       now - checks->checked_usec < RETRY_USEC &&
	       (uint64_t)memory->check_ms * 1000 > POLL_USEC;
}

/* Two machines may both reach the store, but not each other. Each takes over from the other only
 * once. */
static bool takes_over(const struct checks *checks)
{
	const char *runner = checks->memory->machine;
	const uint64_t now = boot_now_usec();

	if (now - MAX2(checks->checked_usec, checks->claimed_usec) > SILENT_USEC ||
	    retries_urls(checks, now))
		return true;
	if (rank(checks))
		return false;
	return !runner || !checks->ops->may_run(checks->timerd->alerts, runner) ||
	       (!is_reachable(checks, runner) && !streq(runner, checks->replaced));
}

/* --- a round */

static void store(struct checks *checks, bool claiming);

static void wait_for_check(struct checks *checks)
{
	const uint64_t now = boot_now_usec();

	timer_arm(checks->timer, checks->due_usec > now ? checks->due_usec - now : 0);
}

static void stand_by(struct checks *checks)
{
	const size_t ahead = rank(checks);

	timer_arm(checks->timer, MIN2(MAX2(ahead, 1) * POLL_USEC, POLL_MAX_USEC));
}

static void on_checked(int status, const char *output, void *userdata)
{
	struct checks *checks = userdata;
	struct alert_memory *memory = NULL;

	free(steal(checks->error));
	memory = checks->ops->answer(checks->process, status, output, &checks->error);
	if (!memory && !streq(checks->error, checks->logged)) {
		log_warning("cannot run the checks of the alerts: %s; retrying", checks->error);
		free(checks->logged);
		checks->logged = xstrdup(checks->error);
	}
	subprocess_free(steal(checks->process));
	if (memory) {
		checks->due_usec = (uint64_t)(memory->boot_ms + memory->check_ms) * 1000;
		adopt(checks, memory);
	}
	if (memory && checks->has_store)
		store(checks, false);
	else
		wait_for_check(checks);
}

static void run_if_due(struct checks *checks)
{
	const uint64_t now = boot_now_usec();

	if (now < checks->due_usec) {
		wait_for_check(checks);
		return;
	}
	checks->due_usec = now + ALERT_CHECK_MS * 1000ULL;
	alert_memory_advance(checks->memory, now);
	checks->process = checks->ops->start_check(checks->timerd->alerts, checks->memory,
						   checks->error, on_checked, checks);
}

static void go_without_store(struct checks *checks)
{
	checks->has_store = false;
	if (rank(checks))
		stand_by(checks);
	else
		run_if_due(checks);
}

static void on_stored(enum cas_outcome outcome, _unused_ uint64_t sequence,
		      _unused_ const struct failure *failure, void *userdata)
{
	struct checks *checks = userdata;
	_cleanup_(alert_memory_freep) struct alert_memory *written = steal(checks->written);

	cas_free(steal(checks->cas));
	if (outcome == CAS_CONFLICT) {
		timer_arm(checks->timer, RETRY_USEC);
	} else if (outcome == CAS_DONE || outcome == CAS_SUPERSEDED) {
		if (checks->claiming) {
			log_info("running the checks of the alerts");
			free(checks->replaced);
			checks->replaced = xstrdup(checks->memory->machine);
		}
		adopt(checks, steal(written));
		if (streq(checks->memory->machine, checks->timerd->machine))
			wait_for_check(checks);
		else
			stand_by(checks);
	} else if (checks->claiming) {
		/* A store that answers but takes no entry must be reported too. */
		go_without_store(checks);
	} else {
		timer_arm(checks->timer, POLL_USEC);
	}
}

static void store(struct checks *checks, bool claiming)
{
	struct alert_memory *memory = codec_copy(&alert_memory_schema, checks->memory);
	_cleanup_free_ char *text = NULL;

	if (claiming) {
		free(memory->machine);
		memory->machine = xstrdup(checks->timerd->machine);
	}
	free(memory->nonce);
	memory->nonce = id_new();
	alert_memory_advance(memory, boot_now_usec());
	for (size_t i = 0; i < memory->n_problems; i++)
		memory->problems[i].unshared = false;
	text = codec_print(&alert_memory_schema, memory);
	checks->written = memory;
	checks->claiming = claiming;
	checks->cas = cas_append(checks->timerd->daemon->bus,
				 &(struct cas_options){
					 .stream = STREAM_STATUS,
					 .key = checks->subject,
					 .text = text,
					 .nonce = memory->nonce,
					 .expected = checks->sequence,
					 .deadline_usec = boot_now_usec() + STORE_USEC,
					 .eager = true,
				 },
				 on_stored, NULL, checks);
}

/* If the store has no usable memory, this machine's own replaces it. */
static void take_stored(struct checks *checks, const struct stream_entry *entry)
{
	_cleanup_(alert_memory_freep) struct alert_memory *stored = NULL;

	checks->sequence = entry ? entry->sequence : 0;
	if (!entry || codec_parse(&alert_memory_schema, entry->data, entry->size, CODEC_LENIENT,
				  (void **)&stored, NULL) < 0) {
		free(steal(checks->memory->machine));
		return;
	}
	if (streq(stored->nonce, checks->memory->nonce))
		return;
	alert_memory_advance(checks->memory, boot_now_usec());
	stored->boot_ms = checks->memory->boot_ms;
	alert_memory_merge(stored, checks->memory);
	adopt(checks, steal(stored));
}

static void on_read(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct checks *checks = userdata;

	checks->request = NULL;
	if (failure) {
		go_without_store(checks);
		return;
	}
	checks->has_store = true;
	take_stored(checks, entry);
	if (checks->replaced && is_reachable(checks, checks->replaced))
		free(steal(checks->replaced));
	if (streq(checks->memory->machine, checks->timerd->machine))
		run_if_due(checks);
	else if (takes_over(checks))
		store(checks, true);
	else if (alert_memory_is_unshared(checks->memory))
		store(checks, false);
	else
		stand_by(checks);
}

static void on_timer(void *userdata)
{
	struct checks *checks = userdata;
	const struct timerd *timerd = checks->timerd;

	if (checks->ops->may_run(timerd->alerts, timerd->machine))
		stream_last(timerd->daemon->bus, STORE_DOMAIN, STREAM_STATUS, checks->subject,
			    STORE_USEC, on_read, checks, &checks->request);
	else
		timer_arm(checks->timer, POLL_USEC);
}

static void on_reach(void *userdata)
{
	struct checks *checks = userdata;

	if (timer_is_armed(checks->timer))
		timer_arm(checks->timer, 0);
}

/* The delay lets the secret of a new alert arrive. */
void checks_wake(struct checks *checks)
{
	if (!timer_is_armed(checks->timer))
		return;
	checks->due_usec = MIN2(checks->due_usec, boot_now_usec() + RETRY_USEC);
	timer_arm_within(checks->timer, RETRY_USEC);
}

struct checks *checks_new(struct timerd *timerd, struct projection *projection,
			  const struct checks_ops *ops)
{
	struct checks *checks = xcalloc(1, sizeof(*checks));
	int r = 0;

	checks->timerd = timerd;
	checks->ops = ops;
	checks->subject = subject_make(SUBJECT_ALERT_MEMORY, NULL, NULL);
	checks->path = xasprintf("%s/alerts.json", timerd->config->daemon.state);
	checks->memory = load(checks->path);
	checks->saved = essence(checks->memory);
	checks->checked_usec = boot_now_usec();
	checks->timer = timer_new(timerd->loop, on_timer, checks);
	timer_arm(checks->timer, POLL_USEC);
	r = observer_new(timerd->daemon->bus, timerd->machine, projection, on_reach, checks,
			 &checks->observer);
	if (r < 0) {
		log_errno(LOG_ERR, r, "cannot subscribe to the reports of meshd");
		sd_event_exit(timerd->loop, r);
	}
	return checks;
}

void checks_free(struct checks *checks)
{
	if (!checks)
		return;
	observer_free(checks->observer);
	timer_free(checks->timer);
	bus_request_cancel(checks->request);
	cas_free(checks->cas);
	subprocess_free(checks->process);
	alert_memory_free(checks->memory);
	alert_memory_free(checks->written);
	free(checks->subject);
	free(checks->path);
	free(checks->replaced);
	free(checks->error);
	free(checks->logged);
	free(checks->saved);
	free(checks);
}

json_t *checks_report(const struct checks *checks)
{
	const struct alert_report report = {
		.checks = checks->memory->checks,
		.idle_ms = (int64_t)((boot_now_usec() - checks->checked_usec) / 1000),
		.deliveries = checks->memory->deliveries,
		.n_deliveries = checks->memory->n_deliveries,
	};

	return codec_encode(&alert_report_schema, &report);
}
