/* `ployzctl machine`: lists, inspects, changes and removes the members of the cluster. */
#include "ployzctl/client/deploy/spares.h"
#include "ployzctl/client/gateway/gateway.h"
#include "ployzctl/client/gateway/hosts.h"
#include "ployzctl/client/quorum/quorum.h"
#include "ployzctl/cluster/machines/machines.h"
#include "ployzctl/core/context.h"
#include "ployzctl/core/screen.h"
#include "ployzctl/core/creators.h"
#include "lib/base/previous-release.h"

struct machine_options {
	bool all;
	char *region, *zone;
	bool force, wiped, dismiss;
	char **with;
};

/* --- ls */

static const struct config_row ls_rows[] = {
	{ "all", CONFIG_BOOL, offsetof(struct machine_options, all), NULL, NULL,
	  "include removed machines", 0, 0 },
	CONFIG_END,
};
const struct verb_options options_machine_ls = { ls_rows, sizeof(struct machine_options), NULL };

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
	json_t *json = codec_encode(&member_schema, member);

	if (facts)
		previous_add_features(nullptr, json);
	session_json_value(json);
}

static void print_list(const struct ployzctl *ctl, const struct snapshot *snapshot, bool all)
{
	static const char *const heading[] = { "NAME", "ID",	 "STATE",     "REGION",
					       "ZONE", "SUBNET", "INSTANCES", "VERSION",
					       "AGE",  "LABELS", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "ID,SUBNET,AGE,LABELS,VERSION,ZONE";
	names_show(ctl, false);
	for (size_t i = 0; i < snapshot->n_members; i++) {
		const struct member *member = snapshot->members[i];

		if (member->life_cycle == MACHINE_REMOVED && !all)
			continue;
		if (ctl->options.json)
			print_member(snapshot, member);
		else
			add_machine(&table, snapshot, member);
	}
	if (!ctl->options.json)
		table_print(&table);
}

int verb_machine_ls(struct ployzctl *ctl, const struct command *command)
{
	const struct machine_options *options = command->options;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	int code = session_open(ctl);

	if (code)
		return code;
	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	print_list(ctl, snapshot, options->all);
	return EXIT_DONE;
}

/* --- inspect */

static void print_field(FILE *to, const char *what, const char *value)
{
	if (value && *value)
		terminal_line(to, "%-10s %s", what, value);
}

static void print_facts(FILE *to, const struct machine_facts *facts)
{
	_cleanup_free_ char *memory = size_human(facts->memory);
	_cleanup_free_ char *size = xasprintf("%lld CPUs, %s of memory, %s", (long long)facts->cpus,
					      memory, facts->arch ? facts->arch : "?");
	_cleanup_free_ char *endpoints = strv_join(facts->endpoints, ", ");

	print_field(to, "size", size);
	print_field(to, "version", facts->version);
	print_field(to, "endpoints", endpoints);
}

void machine_print(FILE *to, const struct member *member, const struct machine_facts *facts,
		   const struct region *region, uint64_t now_usec)
{
	_cleanup_free_ char *labels = labels_text(&member->labels);
	_cleanup_free_ char *age = age_of(member->since, now_usec);
	_cleanup_free_ char *since = age ? xasprintf("%s (%s ago)", member->since, age) : NULL;
	_cleanup_free_ char *where =
		region ? xasprintf("%s (%s)", region->name, region_role_names[region->role])
		       : xstrdup(member->region);

	print_field(to, "name", member->name);
	print_field(to, "id", member->id);
	print_field(to, "state", life_cycle_names[member->life_cycle]);
	print_field(to, "changed by", member->operator_);
	print_field(to, "why", terminal_literal(member->why));
	print_field(to, "region", where);
	print_field(to, "zone", member->zone);
	print_field(to, "labels", labels);
	print_field(to, "containers", member->subnet);
	print_field(to, "overlay", member->overlay);
	print_field(to, "store", member->seat ? "yes" : NULL);
	print_field(to, "since", since);
	if (facts)
		print_facts(to, facts);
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

/* `current` is the quorum according to the local meshd, or NULL. */
static void print_machine(const struct ployzctl *ctl, const struct snapshot *snapshot,
			  const struct member *member, const struct quorum *current)
{
	const struct machine_facts *facts = snapshot_machine_facts(snapshot, member->id);
	const struct region *region = NULL;
	struct member shown;

	for (size_t i = 0; i < snapshot->n_regions; i++)
		if (streq(snapshot->regions[i]->name, member->region))
			region = snapshot->regions[i];
	/* Use the current quorum to determine whether the machine runs a store, because a machine
	 * that is down or removed cannot update its own record. */
	shown = *member;
	if (current)
		shown.seat = quorum_seat(current, member->id);
	if (ctl->options.json) {
		session_json(&member_schema, &shown);
		if (facts)
			session_json(&machine_facts_schema, facts);
	} else {
		names_show(ctl, false);
		machine_print(stdout, &shown, facts, region, time_now_usec());
		print_instances(snapshot, member->id);
	}
}

/* Sets *ret to the quorum that the local meshd knows, if it has one. Returns like await_status().
 */
static int read_quorum(struct ployzctl *ctl, struct quorum **ret)
{
	_cleanup_json_ json_t *status = NULL;
	const int r = await_status(ctl, ctl->local, "meshd", REQUEST_USEC, &status);

	if (r >= 0)
		codec_decode_new(&quorum_schema, json_object_get(status, "quorum"), CODEC_LENIENT,
				 (void **)ret, NULL);
	return r;
}

int verb_machine_inspect(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(quorum_freep) struct quorum *current = NULL;
	const struct member *member;
	int code = session_open(ctl);

	if (code)
		return code;
	if (read_quorum(ctl, &current) < 0 || snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	member = snapshot_member(snapshot, command->words[0]);
	if (!member)
		return machine_unknown(command->words[0]);
	print_machine(ctl, snapshot, member, current);
	return EXIT_DONE;
}

/* --- label, rename */

static const struct config_row label_rows[] = {
	{ "region", CONFIG_STRING, offsetof(struct machine_options, region), NULL, "REGION",
	  "move the machine into this region\n"
	  "The region must exist.",
	  0, 0 },
	{ "zone", CONFIG_STRING, offsetof(struct machine_options, zone), NULL, "ZONE",
	  "set the zone, which is used to spread replicas; use - to remove the zone", 0, 0 },
	CONFIG_END,
};
const struct verb_options options_machine_label = { label_rows, sizeof(struct machine_options),
						    NULL };

static int send_set(struct ployzctl *ctl, const struct machine_set *request)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(member_freep) struct member *member = NULL;
	_cleanup_free_ char *labels = NULL;
	const int code = machine_argument(request->machine) ?: session_open(ctl);

	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_MACHINE_SET, request, CHANGE_USEC, &member, &failure) < 0)
		return await_report(ctl, &failure);
	labels = labels_text(&member->labels);
	names_show(ctl, false);
	if (ctl->options.json)
		session_json(&member_schema, member);
	else
		terminal_line(stdout, "machine %s: region %s, zone %s, labels %s",
			      member_name(member), member->region ? member->region : "-",
			      member->zone ? member->zone : "-", *labels ? labels : "-");
	return EXIT_DONE;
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

int verb_machine_label(struct ployzctl *ctl, const struct command *command)
{
	const struct machine_options *options = command->options;
	char *const *words = command->words;
	_cleanup_(pairs_free) struct pairs labels = { NULL, 0 };
	int code;

	if (!words[1] && !options->region && !options->zone)
		return session_refuse(FAILURE_INVALID, "run `ployzctl machine label --help`",
				      "cannot label machine %s: no label, region or zone was given",
				      words[0]);
	code = assignment_arguments(words + 1) ?: take_labels(words + 1, &labels);
	if (code)
		return code;
	return send_set(ctl, &(struct machine_set){ .machine = words[0],
						    .labels = labels,
						    .region = options->region,
						    .zone = options->zone });
}

int verb_machine_rename(struct ployzctl *ctl, const struct command *command)
{
	char *const *words = command->words;

	if (!name_valid(words[1]))
		return session_refuse(
			FAILURE_INVALID,
			"use 1 to 63 characters from a-z, 0-9 and '-', starting with a letter",
			"cannot rename machine %s: '%s' is not a valid name", words[0], words[1]);
	return send_set(ctl, &(struct machine_set){ .machine = words[0], .name = words[1] });
}

/* --- activate, standby, rm */

static const struct config_row state_rows[] = {
	OPTION_WHY("recorded in the log"),
	CONFIG_END,
};
const struct verb_options options_machine_state = { state_rows, 0, NULL };
static const struct config_row rm_rows[] = {
	{ "force", CONFIG_BOOL, offsetof(struct machine_options, force), NULL, NULL,
	  "remove the machine even if it is active or has instances or volumes\n"
	  "The data of its volumes is lost to the cluster, and so are the secrets that "
	  "cannot be sealed to another machine. For the machine that takes over the store, "
	  "the option acts as in `quorum set`.",
	  0, 0 },
	{ "with", CONFIG_STRV, offsetof(struct machine_options, with), NULL, "MACHINE",
	  "machine that takes over the removed machine's store", 0, 0 },
	{ "wiped", CONFIG_BOOL, offsetof(struct machine_options, wiped), NULL, NULL,
	  "after the removal: state that its disk was wiped, so its secrets need no new values", 0,
	  0 },
	{ "dismiss", CONFIG_BOOL, offsetof(struct machine_options, dismiss), NULL, NULL,
	  "after the removal: end the note about the values that it knows", 0, 0 },
	OPTION_YES(""),
	OPTION_WHY("recorded in the log"),
	OPTION_VERBOSE("list each service that stops, each step, and the secrets"),
	CONFIG_END,
};
const struct verb_options options_machine_rm = { rm_rows, sizeof(struct machine_options), NULL };

static void print_state(const struct ployzctl *ctl, const struct member *member)
{
	if (ctl->options.json)
		session_json(&member_schema, member);
	else
		terminal_line(stdout, "machine %s: %s", member_name(member),
			      life_cycle_names[member->life_cycle]);
}

static int change_state(struct ployzctl *ctl, char *machine, int life_cycle)
{
	const struct machine_state request = { .machine = machine,
					       .life_cycle = life_cycle,
					       .why = ctl->options.why };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(member_freep) struct member *member = NULL;
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_MACHINE_STATE, &request, CHANGE_USEC, &member, &failure) < 0)
		return await_report(ctl, &failure);
	print_state(ctl, member);
	return EXIT_DONE;
}

