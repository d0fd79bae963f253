/* `ployzctl uninit`: removes everything that init, join and the daemons created on this machine. */
#include "ployzctl/cluster/setup/setup.h"

static const struct config_row rows[] = {
	{ "keep-containers", CONFIG_BOOL, offsetof(struct setup_options, keep_containers), NULL,
	  NULL,
	  "keep the containers and their network\n"
	  "They lose name resolution, routes and isolation.",
	  0, 0 },
	{ "keep-state", CONFIG_BOOL, offsetof(struct setup_options, keep_state), NULL, NULL,
	  "keep the configuration, the keys and the store\n"
	  "`ployz.target` stays enabled.",
	  0, 0 },
	OPTION_DRY_RUN("print the steps, and change nothing"),
	OPTION_YES(""),
	CONFIG_END,
};
const struct verb_options options_uninit = { rows, sizeof(struct setup_options), NULL };

/* Leaves ctl->bus NULL if the cluster of this machine does not answer. */
static void connect_locally(struct ployzctl *ctl, const char *machine)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	/* These variables might point to another cluster. */
	unsetenv("PLOYZ_CONTEXT");
	unsetenv("PLOYZ_DIR");
	if (machine && session_find(ctl, &failure) >= 0 && streq(ctl->local, machine))
		session_sign_in(ctl, ctl->loop, &ctl->bus, &failure);
}

/* Returns false if the store does not answer, and then disconnects, so that it waits only once. */
static bool read_head(struct ployzctl *ctl, const char *ns, struct head **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, NULL);

	if (ctl->bus &&
	    await_entry(ctl, STREAM_INTENT, subject, 0, &head_schema, ret, &failure) < 0)
		bus_free(steal(ctl->bus));
	return ctl->bus;
}

/* agentd has a state file for a snapshot, and for a copy that is incomplete, sealed or replaced. */
static bool has_state(const char *ns, const char *volume, int64_t generation)
{
	_cleanup_free_ char *path = xasprintf(SETUP_STATE "/agentd/" VOLUME_STATE_FILE, ns, volume,
					      (long long)generation);

	return access(path, F_OK) == 0;
}

/* Only the head shows which copy is live, because one of an earlier cluster or from before a
 * failover may have no state file. An engine volume is named `ployz.NAMESPACE.VOLUME`, and then its
 * generation unless that is 1. */
static void print_copy(const struct setup *setup, const char *machine, const char *name)
{
	_cleanup_(strv_freep) char **parts = strv_split(name, ".");
	_cleanup_(head_freep) struct head *head = NULL;
	const struct head_volume *record = NULL;
	int64_t generation = 1;

	if (strv_count(parts) < 3 || !name_valid(parts[1]) ||
	    (parts[3] && int_parse(parts[3], 1, INT64_MAX, &generation) < 0) ||
	    has_state(parts[1], parts[2], generation))
		return;
	if (!read_head(setup->ctl, parts[1], &head)) {
		terminal_line(stderr,
			      "  cannot check whether %s is the live copy of volume %s/%s: the "
			      "store cannot be read; check its data before you use it",
			      name, parts[1], parts[2]);
		return;
	}
	record = head ? head_volume(head, parts[2], machine) : NULL;
	if (record && !record->uncommitted && record->generation == generation)
		terminal_line(stderr, "  %s has the live data of volume %s/%s%s", name, parts[1],
			      parts[2],
			      setup->survey.peers ? ", unless another machine has taken its place"
						  : "");
	else
		terminal_line(stderr, "  %s is not the committed copy of volume %s/%s", name,
			      parts[1], parts[2]);
}

