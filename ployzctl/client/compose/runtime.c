/* Translates how a service runs: its restarts, health check, limits, placement and confinement. */
#include "ployzctl/client/compose/ports.h"
#include "ployzctl/client/compose/remark.h"

#define SECOND_USEC 1000000ULL
#define HOUR_USEC (3600 * SECOND_USEC)
/* Compose lets a service start for ever. A deploy needs a deadline, which is at least this. */
#define CHECKED_USEC (60 * SECOND_USEC)
#define UNCHECKED_PERIOD "90s"	       /* followed by the manifest's 30 probes */
#define ENGINE_USEC (30 * SECOND_USEC) /* the engine's default interval and timeout */
#define ENGINE_RETRIES 3
#define INTERVAL_USEC (5 * SECOND_USEC)
#define RETRIES_MAX 10000
#define CPU_PERIOD_USEC 100000
#define PIDS_MAX 32768
#define NEXT_PRIVILEGES "write `" COMPOSE_OWN ": {new_privileges: true}`, which needs a policy"
#define LOG_MIN_BYTES (64ULL << 10)
#define LOG_MAX_BYTES (64ULL << 30)

/* Both return `otherwise` for an absent value, for zero, and after an error. */
static uint64_t duration_of(struct compose *c, const struct node *value, uint64_t otherwise)
{
	uint64_t usec = 0;

	if (value && !streq(value->text, "0") && duration_parse(value->text, &usec) < 0)
		compose_error(c, value, "`%s` is not a duration; write 500ms, 10s or 1m30s",
			      value->key);
	return usec ?: otherwise;
}

static int64_t number_of(struct compose *c, const struct node *value, int64_t otherwise)
{
	int64_t number = 0;

	if (value && int_parse(value->text, -1, INT32_MAX, &number) < 0)
		compose_error(c, value, "`%s` must be a whole number", value->key);
	return number > 0 ? number : otherwise;
}

static void put_duration(const struct compose_service *s, const char *path, const struct node *at,
			 uint64_t usec)
{
	compose_put(s->to, path, at, document_keep(at->document, duration_format(usec)));
}

/* --- health and restarts */

static void take_test(const struct compose_service *s, const struct node *test)
{
	const char *kind = test->items[0]->text;
	struct node *words = node_new(test, NODE_LIST);

	if (test->count < 2 || (!streq(kind, "CMD") && !streq(kind, "CMD-SHELL"))) {
		compose_error(s->compose, test,
			      "`test` must begin with CMD, CMD-SHELL or NONE; write [CMD, program, "
			      "argument]");
		return;
	}
	if (streq(kind, "CMD-SHELL")) {
		node_add(words, node_string(test, "/bin/sh"));
		node_add(words, node_string(test, "-c"));
	}
	for (size_t i = 1; i < test->count; i++)
		node_add(words, node_copy(test->items[i]));
	node_set(node_make(s->to, "ready", NODE_MAP), "exec", words);
}

static uint64_t limit_interval(uint64_t usec)
{
	return MIN2(MAX2(usec, SECOND_USEC / 10), HOUR_USEC);
}

/* The deadline is no earlier than the moment at which the engine would call it unhealthy. */
static void take_schedule(const struct compose_service *s, const struct node *check)
{
	struct compose *c = s->compose;
	const uint64_t given = duration_of(c, compose_at(check, "interval"), 0);
	const uint64_t interval = limit_interval(given ?: INTERVAL_USEC);
	const int64_t asked = number_of(c, compose_at(check, "retries"), ENGINE_RETRIES);
	const uint64_t retries = (uint64_t)MIN2(asked, RETRIES_MAX);
	const uint64_t deadline = duration_of(c, compose_at(check, "start_period"), 0) +
				  retries * (given ? interval : ENGINE_USEC);

	put_duration(s, "ready/interval", check, interval);
	put_duration(s, "ready/timeout", check,
		     duration_of(c, compose_at(check, "timeout"), ENGINE_USEC));
	put_duration(s, "ready/start_period", check,
		     MAX2(deadline, CHECKED_USEC) - retries * interval);
	compose_put(s->to, "ready/retries", check, compose_print(c, "%d", (int)retries));
}

static bool is_disabled(const struct node *check)
{
	return compose_is(check, "disable") ||
	       streq(node_text(node_item(compose_at(check, "test"), 0)), "NONE");
}

static void take_health(const struct compose_service *s)
{
	const struct node *check = compose_at(s->from, "healthcheck"),
			  *test = compose_at(check, "test");
	const bool off = is_disabled(check);

	if (!off && node_item(test, 0))
		take_test(s, test);
	else if (!off)
		compose_put(s->to, "ready/image", s->from, "true");
	if (check && !off)
		take_schedule(s, check);
	else
		compose_put(s->to, "ready/start_period", s->from, UNCHECKED_PERIOD);
}

