/* Sends requests to the container engine for init, join and uninit. */
#include "lib/model/rules/engine-api.h"
#include "ployzctl/cluster/setup/setup.h"

#define SCHEME "unix://"
#define MACHINE_LABEL "ployz.machine"
#define VERSION_USEC (20 * 1000000ull) /* the request may socket-activate the engine */
#define ANSWER_MAX_BYTES (16u << 20)   /* enough for a list of several hundred containers */

struct engine_reply {
	int status;
	json_t *body;
};

static void engine_reply_clear(struct engine_reply *reply)
{
	json_decref(reply->body);
}

/* 304 and 404 are not failures: the object is already stopped or gone. */
static int ask_exactly(const struct setup *setup, const char *method, const char *path,
		       uint64_t usec, struct engine_reply *reply, struct failure *failure)
{
	const char *engine = setup->survey.settings.engine, *message;
	_cleanup_free_ char *url = xasprintf("http://engine%s", path);
	struct http_call call = {
		.options = { .socket =
				     str_starts(engine, SCHEME) ? engine + strlen(SCHEME) : engine,
			     .method = method,
			     .url = url,
			     .timeout_usec = usec,
			     .max = ANSWER_MAX_BYTES },
		.wants_json = true,
	};
	const int r = await_http(setup->ctl, &call, 1) ?: call.error;

	free(call.text);
	*reply = (struct engine_reply){ call.status, call.json };
	if (r < 0)
		return failure_set(failure, FAILURE_ENGINE, "start or restart the engine", "%s",
				   strerror(-r));
	if (reply->status < 400 || reply->status == 404)
		return 0;
	message = json_string_value(json_object_get(reply->body, "message"));
	return failure_set(failure, FAILURE_ENGINE, NULL, "%s",
			   message ? message : "no reason given");
}

static int negotiate(const struct setup *setup, struct engine_api *ret, struct failure *failure)
{
	_cleanup_(engine_reply_clear) struct engine_reply reply = { .body = NULL };
	int r = ask_exactly(setup, "GET", "/version", VERSION_USEC, &reply, failure);

	return r < 0 ? r : engine_api_choose(reply.body, ret, failure);
}

static int ask(const struct setup *setup, const char *method, const char *path, uint64_t usec,
	       struct engine_reply *reply, struct failure *failure)
{
	_cleanup_free_ char *versioned = NULL;
	struct engine_api api;
	int r = negotiate(setup, &api, failure);

	if (r < 0)
		return r;
	versioned = xasprintf("/v1.%d%s", api.used, path);
	return ask_exactly(setup, method, versioned, usec, reply, failure);
}

int engine_check(const struct setup *setup, struct failure *failure)
{
	_cleanup_(engine_reply_clear) struct engine_reply info = {};
	struct engine_api api;
	int r = negotiate(setup, &api, failure);

	/* A machine that runs Ployz must be able to repair itself, and any must be able to leave.
	 */
	if (r < 0 || strv_contains(setup->survey.active, SETUP_TARGET) ||
	    (!setup->cluster && !setup->token))
		return r;
	r = ask(setup, "GET", "/info", SETUP_STEP_USEC, &info, failure);
	if (r >= 0 && engine_api_remaps(info.body))
		return failure_set(failure, FAILURE_REFUSED, NEXT_REMAPS, "it " REASON_REMAPS);
	return r;
}

/* Sends a request for each container or network that is labelled with this machine's id. */
static int for_each_own(const struct setup *setup, const json_t *list, const char *method,
			const char *collection, const char *suffix, struct failure *failure)
{
	_cleanup_free_ char *machine = survey_machine();
	int r = 0;

	for (size_t i = 0; machine && r >= 0 && i < json_array_size(list); i++) {
		_cleanup_(engine_reply_clear) struct engine_reply reply = { .body = NULL };
		_cleanup_free_ char *escaped = NULL, *path = NULL;
		const char *id, *owner;

		if (json_unpack(json_array_get(list, i), "{s:s, s:{s:s}}", "Id", &id, "Labels",
				MACHINE_LABEL, &owner) < 0 ||
		    !streq(owner, machine))
			continue;
		escaped = http_escape(id, "");
		path = xasprintf("/%s/%s%s", collection, escaped, suffix);
		r = ask(setup, method, path, SETUP_STEP_USEC, &reply, failure);
	}
	return r;
}

/* Each container is stopped cleanly first, to protect the data in named volumes, which are kept. */
int engine_remove_containers(const struct setup *setup, struct failure *failure)
{
	_cleanup_(engine_reply_clear) struct engine_reply list = { .body = NULL };
	int r = ask(setup, "GET", "/containers/json?all=1", SETUP_STEP_USEC, &list, failure);

	if (r >= 0)
		r = for_each_own(setup, list.body, "POST", "containers", "/stop", failure);
	if (r >= 0)
		r = for_each_own(setup, list.body, "DELETE", "containers", "?force=1&v=1", failure);
	return r;
}

bool engine_publishes(const struct setup *setup, const char *address)
{
	_cleanup_(engine_reply_clear) struct engine_reply reply = { .body = NULL };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *colon = strrchr(address, ':');
	int64_t port = 0;

	if (!colon || int_parse(colon + 1, 1, UINT16_MAX, &port) < 0 ||
	    ask(setup, "GET", "/containers/json", VERSION_USEC, &reply, &failure) < 0)
		return false;
	for (size_t i = 0; i < json_array_size(reply.body); i++) {
		const json_t *ports = json_object_get(json_array_get(reply.body, i), "Ports");

		for (size_t j = 0; j < json_array_size(ports); j++)
			if (json_integer_value(json_object_get(json_array_get(ports, j),
							       "PublicPort")) == port)
				return true;
	}
	return false;
}

int engine_list_volumes(const struct setup *setup, char ***ret, struct failure *failure)
{
	_cleanup_(engine_reply_clear) struct engine_reply reply = { .body = NULL };
	int r = ask(setup, "GET", "/volumes", VERSION_USEC, &reply, failure);
	const json_t *list = json_object_get(reply.body, "Volumes");

	for (size_t i = 0; r >= 0 && i < json_array_size(list); i++) {
		const char *name =
			json_string_value(json_object_get(json_array_get(list, i), "Name"));

		if (name && (str_starts(name, "ployz.") || str_starts(name, "ployz-")))
			strv_push(ret, xstrdup(name));
	}
	return r;
}

int engine_remove_network(const struct setup *setup, struct failure *failure)
{
	_cleanup_(engine_reply_clear) struct engine_reply list = { .body = NULL };
	int r = ask(setup, "GET", "/networks", SETUP_STEP_USEC, &list, failure);

	return r < 0 ? r : for_each_own(setup, list.body, "DELETE", "networks", "", failure);
}
