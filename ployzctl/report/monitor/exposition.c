/* Writes a scrape in Prometheus's text format (pure). A value that is not known has no sample. */
#include "lib/model/cluster/schedule.h"
#include "lib/model/cluster/store.h"
#include "lib/model/gateway/tls.h"
#include "lib/model/gateway/traffic.h"
#include "lib/model/rules/ancestry.h"
#include "ployzctl/report/monitor/monitor.h"

enum family {
#define FAMILY(id, name, help) METRIC_##id,
#include "ployzctl/report/monitor/families.def"
#undef FAMILY
	FAMILIES
};
static const struct {
	const char *name, *help;
} families[FAMILIES] = {
#define FAMILY(id, name, help) { "ployz_" name, help },
#include "ployzctl/report/monitor/families.def"
#undef FAMILY
};

struct page {
	const struct scrape *scrape;
	struct map names;	      /* machine id → name, borrowed */
	struct map samples[FAMILIES]; /* labels → double */
	int errors;
};

/* --- samples */

/* Names and values in turn; a label whose value is NULL is left out. */
#define LABELS(...) ((const char *const[]){ __VA_ARGS__, NULL })

/* The format has no escape for control characters: those of ASCII become blanks, and the others
 * are written as in every other output. */
static void add_label(struct strbuf *out, const char *name, const char *value)
{
	_cleanup_free_ char *line = xstrdup(value), *safe = NULL;

	for (char *p = line; *p; p++)
		if ((unsigned char)*p < ' ')
			*p = ' ';
	safe = terminal_escape(line);
	strbuf_printf(out, "%s%s=\"", out->size ? "," : "", name);
	for (const char *p = safe; *p; p++) {
		if (*p == '"' || *p == '\\')
			strbuf_puts(out, "\\");
		strbuf_add(out, p, 1);
	}
	strbuf_puts(out, "\"");
}

/* Returns the sample, which begins at 0, or NULL if its namespace is not the operator's. */
static double *sample(struct page *page, enum family family, const char *const *labels)
{
	_cleanup_(strbuf_clear) struct strbuf key = STRBUF_INIT;

	strbuf_puts(&key, "");
	for (; labels && labels[0]; labels += 2) {
		const char *name;

		if (!labels[1])
			continue;
		if (streq(labels[0], "namespace") && !usage_covers(&page->scrape->scope, labels[1]))
			return NULL;
		name = streq(labels[0], "machine") ? map_get(&page->names, labels[1]) : NULL;
		add_label(&key, labels[0], name ? name : labels[1]);
	}
	if (!map_get(&page->samples[family], key.text))
		map_put(&page->samples[family], key.text, xcalloc(1, sizeof(double)));
	return map_get(&page->samples[family], key.text);
}

/* Ignores a negative value. Of several values for the same labels, the highest remains. */
static void put_real(struct page *page, enum family family, const char *const *labels, double value)
{
	double *at = value < 0 ? NULL : sample(page, family, labels);

	if (at)
		*at = MAX2(*at, value);
}

static void put(struct page *page, enum family family, const char *const *labels, int64_t value)
{
	put_real(page, family, labels, (double)value);
}

/* --- the report of `status` */