/* Without `restart`, Compose leaves a service down after a crash or a reboot. Nobody wants that of
 * a cluster, so only an exit with 0 ends it. */
static void take_restart(const struct compose_service *s)
{
	const struct node *restart = compose_at(s->from, "deploy/restart_policy/condition")
					     ?: compose_at(s->from, "restart");
	const char *policy = node_text(restart) ?: "";

	if (streq(policy, "none") || node_boolean(restart) == 0)
		policy = "no";
	else if (streq(policy, "any"))
		policy = "always";
	if (str_starts(policy, "on-failure:")) {
		compose_warn(
			s->compose, restart,
			"the number in `restart` has no effect, so a service that keeps failing is "
			"restarted without end; for one attempt, write `restart: \"no\"`");
		policy = "on-failure";
	}
	if (*policy)
		compose_put(s->to, "restart", restart, policy);
	if (!streq(policy, "no"))
		compose_put(s->to, "ready/restart", s->from, "true");
}

/* With a command of its own, the image may serve as a client. */
bool runtime_is_database(const struct compose_service *s)
{
	static char *const databases[] = { "postgres", "postgresql", "postgis", "mysql",
					   "mariadb",  "mongo",	     "mongodb", "couchdb",
					   "influxdb", "rabbitmq",   NULL };
	const char *image = basename(compose_text(s->from, "image") ?: "");
	_cleanup_free_ char *name = xstrndup(image, strcspn(image, ":@"));
	const char *program = node_text(node_item(node_get(s->to, "command"), 0)) ?: "-";

	return strv_contains(databases, name) && !compose_is(s->to, "once") &&
	       !compose_at(s->to, "entrypoint") &&
	       (*program == '-' || streq(program, "postgres") ||
		(str_starts(program, name) && streq(program + strlen(name), "d")));
}

/* These keys are translated for every service. Those in `x-ployz` stay, and are refused. */
static void finish_scheduled(const struct compose_service *s)
{
	static char *const unused[] = { "ready", "restart", "replace_with", NULL };

	NODE_EACH (item, s->to)
		if (strv_contains(unused, item->key) &&
		    !node_get(compose_at(s->from, COMPOSE_OWN), item->key))
			item->tag = NODE_RESET;
}

static void finish_restart(const struct compose_service *s)
{
	const char *restart = compose_text(s->to, "restart");

	if ((!restart || streq(restart, "no") || streq(restart, "on-failure")) &&
	    !node_get(s->to, "once") && !node_get(s->to, "may_finish") &&
	    !compose_at(s->to, "ports") && !runtime_is_database(s)) {
		compose_put(s->to, "may_finish", s->from, "true");
		compose_note(
			s->compose, s->compose->origin,
			"a service without ports may be a job: after an exit with 0, a deploy "
			"runs it again only if it has changed (`ployzctl restart NS/SERVICE` "
			"repeats it), "
			"and a failure at its start fails the deploy, but one after 2 s does not");
	}
	if (restart)
		return;
	/* A second attempt would repeat half of a job's work. */
	if ((compose_is(s->to, "once") || compose_is(s->to, "may_finish")) &&
	    compose_at(s->to, "ready/restart") &&
	    !compose_at(s->from, COMPOSE_OWN "/ready/restart"))
		compose_at(s->to, "ready/restart")->tag = NODE_RESET;
	if (!compose_is(s->to, "once"))
		compose_note(
			s->compose, s->compose->origin,
			"a service without `restart` is started again after a crash or a reboot; "
			"for a job that must run only once, write `" COMPOSE_OWN ": {once: true}`");
}

static bool has_own(const struct compose_service *s, const char *key)
{
	return node_get(compose_at(s->from, COMPOSE_OWN "/ready"), key);
}

static void put_default(const struct compose_service *s, const char *key, const char *text)
{
	if (!has_own(s, key))
		compose_put(node_get(s->to, "ready"), key, s->from, text);
}

/* The engine's defaults apply to a `test` of the file. The image has those of its own test. */
static void finish_checks(const struct compose_service *s)
{
	struct compose *c = s->compose;
	const struct node *check = compose_at(s->from, "healthcheck");
	const bool has_test = compose_at(s->to, "ready/exec") && !has_own(s, "exec");
	const uint64_t interval =
		duration_of(c, compose_at(check, "interval"), has_test ? ENGINE_USEC : 0);
	const int64_t retries =
		number_of(c, compose_at(check, "retries"), has_test ? ENGINE_RETRIES : 0);

	if (interval && interval != limit_interval(interval))
		compose_warn(c, compose_at(check, "interval"),
			     "`interval` is limited to the range from 100ms to 1h");
	if (interval && !has_own(s, "interval"))
		put_default(s, "check_interval",
			    document_keep(c->document, duration_format(limit_interval(interval))));
	if (retries)
		put_default(s, "check_retries",
			    compose_print(c, "%d", (int)MIN2(retries, RETRIES_MAX)));
	if (compose_is(s->to, "ready/image") && !has_own(s, "interval"))
		put_default(s, "check_from_image", "true");
}

