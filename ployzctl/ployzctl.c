/* Entry point of ployzctl: sets up the output and runs the verb. */
#include "ployzctl/ployzctl.h"

static int run(struct ployzctl *ctl, int argc, char **argv)
{
	terminal_guard();
	fit_enable(true);
	log_open("ployzctl");
	log_set_level(LOG_WARNING);
	config_init(global_rows, &ctl->options);
	return verbs_run(ctl, argc - 1, argv + 1);
}

int main(int argc, char **argv)
{
	struct ployzctl ctl = { 0 };
	int code = run(&ctl, argc, argv);

	session_close(&ctl);
	config_clear(global_rows, &ctl.options);
	if (fflush(stdout) != 0 && code == EXIT_DONE)
		code = EXIT_FAILED;
	return code;
}
