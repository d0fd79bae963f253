/* Runs leased from start to exit in the test's process, with the real library, a fake store, two
 * fake machines and a clock that the test controls. Include it once in a test that is linked with
 * leased's files. */
#ifndef PLOYZ_TESTS_LIB_ACTING_H
#define PLOYZ_TESTS_LIB_ACTING_H

#pragma GCC diagnostic ignored "-Wunused-function"

#include "leased/leased.h"
#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"
#include "tests/lib/neighbours.h"
#include "tests/lib/store.h"
#include "tests/tap.h"

#define MACHINES 2
#define HEAD "ployz.v1.intent.namespace.shop"
#define LEASE "$KV.PLOYZ_LEASES.shop"

int program_main(int argc, char **argv); /* leased's main */

static struct neighbours machines[MACHINES] = { { .machine = "m1" }, { .machine = "m2" } };
static struct leased *leased;
static struct store_stream *intent, *facts, *manifests, *secrets, *statuses, *leases;

/* --- the trace: one line per event, which tests search */

static struct strbuf log_lines, requests, events; /* `SUBJECT DATA` */
static char *status_text;

static bool has(const struct strbuf *lines, const char *part)
{
	return lines->text && strstr(lines->text, part);
}

static size_t count(const struct strbuf *lines, const char *part)
{
	size_t n = 0;

	for (const char *at = lines->text; at && (at = strstr(at, part)); at += strlen(part))
		n++;
	return n;
}

static bool like(const char *text, const char *part, const char *name)
{
	bool found = text && strstr(text, part);

	if (!ok(found, "%s", name)) {
		tap_show("got", text);
		tap_show("expected part", part);
	}
	return found;
}

static void on_logged(int level, const char *line)
{
	if (level == LOG_DEBUG)
		return;
	if (getenv("SHOW"))
		printf("# %8.3f %s\n", (double)fake_now / 1e6, line);
	strbuf_printf(&log_lines, "%d %s\n", level, line);
}

/* --- faults, applied to requests whose subject and data contain given strings */

struct fault {
	const char *subject, *data; /* NULL data matches any */
	enum store_mode mode;
	int times; /* negative: always */
};
static struct fault faults[8];
static bool store_away; /* the store answers nothing */

static void fault(const char *subject, const char *data, enum store_mode mode, int times)
{
	size_t i = 0;

	while (faults[i].times)
		HOLDS(++i < ARRAY_SIZE(faults));
	faults[i] = (struct fault){ subject, data, mode, times };
}

static void faults_clear(void)
{
	memset(faults, 0, sizeof(faults));
}

static enum store_mode mode_of(const struct bus_request *request)
{
	for (size_t i = 0; i < ARRAY_SIZE(faults); i++) {
		struct fault *f = &faults[i];

		if (!f->times || !strstr(request->subject, f->subject) ||
		    (f->data && !strstr(request->data, f->data)))
			continue;
		f->times -= f->times > 0;
		return f->mode;
	}
	return STORE_ANSWERS;
}

/* --- the bus between daemons */

/* Messages that were published, delivered in the next iteration of the loop. */
static struct published {
	char *subject, *data;
} *published;
static size_t n_published;
static struct deferred *delivery;

static void deliver(const char *subject, const char *reply, const char *data)
{
	struct bus_subscription *sub = fake_subscriptions;

	while (sub && !store_matches(sub->subject, subject))
		sub = sub->next;
	if (sub)
		fake_deliver(sub, subject, reply, NULL, data, strlen(data));
}

static void on_delivery(_unused_ void *userdata)
{
	while (n_published) {
		struct published first = published[0];

		memmove(published, published + 1, --n_published * sizeof(*published));
		deliver(first.subject, NULL, first.data);
		free(first.subject);
		free(first.data);
	}
	free(steal(published));
}

static void on_published(const char *subject, const char *data, size_t size)
{
	struct published *message;

	if (subject[0] == '$') {
		store_published(subject, data, size);
		return;
	}
	for (struct bus_request *r = fake_requests; r; r = r->next)
		if (streq(r->expected, subject)) {
			fake_answer(r, 0, data, size);
			return;
		}
	if (str_starts(subject, "_INBOX."))
		return;
	strbuf_printf(&events, "%s %s\n", subject, data);
	message = array_add(published, n_published);
	*message = (struct published){ xstrdup(subject), xstrdup(data) };
	deferred_schedule(delivery);
}