/* Only the machine knows whether an image has a HEALTHCHECK. */
static void finish_hung(const struct compose_service *s)
{
	const struct node *ready = compose_at(s->to, "ready");

	if (!node_item(node_get(s->to, "routes"), 0) ||
	    streq(compose_text(s->to, "restart"), "no") || compose_is(s->to, "once") ||
	    has_own(s, "restart_after"))
		return;
	NODE_EACH (mount, node_get(s->to, "mounts"))
		if (!compose_at(mount, "tmpfs") && !compose_is(mount, "readonly"))
			return;
	if (compose_at(ready, "exec") || compose_at(ready, "http") || compose_is(ready, "image"))
		put_default(s, "restart_hung", "true");
}

/* The first port may be an optional one, such as that of TLS or of a debugger. */
static void finish_ports(const struct compose_service *s)
{
	const struct node *ready = compose_at(s->to, "ready");
	size_t count = 0;

	NODE_EACH (port, node_get(s->to, "ports"))
		count += streq(ports_protocol(port), "tcp");
	if (count > 1 && !compose_is(s->to, "once") && !node_get(ready, "exec") &&
	    !node_get(ready, "http") && !node_get(ready, "tcp") && !node_get(ready, "running"))
		put_default(s, "any_port", "true");
}

void runtime_finish(const struct compose_service *s)
{
	const struct node *ready = compose_at(s->to, "ready");

	if (compose_at(s->to, "schedule")) {
		finish_scheduled(s);
		return;
	}
	finish_restart(s);
	node_prune(s->to);
	if (!ready || ready->type != NODE_MAP)
		return;
	if ((compose_is(ready, "restart") || compose_is(s->to, "may_finish")) &&
	    !has_own(s, "start_period") && !compose_at(s->from, "healthcheck/start_period"))
		put_default(s, "fail_fast", "true");
	if (!is_disabled(compose_at(s->from, "healthcheck")) && !compose_is(s->to, "once"))
		finish_checks(s);
	finish_hung(s);
	finish_ports(s);
}

/* --- limits */

/* The manifest's reservation is also a limit unless there is another. */
static void take_reservation(const struct compose_service *s, const struct node *value,
			     const char *path, const char *limit)
{
	if (value && strtod(compose_text(s->to, limit) ?: "0", NULL) > 0)
		compose_copy(s->to, path, value);
	else if (value)
		compose_warn(s->compose, value,
			     "the reservation `%s` has no effect without a limit; add one",
			     value->key);
}

static void take_limits(const struct compose_service *s)
{
	struct compose *c = s->compose;
	const struct node *quota = compose_at(s->from, "cpu_quota");
	const int64_t period = number_of(c, compose_at(s->from, "cpu_period"), CPU_PERIOD_USEC);
	struct node *pids = compose_at(s->to, "resources/pids");

	if (number_of(c, quota, 0))
		compose_put(
			s->to, "resources/cpu_limit", quota,
			compose_print(c, "%.3f", (double)number_of(c, quota, 0) / (double)period));
	if (pids && number_of(c, pids, INT32_MAX) > PIDS_MAX) {
		compose_note(c, pids, "a container may have at most %d processes", PIDS_MAX);
		pids->text = compose_print(c, "%d", PIDS_MAX);
	}
	take_reservation(s, compose_at(s->from, "deploy/resources/reservations/cpus"),
			 "resources/cpus", "resources/cpu_limit");
	take_reservation(s,
			 compose_at(s->from, "deploy/resources/reservations/memory")
				 ?: compose_at(s->from, "mem_reservation"),
			 "resources/memory", "resources/memory_limit");
}

static void take_logging(const struct compose_service *s)
{
	struct compose *c = s->compose;
	const struct node *driver = compose_at(s->from, "logging/driver");
	const struct node *options = compose_at(s->from, "logging/options");
	const uint64_t files = (uint64_t)number_of(c, compose_at(options, "max-file"), 1);
	uint64_t bytes = 0;

	if (driver && !streq(driver->text, "json-file") && !streq(driver->text, "local"))
		compose_warn(
			c, driver,
			"the logging driver %s has no effect: the engine keeps the output on the "
			"machine",
			driver->text);
	NODE_EACH (option, options)
		if (streq(option->key, "max-size") && size_parse(option->text, &bytes) == 0) {
			bytes = MAX2(MIN2(bytes, LOG_MAX_BYTES / files) * files, LOG_MIN_BYTES);
			compose_put(s->to, "resources/log", option,
				    document_keep(c->document, size_format(bytes)));
		} else if (!streq(option->key, "max-file")) {
			remark_add(c, option, REMARK_NOTE, "the logging option `%s` has no effect",
				   option->key);
		}
}

