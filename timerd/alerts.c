/* Follows the alerts and their sealed URLs, and serves the requests that change and test them. */
#include "timerd/timerd.h"

#include "lib/model/manifest/privileges.h"

#define CHECK_USEC (40 * SECOND_USEC) /* time limit of a check with its messages */
#define ERROR_BYTES 200

struct row {
	struct alert *alert; /* NULL: it was removed, or cannot be decoded */
	uint64_t sequence;
};

struct test {
	LIST_ENTRY(test) entry;
	struct bus_call *call;
	struct subprocess *process;
};

struct alerts {
	struct timerd *timerd;
	struct map rows;    /* name → struct row */
	struct map secrets; /* name of an alert → struct secret */
	/* Both are NULL while the cluster has no alert. */
	struct projection *projection; /* of the secrets */
	struct checks *checks;
	bool loaded; /* that projection has delivered its entries */
	LIST_HEAD(, test) tests;
};

static const struct alert *find(const struct alerts *alerts, const char *name)
{
	const struct row *row = map_get(&alerts->rows, name);

	return row ? row->alert : NULL;
}

size_t alerts_count(const struct alerts *alerts)
{
	size_t n = 0;

	for (struct map_item *i = NULL; (i = map_next(&alerts->rows, i));)
		n += find(alerts, i->key) != NULL;
	return n;
}

static const struct secret_version *urls_of(const struct alerts *alerts, const struct alert *alert)
{
	const struct secret *secret = alert ? map_get(&alerts->secrets, alert->name) : NULL;

	return secret ? secret_version(secret, alert->version) : NULL;
}

static const struct recipient *recipient_of(const struct secret_version *urls, const char *machine)
{
	_cleanup_free_ char *to = recipient_operator(machine);

	return urls ? secret_recipient(urls, to) : NULL;
}

static bool alerts_may_run(const struct alerts *alerts, const char *machine)
{
	const struct keyring *keyring = &alerts->timerd->keyring;

	if (!map_get(&keyring->members, machine) ||
	    (alerts->timerd->daemon->guard && !keyring_operator_on(keyring, machine)))
		return false;
	for (struct map_item *i = NULL; (i = map_next(&alerts->rows, i));)
		if (recipient_of(urls_of(alerts, find(alerts, i->key)), machine))
			return true;
	return false;
}

json_t *alerts_status(const struct alerts *alerts)
{
	if (!alerts->checks || (alerts->loaded && !alerts_may_run(alerts, alerts->timerd->machine)))
		return NULL;
	return checks_report(alerts->checks);
}

/* --- following */

static void row_free(void *value)
{
	struct row *row = value;

	if (row)
		alert_free(row->alert);
	free(row);
}

static void secret_destroy(void *secret)
{
	secret_free(secret);
}

/* `status` reports an entry that cannot be decoded. */
bool alerts_take(struct alerts *alerts, const struct stream_entry *entry)
{
	_cleanup_(alert_freep) struct alert *alert = NULL;
	_cleanup_free_ char *name = NULL;
	struct row row = { .sequence = entry->data ? entry->sequence : 0 };

	if (!subject_match(SUBJECT_ALERT, entry->subject, &name, NULL))
		return false;
	if (entry->data)
		codec_parse(&alert_schema, entry->data, entry->size, CODEC_LENIENT, (void **)&alert,
			    NULL);
	if (alert && !alert->removed && streq(alert->name, name))
		row.alert = steal(alert);
	row_free(map_put(&alerts->rows, name, xmemdup(&row, sizeof(row))));
	if (alerts->checks)
		checks_wake(alerts->checks);
	return true;
}

static void on_secret(const char *subject, _unused_ uint64_t sequence, const char *data,
		      size_t size, void *userdata)
{
	struct alerts *alerts = userdata;
	const char *name = strrchr(subject, '.') + 1;
	void *secret = NULL;

	if (!str_starts(name, ALERT_SECRET))
		return;
	name += strlen(ALERT_SECRET);
	secret_free(map_remove(&alerts->secrets, name));
	if (data && codec_parse(&secret_schema, data, size, CODEC_LENIENT, &secret, NULL) == 0)
		map_put(&alerts->secrets, name, secret);
}

static void on_settled(_unused_ const struct watermark *applied, void *userdata)
{
	struct alerts *alerts = userdata;

	if (!alerts->loaded)
		checks_wake(alerts->checks);
	alerts->loaded = true;
}

