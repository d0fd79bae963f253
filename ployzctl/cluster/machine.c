/* `ployzctl machine`: lists, inspects, changes and removes the members of the cluster. */
#include "ployzctl/cluster/cluster.h"

struct machine_options {
	bool all;
	char *region, *zone;
	bool force, yes;
	char **with;
	char *why;
};
struct machine_task {
	struct ployzctl *ctl;
	struct machine_options options;
	const char *machine;	     /* id or name */
	char *note;		     /* printed after a removal, or NULL */
	struct quorum *current;	     /* the quorum according to the local meshd, or NULL */
	int life_cycle;		     /* the requested state */
	struct quorum_task quorum;   /* moves the store off a machine before its removal */
	struct machine_stakes shown; /* what a removal gives up */
};

static void machine_task_clear(struct machine_task *task)
{
	quorum_task_clear(&task->quorum);
	free(task->note);
	quorum_free(task->current);
	machine_stakes_clear(&task->shown);
}

/* --- ls */

static const struct config_row ls_rows[] = {
	{ "all", CONFIG_BOOL, offsetof(struct machine_options, all), NULL, NULL,
	  "include removed machines", 0, 0 },
	CONFIG_END,
};

static char *labels_text(const struct pairs *labels)
{
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < labels->count; i++)
		strbuf_printf(&text, "%s%s=%s", i ? ", " : "", labels->items[i].key,
			      labels->items[i].value);
	return strbuf_steal(&text);
}

static size_t all_instances(const struct snapshot *snapshot, const char *machine)
{
	size_t count = 0;

	for (size_t i = 0; i < snapshot->n_heads; i++)
		count += head_instances_on(snapshot->heads[i].head, machine);
	return count;
}

static void add_machine(struct table *table, const struct snapshot *snapshot,
			const struct member *member)
{
	const struct machine_facts *facts = snapshot_machine_facts(snapshot, member->id);
	_cleanup_free_ char *instances = xasprintf("%zu", all_instances(snapshot, member->id));
	_cleanup_free_ char *labels = labels_text(&member->labels);
	_cleanup_free_ char *age = age_of(member->since, time_now_usec());

	table_row(table, member->name, member->id, life_cycle_names[member->life_cycle],
		  member->region, member->zone, member->subnet, instances,
		  facts ? facts->version : NULL, age, labels);
}

static void print_member(const struct snapshot *snapshot, const struct member *member)
{
	const struct machine_facts *facts = snapshot_machine_facts(snapshot, member->id);
	_cleanup_json_ json_t *all = facts ? codec_encode(&machine_facts_schema, facts) : NULL;
	json_t *json = codec_encode(&member_schema, member);

	if (facts && facts->features)
		json_object_set(json, "features", json_object_get(all, "features"));
	session_json_value(json);
}

static void on_list(const struct snapshot *snapshot, void *userdata)
{
	static const char *const heading[] = { "NAME", "ID",	 "STATE",     "REGION",
					       "ZONE", "SUBNET", "INSTANCES", "VERSION",
					       "AGE",  "LABELS", NULL };
	struct machine_task *task = userdata;
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "ID,SUBNET,AGE,LABELS,VERSION,ZONE";
	names_show(false);
	for (size_t i = 0; i < snapshot->n_members; i++) {
		const struct member *member = snapshot->members[i];

		if (member->life_cycle == MACHINE_REMOVED && !task->options.all)
			continue;
		if (task->ctl->options.json)
			print_member(snapshot, member);
		else
			add_machine(&table, snapshot, member);
	}
	if (!task->ctl->options.json)
		table_print(&table);
	session_end(task->ctl, EXIT_DONE);
}

int verb_machine_ls(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(machine_task_clear) struct machine_task task = { .ctl = ctl };
	int code = arguments_take(ctl, "machine ls", ls_rows, NULL, &task.options, argc, argv, 0, 0,
				  &words);

	if (!code)
		code = session_open(ctl);
	if (code)
		return MAX2(code, 0);
	snapshot_read(ctl, on_list, &task);
	return session_run(ctl);
}

/* --- inspect */

static void add(struct strbuf *text, const char *what, const char *value)
{
	_cleanup_free_ char *safe = terminal_text(value);

	if (value && *value)
		strbuf_printf(text, "%-10s %s\n", what, safe);
}

static void add_facts(struct strbuf *text, const struct machine_facts *facts)
{
	_cleanup_free_ char *memory = size_human(facts->memory);
	_cleanup_free_ char *size = xasprintf("%lld CPUs, %s of memory, %s", (long long)facts->cpus,
					      memory, facts->arch ? facts->arch : "?");
	_cleanup_free_ char *endpoints = strv_join(facts->endpoints, ", ");
	_cleanup_free_ char *features = strv_join(facts->features, ", ");

	add(text, "size", size);
	add(text, "version", facts->version);
	add(text, "features", features);
	add(text, "endpoints", endpoints);
}