/* --- placement */

static void take_constraint(const struct compose_service *s, const struct node *constraint)
{
	const struct node *parts = compose_split(constraint, constraint->text, '=');
	const char *key = parts->items[0]->text;
	struct node *placement = node_make(s->to, "placement", NODE_MAP);

	if (str_starts(key, "node.role") || str_starts(key, "node.platform.os"))
		compose_note(s->compose, constraint,
			     "'%s' has no effect: all machines are alike in this",
			     constraint->text);
	else if (parts->count == 3 && streq(key, "node.hostname"))
		compose_list(placement, "machines", constraint, parts->items[2]->text);
	else if (parts->count == 3 && str_starts(key, "node.labels."))
		node_set(node_make(placement, "labels", NODE_MAP), key + strlen("node.labels."),
			 parts->items[2]);
	else
		compose_error(s->compose, constraint,
			      "cannot use the constraint '%s'; write `node.hostname == NAME` or "
			      "`node.labels.KEY == VALUE`",
			      constraint->text);
}

static void take_deploy(const struct compose_service *s)
{
	const struct node *mode = compose_at(s->from, "deploy/mode");
	static char *const modes[] = { "replicated", "global", "replicated-job", "global-job",
				       NULL };

	if (mode && !strv_contains(modes, mode->text))
		compose_error(s->compose, mode,
			      "`mode` must be replicated, global, replicated-job or global-job");
	if (mode && str_starts(mode->text, "global"))
		compose_put(s->to, "replicas", mode, "global");
	if (mode && strstr(mode->text, "-job"))
		compose_put(s->to, "once", mode, "true");
	compose_copy(s->to, "update", compose_at(s->from, "deploy/update_config/order"));
	if (!compose_at(s->from, COMPOSE_OWN "/placement"))
		NODE_EACH (constraint, compose_at(s->from, "deploy/placement/constraints"))
			take_constraint(s, constraint);
}

/* --- confinement */

static void take_security(struct compose *c, const struct node *option)
{
	const char *text = option->text, *value = text + strcspn(text, ":=");

	value += *value != '\0';
	if (str_starts(text, "no-new-privileges") && boolean_parse(value) != 0)
		compose_note(c, option, "no-new-privileges is the default");
	else if (str_starts(text, "no-new-privileges"))
		compose_warn(c, option, "'%s' has no effect; " NEXT_PRIVILEGES, text);
	else if (streq(value, "false") || streq(value, "unconfined") || streq(value, "disable"))
		compose_warn(c, option, "'%s' has no effect: this protection stays on", text);
	else
		compose_error(
			c, option,
			"cannot apply '%s': containers get the engine's default profiles; make it "
			"the engine's default, and remove this line",
			text);
}

/* A user other than root gets an added capability only from a program that has it in its file. */
static void check_capabilities(const struct compose_service *s)
{
	const struct node *added = compose_at(s->from, "cap_add");
	const char *user = compose_text(s->from, "user") ?: "0";
	bool unprivileged =
		!streq(user, "0") && !str_starts(user, "0:") && !str_starts(user, "root");

	NODE_EACH (option, node_get(s->from, "security_opt"))
		if (str_starts(option->text, "no-new-privileges"))
			return;
	NODE_EACH (name, added)
		unprivileged |= strcasestr(name->text, "NET_RAW") != NULL;
	if (node_item(added, 0) && unprivileged &&
	    !compose_at(s->from, COMPOSE_OWN "/new_privileges"))
		compose_warn(
			s->compose, added,
			"only root gets an added capability, because file capabilities have no "
			"effect (no-new-privileges); if another user needs it, " NEXT_PRIVILEGES);
}

void runtime_translate(const struct compose_service *s)
{
	take_health(s);
	take_restart(s);
	take_limits(s);
	take_logging(s);
	take_deploy(s);
	check_capabilities(s);
	NODE_EACH (option, node_get(s->from, "security_opt"))
		if (!compose_is(s->from, COMPOSE_OWN "/new_privileges") ||
		    !str_starts(option->text, "no-new-privileges"))
			take_security(s->compose, option);
	NODE_EACH (host, node_get(s->from, "extra_hosts"))
		if (streq(strchr(host->text, ':'), ":host-gateway"))
			compose_warn(s->compose, host,
				     "a container reaches a program on its machine only on the "
				     "ports of agentd's machine-port");
}