/* For a request to a daemon, the field for a write's expected sequence holds the reply subject. */
static void ask_daemon(struct bus_request *request, enum store_mode mode)
{
	static unsigned long long last;
	_cleanup_free_ char *reply = xasprintf("_INBOX.call.%llu", ++last);
	_cleanup_free_ char *subject = xstrdup(request->subject);
	_cleanup_free_ char *data = xstrdup(request->data);

	if (store_deals(request, mode))
		return;
	if (mode != STORE_LOSES_ACK)
		request->expected = xstrdup(reply);
	request->held = true;
	deliver(subject, reply, data);
}

static bool on_request_sent(struct bus_request *request)
{
	enum store_mode mode = mode_of(request);
	bool to_daemon = str_starts(request->subject, "ployz.v1.m");

	if (to_daemon) {
		strbuf_printf(&requests, "%s %s\n", request->subject, request->data);
		ask_daemon(request, mode);
		return true;
	}
	store_appends = store_reads = store_infos = store_creations =
		store_away ? STORE_SILENT : mode;
	return false;
}

/* --- placerd: slot N runs on machine N % MACHINES */

static const struct slot *slot_of(const struct head_service *service, int64_t number)
{
	for (size_t i = 0; service && i < service->n_slots; i++)
		if (service->slots[i].slot == number)
			return &service->slots[i];
	return NULL;
}

static void plan_service(struct plan *plan, const struct head *head,
			 const struct manifest *manifest, const struct service *service,
			 const char *pinned)
{
	const struct head_service *before = head ? head_service(head, service->name) : NULL;
	_cleanup_free_ char *digest =
		pinned ? xstrdup(pinned) : xasprintf("sha256:%s", service->image);
	_cleanup_free_ char *hash = service_hash(service, digest);

	for (int64_t i = 0; i < service->replicas; i++) {
		const struct slot *old = slot_of(before, i);
		struct plan_slot *row = array_add(plan->slots, plan->n_slots);
		struct neighbours *machine = &machines[i % MACHINES];
		const struct instance *seen = old ? find(machine, old->instance) : NULL;

		row->service = xstrdup(service->name);
		row->slot = i;
		row->machine = xstrdup(machine->machine);
		row->digest = xstrdup(pinned);
		row->update = (int)service_update(manifest, service, NULL);
		if (seen && streq(seen->hash, hash) && seen->state == INSTANCE_READY &&
		    service->pull != PULL_ALWAYS) {
			row->action = SLOT_KEEP;
			row->instance = xstrdup(old->instance);
			continue;
		}
		row->action = seen ? SLOT_REPLACE : SLOT_START;
		row->old = seen ? xstrdup(old->instance) : NULL;
		plan->changes = true;
	}
}

static void plan_removals(struct plan *plan, const struct head *head,
			  const struct manifest *manifest)
{
	for (size_t i = 0; head && i < head->n_services; i++)
		for (size_t j = 0; j < head->services[i].n_slots; j++) {
			const struct service *service =
				manifest_service(manifest, head->services[i].name);
			const struct slot *slot = &head->services[i].slots[j];
			struct plan_slot *row;

			if (service && slot->slot < service->replicas)
				continue;
			row = array_add(plan->slots, plan->n_slots);
			row->service = xstrdup(head->services[i].name);
			row->slot = slot->slot;
			row->action = SLOT_REMOVE;
			row->machine = xstrdup(slot->machine);
			row->old = xstrdup(slot->instance);
			plan->changes = true;
		}
}

static void on_plan(struct bus_call *call, void *data, _unused_ void *userdata)
{
	const struct plan_request *request = data;
	const struct manifest *manifest = request->manifest;
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, manifest->ns, NULL);
	const struct store_item *entry = store_last_of(intent, subject);
	struct plan *plan = codec_new(&plan_schema);
	void *head = NULL;

	if (entry)
		codec_parse(&head_schema, entry->data, strlen(entry->data), CODEC_LENIENT, &head,
			    NULL);
	plan->ns = xstrdup(manifest->ns);
	plan->head = entry ? (int64_t)entry->sequence : 0;
	plan->sequence = head ? (int64_t)head_committed(head, entry->sequence) : 0;
	for (size_t i = 0; i < manifest->n_services; i++)
		plan_service(plan, head, manifest, &manifest->services[i],
			     pairs_get(&request->digests, manifest->services[i].name));
	plan_removals(plan, head, manifest);
	plan->removes_all = plan->changes && !manifest->n_services;
	bus_call_ok(call, plan);
	plan_free(plan);
	head_free(head);
}

