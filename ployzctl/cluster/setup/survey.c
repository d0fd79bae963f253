/* Reads the configuration, membership, engines, units and files of this machine. */
#include <fcntl.h>
#include <net/if.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include "ployzctl/cluster/setup/setup.h"

#define LOCK "/run/ployz-setup.lock"
#define MESHD_STATE SETUP_STATE "/meshd"

#define ROW(key, type, member, initial) \
	{ key, type, offsetof(struct site_config, member), initial, NULL, NULL, 1, UINT16_MAX }
/* The defaults are those of the daemons. */
static const struct config_row rows[] = {
	ROW("engine", CONFIG_STRING, engine, ENGINE_DEFAULT),
	ROW("network", CONFIG_STRING, network, "ployz"),
	ROW("bridge", CONFIG_STRING, bridge, "ployz0"),
	ROW("subnet", CONFIG_STRING, subnet, "10.101.0.0/16"),
	ROW("name", CONFIG_STRING, name, NULL),
	ROW("region", CONFIG_STRING, region, "default"),
	ROW("zone", CONFIG_STRING, zone, NULL),
	ROW("bus", CONFIG_STRING, bus, SESSION_BUS),
	ROW("store-listen", CONFIG_STRING, store_listen, "127.0.0.1:424"),
	ROW("gateway-http", CONFIG_STRV, gateway_http, "*:80"),
	ROW("gateway-https", CONFIG_STRV, gateway_https, NULL),
	ROW("gateway-ipv6", CONFIG_STRING, gateway_ipv6, NULL),
	ROW("gateway-wait", CONFIG_STRING, gateway_wait, NULL),
	ROW("wireguard", CONFIG_STRING, wireguard, NULL),
	ROW("wireguard-device", CONFIG_STRING, wireguard_device, "ployz-mesh"),
	ROW("wireguard-port", CONFIG_INT, wireguard_port, "51820"),
	CONFIG_END,
};

/* The lock holder unlinks the file on exit. A lock on an unlinked file excludes no other process,
 * so the link count is checked. */
static int take_lock(struct setup *setup, struct failure *failure)
{
	_cleanup_close_ int fd = -1;
	struct stat st;

	if (geteuid() != 0)
		return failure_set(failure, FAILURE_REFUSED, "run the command with sudo",
				   "cannot change this machine: root privileges are required");
	fd = open(LOCK, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0)
		return failure_set(failure, FAILURE_FAILED, NULL, "cannot create " LOCK ": %s",
				   strerror(errno));
	if (flock(fd, LOCK_EX | LOCK_NB) == 0 && fstat(fd, &st) == 0 && st.st_nlink > 0) {
		setup->lock = fd_steal(&fd);
		return 0;
	}
	return failure_set(failure, FAILURE_REFUSED, "wait for that command to finish",
			   "cannot change this machine: another init, join or uninit is running");
}

static int read_config(struct setup *setup, struct failure *failure)
{
	struct survey *survey = &setup->survey;
	const char *path = setup->options.config;
	int r = file_read(path, SETUP_FILE_MAX_BYTES, &survey->config_text, NULL);

	config_init(rows, &survey->settings);
	if (r == -ENOENT && survey->system)
		return 0;
	if (r < 0)
		return failure_set(failure, FAILURE_INVALID,
				   survey->system ? NULL : "create that file, or omit --config",
				   "cannot read configuration %s: %s", path, strerror(-r));
	return config_read(rows, &survey->settings, path, true, failure);
}

/* Reads a state file without following links or blocking, because meshd's user could replace the
 * file with a link or a FIFO. Returns NULL if the file is missing or damaged. */
static json_t *read_state(const char *path)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

	return fd < 0 ? NULL : json_loadfd(fd, 0, NULL);
}

/* Even a damaged file shows that the machine belongs to a cluster. */
static char *read_cluster(const char *path)
{
	_cleanup_json_ json_t *json = read_state(path);
	const char *name = json_string_value(json_object_get(json, "cluster"));

	return access(path, F_OK) == 0 ? xstrdup(name ? name : "(unknown)") : NULL;
}

static void read_membership(struct survey *survey)
{
	_cleanup_json_ json_t *peers = read_state(MESHD_STATE "/peers.json");
	_cleanup_free_ char *machine = survey_machine();

	survey->identity = machine != NULL;
	survey->bridge = if_nametoindex(survey->settings.bridge) != 0;
	survey->peers = json_array_size(json_object_get(peers, "peers"));
	survey->cluster = read_cluster(MESHD_STATE "/store.json");
	if (!survey->cluster)
		survey->cluster = read_cluster(MESHD_STATE "/init.json");
}