int verb_machine_activate(struct ployzctl *ctl, const struct command *command)
{
	return change_state(ctl, command->words[0], MACHINE_ACTIVE);
}

int verb_machine_standby(struct ployzctl *ctl, const struct command *command)
{
	return change_state(ctl, command->words[0], MACHINE_STANDBY);
}

struct removal {
	struct ployzctl *ctl;
	const struct machine_options *options;
	char *machine;		   /* id or name */
	struct machine_loss shown; /* what the removal gives up */
	char *note;		   /* printed after the removal, or NULL */
	struct problem_list secrets;
};

static void removal_clear(struct removal *removal)
{
	machine_loss_clear(&removal->shown);
	free(removal->note);
	problem_list_clear(&removal->secrets);
}

/* Reports a refusal before the question. The removal itself reports any other failure, so that a
 * hostile machine cannot prevent it by making the store slow. */
static int check_removal(const struct removal *removal)
{
	const struct machine_state request = { .machine = removal->machine,
					       .life_cycle = MACHINE_REMOVED,
					       .force = removal->options->force };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const int r = await_answer(removal->ctl, SUBJECT_MACHINE_CHECK, &request, REQUEST_USEC,
				   NULL, &failure);
	const bool is_refused =
		failure.code == FAILURE_REFUSED || failure.code == FAILURE_NOT_FOUND;

	if (r == -EINTR || (r < 0 && is_refused && failure.cause != CAUSE_UNAUTHORISED))
		return await_report(removal->ctl, &failure);
	return 0;
}

