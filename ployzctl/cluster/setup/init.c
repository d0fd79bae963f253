/* `ployzctl init`: sets up this machine as the first member of a cluster. */
#include "ployzctl/cluster/setup/remote.h"
#include "ployzctl/cluster/setup/setup.h"

static const struct config_row rows[] = {
	SETUP_ROWS,
	{ "region", CONFIG_STRING, offsetof(struct setup_options, region), NULL, "REGION",
	  "region of the machines; by default, `default`", 0, 0 },
	{ "zone", CONFIG_STRING, offsetof(struct setup_options, zone), NULL, "ZONE",
	  "zone of the machines", 0, 0 },
	{ "wireguard", CONFIG_STRING, offsetof(struct setup_options, wireguard), "auto", "KIND",
	  "type of the mesh device (auto, kernel, userspace or none), unless set in the "
	  "configuration\n"
	  "`auto` takes the kernel's WireGuard, or else wireguard-go. If neither works, the "
	  "cluster has no mesh, and works on this machine alone.",
	  0, 0 },
	REMOTE_DIST_ROW(struct setup_options),
	{ "package", CONFIG_STRV, offsetof(struct setup_options, packages), NULL, "FILE",
	  "install this package on the hosts; may be repeated", 0, 0 },
	{ "ssh-option", CONFIG_STRV, offsetof(struct setup_options, ssh), NULL, "KEY=VALUE",
	  "ssh option, as in ssh_config(5); may be repeated", 0, 0 },
	CONFIG_END,
};
const struct verb_options options_init = { rows, sizeof(struct setup_options), NULL };

static int init(struct setup *setup, const char *cluster, char *const *hosts)
{
	const struct setup_options *options = &setup->options;
	int code;

	if (strchr(cluster, '@') || strstr(cluster, "://"))
		return session_refuse(FAILURE_INVALID, "run `ployzctl init NAME ssh://USER@HOST`",
				      "cannot create a cluster: its name must precede the hosts");
	if (!name_valid(cluster))
		return session_refuse(
			FAILURE_INVALID,
			"use 1 to 63 characters from a-z, 0-9 and '-', starting with a letter",
			"cannot initialise cluster '%s': not a valid name", cluster);
	if (*hosts)
		return init_hosts(setup->ctl, options, cluster, hosts);
	if (options->dist || options->packages || options->ssh)
		return session_refuse(
			FAILURE_INVALID, "name the hosts as ssh://USER@HOST",
			"cannot use --dist, --package or --ssh-option: they apply only "
			"to other machines");
	setup->cluster = cluster;
	code = setup_run(setup);
	if (code)
		return code;
	if (plan_starts(setup))
		firewall_try(setup->ctl, (char *const *)ARGV(setup->ctl->local));
	if (setup->ctl->options.json) {
		setup_print_json(setup, json_pack("{s:s}", "cluster", cluster));
		return EXIT_DONE;
	}
	terminal_line(stdout, "cluster %s: this machine is %s", cluster,
		      plan_starts(setup) ? "ready" : "prepared");
	setup_print_result(setup);
	terminal_line(stdout, "  deploy   ployzctl deploy -f FILE");
	terminal_line(stdout, "  protect  ployzctl protect");
	return EXIT_DONE;
}

int verb_init(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(setup_clear) struct setup setup = {
		.ctl = ctl, .options = *(const struct setup_options *)command->options, .lock = -1
	};
	const int code = init(&setup, command->words[0], command->words + 1);

	return code < 0 ? EXIT_DONE : code;
}
