/* Determines whether this machine can have a mesh; `init` and `join` record the result in the
 * configuration file. An existing value in the file takes precedence. */
#include "meshd/join/join.h"
#include "meshd/meshd.h"

#include <stdio.h>
#include <time.h>
#include <unistd.h>

#define TRIAL_DEVICE "ployz-trial"
/* The directory in which wireguard-go creates its control sockets. */
#define SOCKETS "/run/wireguard"

/* --- the configuration file */

/* Returns the file's `wireguard` value, owned by the caller, or NULL if it is not set. The file has
 * already been parsed without errors. */
static char *configured(const struct meshd_config *config)
{
	static const struct config_row row[] = {
		{ "wireguard", CONFIG_STRING, 0, NULL, NULL, NULL, 0, 0 },
		CONFIG_END,
	};
	char *value = NULL;

	config_read(row, &value, config->daemon.config, true, NULL);
	return value;
}

static void choose(struct meshd_config *config, const char *kind)
{
	free(config->wireguard);
	config->wireguard = xstrdup(kind);
}

void choice_begin(struct meshd_config *config)
{
	_cleanup_free_ char *value = config->choose ? configured(config) : NULL;

	if (value) {
		log_info("keeping the mesh setting in %s: wireguard = %s", config->daemon.config,
			 value);
		free(steal(config->choose));
	} else if (config->choose) {
		choose(config, config->choose);
	}
}

int choice_record(const struct meshd_config *config, struct failure *failure)
{
	const char *path = config->daemon.config;
	_cleanup_free_ char *hint = NULL;
	int r = config->choose ? config_add(path, "wireguard", config->wireguard) : 0;

	if (r >= 0)
		return 0;
	hint = xasprintf("add the line `wireguard = %s` to that file before starting ployz.target",
			 config->wireguard);
	failure_set(failure, FAILURE_FAILED, hint, "cannot change %s: %s", path, strerror(-r));
	return r;
}

int choice_record_subnet(const struct meshd_config *config, const char *subnet,
			 struct failure *failure)
{
	_cleanup_free_ char *text = NULL;
	struct subnet_pool given, own;
	int r;

	if (subnet_pool_parse(subnet, &given) < 0 || subnet_pool_parse(config->subnet, &own) < 0 ||
	    (given.first == own.first && given.base == own.base))
		return 0;
	text = xasprintf("%d.%d.0.0/16", given.first, given.base);
	r = config_add(config->daemon.config, "subnet", text);
	if (r < 0)
		failure_set(failure, FAILURE_FAILED, "add that line before starting ployz.target",
			    "cannot add `subnet = %s` to %s: %s", text, config->daemon.config,
			    strerror(-r));
	return r;
}

/* Whether wireguard-go is installed in a directory that ployz-wireguard.service searches. */
static bool has_program(void)
{
	return access("/usr/bin/wireguard-go", X_OK) == 0 ||
	       access("/usr/local/bin/wireguard-go", X_OK) == 0;
}

char *choice_next_step(const struct meshd_config *config)
{
	bool install =
		!has_program() && device_needs_userspace(WIREGUARD_AUTO, config->wireguard_device);

	return xasprintf("%sset `wireguard = auto` in %s, and run `systemctl restart ployz.target`",
			 install ? "install wireguard-go, " : "", config->daemon.config);
}

/* --- a test device, created in the same way as the mesh device */

static int try_kernel(struct failure *failure)
{
	_cleanup_(links_clear) struct links links = { .device = NULL };
	int r = link_create(TRIAL_DEVICE, "wireguard");

	/* An interrupted test may have left the device behind. */
	if (r == -EEXIST)
		r = 0;
	if (r >= 0)
		r = links_read(TRIAL_DEVICE, &links);
	if (r >= 0 && links.device)
		r = link_remove(links.device->index);
	if (r >= 0)
		return 0;
	failure_set(failure, FAILURE_NOT_READY, NULL, "%s",
		    r == -EOPNOTSUPP ? "the kernel does not support WireGuard" : strerror(-r));
	return r;
}

