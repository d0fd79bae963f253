/* Runs random deploys against agentd while its process, engine and store fail at any point. In the
 * end, the instance that the head names must run, and all others must be gone.
 *
 *   random [RUNS [SEED]]     SEED alone, with a trace, when RUNS is 0
 *
 * test: gate, 76 s */
#include "tests/lib/surroundings.h"
#include "tests/lib/processor-time.h"

#define PUBLISHED "'publish':[{'port':'http','host_port':8080}],"
#define SERVICE "'name':'%s','image':'x','ports':{'http':{'port':80}},%s'ready':{'running':'2s'}"

/* --- agentd's files, kept in memory because disk writes would dominate the run time */

static struct map files;

int file_write_atomic(const char *path, const void *data, size_t size, _unused_ unsigned mode)
{
	free(map_remove(&files, path));
	map_put(&files, path, xstrndup(data, size));
	return 0;
}

int file_read(const char *path, _unused_ size_t max, char **ret_text, size_t *ret_size)
{
	const char *text = map_get(&files, path);

	if (!text)
		return -ENOENT;
	*ret_text = xstrdup(text);
	*ret_size = strlen(text);
	return 0;
}

static uint64_t seed;
static bool trace;
static char violation[256];

/* --- random numbers */

static uint64_t draw(uint64_t below)
{
	/* splitmix64 (public domain algorithm by Sebastiano Vigna) */
	uint64_t z = (seed += 0x9e3779b97f4a7c15ull);

	z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ull;
	z = (z ^ (z >> 27)) * 0x94d049bb133111ebull;
	return (z ^ (z >> 31)) % below;
}

static void _printf_(1, 2) note(const char *format, ...)
{
	va_list args;

	if (!trace)
		return;
	printf("# %8.3f ", (double)fake_now / 1e6);
	va_start(args, format);
	vprintf(format, args);
	va_end(args);
	putchar('\n');
}

static void _printf_(1, 2) violate(const char *format, ...)
{
	va_list args;

	if (violation[0])
		return;
	va_start(args, format);
	vsnprintf(violation, sizeof(violation), format, args);
	va_end(args);
	note("%s", violation);
}

/* --- faults */

static void calm(void)
{
	engine.hold = engine.refuse = NULL;
	engine.away = store.away = store.lost = false;
}

/* The last requests that were sent: one may arrive late, or again. */
static struct sent {
	enum subject_id subject;
	char text[512];
} sent[16];
static size_t n_sent;

static struct reply *send_text(enum subject_id subject, const char *text);

static void repeat_request(void)
{
	const struct sent *old = &sent[draw(ARRAY_SIZE(sent))];

	if (!*old->text)
		return;
	note("a request arrives late: %s %s", subjects[old->subject].pattern, old->text);
	send_text(old->subject, old->text);
}

/* The engine restarts the containers that have a restart policy, and agentd receives no events. */
static void restart_engine(void)
{
	engine.quiet = true;
	for (struct container *c = engine.containers; c; c = c->next) {
		bool ran = streq(c->state, "running") || streq(c->state, "restarting");

		container_end(c, 137, "exited");
		if ((streq(c->policy, "always") || (ran && !streq(c->policy, "no"))) &&
		    !port_taken(c))
			container_start(c);
		else if (ran)
			c->state = "exited";
	}
	engine.quiet = false;
	/* Every connection to the engine breaks. */
	engine.away = true;
	settle();
}

static void kill_process(void)
{
	size_t n = 0;

	for (const struct container *c = engine.containers; c; c = c->next)
		n++;
	n = n ? draw(n) : 0;
	for (const struct container *c = engine.containers; c; c = c->next)
		if (!n--) {
			note("the process of %s dies", c->name);
			engine_die(c->name, 1);
			return;
		}
}

static void misfortune(void)
{
	static const char *const held[] = { "/start", "/stop", "DELETE", "/create", "/json" };

	if (draw(100) < 70)
		return;
	switch (draw(12)) {
	case 0:
	case 1:
		note("agentd is killed");
		agentd_restart();
		break;
	case 2:
		engine.hold = held[draw(ARRAY_SIZE(held))];
		note("the engine does not answer %s", engine.hold);
		break;
	case 3:
		engine.away = !engine.away;
		note("the engine is %s", engine.away ? "away" : "back");
		break;
	case 4:
		store.away = !store.away;
		note("the store is %s", store.away ? "away" : "back");
		break;
	case 5:
		store.lost = !store.lost;
		note("the store's answers are %s", store.lost ? "lost" : "delivered");
		break;
	case 6:
		note("the engine restarts");
		restart_engine();
		break;
	case 7:
		kill_process();
		break;
	case 8:
		repeat_request();
		break;
	default:
		calm();
		note("all is well");
		break;
	}
}

