/* Runs a project's tests in a rehearsal, and repeats the old code's checks during the release. */
#include "ployzctl/data/redeploy/rehearsal.h"

#include <signal.h>

#include "lib/base/http.h"
#include "lib/model/rules/http-port.h"
#include "ployzctl/client/attach/attach.h"
#include "ployzctl/core/screen.h"

static constexpr uint64_t PAUSE_USEC = 250 * 1000ULL;	 /* between two turns of a watch */
static constexpr uint64_t ANSWER_USEC = 30 * 1000000ULL; /* for a page or a health check */
static constexpr uint64_t REPORT_USEC = 5 * 1000000ULL;	 /* for agentd to report an exit */
static constexpr uint64_t CAUSE_USEC = 2 * 1000000ULL;	 /* and then a kill by the kernel */
static constexpr size_t OUTPUT_LINES = 15;		 /* of a test that fails */
static constexpr int64_t EXIT_KILLED = 128 + SIGKILL;

const struct slot *rehearsal_running_slot(const struct rehearsed_code *code, const char *name)
{
	const struct head_service *service = head_service(code->head, name);

	if (!service || !service->n_slots || service->schedule ||
	    strv_contains(code->finished, name))
		return nullptr;
	return service->slots;
}

/* --- the tests */

static void print_output(const char *service, const struct replica_check *check)
{
	_cleanup_(strv_freep) char **lines = strv_split(check->output.text ?: "", "\r\n");
	const size_t count = strv_count(lines);

	for (size_t i = count - MIN2(count, OUTPUT_LINES); i < count; i++)
		terminal_line(stderr, "  test of %s | %s", service, lines[i]);
}

/* A test without a result shows nothing about the code, and neither does one that was killed. */
static void judge_test(const char *service, const struct replica_check *check, const char *when,
		       struct rehearsal_code *result)
{
	_cleanup_free_ char *took = duration_human(check->took_usec), *fault = nullptr;

	if (check->status == 0)
		return;
	print_output(service, check);
	result->state = CODE_FAILS;
	if (check->timed_out) {
		fault = xasprintf("has not ended within its `timeout` of %s", took);
	} else if (check->status < 0) {
		result->state = CODE_UNTESTED;
		fault = xasprintf("has no result: %s",
				  check->failure.message ?: "the command was interrupted");
	} else if (check->status == EXIT_KILLED) {
		result->state = CODE_UNTESTED;
		fault = xstrdup("was killed, probably by the kernel for lack of memory");
	} else if (check->failure.message) {
		fault = xasprintf("fails: %s", check->failure.message);
	} else {
		fault = xasprintf("exits with status %lld", (long long)check->status);
	}
	result->reason = xasprintf("service %s: its test %s%s", service, fault, when);
}

static struct check_order test_order(const struct rehearsed_code *code,
				     const struct service *service)
{
	return (struct check_order){ .ns = code->head->ns,
				     .slot = rehearsal_running_slot(code, service->name),
				     .timeout_usec = service->rehearsal_test->timeout,
				     .command = service->rehearsal_test->command };
}

static int64_t exits_of(const struct workload *workload, const struct slot *slot)
{
	const struct instance *fact = workload_state(workload, slot->machine, slot->instance).last;

	return fact ? fact->recent_exits : 0;
}

/* The kernel kills a test when the main process of its container exits. */
static void blame_exit(const struct rehearsed_code *code, const char *service,
		       struct rehearsal_code *result)
{
	const struct slot *slot = rehearsal_running_slot(code, service);
	const uint64_t until_usec = boot_now_usec() + REPORT_USEC;

	while (boot_now_usec() < until_usec && !code->ctl->signalled && !code->ctl->ended) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(ns_view_clear) struct ns_view view = {};