/* Names the volumes at stake, asks, and seals the secrets. Returns 0 or an exit code. */
static int confirm_removal(struct removal *removal)
{
	struct ployzctl *ctl = removal->ctl;
	const char *machine = removal->machine;
	const bool force = removal->options->force;
	_cleanup_free_ char *what = xasprintf("remove machine %s", machine);
	_cleanup_free_ char *question =
		xasprintf("Remove machine %s from the cluster?%s", machine,
			  force ? " Its instances will no longer receive traffic, and the data in "
				  "its volumes will be lost."
				: "");
	int code = machine_loss_warn(ctl, machine, force, &removal->shown);

	if (code || !session_confirm(ctl->options.yes, question, what, &code))
		return code;
	if (!ctl->options.yes)
		code = machine_loss_check(ctl, machine, &removal->shown);
	return code ? code : machine_keys_release(ctl, machine, force, &removal->note);
}

/* Validates --with here, because meshd receives the option only if the machine runs a store. */
static int check_successors(struct ployzctl *ctl, char *const *with)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;

	if (!with)
		return 0;
	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	for (; *with; with++)
		if (!snapshot_member(snapshot, *with))
			return machine_unknown(*with);
	return 0;
}

static void await_gateway(struct ployzctl *ctl, const char *machine)
{
	_cleanup_(quorum_freep) struct quorum *quorum = NULL;

	if (read_quorum(ctl, &quorum) >= 0 && quorum)
		confirm_generation(ctl, names_id(ctl, machine) ?: machine, quorum->generation);
}