static void wait_for(uint64_t usec)
{
	uint64_t step = MAX2(usec / 16, SECOND / 4);

	for (uint64_t until = fake_now + usec; fake_now < until;) {
		pass(MIN2(until - fake_now, step));
		for (struct container *c = engine.containers; c && !engine.away; c = c->next)
			if (streq(c->state, "restarting") && draw(4) == 0) {
				note("the engine restarts the process of %s", c->name);
				engine_restart(c->name);
			}
		if (store.away && draw(8) == 0)
			store_time_out();
	}
}

/* Runs until the state is stable. A random delay may postpone a restart by the engine until the end
 * of the wait, after which the container still needs time to become ready. */
static void come_to_rest(void)
{
	calm();
	wait_for(LOCK_TERM_USEC + 30 * SECOND);
	for (struct container *c = engine.containers; c; c = c->next)
		if (streq(c->state, "restarting"))
			engine_restart(c->name);
	pass(5 * SECOND);
}

/* --- a holder: leased's requests to one machine */

struct holder {
	struct deploy_of deploy;
	char old[64], new[64], committed[8]; /* the head's instance and deploy */
	bool published;
	bool taken_out;
	bool dead;
	bool committing; /* it crashed while its commit was in flight */
	uint64_t locked;
};

/* A renamed service has the host port of the old one. */
static const char *service_of(const char *instance)
{
	return strstr(instance, "next") ? "next" : "web";
}

/* The state in an answer; NULL: none. */
static const char *state_in(const struct reply *reply)
{
	static char state[32];
	_cleanup_json_ json_t *json = reply->text ? json_loads(reply->text, 0, NULL) : NULL;
	const char *text =
		json_string_value(json_object_get(json_object_get(json, "instance"), "state"));

	if (!json)
		return NULL;
	snprintf(state, sizeof(state), "%s", text ? text : "gone");
	return state;
}

static struct reply replies[4096];
static size_t n_replies;

static struct reply *send_text(enum subject_id subject, const char *text)
{
	struct reply *reply = &replies[n_replies++ % ARRAY_SIZE(replies)];

	reply_clear(reply);
	send_request(subject, text, reply);
	return reply;
}

static struct reply *_printf_(2, 3) request(enum subject_id subject, const char *format, ...)
{
	struct sent *last = &sent[n_sent++ % ARRAY_SIZE(sent)];
	struct reply *reply;
	va_list args;

	va_start(args, format);
	vsnprintf(last->text, sizeof(last->text), format, args);
	va_end(args);
	last->subject = subject;
	reply = send_text(subject, last->text);
	for (int i = 0; i < 20 && !reply->given; i++)
		wait_for(SECOND / 4);
	return reply;
}

static bool lock(struct holder *h)
{
	const struct reply *reply =
		request(SUBJECT_AGENT_LOCK, "{%s,'holder':'m1','reserve':{}}", command(&h->deploy));

	if (reply->text)
		h->locked = fake_now;
	return reply->text != NULL;
}

/* Repeats a request about an instance until its state is one of `wanted`; returns false on timeout
 * or if that state cannot be reached. */
static bool bring(struct holder *h, enum subject_id subject, const char *instance,
		  const char *wanted, uint64_t limit_usec)
{
	uint64_t until = fake_now + limit_usec;

	while (fake_now < until && !h->dead) {
		const struct reply *reply;
		const char *state;

		misfortune();
		if (draw(60) == 0) {
			note("the holder dies");
			h->dead = true;
			return false;
		}
		if (h->locked && fake_now - h->locked > 10 * SECOND)
			lock(h);
		if (subject == SUBJECT_AGENT_START)
			reply = request(subject,
					"{%s,'instance':'%s','slot':0,'service':{" SERVICE "}}",
					command(&h->deploy), instance, service_of(instance),
					h->published ? PUBLISHED : "");
		else
			reply = request(subject, "{%s,'instance':'%s'}", command(&h->deploy),
					instance);
		state = state_in(reply);
		note("%s %s: %s", subjects[subject].pattern, instance,
		     state		      ? state
		     : reply->failure.message ? reply->failure.message
					      : "no answer");
		if (state && strstr(wanted, state))
			return true;
		if (subject == SUBJECT_AGENT_START && state &&
		    strstr("stopped draining failed gone", state))
			return false;
		wait_for(SECOND / 2 + draw(SECOND));
	}
	return false;
}