char *machine_text(const struct member *member, const struct machine_facts *facts,
		   const struct region *region, uint64_t now_usec)
{
	_cleanup_free_ char *labels = labels_text(&member->labels);
	_cleanup_free_ char *age = age_of(member->since, now_usec);
	_cleanup_free_ char *since = age ? xasprintf("%s (%s ago)", member->since, age) : NULL;
	_cleanup_free_ char *where =
		region ? xasprintf("%s (%s)", region->name, region_role_names[region->role])
		       : xstrdup(member->region);
	struct strbuf text = STRBUF_INIT;

	add(&text, "name", member->name);
	add(&text, "id", member->id);
	add(&text, "state", life_cycle_names[member->life_cycle]);
	add(&text, "changed by", member->operator_);
	add(&text, "why", member->why);
	add(&text, "region", where);
	add(&text, "zone", member->zone);
	add(&text, "labels", labels);
	add(&text, "containers", member->subnet);
	add(&text, "overlay", member->overlay);
	add(&text, "store", member->seat ? "yes" : NULL);
	add(&text, "since", since);
	if (facts)
		add_facts(&text, facts);
	return strbuf_steal(&text);
}

static void print_instances(const struct snapshot *snapshot, const char *machine)
{
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		size_t count = head_instances_on(head, machine);

		if (count)
			terminal_line(stdout, "%-10s %zu of namespace %s", "instances", count,
				      head->ns);
	}
}

static void on_inspected(const struct snapshot *snapshot, void *userdata)
{
	struct machine_task *task = userdata;
	const struct member *member = snapshot_member(snapshot, task->machine);
	const struct machine_facts *facts;
	const struct region *region = NULL;
	struct member shown;
	_cleanup_free_ char *text = NULL;

	if (!member) {
		session_end(task->ctl, machine_unknown(task->machine));
		return;
	}
	facts = snapshot_machine_facts(snapshot, member->id);
	for (size_t i = 0; i < snapshot->n_regions; i++)
		if (streq(snapshot->regions[i]->name, member->region))
			region = snapshot->regions[i];
	/* Use the current quorum to determine whether the machine runs a store, because a machine
	 * that is down or removed cannot update its own record. */
	shown = *member;
	if (task->current)
		shown.seat = quorum_seat(task->current, member->id);
	if (task->ctl->options.json) {
		session_json(&member_schema, &shown);
		if (facts)
			session_json(&machine_facts_schema, facts);
	} else {
		names_show(false);
		text = machine_text(&shown, facts, region, time_now_usec());
		fputs(text, stdout);
		print_instances(snapshot, member->id);
	}
	session_end(task->ctl, EXIT_DONE);
}

static void on_meshd_status(int error, const struct bus_message *reply, void *userdata)
{
	struct machine_task *task = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_json_ json_t *json =
		error < 0 ? NULL : json_bounded(reply->data, reply->size, JSON_ALLOW_NUL, NULL);
	void *quorum = NULL;

	codec_decode_new(&quorum_schema, json_object_get(json_object_get(json, "ok"), "quorum"),
			 CODEC_LENIENT, &quorum, &failure);
	task->current = quorum;
	snapshot_read(task->ctl, on_inspected, task);
}

int verb_machine_inspect(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(machine_task_clear) struct machine_task task = { .ctl = ctl };
	_cleanup_free_ char *subject = NULL;
	int code =
		session_begin(ctl, "machine inspect", argc, argv, 1, 1, machine_argument, &words);

	if (code)
		return MAX2(code, 0);
	task.machine = words[0];
	subject = subject_status(ctl->local, "meshd");
	bus_request(ctl->bus, subject, NULL, "{}", 2, REQUEST_USEC, on_meshd_status, &task, NULL);
	return session_run(ctl);
}

/* --- label, rename */

static const struct config_row label_rows[] = {
	{ "region", CONFIG_STRING, offsetof(struct machine_options, region), NULL, "REGION",
	  "move the machine into this region", 0, 0 },
	{ "zone", CONFIG_STRING, offsetof(struct machine_options, zone), NULL, "ZONE",
	  "set the zone, which is used to spread replicas; use - to remove the zone", 0, 0 },
	CONFIG_END,
};

