/* Checks that agentd can use this machine's container engine, before the machine joins. */
#include "ployzctl/ployzctl.h"

#define SCHEME "unix://"

struct engine_check {
	char *engine;
	bool ended;
	int code;
};
static const struct config_row rows[] = {
	{ "engine", CONFIG_STRING, offsetof(struct engine_check, engine), ENGINE_DEFAULT, NULL,
	  NULL, 0, 0 },
	CONFIG_END,
};

/* Docker answers 400 to a version of the API that it does not have. */
static void on_version(const struct http_answer *answer, void *userdata)
{
	struct engine_check *check = userdata;
	_cleanup_json_ json_t *json = json_bounded(answer->body, answer->size, 0, NULL);
	const char *message = json_string_value(json_object_get(json, "message"));

	check->ended = true;
	if (answer->status == 400)
		check->code = session_refuse(
			FAILURE_REFUSED, "install Docker 20.10 to 28, or Podman 4 or newer",
			"cannot use the container engine at %s: its version is not supported (%s)",
			check->engine, message ? message : "no reason given");
}

static void ask_version(struct engine_check *check)
{
	const struct http_options options = {
		.socket = check->engine + strlen(SCHEME),
		.url = "http://engine" ENGINE_API "/version",
		.timeout_usec = REQUEST_USEC,
		.done = on_version,
		.userdata = check,
	};
	_cleanup_(sd_event_unrefp) sd_event *loop = NULL;
	_cleanup_(http_freep) struct http *http = NULL;
	int r = sd_event_new(&loop);

	if (r >= 0)
		r = http_new(loop, &http);
	if (r >= 0)
		r = http_start(http, &options, NULL);
	while (r >= 0 && !check->ended)
		r = sd_event_run(loop, UINT64_MAX);
}

int engine_version_check(const char *config)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct engine_check check = { .engine = NULL };
	int r;

	config_init(rows, &check);
	/* meshd reports an error in the file. */
	r = config_read(rows, &check, config, true, &failure);
	if ((r >= 0 || r == -ENOENT) && check.engine && str_starts(check.engine, SCHEME))
		ask_version(&check);
	config_clear(rows, &check);
	return check.code;
}
