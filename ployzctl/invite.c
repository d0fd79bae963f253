/* `ployzctl machine invite`: the token with which a new machine joins. Its secret is made here and
 * goes into the token alone: meshd gets the public keys derived from it. */
#include "ployzctl/ployzctl.h"

struct invite_options {
	char *lifetime;
	char *region;
	bool keep_store;
};
struct invite_task {
	struct ployzctl *ctl;
	struct invite_options options;
	char *secret;
};
static const struct config_row invite_rows[] = {
	{ "lifetime", CONFIG_STRING, offsetof(struct invite_options, lifetime), INVITE_LIFETIME,
	  "DURATION", "how long the token can be used, 1m to 24h", 0, 0 },
	{ "region", CONFIG_STRING, offsetof(struct invite_options, region), NULL, "REGION",
	  "region of the new machine; that of the inviting one when not given", 0, 0 },
	{ "keep-store", CONFIG_BOOL, offsetof(struct invite_options, keep_store), NULL, NULL,
	  "keep a single store, even with three or more machines", 0, 0 },
	CONFIG_END,
};

static void print_token(const struct invite_task *task, const char *text)
{
	if (task->ctl->options.json)
		session_json_value(
			json_pack("{s:s, s:s}", "token", text, "lifetime", task->options.lifetime));
	else
		printf("%s\n", text);
	if (!task->ctl->options.json)
		terminal_line(stderr, "the token admits one machine, within %s",
			      task->options.lifetime);
}

static void on_invited(const struct failure *failure, void *answer, void *userdata)
{
	struct invite_task *task = userdata;
	const struct invited *invited = answer;
	_cleanup_(secret_text_freep) char *text = NULL;
	struct token token;

	if (failure) {
		session_fail(task->ctl, failure);
		return;
	}
	token = (struct token){
		.invite = invited->invite,
		.machine = (char *)task->ctl->machine,
		.public_key = invited->public_key,
		.endpoints = invited->endpoints,
		.fingerprint = invited->fingerprint,
		.secret = task->secret,
	};
	text = token_print(&token);
	if (text)
		print_token(task, text);
	else
		session_refuse(FAILURE_REFUSED, NULL,
			       "cannot invite a machine: machine %s has no address in the mesh",
			       task->ctl->machine);
	session_end(task->ctl, text ? EXIT_DONE : EXIT_FAILED);
}

static int invite(struct invite_task *task)
{
	_cleanup_free_ char *public_key = NULL, *bus_key = NULL;
	char *seed;
	struct invite_request request = { .region = task->options.region,
					  .keep_store = task->options.keep_store };
	int code;

	if (duration_parse(task->options.lifetime, &request.lifetime) < 0 ||
	    request.lifetime < INVITE_MIN_USEC || request.lifetime > INVITE_MAX_USEC)
		return session_refuse(FAILURE_INVALID, "write it as 10m or 2h",
				      "cannot use the lifetime '%s': not a duration from 1m to 24h",
				      task->options.lifetime);
	code = session_open(task->ctl);
	if (code)
		return code;
	task->secret = token_secret();
	seed = token_bus_seed(task->secret);
	request.public_key = public_key = secret_public_key(task->secret);
	request.bus_key = bus_key = nkey_public(seed);
	free_wiped(seed);
	bus_ask(task->ctl->bus, SUBJECT_INVITE, task->ctl->machine, &request, CHANGE_USEC,
		on_invited, task, NULL);
	code = session_run(task->ctl);
	secret_text_free(task->secret);
	return code;
}

int verb_machine_invite(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	struct invite_task task = { .ctl = ctl };
	int code = arguments_take(ctl, "machine invite", invite_rows, NULL, &task.options, argc,
				  argv, 0, 0, &words);

	if (!code)
		code = invite(&task);
	config_clear(invite_rows, &task.options);
	return MAX2(code, 0);
}
