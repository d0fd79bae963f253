/* Derives the steps of init, join and uninit from the options and the survey (pure). */
#include "ployzctl/cluster/setup/setup.h"

#define HTTP_PORT 80

const struct engine_kind engine_kinds[] = {
	{ "docker", "dockerd", "docker.io", ENGINE_DEFAULT, "docker.service",
	  ARGV("docker.socket", "docker.service", "containerd.service") },
	{ "podman", "podman", "podman", "unix:///run/ployz-podman.sock", "ployz-podman.socket",
	  ARGV("ployz-podman.socket", "ployz-podman.service") },
};

const struct engine_kind *engine_kind_find(const char *word)
{
	for (size_t i = 0; i < ARRAY_SIZE(engine_kinds); i++)
		if (streq(word, engine_kinds[i].name) || streq(word, engine_kinds[i].url))
			return &engine_kinds[i];
	return NULL;
}

static void add(struct steps *steps, enum step_kind kind, const char *object)
{
	*array_add(steps->list, steps->count) = (struct step){ kind, object, NULL };
}

void steps_clear(struct steps *steps)
{
	free(steal(steps->list));
	steps->count = 0;
}

/* --- options and settings */

/* Converts --gateway to a value for `gateway-http`, which the caller owns. Returns NULL if the
 * option is no address. */
static char *gateway_value(const char *option)
{
	_cleanup_free_ char *text = NULL;
	struct address address;

	if (address_parse_listen(option, HTTP_PORT, &address) < 0)
		return NULL;
	text = address_format(&address);
	return address.socket.ss_family == AF_INET && strchr("*:", *option)
		       ? xasprintf("*%s", strrchr(text, ':'))
		       : steal(text);
}

int plan_check_options(const struct setup_options *options, struct failure *failure)
{
	static const char *const meshes[] = { "auto", "kernel", "userspace", "none", NULL };
	const char *engine = options->engine;
	const struct pair names[] = { { "name", options->name },
				      { "region", options->region },
				      { "zone", options->zone } };
	struct address address;

	if (engine && !engine_kind_find(engine) &&
	    (!str_starts(engine, "unix:///") || strpbrk(engine, "# \t\r\n")))
		return failure_set(failure, FAILURE_INVALID, "use docker, podman or unix:///PATH",
				   "cannot use --engine '%s': not a container engine", engine);
	if (options->gateway && !streq(options->gateway, GATEWAY_WAIT) &&
	    address_parse_listen(options->gateway, HTTP_PORT, &address) < 0)
		return failure_set(failure, FAILURE_INVALID,
				   "use a value such as 192.0.2.1, 192.0.2.1:8080 or :8080",
				   "cannot use --gateway '%s': not an address", options->gateway);
	if (options->wireguard && !strv_contains((char *const *)meshes, options->wireguard))
		return failure_set(failure, FAILURE_INVALID, "use auto, kernel, userspace or none",
				   "cannot use --wireguard '%s': unknown device type",
				   options->wireguard);
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (names[i].value && !name_valid(names[i].value))
			return failure_set(failure, FAILURE_INVALID,
					   "use 1 to 63 characters from a-z, 0-9 and '-', starting "
					   "with a letter",
					   "cannot use --%s '%s': not a valid name", names[i].key,
					   names[i].value);
	return 0;
}

static bool is_configured(const struct survey *survey, const char *key)
{
	_cleanup_free_ char *text =
		config_text_add(survey->config_text ? survey->config_text : "", key, "");

	return !text;
}

static int set(struct setup *setup, const char *key, char **setting, const char *value,
	       struct failure *failure)
{
	if (!value || streq(*setting, value))
		return 0;
	if (is_configured(&setup->survey, key))
		return failure_set(failure, FAILURE_REFUSED, "omit the option, or edit that file",
				   "cannot set %s to %s: %s sets it to %s", key, value,
				   setup->options.config, *setting);
	if (setup->survey.cluster)
		return failure_set(
			failure, FAILURE_REFUSED,
			"omit the option, or edit " SETUP_CONFIG " and restart " SETUP_TARGET,
			"cannot set %s to %s: this machine is already set up", key, value);
	free(*setting);
	*setting = xstrdup(value);
	*array_add(setup->changes.list, setup->changes.count) =
		(struct step){ STEP_SET, key, *setting };
	return 0;
}

