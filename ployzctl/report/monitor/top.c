/* `ployzctl top`: shows what machines and instances use. Rates are the difference of two
 * samples. */
#include <sys/ioctl.h>

#include "ployzctl/report/monitor/monitor.h"

#define FIRST_USEC 1000000ull /* between the first two samples */
#define REFRESH_USEC (2 * 1000000ull)

struct top_options {
	bool once, routes;
};
static const struct config_row top_rows[] = {
	{ "once", CONFIG_BOOL, offsetof(struct top_options, once), NULL, NULL,
	  "print one table and exit, also on a terminal", 0, 0 },
	{ "routes", CONFIG_BOOL, offsetof(struct top_options, routes), NULL, NULL,
	  "with --json, also print a line for each route", 0, 0 },
	CONFIG_END,
};
const struct verb_options options_top = { top_rows, sizeof(struct top_options), NULL };

enum figure { CPU, MEMORY, LIMIT, RECEIVED, SENT, FIGURES };
static const char *const figure_keys[FIGURES] = { "cpu_percent", "memory_bytes",
						  "memory_limit_bytes", "received_bytes_per_s",
						  "sent_bytes_per_s" };

struct row {
	const char *machine;
	const struct machine_usage *host;
	const struct instance_usage *instance; /* NULL: the row is the machine's */
	double figures[FIGURES];	       /* negative: unknown */
	int64_t restarts;
};
struct rows {
	const struct target *target; /* selects the instances */
	struct row *items;
	size_t count;
};

/* A counter that has decreased was reset by a restart. */
static double rate(int64_t before, int64_t now, int64_t ms)
{
	return before < 0 || now < before || ms <= 0 ? USAGE_UNKNOWN
						     : (double)(now - before) * 1000 / (double)ms;
}

static void measure(struct row *row, const struct resource_use *before,
		    const struct resource_use *now)
{
	const struct resource_use *from = before ? before : now;
	int64_t ms = now->at_ms - from->at_ms;

	row->figures[CPU] = rate(from->cpu_usec, now->cpu_usec, ms) / 10000;
	row->figures[MEMORY] = (double)now->memory_bytes;
	row->figures[LIMIT] = (double)now->memory_limit_bytes;
	row->figures[RECEIVED] = rate(from->received_bytes, now->received_bytes, ms);
	row->figures[SENT] = rate(from->sent_bytes, now->sent_bytes, ms);
}

static const struct resource_use *earlier(const struct machine_usage *before,
					  const struct instance_usage *now)
{
	for (size_t i = 0; before && i < before->n_instances; i++)
		if (streq(before->instances[i].instance, now->instance) &&
		    before->instances[i].restarts == now->restarts)
			return &before->instances[i].usage;
	return NULL;
}

static void add_rows(struct rows *rows, const char *machine, const struct machine_usage *before,
		     const struct machine_usage *now)
{
	struct row total = { .machine = machine, .host = now };

	for (size_t i = 0; i < now->n_instances; i++) {
		const struct instance_usage *instance = &now->instances[i];
		struct row row = { machine, now, instance, .restarts = instance->restarts };

		measure(&row, earlier(before, instance), &instance->usage);
		if (target_selects(rows->target, instance->service, instance->slot,
				   instance->instance))
			*array_add(rows->items, rows->count) = row;
		total.restarts += instance->restarts;
	}
	measure(&total, before ? &before->usage : NULL, &now->usage);
	*array_add(rows->items, rows->count) = total;
}

static int busiest_first(const void *a, const void *b)
{
	const struct row *x = a, *y = b;

	for (int i = CPU; i <= MEMORY; i++)
		if (x->figures[i] < y->figures[i] || x->figures[i] > y->figures[i])
			return x->figures[i] < y->figures[i] ? 1 : -1;
	return strverscmp(x->instance ? x->instance->instance : x->machine,
			  y->instance ? y->instance->instance : y->machine);
}

static void print_json(const struct row *row)
{
	const struct instance_usage *of = row->instance;
	json_t *json = of ? json_pack("{s:s, s:s, s:s, s:s, s:I}", "kind", "instance", "instance",
				      of->instance, "namespace", of->ns, "service", of->service,
				      "slot", (json_int_t)of->slot)
			  : json_pack("{s:s, s:I}", "kind", "machine", "cpus",
				      (json_int_t)row->host->cpus);

	json_object_set_new(json, "machine", json_string(row->machine));
	json_object_set_new(json, "restarts", json_integer(row->restarts));
	for (int i = 0; i < FIGURES; i++)
		if (row->figures[i] >= 0)
			json_object_set_new(json, figure_keys[i],
					    i == CPU ? json_real(row->figures[i])
						     : json_integer((json_int_t)row->figures[i]));
	session_json_value(json);
}

static char *size_cell(double bytes)
{
	return bytes < 0 ? NULL : size_human((uint64_t)bytes);
}

static char *disk_cell(const struct machine_usage *host)
{
	_cleanup_free_ char *disk = size_cell((double)host->disk_free_bytes);
	_cleanup_free_ char *images = size_cell((double)host->image_disk_free_bytes);

	return images ? xasprintf("%s, images %s", disk ?: "-", images) : steal(disk);
}