		if (ns_gather(code->ctl, code->head->ns, &view, &failure) == 0 &&
		    exits_of(&view.workload, slot) > exits_of(code->workload, slot)) {
			result->state = CODE_FAILS;
			free(result->reason);
			result->reason = xasprintf(
				"service %s: its process has exited during its test", service);
			await_pause(code->ctl, CAUSE_USEC);
			return;
		}
		await_pause(code->ctl, PAUSE_USEC);
	}
}

static void run_test(const struct rehearsed_code *code, const struct service *service,
		     struct rehearsal_code *result)
{
	const struct check_order order = test_order(code, service);
	_cleanup_(check_clear) struct replica_check check = {};

	if (!order.slot) {
		result->state = CODE_UNTESTED;
		result->reason =
			xasprintf("service %s: its test needs a running replica", service->name);
		return;
	}
	screen_detail(code->ctl, stderr, "rehearsal: running the test of %s", service->name);
	if (check_start(code->ctl, &order, &check))
		check_await(code->ctl, &check);
	result->state = CODE_WORKS;
	judge_test(service->name, &check, "", result);
	if (result->state == CODE_WORKS)
		strv_push(&result->tests, xstrdup(service->name));
	if (result->state == CODE_FAILS && code->tests != code->original)
		result->hint =
			xstrdup("it has no test, and so got that of the release; if its image "
				"lacks that test, deploy once with --accept-unrehearsed");
	if (result->state == CODE_FAILS && code->follows_broken_run)
		terminal_line(stderr,
			      "note: the deploy has broken off an earlier run of a test; if this "
			      "one has failed on its data, let the test remove such data first");
	if (result->state == CODE_UNTESTED)
		blame_exit(code, service->name, result);
}

void rehearsal_test(const struct rehearsed_code *code, struct rehearsal_code *result)
{
	result->state = CODE_STARTS;
	for (size_t i = 0; !result->reason && i < code->tests->n_services; i++) {
		const struct service *service = &code->tests->services[i];

		if (service->rehearsal_test && manifest_service(code->original, service->name))
			run_test(code, service, result);
	}
}

/* --- the watch */

struct repeated {
	const char *service;
	enum rehearsal_check kind;
	struct check_order order;
	char *path; /* owns that of `order`, or is NULL */
	struct replica_check check;
	struct check_times times;
	bool is_pending; /* `check` has a run that is not counted yet */
	bool is_gone;	 /* agentd has refused a run, as it does when the replica has stopped */
};

struct rehearsal_watch {
	struct ployzctl *ctl;
	struct repeated *items; /* they keep their addresses after rehearsal_watch_new() */
	size_t count;
	uint64_t began_usec, tested_usec; /* boot-time clock */
	bool has_broken_run;
};

static struct repeated *add(struct rehearsal_watch *watch, const struct service *service,
			    enum rehearsal_check kind, struct check_order order)
{
	struct repeated *item = array_add(watch->items, watch->count);

	*item = (struct repeated){ .service = service->name, .kind = kind, .order = order };
	return item;
}

/* Only agentd knows the HEALTHCHECK of an image. A TCP probe passes while requests wait. */
static void add_health_check(struct rehearsal_watch *watch, const struct service *service,
			     struct check_order order)
{
	static char *const no_command[] = { "true", nullptr };
	const struct port *port = nullptr;
	struct repeated *item = nullptr;
	struct ready ready = {};

	service_ready(service, &ready);
	port = ready.http ? service_port(service, ready.http->port) : nullptr;
	if (port) {
		item = add(watch, service, CHECK_HEALTH, order);
		item->order.port = port->port;
		item->order.host = ready.http->host ?: order.slot->address ?: "localhost";
		item->order.path = item->path = http_escape(ready.http->path, READY_PATH_BYTES);
	} else if (ready.exec || ready.image) {
		order.command = ready.exec ?: (char **)no_command;
		order.probe = true;
		add(watch, service, CHECK_HEALTH, order);
	}
}