/* --- the environment of the program */

static struct daemon daemon_;
static struct daemon_config *config_;
static void (*life)(void);
static int refuse_new, refuse_bus, refuse_serve, loop_code;

int daemon_new(const char *name, _unused_ const char *summary,
	       _unused_ const struct config_row *rows, _unused_ daemon_check_fn check, void *config,
	       _unused_ int argc, _unused_ char **argv, struct daemon **ret)
{
	if (refuse_new != 1)
		return refuse_new;
	config_ = config;
	config_->machine = xstrdup("m1");
	daemon_ = (struct daemon){ .name = name, .config = config_ };
	*ret = &daemon_;
	return 1;
}

static bool store_lost; /* meshd reports that the store has lost entries */

static void on_store_check(struct bus_call *call, _unused_ void *request, _unused_ void *userdata)
{
	if (store_lost)
		bus_call_failf(call, FAILURE_REFUSED, "run `ployzctl store accept`",
			       "cannot use the store: it has lost entries");
	else
		bus_call_ok(call, NULL);
}

int daemon_open_bus(struct daemon *daemon)
{
	static const struct bus_endpoint placer[] = { { SUBJECT_PLAN, on_plan } };
	static const struct bus_endpoint keeper[] = { { SUBJECT_STORE_CHECK, on_store_check } };

	if (refuse_bus != 1)
		return refuse_bus;
	daemon->bus = &fake_bus;
	for (size_t i = 0; i < MACHINES; i++) {
		machines[i].bus = &fake_bus;
		neighbours_serve(&machines[i]);
	}
	bus_serve(&fake_bus, "placerd", "m1", placer, ARRAY_SIZE(placer), NULL, NULL);
	bus_serve(&fake_bus, "meshd", "m1", keeper, ARRAY_SIZE(keeper), NULL, NULL);
	return 1;
}

int daemon_serve(struct daemon *daemon, const struct bus_endpoint *verbs, size_t n,
		 bus_status_fn status, void *userdata)
{
	leased = userdata;
	if (refuse_serve)
		return refuse_serve;
	return bus_serve(daemon->bus, daemon->name, daemon->config->machine, verbs, n, status,
			 userdata);
}

int daemon_loop(_unused_ struct daemon *daemon)
{
	store_run();
	life();
	return loop_code;
}

void daemon_status(_unused_ struct daemon *daemon, const char *format, ...)
{
	va_list args;

	free(status_text);
	va_start(args, format);
	status_text = xvasprintf(format, args);
	va_end(args);
}

/* --- clients */

static char *answer; /* the answer to the test's last request; NULL: none yet */

static void on_answered(int error, const struct bus_message *reply, _unused_ void *userdata)
{
	free(answer);
	answer = error ? xasprintf("error %d", error) : xstrdup(reply->data);
}

/* Simulates closing the connection, which discards everything that its endpoints and clients left
 * pending. */
void daemon_free(struct daemon *daemon)
{
	leased = NULL;
	if (!daemon || !daemon->bus)
		return;
	for (struct bus_request *r = fake_requests, *next; r; r = next) {
		next = r->next;
		if (r->fn == on_answered)
			bus_request_cancel(r);
	}
	HOLDS(!fake_requests);
	bus_services_free(&fake_bus);
	for (struct bus_subscription *sub = fake_subscriptions, *next; sub; sub = next) {
		next = sub->next;
		if (sub->subject[strlen(sub->subject) - 1] == '>')
			bus_subscription_free(sub);
	}
	HOLDS(!fake_subscriptions);
}

/* Sends a request to leased; ' stands for ". An immediate answer is stored in `answer`. */
static void _printf_(2, 3) ask(const char *verb, const char *format, ...)
{
	_cleanup_free_ char *subject = xasprintf("ployz.v1.m1.leased.%s", verb), *text = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	for (char *c = text; *c; c++)
		*c = *c == '\'' ? '"' : *c;
	free(steal(answer));
	bus_request(&fake_bus, subject, NULL, text, strlen(text), SECONDS(3600), on_answered, NULL,
		    NULL);
	store_run();
}

#define DEPLOY "'deploy':'%s','operator':'%s@desk','yes':true"
#define MANIFEST "'manifest':{'namespace':'shop','services':{'web':{'image':'%s','replicas':2%s}}}"

static void deploy_with(const char *id, const char *image, const char *more)
{
	ask("deploy", "{" DEPLOY "," MANIFEST "}", id, id, image, more);
}

