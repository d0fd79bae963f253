/* Describes and executes the steps of init, join and uninit. */
#include "lib/model/cluster/nats-version.h"
#include "ployzctl/cluster/setup/setup.h"
#include "ployzctl/core/context.h"

/* Runs meshd with the given arguments; meshd prints its own errors. */
static int run_meshd(struct setup *setup, const char *const *arguments, struct failure *failure)
{
	_cleanup_free_ char *directory = programs_directory();
	_cleanup_(process_freep) struct process *meshd = NULL;
	_cleanup_(strv_freep) char **argv = NULL;

	strv_push(&argv, xasprintf("%s/meshd", directory));
	for (; *arguments; arguments++)
		strv_push(&argv, xstrdup(*arguments));
	strv_push(&argv, xasprintf("--config=%s", setup->options.config));
	meshd = process_run(setup->ctl,
			    &(struct process_options){
				    .argv = (const char *const *)argv,
				    .input = setup->token,
				    .input_size = setup->token ? strlen(setup->token) : 0,
				    .timeout_usec = SETUP_STEP_USEC,
				    .prints_errors = true,
				    .interruptible = true,
			    });
	if (meshd->status > 0 && meshd->status < 128)
		setup->reported = meshd->status;
	if (meshd->status)
		return failure_set(failure, FAILURE_FAILED, NULL, "%s: %s", argv[0], meshd->errors);
	setup->admission = json_bounded(meshd->output, meshd->output_size, 0, NULL);
	return 0;
}

/* Passes --no-device, because the mesh device is created later, when the units start. */
static int create(struct setup *setup, const struct step *step, struct failure *failure)
{
	_cleanup_free_ char *operator_ = context_user_name();

	return run_meshd(setup,
			 ARGV("--prepare", "--no-device", "--init", step->object, "--operator",
			      operator_, "--choose", setup->options.wireguard),
			 failure);
}

static int join(struct setup *setup, _unused_ const struct step *step, struct failure *failure)
{
	const char *name = setup->options.name;

	return run_meshd(
		setup,
		ARGV("--join", "--log-level=4", "--choose=auto", name ? "--name" : NULL, name),
		failure);
}

/* The script prints its own warnings and errors. */
static int choose_nats(struct setup *setup, const char *choice, struct failure *failure)
{
	const char *script = setup->survey.nats_chooser;
	const struct process_options options = { .argv = ARGV(script, choice),
						 .timeout_usec = SETUP_STEP_USEC,
						 .prints_errors = true };
	_cleanup_(process_freep) struct process *process = process_run(setup->ctl, &options);

	if (!process->status)
		return 0;
	return failure_set(failure, FAILURE_FAILED, NULL, "`%s %s` has failed", script, choice);
}

static int match_nats(struct setup *setup, _unused_ const struct step *step,
		      struct failure *failure)
{
	const char *version = json_string_value(json_object_get(setup->admission, "nats_version"));

	if (nats_version_is_plain(version))
		return choose_nats(setup, version, failure);
	terminal_line(stderr, "warning: the cluster's version of nats-server is unknown; "
			      "`ployzctl doctor` reports whether this machine's differs");
	return 0;
}

static int reset_nats(struct setup *setup, _unused_ const struct step *step,
		      struct failure *failure)
{
	return choose_nats(setup, "newest", failure);
}

static int set(struct setup *setup, const struct step *step, struct failure *failure)
{
	const char *path = setup->options.config;
	int r = setup->survey.system ? directory_make(SETUP_ETC, 0755) : 0;

	if (r >= 0)
		r = config_add(path, step->object, step->value);
	return r < 0 ? failure_set(failure, FAILURE_FAILED, NULL, "%s: %s", path, strerror(-r)) : 0;
}

