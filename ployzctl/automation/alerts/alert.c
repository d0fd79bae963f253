/* `ployzctl alert add`, `ls`, `test` and `rm`: manage the URLs to which problems are sent. */
#include "ployzctl/automation/alerts/alerts.h"

#include "lib/model/manifest/privileges.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/secrets/secrets.h"
#include "ployzctl/core/context.h"
#include "ployzctl/core/screen.h"

/* A URL in the place of the name is not printed. */
int alert_argument(const char *name)
{
	if (name_valid(name) && strlen(name) <= ALERT_NAME_MAX)
		return 0;
	return session_refuse(FAILURE_INVALID, "use a-z, 0-9 and '-', starting with a letter",
			      "cannot use the name of the alert: it is not a valid name of at most "
			      "%d characters",
			      ALERT_NAME_MAX);
}

static const struct alert *find(const struct snapshot *snapshot, const char *name)
{
	for (size_t i = 0; i < snapshot->n_alerts; i++)
		if (streq(snapshot->alerts[i]->name, name))
			return snapshot->alerts[i];
	return NULL;
}

static int read_alerts(struct ployzctl *ctl, struct snapshot **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const int code = session_open(ctl);

	if (code)
		return code;
	return snapshot_read(ctl, ret, &failure) < 0 ? await_report(ctl, &failure) : 0;
}

/* Sets *ret to NULL if no check has run, or the store does not answer. */
static int read_memory(struct ployzctl *ctl, const struct snapshot *snapshot,
		       struct alert_memory **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *subject = subject_make(SUBJECT_ALERT_MEMORY, NULL, NULL);

	if (snapshot->mirror || !snapshot->n_alerts ||
	    await_entry(ctl, STREAM_STATUS, subject, 0, &alert_memory_schema, ret, &failure) == 0)
		return 0;
	return await_report(ctl, &failure);
}

static int remove_secret(struct ployzctl *ctl, const char *alert)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *name = alert_secret(alert), *operator_ = context_user_name();
	const struct secret_ref ref = { (char *)SYSTEM_NAMESPACE, name, operator_ };
	_cleanup_free_ char *hint = xasprintf("run `ployzctl secret rm %s/%s`", ref.ns, name);

	if (await_answer(ctl, SUBJECT_SECRET_RM, &ref, CHANGE_USEC, NULL, &failure) == 0 ||
	    failure.code == FAILURE_NOT_FOUND)
		return EXIT_DONE;
	return session_refuse(FAILURE_CLEANUP_PENDING, hint,
			      "cannot remove the URLs of alert %s: %s", alert,
			      failure.message ?: "the command was interrupted");
}

/* --- add */

struct add_options {
	char *webhook, *format, *heartbeat;
};
static const struct config_row add_rows[] = {
	{ "webhook", CONFIG_STRING, offsetof(struct add_options, webhook), NULL, "URL",
	  "where problems are posted; - reads it from standard input", 0, 0 },
	{ "format", CONFIG_STRING, offsetof(struct add_options, format), "json", "FORMAT",
	  "json, slack (also for Mattermost and Discord) or ntfy\n"
	  "`json` is an object with `alert`, `machine`, `time`, `title`, `test`, and the "
	  "lists `problems` and `ended`. Their items are problems as in ployz-wire(7); a "
	  "daily reminder also has `repeated`. `slack` has at most 2,000 characters, and "
	  "mentions no user or channel; for Discord, append `/slack` to the URL. `ntfy` is "
	  "plain text of at most 4,096 bytes.",
	  0, 0 },
	{ "heartbeat", CONFIG_STRING, offsetof(struct add_options, heartbeat), NULL, "URL",
	  "a monitor that is called while the checks run; - as for --webhook\n"
	  "The URL gets a GET every 15 to 30 seconds. If both URLs are on standard input, "
	  "that of the webhook comes first.",
	  0, 0 },
	CONFIG_END,
};
const struct verb_options options_alert_add = { add_rows, sizeof(struct add_options), NULL };

/* Returns one line of standard input, which the caller frees. */
static char *read_line(const char *option)
{
	_cleanup_free_ char *prompt = xasprintf("URL of the %s: ", option);
	char line[ALERT_URL_MAX + 3] = "";

	if (isatty(STDIN_FILENO))
		return xstrdup(getpass(prompt) ?: "");
	return xstrndup(line, fgets(line, sizeof(line), stdin) ? strcspn(line, "\r\n") : 0);
}

