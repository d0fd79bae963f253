/* `ployzctl init`: sets up this machine as the first member of a cluster. */
#include "ployzctl/setup/setup.h"

static const struct config_row rows[] = {
	SETUP_ROWS,
	{ "wireguard", CONFIG_STRING, offsetof(struct setup_options, wireguard), "auto", "KIND",
	  "type of the mesh device (auto, kernel, userspace or none), unless set in the "
	  "configuration",
	  0, 0 },
	CONFIG_END,
};
const struct verb_options options_init = { rows, sizeof(struct setup_options), NULL };

static int init(struct setup *setup, const char *cluster)
{
	int code;

	if (!name_valid(cluster))
		return session_refuse(
			FAILURE_INVALID,
			"use 1 to 63 characters from a-z, 0-9 and '-', starting with a letter",
			"cannot initialise cluster '%s': not a valid name", cluster);
	setup->cluster = cluster;
	code = setup_run(setup);
	if (code)
		return code;
	if (setup->ctl->options.json) {
		setup_print_json(setup, json_pack("{s:s}", "cluster", cluster));
		return EXIT_DONE;
	}
	terminal_line(stdout, "cluster %s: this machine is %s", cluster,
		      plan_starts(setup) ? "ready" : "prepared");
	setup_print_result(setup);
	terminal_line(stdout, "  deploy   ployzctl deploy -f FILE");
	return EXIT_DONE;
}

int verb_init(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(setup_clear) struct setup setup = {
		.ctl = ctl, .options = *(const struct setup_options *)command->options, .lock = -1
	};
	const int code = init(&setup, command->words[0]);

	return code < 0 ? EXIT_DONE : code;
}