static void add_checks(struct rehearsal_watch *watch, const struct rehearsed_code *code,
		       const struct service *service)
{
	const struct service *tested = manifest_service(code->tests, service->name);
	struct check_order order = { .ns = code->head->ns,
				     .slot = rehearsal_running_slot(code, service->name),
				     .timeout_usec = ANSWER_USEC };

	if (!order.slot)
		return;
	if (tested && tested->rehearsal_test)
		add(watch, service, CHECK_TEST, test_order(code, tested));
	add_health_check(watch, service, order);
	order.port = service_page_port(service);
	if (!order.port)
		return;
	order.host = port_page_host(service, order.port);
	order.path = "/";
	add(watch, service, CHECK_PAGE, order);
}

static void start(const struct rehearsal_watch *watch, struct repeated *item)
{
	item->is_pending = check_start(watch->ctl, &item->order, &item->check);
	item->is_gone = !item->is_pending;
}

/* The first run of a test may fill caches. A test that passes only once would blame the release. */
struct rehearsal_watch *rehearsal_watch_new(const struct rehearsed_code *code,
					    struct rehearsal_code *result)
{
	struct rehearsal_watch *watch = xcalloc(1, sizeof(*watch));

	watch->ctl = code->ctl;
	for (size_t i = 0; i < code->original->n_services; i++)
		add_checks(watch, code, &code->original->services[i]);
	for (size_t i = 0; i < watch->count; i++)
		start(watch, &watch->items[i]);
	for (size_t i = 0; i < watch->count; i++) {
		struct repeated *item = &watch->items[i];

		check_await(watch->ctl, &item->check);
		item->is_pending = false;
		item->times.usual = item->check.took_usec;
		if (item->kind == CHECK_TEST && !result->reason)
			judge_test(item->service, &item->check, " in its second run", result);
	}
	if (result->state == CODE_FAILS)
		result->hint = xstrdup("change the test so that it can run again on the same data");
	return watch;
}

static void count(struct rehearsal_watch *watch, struct repeated *item)
{
	const int64_t status = item->check.status;

	if (item->is_pending && item->kind == CHECK_TEST)
		watch->tested_usec = boot_now_usec();
	if (!item->is_pending || item->check.stream)
		return;
	item->is_pending = false;
	watch->has_broken_run |= item->kind == CHECK_TEST && (status < 0 || status == EXIT_KILLED);
	rehearsal_count_run(&item->times, item->check.took_usec,
			    item->order.command ? status == 0 : status > 0 && status < 500);
}

void rehearsal_watch_turn(void *userdata)
{
	struct rehearsal_watch *watch = userdata;

	if (!watch->began_usec)
		watch->began_usec = watch->tested_usec = boot_now_usec();
	await_pause(watch->ctl, PAUSE_USEC);
	/* A check rests for one turn after each run. */
	for (size_t i = 0; i < watch->count; i++) {
		struct repeated *item = &watch->items[i];

		if (item->is_pending)
			count(watch, item);
		else if (!item->is_gone)
			start(watch, item);
	}
}

bool rehearsal_watch_finish(struct rehearsal_watch *watch, struct rehearsal *report)
{
	const struct repeated *longest = nullptr;

	for (size_t i = 0; i < watch->count; i++) {
		struct repeated *item = &watch->items[i];

		check_await(watch->ctl, &item->check);
		count(watch, item);
		if (item->times.usual && (!longest || item->times.longest > longest->times.longest))
			longest = item;
	}
	report->tested_ms = (int64_t)(watch->tested_usec - watch->began_usec) / 1000;
	if (longest)
		report->wait = (struct rehearsal_wait){ xstrdup(longest->service), longest->kind,
							(int64_t)longest->times.longest / 1000 };
	return watch->has_broken_run;
}

void rehearsal_watch_free(struct rehearsal_watch *watch)
{
	if (!watch)
		return;
	for (size_t i = 0; i < watch->count; i++) {
		check_clear(&watch->items[i].check);
		free(watch->items[i].path);
	}
	free(watch->items);
	free(watch);
}