static int restore(struct setup *setup, _unused_ const struct step *step, struct failure *failure)
{
	const struct survey *survey = &setup->survey;
	const char *config = setup->options.config, *before = survey->config_text;
	_cleanup_free_ char *now = NULL;
	int r = 0;

	for (const char *const *path = ARGV(SETUP_DIRECTORIES); survey->system && r >= 0 && *path;
	     path++)
		r = remove_tree(*path, survey->paths, failure);
	if (r < 0 || !before ||
	    (file_read(config, SETUP_FILE_MAX_BYTES, &now, NULL) >= 0 && streq(now, before)))
		return r;
	r = file_replace(config, before, strlen(before), 0644);
	return r < 0 ? failure_set(failure, FAILURE_FAILED, NULL, "%s: %s", config, strerror(-r))
		     : 0;
}

/* --- units */

static int systemctl(struct setup *setup, const char *const *argv, bool interruptible,
		     struct failure *failure)
{
	const struct process_options options = { .argv = argv,
						 .timeout_usec = SETUP_STEP_USEC,
						 .interruptible = interruptible };
	_cleanup_(process_freep) struct process *process = process_run(setup->ctl, &options);

	if (!process->status)
		return 0;
	return failure_set_lines(failure, FAILURE_FAILED, "see `journalctl -e`", process->errors);
}

static int start(struct setup *setup, const struct step *step, struct failure *failure)
{
	return systemctl(setup, ARGV("systemctl", "start", step->object),
			 !setup->ctl->signalled && !setup->admission, failure);
}

/* systemd marks a unit as failed if it is stopped while starting. A pattern is used because
 * systemctl rejects the name of a unit that is not loaded, but accepts a pattern without
 * matches. */
static int stop_matching(struct setup *setup, const char *pattern, struct failure *failure)
{
	int r = systemctl(setup, ARGV("systemctl", "stop", pattern), false, failure);

	return r < 0 ? r
		     : systemctl(setup, ARGV("systemctl", "reset-failed", pattern), false, failure);
}

static int stop(struct setup *setup, const struct step *step, struct failure *failure)
{
	_cleanup_free_ char *pattern = xasprintf("%s*", step->object);

	return stop_matching(setup, pattern, failure);
}

/* Stopping the target stops its units in one transaction. A pattern stops them one by one, and a
 * unit that still runs may start another one again, which cancels that unit's stop job. */
static int stop_all(struct setup *setup, _unused_ const struct step *step, struct failure *failure)
{
	int r = systemctl(setup, ARGV("systemctl", "stop", "ployz.target*"), false, failure);

	return r < 0 ? r : stop_matching(setup, "ployz[-.]*", failure);
}

static int enable(struct setup *setup, const struct step *step, struct failure *failure)
{
	return systemctl(setup, ARGV("systemctl", "enable", step->object), false, failure);
}

static int disable(struct setup *setup, const struct step *step, struct failure *failure)
{
	return systemctl(setup, ARGV("systemctl", "disable", step->object), false, failure);
}

static int await(struct setup *setup, _unused_ const struct step *step, struct failure *failure)
{
	/* A join takes longer: the machine copies the streams, and the store may be migrated. */
	uint64_t usec = setup->token ? SETUP_STEP_USEC : SETUP_READY_USEC;
	struct ployzctl *ctl = setup->ctl;

	/* These variables might point to another cluster. */
	unsetenv("PLOYZ_CONTEXT");
	unsetenv("PLOYZ_DIR");
	if (session_open(ctl))
		return failure_set(failure, FAILURE_FAILED, "see `journalctl -u ployz-nats`",
				   "the local bus does not answer");
	return health_await(ctl, health_of_daemons, ctl->local, usec, failure);
}

/* --- the engine, and removals */

static int engine(struct setup *setup, _unused_ const struct step *step, struct failure *failure)
{
	return engine_check(setup, failure);
}

static int containers(struct setup *setup, _unused_ const struct step *step,
		      struct failure *failure)
{
	return engine_remove_containers(setup, failure);
}

static int network(struct setup *setup, _unused_ const struct step *step, struct failure *failure)
{
	return engine_remove_network(setup, failure);
}

static int rules(struct setup *setup, _unused_ const struct step *step, struct failure *failure)
{
	return remove_rules(&setup->survey.settings, failure);
}

static int permit(struct setup *setup, const struct step *step, struct failure *failure)
{
	return firewall_add(setup, step->object, failure);
}