/* --- `ployzctl alert check` */

static void add_target(const struct alerts *alerts, const struct alert *alert,
		       struct alert_order *order)
{
	const struct secret_version *urls = urls_of(alerts, alert);
	const struct recipient *own = recipient_of(urls, alerts->timerd->machine);
	struct alert_target *target = array_add(order->targets, order->n_targets);

	codec_copy_into(&alert_schema, &target->alert, alert);
	if (own)
		target->urls = codec_copy(&secret_version_schema,
					  &(struct secret_version){
						  .version = urls->version,
						  .sealed = urls->sealed,
						  .recipients = (struct recipient *)own,
						  .n_recipients = 1,
					  });
}

static struct subprocess *start_command(const struct timerd *timerd, struct alert_order *order,
					subprocess_fn fn, void *userdata)
{
	const struct member *member = map_get(&timerd->keyring.members, timerd->machine);
	_cleanup_free_ char *input = NULL;

	order->machine = xstrdup(member ? member_name(member) : timerd->machine);
	input = codec_print(&alert_order_schema, order);
	return command_ask(timerd, (char *[]){ (char *)"alert", (char *)"check", NULL }, input,
			   order->test ? ALERT_TEST_USEC : CHECK_USEC, fn, userdata);
}

static struct subprocess *alerts_start_check(const struct alerts *alerts,
					     const struct alert_memory *memory, const char *error,
					     subprocess_fn fn, void *userdata)
{
	_cleanup_(alert_order_freep) struct alert_order *order =
		codec_copy(&alert_order_schema,
			   &(struct alert_order){ .memory = *memory, .error = (char *)error });

	for (struct map_item *i = NULL; (i = map_next(&alerts->rows, i));)
		if (find(alerts, i->key))
			add_target(alerts, find(alerts, i->key), order);
	return start_command(alerts->timerd, order, fn, userdata);
}

static struct alert_memory *alerts_answer(struct subprocess *process, int status,
					  const char *output, char **ret_error)
{
	_cleanup_free_ char *text = status ? NULL : subprocess_answer(process, ALERT_MEMORY_MAX);
	_cleanup_(strv_freep) char **lines = strv_split(output, "\n");
	void *memory = NULL;

	if (text)
		codec_parse(&alert_memory_schema, text, strlen(text), CODEC_LENIENT, &memory, NULL);
	if (!memory)
		*ret_error = str_cut(status && lines ? lines[strv_count(lines) - 1]
						     : "ployzctl has ended without a result",
				     ERROR_BYTES);
	return memory;
}

static const struct checks_ops checks_ops = {
	.may_run = alerts_may_run,
	.start_check = alerts_start_check,
	.answer = alerts_answer,
};

/* --- starting and stopping the checks */

static void start(struct alerts *alerts)
{
	static const struct projection_ops ops = { .entry = on_secret, .settled = on_settled };
	_cleanup_free_ char *filter = secret_subject(SYSTEM_NAMESPACE, "*");
	const struct projection_options options = {
		.machine = alerts->timerd->machine,
		.secrets = (const char *const[]){ filter, NULL },
	};

	alerts->projection = projection_new(alerts->timerd->daemon->bus, &options, &ops, alerts);
	alerts->checks = checks_new(alerts->timerd, alerts->projection, &checks_ops);
}

static void stop(struct alerts *alerts)
{
	checks_free(steal(alerts->checks));
	projection_free(steal(alerts->projection));
	map_clear(&alerts->secrets, secret_destroy);
	alerts->loaded = false;
}

void alerts_advance(struct alerts *alerts)
{
	if (!alerts_count(alerts))
		stop(alerts);
	else if (!alerts->checks)
		start(alerts);
}

/* --- requests */

static int check_change(const struct alerts *alerts, const struct alert *wanted,
			struct failure *failure)
{
	if (find(alerts, wanted->name))
		return 0;
	if (wanted->removed)
		return failure_set(failure, FAILURE_NOT_FOUND, NEXT_ALERTS,
				   "cannot remove alert %s: it does not exist", wanted->name);
	if (alerts_count(alerts) >= ALERTS_MAX)
		return failure_set(
			failure, FAILURE_REFUSED, "remove one that `ployzctl alert ls` lists",
			"cannot add alert %s: the cluster has %d alerts", wanted->name, ALERTS_MAX);
	return 0;
}