/* Returns the new value for `engine`, or NULL to keep the current one. */
static const char *engine_value(const struct setup *setup)
{
	const struct survey *survey = &setup->survey;
	const char *word = setup->options.engine;
	const struct engine_kind *kind;

	if (!word && survey->engines && !survey->cluster && !is_configured(survey, "engine"))
		word = survey->engines[0];
	kind = engine_kind_find(word);
	return kind ? kind->url : word;
}

/* A machine that is set up already may have a firewall only for IPv4, so nothing is opened there.
 * An operator who has chosen addresses gets no others. */
static const char *ipv6_value(const struct survey *survey)
{
	char *const *http = survey->settings.gateway_http;

	if (!survey->system || survey->cluster || survey->identity ||
	    is_configured(survey, "gateway-ipv6"))
		return NULL;
	return str_starts(http[0], "*:") && !http[1] ? "::" : NULL;
}

int plan_settings(struct setup *setup, struct failure *failure)
{
	const struct setup_options *options = &setup->options;
	struct site_config *settings = &setup->survey.settings;
	_cleanup_free_ char *gateway = options->gateway ? gateway_value(options->gateway) : NULL;
	int r = set(setup, "engine", &settings->engine, engine_value(setup), failure);

	if (r >= 0)
		r = set(setup, "gateway-http", &settings->gateway_http[0], gateway, failure);
	if (r >= 0 && streq(options->gateway, GATEWAY_WAIT))
		r = set(setup, "gateway-wait", &settings->gateway_wait, "yes", failure);
	if (r >= 0)
		r = set(setup, "gateway-ipv6", &settings->gateway_ipv6, ipv6_value(&setup->survey),
			failure);
	/* Only init sets the name here; a joining machine sends its name in the join request. */
	if (r >= 0 && setup->cluster)
		r = set(setup, "name", &settings->name, options->name, failure);
	if (r >= 0)
		r = set(setup, "region", &settings->region, options->region, failure);
	if (r >= 0)
		r = set(setup, "zone", &settings->zone, options->zone, failure);
	return r;
}

/* --- steps */

bool plan_starts(const struct setup *setup)
{
	return setup->survey.system && !setup->options.no_start;
}

const struct engine_kind *plan_stopped_engine(const struct survey *survey)
{
	const struct engine_kind *kind = engine_kind_find(survey->settings.engine);

	return kind && strv_contains(survey->loaded, kind->unit) &&
			       !strv_contains(survey->active, kind->unit)
		       ? kind
		       : NULL;
}

static void add_engine_stop(const struct survey *survey, const struct engine_kind *kind,
			    struct steps *steps)
{
	for (const char *const *unit = kind->units; *unit; unit++)
		if (strv_contains(survey->loaded, *unit) && !strv_contains(survey->active, *unit))
			add(steps, STEP_STOP, *unit);
}

/* meshd tests WireGuard before it writes anything, so STEP_CREATE comes first. An admission cannot
 * be undone, so STEP_JOIN comes as late as possible. */
void plan_setup(const struct setup *setup, struct steps *steps)
{
	const struct survey *survey = &setup->survey;
	const struct engine_kind *engine = plan_stopped_engine(survey);
	bool starts = plan_starts(setup);

	if (starts && !survey->cluster && strv_contains(survey->active, SETUP_TARGET))
		add(steps, STEP_STOP_ALL, NULL);
	if (setup->cluster && !survey->cluster)
		add(steps, STEP_CREATE, setup->cluster);
	for (size_t i = 0; i < setup->changes.count; i++)
		*array_add(steps->list, steps->count) = setup->changes.list[i];
	for (char **rule = survey->rules_missing; rule && *rule; rule++)
		add(steps, STEP_PERMIT, *rule);
	if (starts && engine) {
		add(steps, STEP_START, engine->unit);
		add(steps, STEP_CHECK_ENGINE, survey->settings.engine);
	}
	if (setup->token)
		add(steps, STEP_JOIN, NULL);
	if (setup->token && survey->nats_chooser)
		add(steps, STEP_MATCH_NATS, NULL);
	if (!starts)
		return;
	if (!strv_contains(survey->enabled, SETUP_TARGET))
		add(steps, STEP_ENABLE, SETUP_TARGET);
	add(steps, STEP_START, SETUP_TARGET);
	add(steps, STEP_AWAIT, NULL);
}