static int take_url(const char *option, const char *word, char **ret_url, char **ret_host)
{
	if (!word)
		return 0;
	*ret_url = streq(word, "-") ? read_line(option) : xstrdup(word);
	*ret_host = alert_url_host(*ret_url);
	if (*ret_host)
		return 0;
	return session_refuse(FAILURE_INVALID,
			      "write it as https://HOST/PATH or http://HOST/PATH, in ASCII and "
			      "without spaces",
			      "cannot use the URL of --%s: it is %s", option,
			      **ret_url ? "not valid" : "empty");
}

static int take_options(const struct add_options *options, struct alert *alert,
			struct alert_urls *urls)
{
	while (alert_format_names[alert->format] &&
	       !streq(alert_format_names[alert->format], options->format))
		alert->format++;
	if (!alert_format_names[alert->format])
		return session_refuse(FAILURE_INVALID, "use json, slack or ntfy",
				      "cannot add alert %s: the format is unknown", alert->name);
	if (!options->webhook && !options->heartbeat)
		return session_refuse(FAILURE_INVALID, "use --webhook URL, --heartbeat URL or both",
				      "cannot add alert %s: it has no URL", alert->name);
	return take_url("webhook", options->webhook, &urls->webhook, &alert->webhook)
		       ?: take_url("heartbeat", options->heartbeat, &urls->heartbeat,
				   &alert->heartbeat);
}

static int store_urls(struct ployzctl *ctl, struct alert *alert, const struct alert_urls *urls)
{
	_cleanup_free_ char *name = alert_secret(alert->name);
	_cleanup_(secret_stored_freep) struct secret_stored *stored = NULL;
	_cleanup_(secret_input_clear) struct secret_input input = {
		.ctl = ctl,
		.ns = SYSTEM_NAMESPACE,
		.name = name,
		.value = codec_print(&alert_urls_schema, urls),
	};
	int code;

	input.size = strlen(input.value);
	code = secret_input_send(&input, &stored);
	if (!code)
		alert->version = stored->version;
	return code;
}

/* The alert names a version of the secret, so one that exists keeps its URLs until it is
 * replaced. */
static int add(struct ployzctl *ctl, struct alert *alert, const struct alert_urls *urls,
	       bool exists)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(alert_freep) struct alert *added = NULL;
	int code = store_urls(ctl, alert, urls);

	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_ALERT_SET, alert, CHANGE_USEC, &added, &failure) < 0) {
		code = await_report(ctl, &failure);
		if (!exists && (failure.code == FAILURE_REFUSED || code == EXIT_UNREACHABLE))
			remove_secret(ctl, alert->name);
		return code;
	}
	if (ctl->options.json)
		session_json(&alert_schema, added);
	else
		screen_result(ctl, stdout, "alert %s %s; to try it, run `ployzctl alert test %s`",
			      added->name, exists ? "replaced" : "added", added->name);
	return EXIT_DONE;
}

int verb_alert_add(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(alert_freep) struct alert *alert = codec_new(&alert_schema);
	_cleanup_(alert_urls_freep) struct alert_urls *urls = codec_new(&alert_urls_schema);
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	int code;

	alert->name = xstrdup(command->words[0]);
	alert->operator_ = context_user_name();
	code = take_options(command->options, alert, urls) ?: read_alerts(ctl, &snapshot);
	if (!code && command->proceed)
		code = command->proceed(command->userdata);
	return code ?: add(ctl, alert, urls, find(snapshot, alert->name));
}

/* --- ls */

static const char *state_of(const struct alert_delivery *delivery, bool mirror)
{
	if (!delivery)
		return mirror ? "unknown" : "new";
	if (delivery->webhook_error)
		return "webhook fails";
	return delivery->heartbeat_error ? "heartbeat fails" : "ok";
}

static void print_json(const struct alert *alert, const struct alert_delivery *delivery,
		       const char *state)
{
	json_t *json = codec_encode(&alert_schema, alert);

	json_object_set_new(json, "state", json_string(state));
	if (delivery)
		json_object_update_new(json, codec_encode(&alert_delivery_schema, delivery));
	session_json_value(json);
}

