/* Queries the health of the servers that hold the streams, and interprets their errors. */
#include <errno.h>

#include "lib/base/str.h"
#include "lib/store/stream-private.h"
#include "lib/store/stream.h"
#include "lib/store/streams.h"

struct health_call {
	stream_health_fn fn;
	void *userdata;
};

/* Returns the server's error, or NULL if it is healthy. A busy server may report that it did not
 * accept a connection within 1 ms; that report is ignored, because the server did answer. */
static const char *health_error(const json_t *data)
{
	const char *message = json_string_value(json_object_get(data, "error"));

	if (streq(json_string_value(json_object_get(data, "status")), "ok") ||
	    (message && strstr(message, "failed to be ready for connections")))
		return NULL;
	return message ? message : "no reason given";
}

static void on_health(int error, const struct bus_message *reply, void *userdata)
{
	_cleanup_free_ struct health_call *call = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_json_ json_t *json = NULL;
	struct server_health health = { .name = NULL };
	const json_t *server = NULL;

	stream_answer(error, reply, "its health", &json, &failure);
	if (failure_is_set(&failure)) {
		call->fn(&failure, &health, call->userdata);
		return;
	}
	server = json_object_get(json, "server");
	health.name = json_string_value(json_object_get(server, "name"));
	health.version = json_string_value(json_object_get(server, "ver"));
	health.tag = json_string_value(json_array_get(json_object_get(server, "tags"), 0));
	health.error = health_error(json_object_get(json, "data"));
	call->fn(NULL, &health, call->userdata);
}

void stream_health_of(struct bus *bus, const char *domain, const char *server,
		      uint64_t timeout_usec, stream_health_fn fn, void *userdata,
		      struct bus_request **ret)
{
	_cleanup_free_ char *subject = stream_health_subject(domain);
	_cleanup_free_ char *filter =
		server ? xasprintf("{\"server_name\":\"%s\"}", server) : xstrdup("");
	struct health_call *call = xcalloc(1, sizeof(*call));
	struct bus_request *handle;

	call->fn = fn;
	call->userdata = userdata;
	bus_request(bus, subject, NULL, filter, strlen(filter), timeout_usec, on_health, call,
		    &handle);
	bus_request_own(handle, free);
	if (ret)
		*ret = handle;
}

void stream_health(struct bus *bus, const char *domain, uint64_t timeout_usec, stream_health_fn fn,
		   void *userdata, struct bus_request **ret)
{
	stream_health_of(bus, domain, NULL, timeout_usec, fn, userdata, ret);
}