/* agentd is stopped first, because it would recreate the network. The other units are stopped
 * later, because one of them provides Podman's API. */
static void add_teardown(const struct survey *survey, bool containers, struct steps *steps)
{
	if (containers) {
		if (strv_contains(survey->loaded, SETUP_AGENTD))
			add(steps, STEP_STOP, SETUP_AGENTD);
		add(steps, STEP_REMOVE_CONTAINERS, NULL);
		add(steps, STEP_REMOVE_NETWORK, survey->settings.network);
	}
	if (survey->systemd)
		add(steps, STEP_STOP_ALL, NULL);
	add(steps, STEP_REMOVE_RULES, NULL);
	add(steps, STEP_REMOVE_LINK, survey->settings.wireguard_device);
}

static bool has_step(const struct step *list, size_t count, enum step_kind kind, const char *object)
{
	for (size_t i = 0; i < count; i++)
		if (list[i].kind == kind && streq(list[i].object, object))
			return true;
	return false;
}

/* A machine that was already a member keeps its containers and files. A machine that had lost its
 * state but still has its bridge keeps the containers on that bridge. */
void plan_undo(const struct setup *setup, const struct step *done, size_t begun,
	       struct steps *steps)
{
	const struct survey *survey = &setup->survey;
	const struct engine_kind *engine = plan_stopped_engine(survey);
	bool started = has_step(done, begun, STEP_START, SETUP_TARGET);

	if (has_step(done, begun, STEP_ENABLE, SETUP_TARGET))
		add(steps, STEP_DISABLE, SETUP_TARGET);
	if (started && !survey->cluster)
		add_teardown(survey, !survey->bridge, steps);
	else if (started && !strv_contains(survey->active, SETUP_TARGET))
		add(steps, STEP_STOP, SETUP_TARGET);
	if (engine && has_step(done, begun, STEP_START, engine->unit))
		add_engine_stop(survey, engine, steps);
	for (size_t i = 0; i < begun; i++)
		if (done[i].kind == STEP_PERMIT)
			add(steps, STEP_UNPERMIT, done[i].object);
	if (begun && !survey->cluster)
		add(steps, STEP_RESTORE, NULL);
	if (has_step(done, begun, STEP_STOP_ALL, NULL))
		add(steps, STEP_START, SETUP_TARGET);
}

/* The configuration is removed last, because repeating an interrupted uninit requires the
 * configuration and the machine's id. */
void plan_removal(const struct setup *setup, struct steps *steps)
{
	const struct survey *survey = &setup->survey;
	const struct engine_kind *kind = engine_kind_find(survey->settings.engine);
	bool containers = !setup->options.keep_containers &&
			  (survey->cluster || survey->identity) &&
			  (!kind || strv_contains(survey->engines, kind->name));
	const struct engine_kind *engine = containers ? plan_stopped_engine(survey) : NULL;
	bool enabled = strv_contains(survey->enabled, SETUP_TARGET);

	if (!survey->paths && !enabled && !strv_contains(survey->active, SETUP_TARGET))
		return;
	if (engine)
		add(steps, STEP_START, engine->unit);
	if (containers)
		add(steps, STEP_CHECK_ENGINE, survey->settings.engine);
	if (enabled && !setup->options.keep_state)
		add(steps, STEP_DISABLE, SETUP_TARGET);
	add_teardown(survey, containers, steps);
	if (engine)
		add_engine_stop(survey, engine, steps);
	add(steps, STEP_REMOVE_TREE, SETUP_RUN);
	if (setup->options.keep_state)
		return;
	for (char **rule = survey->rules_added; rule && *rule; rule++)
		add(steps, STEP_UNPERMIT, *rule);
	add(steps, STEP_REMOVE_TREE, SETUP_STATE);
	if (survey->nats_chooser)
		add(steps, STEP_RESET_NATS, NULL);
	add(steps, STEP_REMOVE_TREE, SETUP_ETC);
}