static void on_set(const struct failure *failure, void *answer, void *userdata)
{
	struct machine_task *task = userdata;
	const struct member *member = answer;
	_cleanup_free_ char *labels = NULL;

	if (failure) {
		session_fail(task->ctl, failure);
		return;
	}
	labels = labels_text(&member->labels);
	names_show(false);
	if (task->ctl->options.json)
		session_json(&member_schema, member);
	else
		terminal_line(stdout, "machine %s: region %s, zone %s, labels %s",
			      member_name(member), member->region ? member->region : "-",
			      member->zone ? member->zone : "-", *labels ? labels : "-");
	session_end(task->ctl, EXIT_DONE);
}

static int send_set(struct machine_task *task, struct machine_set *request)
{
	int code = machine_argument(request->machine);

	if (!code)
		code = session_open(task->ctl);
	if (code)
		return code;
	bus_ask(task->ctl->bus, SUBJECT_MACHINE_SET, task->ctl->machine, request, CHANGE_USEC,
		on_set, task, NULL);
	return session_run(task->ctl);
}

/* Parses KEY=VALUE arguments. An empty value removes the label. */
static int take_labels(char *const *words, struct pairs *ret)
{
	for (; *words; words++) {
		const char *equals = strchr(*words, '=');
		_cleanup_free_ char *key = NULL;

		if (!equals)
			return session_refuse(FAILURE_INVALID,
					      "use KEY=VALUE, or KEY= to remove a label",
					      "cannot use label '%s': it has no value", *words);
		key = xstrndup(*words, (size_t)(equals - *words));
		pairs_add(ret, key, equals + 1);
	}
	return 0;
}

int verb_machine_label(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(machine_task_clear) struct machine_task task = { .ctl = ctl };
	_cleanup_(pairs_free) struct pairs labels = { NULL, 0 };
	struct machine_set request = { .machine = NULL };
	CLEANUP_OPTIONS(label_rows, &task.options);
	int code = arguments_take(ctl, "machine label", label_rows, NULL, &task.options, argc, argv,
				  1, 1 + 64, &words);

	if (!code && !words[1] && !task.options.region && !task.options.zone)
		code = session_refuse(FAILURE_INVALID, "run `ployzctl machine label --help`",
				      "cannot label machine %s: no label, region or zone was given",
				      words[0]);
	if (!code)
		code = assignment_arguments(words + 1);
	if (!code)
		code = take_labels(words + 1, &labels);
	if (!code) {
		request.machine = words[0];
		request.labels = labels;
		request.region = task.options.region;
		request.zone = task.options.zone;
		code = send_set(&task, &request);
	}
	return MAX2(code, 0);
}

int verb_machine_rename(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(machine_task_clear) struct machine_task task = { .ctl = ctl };
	struct machine_set request = { .machine = NULL };
	int code =
		arguments_take(ctl, "machine rename", NULL, NULL, NULL, argc, argv, 2, 2, &words);

	if (!code && !name_valid(words[1]))
		code = session_refuse(
			FAILURE_INVALID,
			"use 1 to 63 characters from a-z, 0-9 and '-', starting with a letter",
			"cannot rename machine %s: '%s' is not a valid name", words[0], words[1]);
	if (!code) {
		request.machine = words[0];
		request.name = words[1];
		code = send_set(&task, &request);
	}
	return MAX2(code, 0);
}

/* --- activate, standby, rm */

static const struct config_row state_rows[] = {
	{ "why", CONFIG_STRING, offsetof(struct machine_options, why), NULL, "TEXT",
	  "reason, recorded in the log", 0, 0 },
	CONFIG_END,
};
static const struct config_row rm_rows[] = {
	{ "force", CONFIG_BOOL, offsetof(struct machine_options, force), NULL, NULL,
	  "remove the machine even if it is active or has instances or volumes", 0, 0 },
	{ "with", CONFIG_STRV, offsetof(struct machine_options, with), NULL, "MACHINE",
	  "machine that takes over the removed machine's store", 0, 0 },
	{ "yes", CONFIG_BOOL, offsetof(struct machine_options, yes), NULL, NULL,
	  "do not ask for confirmation", 0, 0 },
	{ "why", CONFIG_STRING, offsetof(struct machine_options, why), NULL, "TEXT",
	  "reason, recorded in the log", 0, 0 },
	CONFIG_END,
};

static void ask_state(void *userdata);

static void move_store(struct machine_task *task)
{
	task->quorum = (struct quorum_task){
		.ctl = task->ctl,
		.request = { .verb = QUORUM_VACATE,
			     .with = task->options.with,
			     .machine = (char *)task->machine,
			     .force = task->options.force },
		.done = ask_state,
		.userdata = task,
	};
	quorum_task_start(&task->quorum);
}