void alerts_set(struct task *task)
{
	const struct alerts *alerts = task->timerd->alerts;
	struct alert *wanted = bus_call_request(task->call);
	const struct row *row = map_get(&alerts->rows, wanted->name);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (task->writer.stored) {
		task_ok(task, wanted);
		return;
	}
	if (check_change(alerts, wanted, &failure) < 0) {
		task_fail(task, &failure);
		return;
	}
	free(wanted->since);
	wanted->since = time_format(time_now_usec());
	free(wanted->nonce);
	wanted->nonce = id_new();
	write_entry(&task->writer, STREAM_INTENT, subject_make(SUBJECT_ALERT, wanted->name, NULL),
		    codec_print(&alert_schema, wanted), wanted->nonce, row ? row->sequence : 0);
}

static void test_free(struct test *test)
{
	LIST_REMOVE(test, entry);
	if (test->call)
		bus_call_drop(test->call);
	subprocess_free(test->process);
	free(test);
}

static void on_tested(int status, const char *output, void *userdata)
{
	struct test *test = userdata;
	const struct alert *alert = bus_call_request(test->call);
	_cleanup_(next_step_clear) struct next_step log = next_log("timerd");
	_cleanup_free_ char *error = NULL;
	_cleanup_(alert_memory_freep) struct alert_memory *memory =
		alerts_answer(test->process, status, output, &error);

	if (memory && memory->n_deliveries)
		bus_call_ok(test->call, memory->deliveries);
	else
		bus_call_failf(test->call, FAILURE_FAILED, log.text, "cannot test alert %s: %s",
			       alert->name, error ?: "ployzctl has called no URL");
	test->call = NULL;
	test_free(test);
}

/* It needs no quorum, and so no fresh view. ployzctl asks again after FAILURE_NOT_READY. */
static int check_test(const struct alerts *alerts, const struct alert *wanted,
		      struct failure *failure)
{
	const char *machine = alerts->timerd->machine;
	const struct alert *alert = find(alerts, wanted->name);
	_cleanup_free_ char *hint = xasprintf("run `ployzctl operator grant %s`", machine);

	if (!alert || alert->version != wanted->version || !alerts->loaded)
		return failure_set(failure, FAILURE_NOT_READY, NEXT_STATUS,
				   "cannot test alert %s: machine %s has not read it yet",
				   wanted->name, machine);
	if (!urls_of(alerts, alert))
		return failure_set(failure, FAILURE_NOT_READY, "add the alert again",
				   "cannot test alert %s: the secret with its URLs is missing",
				   wanted->name);
	if (!alerts_may_run(alerts, machine))
		return failure_set(failure, FAILURE_NOT_READY, hint,
				   "cannot test alert %s: machine %s has no operator that can "
				   "decrypt its URLs",
				   wanted->name, machine);
	return 0;
}

void alerts_test(struct bus_call *call, void *request, void *userdata)
{
	const struct timerd *timerd = userdata;
	struct alerts *alerts = timerd->alerts;
	const struct alert *wanted = request;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(alert_order_freep) struct alert_order *order = codec_new(&alert_order_schema);
	struct test *test = NULL;

	if (check_test(alerts, wanted, &failure) < 0) {
		/* After a change of the store, a view may be behind until its next heartbeat. */
		projection_check(timerd->projection);
		if (alerts->projection)
			projection_check(alerts->projection);
		bus_call_fail(call, &failure);
		return;
	}
	order->test = true;
	add_target(alerts, find(alerts, wanted->name), order);
	test = xcalloc(1, sizeof(*test));
	test->call = call;
	test->process = start_command(timerd, order, on_tested, test);
	LIST_INSERT_HEAD(&alerts->tests, test, entry);
}

struct alerts *alerts_new(struct timerd *timerd)
{
	struct alerts *alerts = xcalloc(1, sizeof(*alerts));

	alerts->timerd = timerd;
	return alerts;
}

void alerts_free(struct alerts *alerts)
{
	if (!alerts)
		return;
	for (struct test *test = LIST_FIRST(&alerts->tests), *next = NULL; test; test = next) {
		next = LIST_NEXT(test, entry);
		test_free(test);
	}
	stop(alerts);
	map_clear(&alerts->rows, row_free);
	free(alerts);
}