static const char *text_of(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

static int64_t number_of(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static int64_t time_of(const json_t *object, const char *key)
{
	uint64_t usec;

	return time_parse(text_of(object, key), &usec) < 0 ? USAGE_UNKNOWN
							   : (int64_t)(usec / 1000000);
}

static void each(struct page *page, const json_t *object, const char *key,
		 void (*fn)(struct page *page, const json_t *item))
{
	const json_t *list = json_object_get(object, key);

	for (size_t i = 0; i < json_array_size(list); i++)
		fn(page, json_array_get(list, i));
}

static void add_member(struct page *page, const json_t *member)
{
	const char *id = text_of(member, "id"), *name = text_of(member, "name");
	const char *state = text_of(member, "life_cycle");

	if (streq(state, life_cycle_names[MACHINE_REMOVED]))
		return;
	if (id && name)
		map_put(&page->names, id, (void *)name);
	put(page, METRIC_MACHINE_INFO,
	    LABELS("machine", id, "id", id, "state", state, "region", text_of(member, "region"),
		   "version", text_of(member, "version")),
	    1);
}

/* A standby from which its volume does not descend must not hide that the volume has none. */
static bool is_standby(const struct page *page, const json_t *json)
{
	const json_t *intent = json_object_get(page->scrape->status, "intent"), *each;
	_cleanup_(volume_copy_freep) struct volume_copy *copy = NULL;
	_cleanup_(head_freep) struct head *head = NULL;
	size_t i;

	if (codec_decode_new(&volume_copy_schema, json, CODEC_LENIENT, (void **)&copy, NULL) < 0)
		return false;
	json_array_foreach (json_object_get(intent, "namespaces"), i, each)
		if (!head && streq(text_of(each, "namespace"), copy->ns))
			codec_decode_new(&head_schema, each, CODEC_LENIENT, (void **)&head, NULL);
	return ancestry_is_standby(head ? head_volume(head, copy->volume, NULL) : NULL, copy);
}

static void add_daemon(struct page *page, const json_t *observed)
{
	const json_t *status = json_object_get(observed, "status"), *copy;
	const char *machine = text_of(observed, "machine");
	size_t i;

	put(page, METRIC_MACHINE_UP, LABELS("machine", machine), status != NULL);
	put(page, METRIC_DAEMON_UP,
	    LABELS("machine", machine, "daemon", text_of(observed, "daemon")), status != NULL);
	json_array_foreach (json_object_get(status, "standbys"), i, copy)
		if (is_standby(page, copy))
			put(page, METRIC_STANDBY,
			    LABELS("namespace", text_of(copy, "namespace"), "volume",
				   text_of(copy, "volume"), "machine", machine),
			    time_of(json_object_get(copy, "capture"), "taken"));
}

static void add_head(struct page *page, const json_t *head)
{
	const char *const *labels = LABELS("namespace", text_of(head, "namespace"));

	put(page, METRIC_REVISION, labels, number_of(head, "revision"));
	put(page, METRIC_DEPLOY_OPEN, labels, time_of(json_object_get(head, "open"), "since"));
}

static void add_service(struct page *page, const json_t *tally)
{
	const char *const *labels = LABELS("namespace", text_of(tally, "namespace"), "service",
					   text_of(tally, "service"));

	put(page, METRIC_WANTED, labels, number_of(tally, "wanted"));
	put(page, METRIC_READY, labels, number_of(tally, "ready"));
}

/* Takes one record, or a record_count. */
static void add_deploy(struct page *page, const json_t *record)
{
	const char *const *labels = LABELS("namespace", text_of(record, "namespace"), "phase",
					   text_of(record, "phase"));
	double *count = sample(page, METRIC_DEPLOYS, labels);

	if (count)
		*count += json_object_get(record, "count") ? (double)number_of(record, "count") : 1;
	put(page, METRIC_DEPLOY_LAST, labels, time_of(record, "at"));
}

static void add_store(struct page *page, const json_t *json)
{
	_cleanup_(store_usage_freep) struct store_usage *usage = NULL;

	if (codec_decode_new(&store_usage_schema, json, CODEC_LENIENT, (void **)&usage, NULL) < 0) {
		page->errors++;
		return;
	}
	for (size_t i = 0; i < usage->n_streams; i++) {
		const struct stream_usage *stream = &usage->streams[i];
		const char *const *labels = LABELS("stream", stream->stream);

		put(page, METRIC_STORE_BYTES, labels, (int64_t)stream->bytes);
		put(page, METRIC_STORE_LIMIT, labels, (int64_t)stream->max_bytes);
		put(page, METRIC_STORE_REPLICAS, labels, stream->replicas);
	}
}

static void add_schedule(struct page *page, const json_t *schedule)
{
	const json_t *namespaces = json_object_get(schedule, "namespaces"), *run = NULL;
	const char *ns = json_string_value(json_array_get(namespaces, 0));
	const char *const *labels = LABELS("schedule", text_of(schedule, "name"), "namespace",
					   streq(ns, EVERY_NAMESPACE) ? NULL : ns);
	bool failing = false;
	size_t i = 0;

	json_array_foreach (json_object_get(schedule, "runs"), i, run) {
		const char *outcome = text_of(run, "outcome");

		if (!streq(outcome, run_outcome_names[RUN_RUNNING]))
			failing = !streq(outcome, run_outcome_names[RUN_SUCCEEDED]);
		if (streq(outcome, run_outcome_names[RUN_SUCCEEDED]))
			put(page, METRIC_SCHEDULE_SUCCESS, labels, number_of(run, "due_s"));
	}
	put(page, METRIC_SCHEDULE_PAUSED, labels,
	    json_is_true(json_object_get(schedule, "paused")));
	put(page, METRIC_SCHEDULE_FAILING, labels, failing);
	if (json_object_get(schedule, "next_s"))
		put(page, METRIC_SCHEDULE_NEXT, labels, number_of(schedule, "next_s"));
}

static void add_status(struct page *page, const json_t *status)
{
	const json_t *intent = json_object_get(status, "intent");

	each(page, intent, "machines", add_member);
	each(page, intent, "namespaces", add_head);
	each(page, status, "observation", add_daemon);
	each(page, status, "readiness", add_service);
	each(page, status, "deploys", add_deploy);
	each(page, json_object_get(status, "unread"), "settled", add_deploy);
	each(page, status, "schedules", add_schedule);
	add_store(page, json_object_get(status, "store"));
	put(page, METRIC_STORE_UP, NULL, json_is_false(json_object_get(intent, "mirror")));
	/* Problems concern all namespaces. */
	if (strv_contains(page->scrape->scope.namespaces, EVERY_NAMESPACE))
		put(page, METRIC_PROBLEMS, NULL,
		    (int64_t)json_array_size(json_object_get(status, "problems")));
}

/* --- the daemons' answers */

static void add_use(struct page *page, enum family cpu, const char *const *labels,
		    const struct resource_use *use)
{
	put_real(page, cpu, labels, (double)use->cpu_usec / 1e6);
	put(page, cpu + 1, labels, use->memory_bytes);
	put(page, cpu + 2, labels, use->memory_limit_bytes);
	put(page, cpu + 3, labels, use->received_bytes);
	put(page, cpu + 4, labels, use->sent_bytes);
}

/* Prometheus reserves the label `instance` for the exporter's address. */
static void add_usage(struct page *page, const struct machine_answer *answer)
{
	const struct machine_usage *usage = answer->value;
	const char *const *machine = LABELS("machine", answer->machine);

	page->errors += usage->error != NULL;
	put(page, METRIC_MACHINE_CPUS, machine, usage->cpus);
	put(page, METRIC_MACHINE_DISK, machine, usage->disk_bytes);
	put(page, METRIC_MACHINE_DISK_FREE, machine, usage->disk_free_bytes);
	put(page, METRIC_MACHINE_IMAGE_DISK, machine, usage->image_disk_bytes);
	put(page, METRIC_MACHINE_IMAGE_DISK_FREE, machine, usage->image_disk_free_bytes);
	add_use(page, METRIC_MACHINE_CPU, machine, &usage->usage);
	for (size_t i = 0; i < usage->n_instances; i++) {
		const struct instance_usage *of = &usage->instances[i];
		const char *const *labels = LABELS("namespace", of->ns, "service", of->service,
						   "machine", answer->machine, "id", of->instance);

		add_use(page, METRIC_INSTANCE_CPU, labels, &of->usage);
		put(page, METRIC_RESTARTS, labels, of->restarts);
	}
}

static void add_traffic(struct page *page, const struct machine_answer *answer)
{
	static const char *const classes[STATUS_CLASSES] = { "1xx", "2xx", "3xx", "4xx", "5xx" };
	const struct traffic *traffic = answer->value;

	for (size_t i = 0; i < traffic->n_ports; i++) {
		const struct port_traffic *port = &traffic->ports[i];
		const char *labels[] = { "namespace", port->ns,	  "service", port->service,
					 "port",      port->port, "machine", answer->machine,
					 "code",      NULL,	  NULL };

		put(page, port->http ? METRIC_REQUESTS : METRIC_CONNECTIONS, labels,
		    port->requests);
		put(page, METRIC_CONNECT_ERRORS, labels, port->connect_errors);
		for (size_t j = 0; port->http && j < STATUS_CLASSES; j++) {
			labels[ARRAY_SIZE(labels) - 2] = classes[j];
			put(page, METRIC_RESPONSES, labels, port->responses[j]);
		}
	}
}

static void add_certificates(struct page *page, const struct machine_answer *answer)
{
	const struct cert_list *list = answer->value;

	for (size_t i = 0; i < list->n_certificates; i++) {
		const struct cert_view *view = &list->certificates[i];
		const char *const *labels = LABELS("namespace", view->ns, "host", view->host);

		put(page, METRIC_CERT_USABLE, labels, view->usable);
		if (!view->certificate.serial)
			continue;
		put(page, METRIC_CERT_START, labels, view->certificate.not_before_s);
		put(page, METRIC_CERT_EXPIRY, labels, view->certificate.not_after_s);
	}
}

static void each_answer(struct page *page, const struct answers *answers,
			void (*fn)(struct page *page, const struct machine_answer *answer))
{
	for (size_t i = 0; i < answers->count; i++)
		if (answers->items[i].value)
			fn(page, &answers->items[i]);
		else
			page->errors++;
}

char *exposition_text(const struct scrape *scrape)
{
	struct page page = { .scrape = scrape };
	struct strbuf out = STRBUF_INIT;

	add_status(&page, scrape->status);
	each_answer(&page, &scrape->usage, add_usage);
	each_answer(&page, &scrape->traffic, add_traffic);
	each_answer(&page, &scrape->certificates, add_certificates);
	put(&page, METRIC_SCRAPE_ERRORS, NULL, page.errors);
	for (size_t family = 0; family < FAMILIES; family++) {
		const char *name = families[family].name;

		strbuf_printf(&out, "# HELP %s %s\n# TYPE %s %s\n", name, families[family].help,
			      name, strstr(name, "_total") ? "counter" : "gauge");
		for (struct map_item *i = NULL; (i = map_next(&page.samples[family], i));)
			strbuf_printf(&out, *i->key ? "%s{%s} %.15g\n" : "%s%s %.15g\n", name,
				      i->key, *(const double *)i->value);
		map_clear(&page.samples[family], free);
	}
	map_clear(&page.names, NULL);
	return strbuf_steal(&out);
}