static void on_changed(const struct failure *failure, void *answer, void *userdata)
{
	struct machine_task *task = userdata;
	const struct member *member = answer;

	if (failure && failure->code == FAILURE_HAS_STORE && !task->quorum.ctl) {
		move_store(task);
		return;
	}

	if (failure) {
		session_fail(task->ctl, failure);
		return;
	}
	if (task->ctl->options.json) {
		session_json(&member_schema, member);
		session_end(task->ctl, EXIT_DONE);
		return;
	}
	terminal_line(stdout, "machine %s: %s", member_name(member),
		      life_cycle_names[member->life_cycle]);
	if (task->shown.stakes.instances || task->shown.stakes.binding)
		terminal_line(stdout, "  run `ployzctl doctor` for the steps that replace its %s",
			      task->shown.stakes.binding ? "volumes and instances" : "instances");
	if (task->note)
		terminal_line(stdout, "  %s", task->note);
	session_end(task->ctl, EXIT_DONE);
}

static void ask_state(void *userdata)
{
	struct machine_task *task = userdata;
	/* Without a question, a hostile machine must not prevent its removal by recording volumes.
	 */
	bool asked = task->shown.known && !task->options.yes;
	const struct machine_state request = {
		.machine = (char *)task->machine,
		.life_cycle = task->life_cycle,
		.force = task->options.force,
		.asked = asked,
		.shown = asked ? task->shown.records : NULL,
		.why = task->options.why,
	};

	bus_ask(task->ctl->bus, SUBJECT_MACHINE_STATE, task->ctl->machine, &request, CHANGE_USEC,
		on_changed, task, NULL);
}

/* Validates --with here, because meshd receives the option only if the machine runs a store. */
static void check_successors(const struct snapshot *snapshot, void *userdata)
{
	struct machine_task *task = userdata;

	for (char **machine = task->options.with; *machine; machine++)
		if (!snapshot_member(snapshot, *machine)) {
			session_end(task->ctl, machine_unknown(*machine));
			return;
		}
	ask_state(task);
}

/* Names the volumes at stake, asks, and seals the secrets. Returns 0 or an exit code. */
static int confirm_removal(struct machine_task *task)
{
	_cleanup_free_ char *what = xasprintf("remove machine %s", task->machine);
	_cleanup_free_ char *question =
		xasprintf("Remove machine %s from the cluster?%s", task->machine,
			  task->options.force ? " Its instances will no longer receive traffic, "
						"and the data in its volumes will be lost."
					      : "");
	int code = machine_stakes_warn(task->ctl, task->machine, task->options.force, &task->shown);

	if (code || !session_confirm(task->options.yes, question, what, &code))
		return code;
	if (!task->options.yes)
		code = machine_stakes_check(task->ctl, task->machine, &task->shown);
	if (code)
		return code;
	return machine_keys_release(task->ctl, task->machine, task->options.force, &task->note);
}

static int send_state(struct machine_task *task, int life_cycle)
{
	int code = machine_argument(task->machine);

	if (!code)
		code = session_open(task->ctl);
	if (!code && life_cycle == MACHINE_REMOVED)
		code = confirm_removal(task);
	if (code)
		return code;
	task->life_cycle = life_cycle;
	if (task->options.with)
		snapshot_read(task->ctl, check_successors, task);
	else
		ask_state(task);
	return session_run(task->ctl);
}

static int change_state(struct ployzctl *ctl, const char *verb, int life_cycle, int argc,
			char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(machine_task_clear) struct machine_task task = { .ctl = ctl };
	CLEANUP_OPTIONS(state_rows, &task.options);
	int code = arguments_take(ctl, verb, state_rows, NULL, &task.options, argc, argv, 1, 1,
				  &words);

	if (!code) {
		task.machine = words[0];
		code = send_state(&task, life_cycle);
	}
	return MAX2(code, 0);
}

int verb_machine_activate(struct ployzctl *ctl, int argc, char **argv)
{
	return change_state(ctl, "machine activate", MACHINE_ACTIVE, argc, argv);
}

int verb_machine_standby(struct ployzctl *ctl, int argc, char **argv)
{
	return change_state(ctl, "machine standby", MACHINE_STANDBY, argc, argv);
}

int verb_machine_rm(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(machine_task_clear) struct machine_task task = { .ctl = ctl };
	CLEANUP_OPTIONS(rm_rows, &task.options);
	int code = arguments_take(ctl, "machine rm", rm_rows, NULL, &task.options, argc, argv, 1, 1,
				  &words);

	if (!code) {
		task.machine = words[0];
		code = send_state(&task, MACHINE_REMOVED);
	}
	return MAX2(code, 0);
}