static void names(char *text, size_t size, const char *instance, const char *deploy)
{
	snprintf(text, size, *instance ? "%s/0/%s/%s" : "", service_of(instance), instance, deploy);
}

static void close_head(const struct holder *h, const char *instance, const char *deploy)
{
	char slots[96];

	names(slots, sizeof(slots), instance, deploy);
	write_head(&h->deploy, false, *deploy ? deploy : NULL, slots);
}

/* Removes the instances that the head does not name. */
static void sweep(struct holder *h)
{
	const struct reply *reply = request(SUBJECT_AGENT_FENCE, "{%s}", command(&h->deploy));
	_cleanup_json_ json_t *json = reply->text ? json_loads(reply->text, 0, NULL) : NULL;
	const json_t *item;
	size_t i;

	json_array_foreach (json_object_get(json, "instances"), i, item) {
		const char *id = json_string_value(json_object_get(item, "id"));

		if (!streq(id, h->old) &&
		    !streq(json_string_value(json_object_get(item, "state")), "gone"))
			bring(h, SUBJECT_AGENT_REMOVE, id, "gone", 40 * SECOND);
	}
}

static bool replace(struct holder *h)
{
	if (h->published && *h->old) {
		h->taken_out = true;
		if (!bring(h, SUBJECT_AGENT_DRAIN, h->old, "draining stopped gone failed",
			   25 * SECOND) ||
		    !bring(h, SUBJECT_AGENT_STOP, h->old, "stopped gone failed", 40 * SECOND))
			return false;
	}
	return bring(h, SUBJECT_AGENT_START, h->new, "ready", 60 * SECOND);
}

/* The last query: ready, and its fact is stored. */
static bool is_ready(struct holder *h)
{
	const struct reply *reply = request(SUBJECT_AGENT_PROBE, "{%s,'instances':['%s']}",
					    command(&h->deploy), h->new);
	_cleanup_json_ json_t *json = reply->text ? json_loads(reply->text, 0, NULL) : NULL;
	const json_t *item = json_array_get(json_object_get(json, "instances"), 0);

	return streq(json_string_value(json_object_get(json_object_get(item, "instance"), "state")),
		     "ready") &&
	       json_integer_value(json_object_get(item, "sequence")) > 0 &&
	       fake_now - h->locked < 25 * SECOND;
}

/* The store elects a leader, or cannot be reached: the commit is repeated until it is stored. The
 * holder may be cut off from agentd meanwhile, and lock again. */
static void wait_for_commit(struct holder *h)
{
	note("the commit is not stored yet");
	wait_for(draw(60 * SECOND));
	if (draw(2) && lock(h))
		wait_for(draw(5 * SECOND));
}

/* Returns whether the deploy completed all its final steps. */
static bool execute(struct holder *h)
{
	sweep(h);
	if (h->dead)
		return false;
	if (!lock(h)) {
		close_head(h, h->old, h->committed);
		return false;
	}
	if (replace(h) && draw(4) && is_ready(h)) {
		h->committing = h->dead = draw(6) == 0;
		if (h->dead) {
			note("the holder dies while it commits");
			return false;
		}
		if (draw(4) == 0)
			wait_for_commit(h);
		note("%s commits", h->deploy.id);
		close_head(h, h->new, h->deploy.id);
		if (*h->old && !bring(h, SUBJECT_AGENT_REMOVE, h->old, "gone", 60 * SECOND))
			return false;
		snprintf(h->old, sizeof(h->old), "%s", h->new);
		snprintf(h->committed, sizeof(h->committed), "%s", h->deploy.id);
	} else if (!h->dead) {
		note("%s aborts", h->deploy.id);
		if (!bring(h, SUBJECT_AGENT_REMOVE, h->new, "gone", 60 * SECOND) && h->dead)
			return false;
		if (h->taken_out)
			bring(h, SUBJECT_AGENT_RESUME, h->old, "ready failed gone", 20 * SECOND);
		if (h->dead)
			return false;
		close_head(h, h->old, h->committed);
	}
	if (h->dead)
		return false;
	request(SUBJECT_AGENT_UNLOCK, "{%s}", command(&h->deploy));
	return true;
}