int verb_alert_ls(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(alert_memory_freep) struct alert_memory *memory = NULL;
	_cleanup_(table_clear) struct table table = { 0 };
	const int code = read_alerts(ctl, &snapshot) ?: read_memory(ctl, snapshot, &memory);

	if (code)
		return code;
	table_init(&table, (const char *const[]){ "ALERT", "FORMAT", "WEBHOOK", "HEARTBEAT",
						  "STATE", "LAST SENT", "CHECKED ON", "BY", NULL });
	table.optional = "BY,CHECKED ON,FORMAT,LAST SENT";
	for (size_t i = 0; i < snapshot->n_alerts; i++) {
		const struct alert *alert = snapshot->alerts[i];
		const struct alert_delivery *delivery =
			memory ? alert_memory_delivery(memory, alert) : NULL;
		const char *state = state_of(delivery, snapshot->mirror);
		_cleanup_free_ char *age =
			delivery && delivery->sent ? age_of(delivery->sent, time_now_usec()) : NULL;

		if (ctl->options.json)
			print_json(alert, delivery, state);
		else
			table_row(&table, alert->name, alert_format_names[alert->format],
				  alert->webhook, alert->heartbeat, state, age,
				  delivery ? memory->machine : NULL, alert->operator_);
	}
	if (!ctl->options.json)
		table_print(&table);
	return EXIT_DONE;
}

/* --- test */

/* The message takes the path of real ones, unless --machine selects another. */
static const char *tester_of(const struct ployzctl *ctl, const struct snapshot *snapshot,
			     const struct alert_memory *memory)
{
	const struct member *member =
		memory && memory->machine ? snapshot_member(snapshot, memory->machine) : NULL;

	return member && member_takes_part(member) && !ctl->options.machine ? member->id
									    : ctl->machine;
}

/* A timerd may not have read an alert that was just added. */
static int ask_test(struct ployzctl *ctl, const char *machine, const struct alert *alert,
		    struct alert_delivery **ret, struct failure *failure)
{
	const uint64_t end = boot_now_usec() + REQUEST_USEC;

	for (;;) {
		const int r = await_machine(ctl, SUBJECT_ALERT_TEST, machine, alert,
					    ALERT_TEST_USEC + REQUEST_USEC, ret, failure);

		if (failure->code != FAILURE_NOT_READY || boot_now_usec() > end)
			return r;
		failure_clear(failure);
		if (await_pause(ctl, GATHER_USEC) < 0)
			return -EINTR;
	}
}

static int report_request(const struct ployzctl *ctl, const struct alert *alert, const char *what,
			  const char *host, const char *error, const char *machine)
{
	_cleanup_free_ char *hint = xasprintf(NEXT_ALERT_URL, alert->name);

	if (error)
		return session_refuse(FAILURE_NOT_READY, hint,
				      "cannot call the %s of alert %s at %s from machine %s: %s",
				      what, alert->name, host, machine, error);
	if (host && !ctl->options.json)
		terminal_line(stdout, "alert %s: machine %s has called the %s at %s", alert->name,
			      machine, what, host);
	return EXIT_DONE;
}

int verb_alert_test(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(alert_memory_freep) struct alert_memory *memory = NULL;
	_cleanup_(alert_delivery_freep) struct alert_delivery *delivery = NULL;
	int code = read_alerts(ctl, &snapshot) ?: read_memory(ctl, snapshot, &memory);
	const struct alert *alert = code ? NULL : find(snapshot, command->words[0]);
	const char *machine = NULL;

	if (!alert)
		return code
			       ?: session_refuse(FAILURE_NOT_FOUND, NEXT_ALERTS,
						 "cannot test alert %s: it does not exist",
						 command->words[0]);
	machine = tester_of(ctl, snapshot, memory);
	if (ask_test(ctl, machine, alert, &delivery, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		session_json_from(machine, &alert_delivery_schema, delivery);
	code = report_request(ctl, alert, "webhook", alert->webhook, delivery->webhook_error,
			      machine);
	return report_request(ctl, alert, "heartbeat", alert->heartbeat, delivery->heartbeat_error,
			      machine)
		       ?: code;
}

/* --- rm */

int verb_alert_rm(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *operator_ = context_user_name();
	const struct alert request = { .name = command->words[0],
				       .removed = true,
				       .operator_ = operator_ };
	_cleanup_(alert_freep) struct alert *removed = NULL;
	const int code = session_open(ctl);

	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_ALERT_SET, &request, CHANGE_USEC, &removed, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		session_json(&alert_schema, removed);
	else
		terminal_line(stdout, "alert %s removed", removed->name);
	return remove_secret(ctl, request.name);
}
