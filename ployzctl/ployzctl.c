/* Entry point of ployzctl: sets up the output and runs the verb. */

#include "ployzctl/core/key-files.h"
#include "ployzctl/ployzctl.h"

/* Errors quote arguments, and a shell splits a variable without quotes into several. The arguments
 * after `--` belong to another program. */
static int check_arguments(char *const *arguments)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strbuf_clear) struct strbuf all = STRBUF_INIT;

	for (; *arguments && !streq(*arguments, "--"); arguments++) {
		if (key_files_check_name(*arguments, &failure) < 0)
			return session_report(&failure);
		strbuf_printf(&all, "%s ", *arguments);
	}
	return all.text && key_files_check_name(all.text, &failure) < 0 ? session_report(&failure)
									: 0;
}

static int run(struct ployzctl *ctl, int argc, char **argv)
{
	terminal_guard();
	fit_enable(true);
	log_open("ployzctl");
	log_set_level(LOG_WARNING);
	ctl->schedule = getenv("PLOYZ_SCHEDULE");
	config_init(global_rows, &ctl->options);
	return check_arguments(argv) ?: verbs_run(ctl, argc - 1, argv + 1);
}

/* The exit code must not report a change that was made as a failure. A reader that has exited
 * before the last flush, such as `head` after `logs --follow`, is a normal end. */
static int flush_output(const struct ployzctl *ctl)
{
	const bool flushed = fflush(stdout) == 0;
	const int r = terminal_error(stdout);

	if (!r || (flushed && r == -EPIPE))
		return EXIT_DONE;
	if (bus_asked_change(ctl->bus))
		return session_refuse(FAILURE_UNKNOWN,
				      "the change was made; run `ployzctl events` to see it",
				      "cannot write the output: %s", strerror(-r));
	return r == -EPIPE ? EXIT_FAILED
			   : session_refuse(FAILURE_FAILED, NULL, "cannot write the output: %s",
					    strerror(-r));
}

int main(int argc, char **argv)
{
	struct ployzctl ctl = { 0 };
	int code = run(&ctl, argc, argv);

	/* Verbs take the end of the session for a signal, but the loss of ssh ends it too. */
	if (code == EXIT_INTERRUPTED && !ctl.signalled && ctl.exit_code)
		code = ctl.exit_code;
	if (code == EXIT_DONE)
		code = flush_output(&ctl);
	session_close(&ctl);
	config_clear(global_rows, &ctl.options);
	free(ctl.options.why);
	return code;
}