/* --- invariants */

static void head_names(char *instance, char *deploy)
{
	const struct entry *entry = store_last(STREAM_INTENT, "ployz.v1.intent.namespace.shop");
	_cleanup_json_ json_t *json = json_loads(entry->data, 0, NULL);
	const json_t *slot = json_array_get(
		json_object_get(json_array_get(json_object_get(json, "services"), 0), "slots"), 0);
	const char *id = json_string_value(json_object_get(slot, "instance"));
	const char *by = json_string_value(json_object_get(json, "deploy"));

	snprintf(instance, 64, "%s", id ? id : "");
	snprintf(deploy, 8, "%s", by ? by : "");
}

static void check(const char *when)
{
	char instance[64], deploy[8];
	const char *state;

	head_names(instance, deploy);
	if (!*instance)
		return;
	state = published("shop", instance);
	if (!streq(engine_state(instance), "running"))
		violate("%s: the container of %s is %s", when, instance, engine_state(instance));
	else if (!streq(state, "ready"))
		violate("%s: the fact of %s says %s", when, instance, state ? state : "nothing");
}

static void check_leaks(const char *named)
{
	for (const struct container *c = engine.containers; c; c = c->next)
		if (!streq(c->name, named))
			violate("%s is left", c->name);
}

static void run(uint64_t number)
{
	struct holder h = { .deploy = { .epoch = 0 } };
	static const char *const ids[] = { "d0", "d1", "d2", "d3", "d4", "d5" };

	/* The seed is mixed, because neighbouring seeds would produce the same numbers shifted by
	 * one. */
	seed = number;
	seed = draw(UINT64_MAX);
	violation[0] = 0;
	world_begin();
	for (int i = 0; i < 6 && !violation[0]; i++) {
		char slots[96];
		bool done;

		h = (struct holder){ .deploy = { ids[i], i + 1, 0 }, .published = draw(3) != 0 };
		if (i)
			head_names(h.old, h.committed);
		snprintf(h.new, sizeof(h.new), "shop.%s.0.%s", draw(4) ? "web" : "next", ids[i]);
		names(slots, sizeof(slots), h.old, h.committed);
		open_deploy(&h.deploy, *h.committed ? h.committed : NULL, slots);
		note("%s opens; committed: %s", ids[i], *h.old ? h.old : "nothing");
		done = execute(&h);
		if (h.committing && draw(3)) {
			wait_for(draw(90 * SECOND));
			note("its commit is late");
			close_head(&h, h.new, ids[i]);
		}
		if (draw(3) == 0)
			continue;
		come_to_rest();
		check(h.dead ? "its holder is dead" : "it has ended");
		(void)done;
	}
	/* The last holder only sweeps. */
	calm();
	wait_for(5 * SECOND);
	h = (struct holder){ .deploy = { "d9", 9, 0 } };
	head_names(h.old, h.committed);
	if (!violation[0]) {
		char slots[96];

		names(slots, sizeof(slots), h.old, h.committed);
		open_deploy(&h.deploy, *h.committed ? h.committed : NULL, slots);
		do {
			h.dead = false;
			sweep(&h);
			calm();
			wait_for(10 * SECOND);
		} while (h.dead);
		sweep(&h);
		calm();
		close_head(&h, h.old, h.committed);
		come_to_rest();
		check("at the end");
		check_leaks(h.old);
	}
	world_end();
	map_clear(&files, free);
	memset(sent, 0, sizeof(sent));
	for (size_t i = 0; i < ARRAY_SIZE(replies); i++)
		reply_clear(&replies[i]);
}

int main(int argc, char **argv)
{
	uint64_t runs = argc > 1 ? strtoull(argv[1], NULL, 10) : 500 / slowdown();
	uint64_t first = argc > 2 ? strtoull(argv[2], NULL, 10) : 1;
	size_t violations = 0;

	trace = !runs;
	for (uint64_t i = 0; i < MAX2(runs, 1u); i++) {
		run(first + i);
		if (violation[0] && ++violations <= 20)
			printf("# seed %llu: %s\n", (unsigned long long)first + i, violation);
	}
	ok(!violations, "%llu random histories, %zu violations", (unsigned long long)runs,
	   violations);
	return tap_done();
}