static void deploy(const char *id, const char *image)
{
	deploy_with(id, image, "");
}

/* The stored record of a deploy of namespace shop, or NULL. */
static const char *record(const char *id)
{
	_cleanup_free_ char *subject = xasprintf("ployz.v1.status.deploy.shop.%s", id);
	const struct store_item *entry = store_last_of(statuses, subject);

	return entry ? entry->data : NULL;
}

static const char *last(const struct store_stream *stream, const char *subject)
{
	const struct store_item *entry = store_last_of(stream, subject);

	return entry ? entry->data : NULL;
}

/* How many entries were written for a subject. */
static size_t written(const struct store_stream *stream, const char *subject)
{
	size_t n = 0;

	for (size_t i = 0; i < stream->n_entries; i++)
		n += streq(stream->entries[i].subject, subject);
	return n;
}

static void pass(double seconds)
{
	store_pass(SECONDS(seconds));
}

/* The name of the phase in the stored record. */
static const char *phase_of(const char *id)
{
	static char phase[32];
	const char *text = record(id);
	json_t *json = text ? json_loads(text, 0, NULL) : NULL;

	snprintf(phase, sizeof(phase), "%s",
		 json ? json_string_value(json_object_get(json, "phase")) : "none");
	json_decref(json);
	return phase;
}

/* Waits for the end of a deploy, for at most the given number of seconds. */
static bool ends_within(double seconds, const char *id)
{
	_cleanup_free_ char *subject = xasprintf("ployz.v1.progress.m1.%s {\"kind\":\"end\"", id);
	uint64_t until = fake_now + SECONDS(seconds);

	while (!has(&events, subject) && fake_now < until)
		pass(0.05);
	return has(&events, subject);
}

static bool ended(const char *id, const char *phase, const char *name)
{
	ends_within(120, id);
	if (is(phase_of(id), phase, name))
		return true;
	tap_show("record", record(id));
	tap_show("log", log_lines.text);
	return false;
}

/* --- tests */

static void forget(void)
{
	strbuf_clear(&log_lines);
	strbuf_clear(&requests);
	strbuf_clear(&events);
}

static long blocks;

static void world_begin(void)
{
	store_reset();
	blocks = blocks_live;
	store_elsewhere = on_request_sent;
	fake_published = on_published;
	fake_logged = on_logged;
	refuse_new = refuse_bus = 1;
	refuse_serve = loop_code = 0;
	store_away = store_lost = false;
	faults_clear();
	delivery = deferred_new(NULL, on_delivery, NULL);
	intent = store_stream("ployz", STREAM_INTENT, 0, 1);
	facts = store_stream("ployz", STREAM_FACTS, 1, 1);
	manifests = store_stream("ployz", STREAM_MANIFESTS, 64, 1);
	secrets = store_stream("ployz", STREAM_SECRETS, 16, 1);
	statuses = store_stream("ployz", STREAM_STATUS, 1, 1);
	leases = store_stream("ployz", "KV_PLOYZ_LEASES", 1, 1);
	for (size_t i = 0; i < MACHINES; i++) {
		_cleanup_free_ char *subject =
			subject_make(SUBJECT_MEMBER, machines[i].machine, NULL);
		_cleanup_free_ char *text = xasprintf("{\"id\":\"%s\",\"life_cycle\":\"active\","
						      "\"subnet\":\"10.101.%zu.0/24\"}",
						      machines[i].machine, i);

		store_put(intent, subject, text);
	}
}

/* Runs leased from start to exit, and returns its exit code. */
static int run_leased(void (*fn)(void))
{
	char *argv[] = { (char *)"leased", NULL };

	life = fn;
	return program_main(1, argv);
}

static void world_end(const char *name)
{
	for (size_t i = 0; i < MACHINES; i++) {
		neighbours_end(&machines[i]);
		machines[i] = (struct neighbours){ .machine = machines[i].machine };
	}
	on_delivery(NULL);
	deferred_free(delivery);
	forget();
	free(steal(status_text));
	free(steal(answer));
	store_reset();
	is_int(blocks_live - blocks, 0, name);
}

/* Runs one incarnation of leased in a fresh environment. */
static void in_world(const char *name, void (*fn)(void))
{
	_cleanup_free_ char *end = xasprintf("%s: nothing is left behind", name);

	printf("# %s\n", name);
	world_begin();
	is_int(run_leased(fn), EXIT_SUCCESS, name);
	world_end(end);
}

#endif