static void warn_of_volumes(const struct setup *setup)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **volumes = NULL;
	_cleanup_free_ char *list = NULL, *machine = survey_machine();

	if (engine_list_volumes(setup, &volumes, &failure) < 0)
		terminal_line(stderr, "cannot list the volumes that the cluster loses: %s",
			      failure.message);
	if (!volumes)
		return;
	list = strv_join(volumes, ", ");
	terminal_line(stderr, "the cluster loses these volumes, which stay in the engine: %s",
		      list);
	connect_locally(setup->ctl, machine);
	for (char **name = volumes; *name; name++)
		print_copy(setup, machine, *name);
	bus_free(steal(setup->ctl->bus));
	if (setup->survey.peers && machine)
		terminal_line(stderr,
			      "  if the machine is still a member, run `ployzctl machine drain %s "
			      "--all` first to move them",
			      machine);
}

static void warn(const struct setup *setup)
{
	const struct survey *survey = &setup->survey;

	if (!survey->cluster)
		return;
	warn_of_volumes(setup);
	if (survey->peers)
		terminal_line(
			stderr,
			"cluster %s has other machines, which may need this machine's store "
			"and keys until you remove this machine with `ployzctl machine rm MACHINE`",
			survey->cluster);
	else if (!setup->options.keep_state)
		terminal_line(stderr, "the revisions, secrets and keys of cluster %s will be lost",
			      survey->cluster);
}

/* Removals cannot be undone, so signals are ignored once the first step has changed anything. */
static int execute(struct setup *setup, const struct steps *steps)
{
	bool changed = false;

	for (size_t i = 0; i < steps->count; i++) {
		enum step_kind kind = steps->list[i].kind;

		if (setup->ctl->signalled && !changed)
			return EXIT_INTERRUPTED;
		changed |= kind != STEP_START && kind != STEP_CHECK_ENGINE;
		if (step_run(setup, steps, i) == 0)
			continue;
		terminal_line(stderr, "%s",
			      changed ? "repeat the command to finish the removal"
				      : "nothing was removed; start the engine, or use "
					"--keep-containers");
		return changed ? EXIT_CLEANUP_PENDING : EXIT_FAILED;
	}
	return EXIT_DONE;
}

static void print_result(const struct setup *setup, bool changed)
{
	const struct setup_options *options = &setup->options;

	if (setup->ctl->options.json)
		session_json_value(json_pack("{s:s*, s:b}", "cluster", setup->survey.cluster,
					     "changed", changed));
	else if (changed)
		terminal_line(stdout,
			      "Ployz no longer runs on this machine; kept: %s%svolumes, images",
			      options->keep_state ? SETUP_ETC ", " SETUP_STATE ", " : "",
			      options->keep_containers ? "containers, " : "");
}

static void print_remains(const struct setup *setup)
{
	if (!setup->survey.cluster)
		return;
	fflush(stdout);
	terminal_line(stderr, "the disk still has the volumes with their snapshots and old copies, "
			      "the images and the journal");
	terminal_line(stderr, "%s; before you give the disk away, wipe it",
		      setup->options.keep_state
			      ? "it also has the keys that decrypt the secrets"
			      : "the deleted keys and secrets were not overwritten");
}

static int uninit(struct setup *setup)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(steps_clear) struct steps steps = { NULL, 0 };
	int code = process_prepare(setup->ctl);

	if (code)
		return code;
	if (survey_take(setup, &failure) < 0)
		return session_report(&failure);
	plan_removal(setup, &steps);
	steps_print(setup, &steps);
	warn(setup);
	if (setup->ctl->options.dry_run ||
	    !process_confirm(setup->ctl->options.yes || !steps.count,
			     "remove Ployz from this machine", &code))
		return code;
	code = execute(setup, &steps);
	if (code)
		return code;
	print_result(setup, steps.count > 0);
	print_remains(setup);
	return EXIT_DONE;
}

int verb_uninit(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(setup_clear) struct setup setup = {
		.ctl = ctl, .options = *(const struct setup_options *)command->options, .lock = -1
	};

	setup.options.config = (char *)SETUP_CONFIG;
	return uninit(&setup);
}