static int read_unit(struct setup *setup, const char *unit, struct failure *failure)
{
	const struct process_options options = {
		.argv = ARGV("systemctl", "show", "--property=LoadState,ActiveState,UnitFileState",
			     unit),
		.timeout_usec = SETUP_STEP_USEC,
	};
	_cleanup_(process_freep) struct process *show = process_run(setup->ctl, &options);
	_cleanup_(strv_freep) char **lines = strv_split(show->output, "\n");

	if (show->status)
		return failure_set(failure, FAILURE_FAILED, "run `systemctl status`",
				   "cannot read the state of %s: %s", unit, show->errors);
	if (strv_contains(lines, "LoadState=loaded"))
		strv_push(&setup->survey.loaded, xstrdup(unit));
	if (strv_contains(lines, "ActiveState=active"))
		strv_push(&setup->survey.active, xstrdup(unit));
	if (strv_contains(lines, "UnitFileState=enabled"))
		strv_push(&setup->survey.enabled, xstrdup(unit));
	return 0;
}

static int read_units(struct setup *setup, const char *const *units, struct failure *failure)
{
	int r = 0;

	for (; setup->survey.systemd && r >= 0 && *units; units++)
		r = read_unit(setup, *units, failure);
	return r;
}

static int read_system(struct setup *setup, struct failure *failure)
{
	struct survey *survey = &setup->survey;
	int r;

	/* Use the same PATH as the units, and a umask that lets the daemons read new files. */
	setenv("PATH", UNITS_PATH, 1);
	umask(022);
	survey->systemd = sd_booted() > 0;
	read_membership(survey);
	r = read_units(setup, ARGV(SETUP_TARGET, SETUP_AGENTD, SETUP_UNUSED), failure);
	for (size_t i = 0; r >= 0 && i < ARRAY_SIZE(engine_kinds); i++) {
		_cleanup_free_ char *program = programs_find(engine_kinds[i].program);

		if (!program)
			continue;
		strv_push(&survey->engines, xstrdup(engine_kinds[i].name));
		r = read_units(setup, engine_kinds[i].units, failure);
	}
	for (const char *const *path = ARGV(SETUP_DIRECTORIES); r >= 0 && *path; path++)
		r = tree_list(*path, &survey->paths, failure);
	return r < 0 ? r : firewall_read_added(&survey->rules_added, failure);
}

static char *find_nats_chooser(void)
{
	_cleanup_free_ char *directory = programs_directory();
	_cleanup_free_ char *script = xasprintf("%s/choose-nats-server", directory);

	return access(script, X_OK) == 0 ? steal(script) : NULL;
}

int survey_take(struct setup *setup, struct failure *failure)
{
	const struct global_options *global = &setup->ctl->options;
	bool system = streq(setup->options.config, SETUP_CONFIG);
	int r;

	if (global->machine || global->context || global->dir || global->bus)
		return failure_set(failure, FAILURE_INVALID,
				   "run the command on the target machine",
				   "cannot use --machine, --context, --dir or --bus: the command "
				   "acts only on this machine");
	r = programs_check_daemons(failure);
	if (r >= 0 && system)
		r = take_lock(setup, failure);
	setup->survey.system = system;
	if (system)
		setup->survey.nats_chooser = find_nats_chooser();
	if (r >= 0)
		r = read_config(setup, failure);
	return r >= 0 && system ? read_system(setup, failure) : r;
}

char *survey_machine(void)
{
	char *text = NULL;

	if (file_read(SETUP_ETC "/credentials/machine", NAME_LENGTH_MAX + 1, &text, NULL) >= 0)
		text[strcspn(text, "\n")] = '\0';
	return text;
}

void setup_clear(struct setup *setup)
{
	struct survey *survey = &setup->survey;

	if (setup->lock >= 0) {
		unlink(LOCK);
		close(setup->lock);
	}
	config_clear(rows, &survey->settings);
	free(survey->nats_chooser);
	free(survey->config_text);
	free(survey->cluster);
	strv_free(survey->engines);
	strv_free(survey->loaded);
	strv_free(survey->active);
	strv_free(survey->enabled);
	strv_free(survey->rules_missing);
	strv_free(survey->rules_added);
	strv_free(survey->paths);
	steps_clear(&setup->changes);
	json_decref(setup->admission);
}