static bool answers(void)
{
	_cleanup_(wireguard_device_clear) struct wireguard_device device = { .port = 0 };

	return wireguard_userspace.get(TRIAL_DEVICE, &device) >= 0;
}

static int await_program(struct child *program, struct failure *failure)
{
	const struct timespec pause = { .tv_nsec = JOIN_POLL_USEC * 1000 };
	uint64_t end = boot_now_usec() + JOIN_PROGRAM_USEC;
	int r = 0;

	while (r >= 0 && !answers()) {
		nanosleep(&pause, NULL);
		r = child_check(program, failure);
		if (r >= 0 && boot_now_usec() >= end)
			r = failure_set(failure, FAILURE_TIMEOUT, NULL,
					"cannot run %s: it does not answer", program->name);
	}
	return r;
}

static int try_program(struct failure *failure)
{
	char *const argv[] = { (char *)"wireguard-go", (char *)"-f", (char *)TRIAL_DEVICE, NULL };
	char directory[] = "/tmp/ployz-trial.XXXXXX";
	bool had_sockets = access(SOCKETS, F_OK) == 0;
	struct child program = { .pid = 0 };
	int r;

	if (!mkdtemp(directory))
		return failure_set(failure, FAILURE_FAILED, NULL, "cannot create %s: %s", directory,
				   strerror(errno));
	r = child_start(&program, argv, directory, failure);
	if (r >= 0)
		r = await_program(&program, failure);
	child_end(&program);
	directory_remove(directory);
	if (!had_sockets)
		rmdir(SOCKETS);
	return r;
}

/* *ret_label names the WireGuard implementation that was tried. */
static int try_device(enum wireguard_mode mode, const char **ret_label, struct failure *failure)
{
	bool program = device_needs_userspace(mode, TRIAL_DEVICE);
	int r = program ? try_program(failure) : try_kernel(failure);

	*ret_label = program ? "wireguard-go" : "kernel WireGuard";
	if (r < 0 && program && mode == WIREGUARD_AUTO) {
		_cleanup_free_ char *why = steal(failure->message);

		failure_set(failure, FAILURE_NOT_READY, NULL,
			    "the kernel does not support WireGuard, and the fallback failed: %s",
			    why);
	}
	return r;
}

/* --- init */

/* `init` does not change the mesh setting of an existing cluster. */
static bool has_cluster(const struct meshd_config *config)
{
	_cleanup_(marker_freep) struct marker *marker = NULL;

	return marker_read(config->daemon.state, &marker, NULL) < 0 || marker;
}

static int refuse_kind(const struct meshd_config *config, const struct failure *failure)
{
	log_error("cannot create a mesh with `wireguard = %s`: %s; omit --wireguard, or install "
		  "what is missing",
		  config->wireguard, failure->message);
	return -EOPNOTSUPP;
}

static void continue_without(struct meshd_config *config, const struct failure *failure)
{
	_cleanup_free_ char *next = choice_next_step(config);

	choose(config, "none");
	log_warning("cannot create a mesh: %s; the cluster is limited to this machine; to add "
		    "machines, %s",
		    failure->message, next);
}

int choice_make(struct meshd_config *config)
{
	enum wireguard_mode mode = (enum wireguard_mode)wireguard_mode_parse(config->wireguard);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *label;

	if (config->choose && has_cluster(config))
		free(steal(config->choose));
	if (!config->choose || mode == WIREGUARD_NONE)
		return 0;
	if (try_device(mode, &label, &failure) < 0) {
		if (mode != WIREGUARD_AUTO)
			return refuse_kind(config, &failure);
		continue_without(config, &failure);
		return 0;
	}
	log_info("machines can be added: the mesh will use %s", label);
	if (join_meshd_runs(config))
		log_warning("the running meshd does not use the mesh yet; run `systemctl restart "
			    "ployz.target`");
	return 0;
}
