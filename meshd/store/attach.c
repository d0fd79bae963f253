/* Lets a local mirror attach to the store only if the store continues the mirror's entries.
 *
 * A mirror that attaches to a store that has gone back in time loses the entries that a recovery
 * needs: nats-server 2.10 sets its last sequence back, and later versions append the store's new
 * entries to the old ones. A mirror therefore sends its request for a consumer to meshd, which
 * passes it on after a poll. The entries themselves do not pass through meshd. */
#include "meshd/meshd.h"
#include "meshd/store/store.h"

#define CREATE "CONSUMER.CREATE."
#define API_LEVEL "Nats-Required-Api-Level"
/* The subjects on which nats-server receives the answer and the entries. */
#define REPLY_PREFIX "$JSC.R."
#define DELIVER_PREFIX "$JS.M."
#define HEARTBEAT_NSEC 3000000000LL
#define BURST_ENTRIES 32 /* a mirror that lacks more needs flow control */

struct attach_request {
	char *subject; /* the part after the prefix of the API */
	char *reply;
	json_t *body;
	char *level; /* value of API_LEVEL, or NULL */
	uint64_t arrived;
};

static void request_free(struct attach_request *request)
{
	if (!request)
		return;
	free(request->subject);
	free(request->reply);
	json_decref(request->body);
	free(request->level);
	free(request);
}

/* Whether the request names a mirror's subjects for the reply and the entries. Other daemons may
 * publish to meshd's inboxes, and must not get entries this way. */
static bool is_from_mirror(const struct bus_message *message, const json_t *json)
{
	const char *deliver = json_string_value(
		json_object_get(json_object_get(json, "config"), "deliver_subject"));

	return message->reply && str_starts(message->reply, REPLY_PREFIX) && deliver &&
	       str_starts(deliver, DELIVER_PREFIX);
}

static void on_request(const struct bus_message *message, void *userdata)
{
	struct meshd *meshd = userdata;
	_cleanup_json_ json_t *json = json_bounded(message->data, message->size, 0, NULL);
	_cleanup_free_ char *api = poll_mirror_api(meshd);
	const struct streams_row *row =
		streams_find(json_string_value(json_object_get(json, "stream_name")));
	struct attach_request **held;

	if (!row || !row->mirrored || !is_from_mirror(message, json)) {
		log_warning("ignoring a message on %s that is not from a local mirror", api);
		return;
	}
	held = &meshd->attach.held[row - streams_rows];
	request_free(*held);
	*held = xmalloc(sizeof(**held));
	**held = (struct attach_request){ .subject = xstrdup(message->subject + strlen(api)),
					  .reply = xstrdup(message->reply),
					  .body = steal(json),
					  .level = xstrdup(bus_header(message, API_LEVEL)),
					  .arrived = boot_now_usec() };
	/* Requests an audit when a mirror attaches again, because the store may have restarted
	 * between two polls. */
	if (meshd->poll && meshd->poll->mirrors[row - streams_rows].attached)
		audits_request(meshd);
	poll_within(meshd, 0);
}

int attach_start(struct meshd *meshd)
{
	_cleanup_free_ char *api = poll_mirror_api(meshd);
	_cleanup_free_ char *subject = xasprintf("%s." CREATE ">", api);
	const int r =
		bus_subscribe(meshd->bus, subject, on_request, meshd, &meshd->attach.subscription);

	return r < 0 ? log_errno(LOG_ERR, r, "cannot subscribe to %s", subject) : 0;
}

/* Returns the request for a consumer that costs the store less; the caller owns it. A mirror asks
 * for a heartbeat every second, but waits for one as long as it lets its consumer be inactive. Flow
 * control needs a subscription that the store propagates to every machine. */
static char *economical_request(json_t *body, int64_t lacking)
{
	json_t *config = json_object_get(body, "config");

	if (json_integer_value(json_object_get(config, "inactive_threshold")) > 3 * HEARTBEAT_NSEC)
		json_object_set_new(config, "idle_heartbeat", json_integer(HEARTBEAT_NSEC));
	if (lacking <= BURST_ENTRIES)
		json_object_del(config, "flow_control");
	return json_text(body);
}

/* If the request is lost, the mirror repeats it, or stalls and is rebuilt. */
static void pass_on(struct meshd *meshd, enum streams_id id)
{
	struct attach_request *request = steal(meshd->attach.held[id]);
	_cleanup_free_ char *subject = xasprintf("$JS." STORE_DOMAIN ".API%s", request->subject);
	_cleanup_free_ char *text =
		economical_request(request->body, meshd->poll->store[id].last_sequence -
							  meshd->poll->mirrors[id].last_sequence);
	const struct bus_headers headers = { .keys = { API_LEVEL },
					     .values = { request->level },
					     .count = request->level ? 1 : 0 };
	const int r =
		bus_publish(meshd->bus, subject, request->reply, &headers, text, strlen(text));

	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot attach the local mirror of %s; retrying",
			  streams_rows[id].name);
	meshd->attach.passed[id] = boot_now_usec();
	request_free(request);
}

void attach_polled(struct meshd *meshd)
{
	const struct poll *poll = meshd->poll;

	for (enum streams_id id = 0; id < STREAMS_COUNT; id++) {
		const struct attach_request *request = meshd->attach.held[id];

		if (request && request->arrived > poll->began)
			poll_within(meshd, 0);
		else if (request && poll->mirrors[id].result == POLL_ABSENT)
			request_free(steal(meshd->attach.held[id]));
		else if (request && mirror_may_attach(&meshd->verdict, meshd->known, poll, id))
			pass_on(meshd, id);
	}
}

bool attach_was_missed(const struct meshd *meshd, enum streams_id id)
{
	const struct attach *attach = &meshd->attach;

	return !meshd->poll->mirrors[id].attached && !attach->held[id] &&
	       (!attach->passed[id] || boot_now_usec() - attach->passed[id] >= WATCH_USEC);
}

void attach_free(struct meshd *meshd)
{
	bus_subscription_free(steal(meshd->attach.subscription));
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		request_free(steal(meshd->attach.held[i]));
}