static void add_line(struct table *table, const struct row *row)
{
	const struct instance_usage *of = row->instance;
	const double *figures = row->figures;
	_cleanup_free_ char *cpu = figures[CPU] < 0 ? NULL : xasprintf("%.1f%%", figures[CPU]);
	_cleanup_free_ char *memory = size_cell(figures[MEMORY]),
			    *limit = size_cell(figures[LIMIT]);
	_cleanup_free_ char *in = size_cell(figures[RECEIVED]), *out = size_cell(figures[SENT]);
	_cleanup_free_ char *restarts = xasprintf("%lld", (long long)row->restarts);
	_cleanup_free_ char *disk = disk_cell(row->host);
	_cleanup_free_ char *cpus = xasprintf("%lld", (long long)row->host->cpus);
	_cleanup_free_ char *name =
		of ? xasprintf("%s/%s/%lld", of->ns, of->service, (long long)of->slot) : NULL;

	if (of)
		table_row(table, name, row->machine, cpu, memory, limit, in, out, restarts);
	else
		table_row(table, row->machine, cpus, cpu, memory, limit, in, out, restarts, disk);
}

/* Prints at most `limit` machines or instances, and returns their number. */
static size_t print_table(const struct rows *rows, bool instances, size_t limit)
{
	static const char *const headings[][10] = {
		{ "MACHINE", "CPUS", "CPU", "MEMORY", "TOTAL", "IN/S", "OUT/S", "RESTARTS",
		  "DISK FREE", NULL },
		{ "INSTANCE", "MACHINE", "CPU", "MEMORY", "LIMIT", "IN/S", "OUT/S", "RESTARTS",
		  NULL },
	};
	_cleanup_(table_clear) struct table table = { 0 };
	size_t count = 0;

	table_init(&table, headings[instances]);
	table.optional = instances ? "LIMIT" : "RESTARTS,DISK FREE";
	for (size_t i = 0; i < rows->count; i++)
		if ((rows->items[i].instance != NULL) == instances && count++ < limit)
			add_line(&table, &rows->items[i]);
	table_print(&table);
	if (count > limit)
		terminal_line(stdout, "and %zu more; --once shows all", count - limit);
	return MIN2(count, limit);
}

static void print_tables(const struct rows *rows, const struct top_routes *routes, bool live)
{
	const size_t other_lines = routes->count ? 9 : 6; /* headings, notes, gaps and the cursor */
	size_t room = SIZE_MAX;
	struct winsize size;

	if (live)
		terminal_control(stdout, "\033[H\033[J");
	if (live && ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 2 * other_lines)
		room = size.ws_row - other_lines;
	room -= print_table(rows, false, room / 3);
	terminal_newline(stdout);
	room -= top_routes_print(routes, room / 3);
	print_table(rows, true, room);
}

/* Returns whether any machine has answered. */
static bool show(const struct ployzctl *ctl, const struct target *target,
		 const struct answers *before, const struct answers *now,
		 const struct top_routes *routes, bool live)
{
	struct rows rows = { .target = target };

	for (size_t i = 0; i < now->count; i++)
		if (now->items[i].value)
			add_rows(&rows, now->items[i].machine, before->items[i].value,
				 now->items[i].value);
	if (!rows.count)
		return false;
	qsort(rows.items, rows.count, sizeof(*rows.items), busiest_first);
	for (size_t i = 0; ctl->options.json && i < rows.count; i++)
		print_json(&rows.items[i]);
	if (ctl->options.json)
		top_routes_json(routes);
	else
		print_tables(&rows, routes, live);
	free(rows.items);
	return true;
}

static int watch(struct ployzctl *ctl, const struct target *target, char *const *machines,
		 const struct usage_request *request, struct top_routes *routes, bool live)
{
	_cleanup_(answers_clear) struct answers now = { 0 };
	int r = await_machines(ctl, SUBJECT_AGENT_USAGE, machines, request, REQUEST_USEC, &now);

	for (bool shown = false; r == 0;) {
		_cleanup_(answers_clear) struct answers before = now;
		int failed;

		now = (struct answers){ 0 };
		r = await_pause(ctl, shown ? REFRESH_USEC : FIRST_USEC);
		if (r < 0)
			break;
		top_routes_ask(ctl, routes, machines);
		r = await_machines(ctl, SUBJECT_AGENT_USAGE, machines, request, REQUEST_USEC, &now);
		if (r < 0 || top_routes_await(ctl, routes) < 0)
			break;
		shown |= show(ctl, target, &before, &now, routes, live);
		failed = usage_report(&now);
		if (!shown || !live)
			return shown && failed ? EXIT_NO : failed;
	}
	return live && ctl->signalled ? EXIT_DONE : await_report(ctl, NULL);
}

int verb_top(struct ployzctl *ctl, const struct command *command)
{
	const struct top_options *options = command->options;
	_cleanup_(target_clear) struct target target = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_(usage_request_freep) struct usage_request *request =
		codec_new(&usage_request_schema);
	_cleanup_(top_routes_clear) struct top_routes routes = { 0 };
	int code =
		command->words[0] ? target_argument(command->words[0], TARGET_RUNNING, &target) : 0;
	const char *ns = target.ns;

	if (!code)
		code = session_open(ctl);
	if (code)
		return code;
	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	if (ns && !snapshot_head(snapshot, ns))
		return namespace_report_missing(snapshot, ns);
	if (ns && target_check(&target, snapshot_head(snapshot, ns)->head, &failure) < 0)
		return session_report(&failure);
	if (ns)
		strv_push(&request->namespaces, xstrdup(ns));
	else
		code = usage_scope(ctl, snapshot->mirror, request);
	if (code)
		return code;
	machines = snapshot_machines(snapshot);
	/* Scripts take each line with a namespace for an instance. */
	if (!ctl->options.json || options->routes)
		top_routes_find(&routes, snapshot, request->namespaces);
	return watch(ctl, &target, machines, request, &routes,
		     !options->once && !ctl->options.json && isatty(STDOUT_FILENO));
}