static int unpermit(struct setup *setup, const struct step *step, struct failure *failure)
{
	return firewall_remove(setup, step->object, failure);
}

static int device(_unused_ struct setup *setup, const struct step *step, struct failure *failure)
{
	return remove_link(step->object, failure);
}

static int tree(_unused_ struct setup *setup, const struct step *step, struct failure *failure)
{
	return remove_tree(step->object, NULL, failure);
}

/* --- the table of steps */

static const struct {
	const char *text; /* description; the step's object is appended */
	int (*act)(struct setup *setup, const struct step *step, struct failure *failure);
} kinds[] = {
	[STEP_CREATE] = { "write the keys and the configuration of cluster", create },
	[STEP_JOIN] = { "join the cluster that issued the token", join },
	[STEP_MATCH_NATS] = { "choose a nats-server of the cluster's series", match_nats },
	[STEP_RESET_NATS] = { "choose the newest nats-server for a later cluster", reset_nats },
	[STEP_SET] = { "configure", set },
	[STEP_PERMIT] = { "add the firewall rule", permit },
	[STEP_UNPERMIT] = { "remove the firewall rule", unpermit },
	[STEP_START] = { "start", start },
	[STEP_STOP] = { "stop", stop },
	[STEP_STOP_ALL] = { "stop all Ployz units", stop_all },
	[STEP_ENABLE] = { "enable", enable },
	[STEP_DISABLE] = { "disable", disable },
	[STEP_CHECK_ENGINE] = { "connect to the container engine at", engine },
	[STEP_AWAIT] = { "confirm that every daemon is ready", await },
	[STEP_REMOVE_CONTAINERS] = { "remove the Ployz containers", containers },
	[STEP_REMOVE_NETWORK] = { "remove the container network", network },
	[STEP_REMOVE_RULES] = { "remove the Ployz packet filter rules", rules },
	[STEP_REMOVE_LINK] = { "remove the link", device },
	[STEP_REMOVE_TREE] = { "remove", tree },
	[STEP_RESTORE] = { "remove the new files and settings", restore },
};

char *step_text(const struct step *step)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, kinds[step->kind].text);
	if (step->object)
		strbuf_printf(&text, " %s", step->object);
	if (step->value)
		strbuf_printf(&text, " = %s", step->value);
	return strbuf_steal(&text);
}

void steps_print(const struct setup *setup, const struct steps *steps)
{
	bool json = setup->ctl->options.json;
	_cleanup_json_ json_t *list = json_array();
	FILE *to = json ? stderr : stdout;

	terminal_line(to, "plan:%s", steps->count ? "" : " nothing to change");
	for (size_t i = 0; i < steps->count; i++) {
		_cleanup_free_ char *text = step_text(&steps->list[i]);

		terminal_line(to, "%3zu. %s", i + 1, text);
		json_array_append_new(list, json_string(text));
	}
	if (json && setup->ctl->options.dry_run)
		session_json_value(json_pack("{s:O}", "steps", list));
	fflush(to);
}

/* Returns the exit code. */
static int report_step(const char *text, const struct failure *failure)
{
	_cleanup_(strv_freep) char **lines =
		strv_split(failure->message, failure->detailed ? "\n" : "");

	return session_refuse_details(FAILURE_FAILED, failure->hint, lines ? lines + 1 : NULL,
				      "cannot %s: %s", text, lines ? lines[0] : "");
}

int step_run(struct setup *setup, const struct steps *steps, size_t index)
{
	const struct step *step = &steps->list[index];
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *text = step_text(step);
	bool signalled = setup->ctl->signalled;

	if (setup->survey.system)
		terminal_line(stderr, "[%zu/%zu] %s", index + 1, steps->count, text);
	setup->reported = 0;
	if (kinds[step->kind].act(setup, step, &failure) >= 0)
		return 0;
	if (setup->ctl->signalled && !signalled)
		return EXIT_INTERRUPTED;
	if (setup->reported)
		return setup->reported;
	return report_step(text, &failure);
}