/* If the machine runs a store, that is moved off it first. */
static int remove_member(const struct removal *removal, struct member **ret)
{
	struct ployzctl *ctl = removal->ctl;
	/* Without a question, a hostile machine must not prevent its removal by recording volumes.
	 */
	const bool asked = removal->shown.known && !ctl->options.yes;
	const struct machine_state request = {
		.machine = removal->machine,
		.life_cycle = MACHINE_REMOVED,
		.force = removal->options->force,
		.asked = asked,
		.shown = asked ? removal->shown.records : NULL,
		.why = ctl->options.why,
	};
	const struct quorum_task vacate = { .ctl = ctl,
					    .request = { .verb = QUORUM_VACATE,
							 .with = removal->options->with,
							 .machine = removal->machine,
							 .force = removal->options->force } };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r = await_answer(ctl, SUBJECT_MACHINE_STATE, &request, CHANGE_USEC, ret, &failure);

	if (failure.code == FAILURE_HAS_STORE) {
		const int code = quorum_task_run(&vacate);

		if (code)
			return code;
		if (!removal->options->force)
			await_gateway(ctl, removal->machine);
		failure_clear(&failure);
		r = await_answer(ctl, SUBJECT_MACHINE_STATE, &request, CHANGE_USEC, ret, &failure);
	}
	return r < 0 ? await_report(ctl, &failure) : 0;
}

/* No machine is special, so its operator's schedules outlast it. */
static void inherit_schedules(struct ployzctl *ctl, const char *machine)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	const struct machine_facts *facts = NULL;

	/* Without the keyring, `status` still reports such schedules. */
	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, NULL) == 0)
		facts = map_get(&keyring.facts, machine);
	if (facts && facts->operator_ && !keyring_operator(&keyring, facts->operator_))
		creators_removed(ctl, facts->operator_,
				 !streq(facts->operator_, ctl->context.operator_));
}

/* A machine that removes itself can read nothing afterwards. */
static bool is_local(const struct removal *removal)
{
	return streq(names_id(removal->ctl, removal->machine) ?: removal->machine,
		     removal->ctl->local);
}

static void name_secrets(struct removal *removal, const struct member *member)
{
	if (!is_local(removal) && !member->wiped)
		machine_secrets_find(removal->ctl, member->id, &removal->secrets);
	fflush(stdout);
	/* A machine that has removed itself cannot run `doctor`, which lists each secret. */
	for (size_t i = 0; i < removal->secrets.n_problems; i++) {
		const struct problem *note = &removal->secrets.problems[i];

		if (is_local(removal) || !screen_omits(removal->ctl))
			terminal_line(stderr, "note: %s; %s", note->what, note->next);
		else if (!note->cause)
			screen_next(removal->ctl, stderr, "%s; %s", note->what, note->next);
	}
}

int verb_machine_rm(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(removal_clear) struct removal removal = { .ctl = ctl,
							    .options = command->options,
							    .machine = command->words[0] };
	const struct volume_loss *loss = &removal.shown.loss;
	_cleanup_(member_freep) struct member *member = NULL;
	int code = session_open(ctl);

	if (!code && (removal.options->wiped || removal.options->dismiss))
		return machine_secrets_wiped(ctl, removal.machine, !removal.options->wiped);
	if (!code)
		code = check_successors(ctl, removal.options->with);
	if (!code && !ctl->options.yes)
		code = check_removal(&removal);
	if (code)
		return code;
	hosts_warn(ctl, (char *const[]){ removal.machine, NULL },
		   "change the DNS records, because a removed machine serves no visitors");
	code = confirm_removal(&removal);
	ctl->in_steps = true;
	if (!code && is_local(&removal))
		machine_secrets_find(ctl, ctl->local, &removal.secrets);
	if (!code)
		code = remove_member(&removal, &member);
	if (code)
		return code;
	print_state(ctl, member);
	if (!ctl->options.json && (loss->instances || loss->binding))
		screen_next(ctl, stdout,
			    "  run `ployzctl doctor` for the steps that replace its %s",
			    loss->binding ? "volumes and instances" : "instances");
	if (!ctl->options.json && removal.note)
		terminal_line(stdout, "  %s", removal.note);
	fflush(stdout);
	if (removal.shown.silent)
		screen_next(ctl, stderr,
			    "delete the machine from any balancer, and run `ployzctl uninit` on it "
			    "if it returns");
	context_remove_machine(ctl, member);
	name_secrets(&removal, member);
	inherit_schedules(ctl, member->id);
	/* A removed machine has no connection to the others. */
	if (!streq(member->id, ctl->machine))
		spares_replace(ctl);
	return EXIT_DONE;
}
