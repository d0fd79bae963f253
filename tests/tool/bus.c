/* bus: sends one request to the bus or the store, for shell tests.
 *
 *   bus URL [USER:PASSWORD] request SUBJECT JSON [SECONDS]
 *           prints the reply
 *   bus URL [USER:PASSWORD] publish SUBJECT JSON [REPLY-SUBJECT [HEADER VALUE]]
 *           REPLY-SUBJECT may be empty
 *   bus URL [USER:PASSWORD] append SUBJECT JSON EXPECTED
 *           into the store; EXPECTED: the subject's last sequence, or `any`; prints the new one
 *   bus URL [USER:PASSWORD] fill SUBJECT COUNT [FIRST [JSON KEY]]
 *           appends COUNT entries, each to its own subject: SUBJECT.nFIRST, …; several at once;
 *           each is empty, or JSON with the last token of its subject at KEY
 *   bus URL [USER:PASSWORD] last STREAM SUBJECT
 *           prints the last entry, from the store
 *   bus URL [USER:PASSWORD] entries STREAM DOMAIN
 *           prints `sequence subject hash` for each entry that the server delivers
 *   bus URL [USER:PASSWORD] stream CONFIG-JSON [DOMAIN]
 *           creates or updates it, in the store
 *   bus URL [USER:PASSWORD] streams [REPLICAS [STORE-ID [GENERATION]]]
 *           creates or updates all streams and the bucket of lib/store/streams.h in the store
 *           (defaults: 1, test, 1)
 *   bus URL [USER:PASSWORD] mirrors DOMAIN
 *           creates or updates a machine's local mirrors
 *   bus URL [USER:PASSWORD] listen SUBJECT COUNT [SECONDS [REQUEST-SUBJECT JSON]]
 *           prints `subject data`, one per line; creates $BUS_LISTENING when it has subscribed;
 *           then sends the request, so that it can open what is sealed to the sender
 *   bus URL [USER:PASSWORD] answer SUBJECT FILE
 *           answers each request with the current contents of FILE, and prints the requests
 *
 * JSON may be `@FILE`; a FILE.yaml is sent as JSON. BUS_SIGN names a file with an operator's key:
 * requests to daemons are signed with it, and it signs in if PASSWORD is empty.
 *
 * Exits 0 on success, 1 when the request was refused or not answered, 2 on wrong usage. */
#include <inttypes.h>
#include <stdio.h>

#include "lib/base/config.h"
#include "lib/base/file.h"
#include "lib/base/log.h"
#include "lib/base/loop.h"
#include "lib/base/str.h"
#include "lib/bus/bus.h"
#include "lib/codec/document.h"
#include "lib/store/stream.h"
#include "lib/store/streams.h"
#include "tests/tool/key.h"

#define SECONDS 1000000ull
#define PATIENCE_SECONDS 10
#define AT_ONCE 64 /* appends of `fill` in flight */

struct tool {
	sd_event *loop;
	struct bus *bus;
	int argc; /* the arguments after the verb */
	char **argv;
	int64_t count;
	int code; /* the exit code */
	struct stream_follow *follow;
	struct timer *patience;
	size_t streams;		     /* streams whose creation is unanswered */
	int64_t sent, stored, first; /* of `fill` */
};

static void end(struct tool *tool, int code)
{
	tool->code = code;
	sd_event_exit(tool->loop, 0);
}

static void complain(const struct failure *failure)
{
	fprintf(stderr, "bus: %s%s%s\n", failure->message, failure->hint ? "; " : "",
		failure->hint ? failure->hint : "");
}

static uint64_t patience(const struct tool *tool, int at)
{
	int64_t seconds = PATIENCE_SECONDS;

	if (tool->argc > at)
		int_parse(tool->argv[at], 1, 3600, &seconds);
	return (uint64_t)seconds * SECONDS;
}

static void on_reply(int error, const struct bus_message *reply, void *userdata)
{
	if (error < 0)
		fprintf(stderr, "bus: %s\n", strerror(-error));
	else
		printf("%.*s\n", (int)reply->size, reply->data);
	end(userdata, error < 0 ? 1 : 0);
}

static void verb_request(struct tool *tool)
{
	bus_request(tool->bus, tool->argv[0], NULL, tool->argv[1], strlen(tool->argv[1]),
		    patience(tool, 2), on_reply, tool, NULL);
}

static void verb_publish(struct tool *tool)
{
	const char *reply = tool->argc > 2 && *tool->argv[2] ? tool->argv[2] : NULL;
	struct bus_headers headers = { .count = 0 };
	int r;

	if (tool->argc > 4) {
		headers.keys[0] = tool->argv[3];
		headers.values[headers.count++] = tool->argv[4];
	}
	r = bus_publish(tool->bus, tool->argv[0], reply, &headers, tool->argv[1],
			strlen(tool->argv[1]));

	if (r == 0)
		r = bus_flush(tool->bus, 5 * SECONDS);
	if (r < 0)
		fprintf(stderr, "bus: %s\n", strerror(-r));
	end(tool, r < 0 ? 1 : 0);
}

static void on_append(enum stream_outcome outcome, uint64_t sequence, const struct failure *failure,
		      void *userdata)
{
	static const char *const words[] = { "done", "conflict: another entry is there",
					     "unknown: no answer", "refused" };

	if (outcome == STREAM_DONE)
		printf("%llu\n", (unsigned long long)sequence);
	else
		fprintf(stderr, "bus: %s%s%s\n", words[outcome],
			failure && failure->message ? ": " : "",
			failure && failure->message ? failure->message : "");
	end(userdata, outcome == STREAM_DONE ? 0 : 1);
}

static void verb_append(struct tool *tool)
{
	struct stream_append append = {
		.subject = tool->argv[0],
		.data = tool->argv[1],
		.size = strlen(tool->argv[1]),
		.expected = STREAM_ANY,
	};
	int64_t expected;

	if (!streq(tool->argv[2], "any")) {
		if (int_parse(tool->argv[2], 0, INT64_MAX, &expected) < 0) {
			fprintf(stderr, "bus: EXPECTED is a number or `any`\n");
			end(tool, 2);
			return;
		}
		append.expected = (uint64_t)expected;
	}
	stream_append(tool->bus, &append, on_append, tool, NULL);
}

static void fill_one(struct tool *tool);

static void on_filled(enum stream_outcome outcome, _unused_ uint64_t sequence,
		      const struct failure *failure, void *userdata)
{
	struct tool *tool = userdata;

	if (outcome != STREAM_DONE) {
		complain(failure);
		end(tool, 1);
	} else if (++tool->stored == tool->count) {
		end(tool, 0);
	} else if (tool->sent < tool->count) {
		fill_one(tool);
	}
}

static char *filling(const struct tool *tool, const char *subject)
{
	_cleanup_json_ json_t *json = tool->argc > 4 ? json_loads(tool->argv[3], 0, NULL) : NULL;

	if (!json)
		return xstrdup("{}");
	json_object_set_new(json, tool->argv[4], json_string(strrchr(subject, '.') + 1));
	return json_text(json);
}

static void fill_one(struct tool *tool)
{
	_cleanup_free_ char *subject =
		xasprintf("%s.n%" PRId64, tool->argv[0], tool->first + tool->sent);
	_cleanup_free_ char *data = filling(tool, subject);
	const struct stream_append append = {
		.subject = subject,
		.data = data,
		.size = strlen(data),
		.expected = STREAM_ANY,
		.timeout_usec = 20 * SECONDS,
	};

	tool->sent++;
	stream_append(tool->bus, &append, on_filled, tool, NULL);
}

static void verb_fill(struct tool *tool)
{
	if (int_parse(tool->argv[1], 1, 1000000, &tool->count) < 0 ||
	    (tool->argc > 2 && int_parse(tool->argv[2], 0, 1000000, &tool->first) < 0)) {
		fprintf(stderr, "bus: COUNT and FIRST are numbers\n");
		end(tool, 2);
		return;
	}
	while (tool->sent < MIN2(tool->count, AT_ONCE))
		fill_one(tool);
}

static void on_last(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	if (failure)
		complain(failure);
	else if (entry)
		printf("%.*s\n", (int)entry->size, entry->data);
	end(userdata, entry ? 0 : 1);
}

/* map_hash() differs between processes. */
static uint32_t sum_of(const char *data, size_t size)
{
	uint32_t sum = 0;

	for (size_t i = 0; i < size; i++)
		sum = sum * 31 + (unsigned char)data[i];
	return sum;
}

static void on_listed(const struct stream_entry *entry, _unused_ void *userdata)
{
	printf("%" PRIu64 " %s %08" PRIx32 "\n", entry->sequence, entry->subject,
	       sum_of(entry->data, entry->size));
}

static void on_all_listed(_unused_ uint64_t sequence, void *userdata)
{
	end(userdata, 0);
}

static void on_not_listed(const struct failure *why, void *userdata)
{
	complain(why);
	end(userdata, 1);
}

static void verb_entries(struct tool *tool)
{
	static const struct stream_follow_ops ops = { .entry = on_listed,
						      .live = on_all_listed,
						      .lost = on_not_listed };
	const struct stream_follow_options options = { .domain = tool->argv[1],
						       .stream = tool->argv[0],
						       .from = STREAM_FROM_ALL,
						       .once = true };

	tool->follow = stream_follow_new(tool->bus, &options, &ops, tool);
}

static void verb_last(struct tool *tool)
{
	stream_last(tool->bus, STORE_DOMAIN, tool->argv[0], tool->argv[1], 5 * SECONDS, on_last,
		    tool, NULL);
}

struct ensure {
	struct bus *bus;
	const char *domain;
	json_t *config;
	enum stream_verb verb;
	stream_done_fn fn;
	void *userdata;
};

static void on_ensured(const struct failure *failure, void *userdata);

static void ensure_send(struct ensure *e)
{
	stream_manage(e->bus, e->domain, e->verb,
		      json_string_value(json_object_get(e->config, "name")), e->config, on_ensured,
		      e, NULL);
}

static void on_ensured(const struct failure *failure, void *userdata)
{
	struct ensure *e = userdata;

	/* JetStream's error 10058: the name is in use with another configuration. */
	if (failure && e->verb == STREAM_CREATE && strstr(failure->message, "error 10058")) {
		e->verb = STREAM_UPDATE;
		ensure_send(e);
		return;
	}
	e->fn(failure, e->userdata);
	json_decref(e->config);
	free(e);
}

/* Creates a stream, or updates it if it exists. */
static void stream_ensure(struct bus *bus, const char *domain, json_t *config, stream_done_fn fn,
			  void *userdata)
{
	struct ensure *e = xmalloc(sizeof(*e));

	*e = (struct ensure){ bus, domain, json_incref(config), STREAM_CREATE, fn, userdata };
	ensure_send(e);
}

static void on_stream(const struct failure *failure, void *userdata)
{
	if (failure)
		complain(failure);
	end(userdata, failure ? 1 : 0);
}

static void verb_stream(struct tool *tool)
{
	_cleanup_json_ json_t *config = json_loads(tool->argv[0], 0, NULL);

	if (!config) {
		fprintf(stderr, "bus: CONFIG-JSON is no JSON\n");
		end(tool, 2);
		return;
	}
	stream_ensure(tool->bus, tool->argc > 1 ? tool->argv[1] : STORE_DOMAIN, config, on_stream,
		      tool);
}

static void on_one_of_streams(const struct failure *failure, void *userdata)
{
	struct tool *tool = userdata;

	if (failure)
		complain(failure);
	if (failure || --tool->streams == 0)
		end(tool, failure ? 1 : 0);
}

static void verb_streams(struct tool *tool)
{
	const char *store = tool->argc > 1 ? tool->argv[1] : "test";
	int64_t replicas = 1, generation = 1;

	if ((tool->argc > 0 && int_parse(tool->argv[0], 1, 5, &replicas) < 0) ||
	    (tool->argc > 2 && int_parse(tool->argv[2], 1, INT64_MAX, &generation) < 0)) {
		fprintf(stderr, "bus: REPLICAS (1 to 5) and GENERATION are numbers\n");
		end(tool, 2);
		return;
	}
	tool->streams = STREAMS_COUNT;
	for (int i = 0; i < STREAMS_COUNT; i++) {
		_cleanup_json_ json_t *config =
			streams_config((enum streams_id)i, (int)replicas, generation, store);

		stream_ensure(tool->bus, STORE_DOMAIN, config, on_one_of_streams, tool);
	}
}

static void verb_mirrors(struct tool *tool)
{
	for (int i = 0; i < STREAMS_COUNT; i++)
		tool->streams += streams_rows[i].mirrored;
	for (int i = 0; i < STREAMS_COUNT; i++) {
		_cleanup_json_ json_t *config = streams_mirror_config((enum streams_id)i);

		if (streams_rows[i].mirrored)
			stream_ensure(tool->bus, tool->argv[0], config, on_one_of_streams, tool);
	}
}

static void on_message(const struct bus_message *message, void *userdata)
{
	struct tool *tool = userdata;

	if (tool->count <= 0)
		return;
	printf("%s %.*s\n", message->subject, (int)message->size, message->data);
	fflush(stdout);
	if (--tool->count == 0)
		end(tool, 0);
}

static void on_silence(void *userdata)
{
	fprintf(stderr, "bus: not so many messages came\n");
	end(userdata, 1);
}

static void on_listener_reply(int error, const struct bus_message *reply, void *userdata)
{
	if (error < 0)
		on_reply(error, reply, userdata);
	else
		on_message(reply, userdata);
}

static void verb_listen(struct tool *tool)
{
	const char *mark = getenv("BUS_LISTENING");
	struct bus_subscription *subscription;
	int r;

	if (int_parse(tool->argv[1], 1, 1000000, &tool->count) < 0) {
		fprintf(stderr, "bus: COUNT is a number\n");
		end(tool, 2);
		return;
	}
	r = bus_subscribe(tool->bus, tool->argv[0], on_message, tool, &subscription);
	if (r >= 0 && mark)
		r = bus_flush(tool->bus, patience(tool, 2));
	if (r >= 0 && mark)
		r = file_write_atomic(mark, "", 0, 0600);
	if (r < 0) {
		fprintf(stderr, "bus: %s\n", strerror(-r));
		end(tool, 1);
		return;
	}
	if (tool->argc > 4)
		bus_request(tool->bus, tool->argv[3], NULL, tool->argv[4], strlen(tool->argv[4]),
			    patience(tool, 2), on_listener_reply, tool, NULL);
	tool->patience = timer_new(tool->loop, on_silence, tool);
	timer_arm(tool->patience, patience(tool, 2));
}

static void on_request(const struct bus_message *message, void *userdata)
{
	struct tool *tool = userdata;
	_cleanup_free_ char *text = NULL;
	size_t size;

	printf("%.*s\n", (int)message->size, message->data);
	fflush(stdout);
	if (file_read(tool->argv[1], BUS_PAYLOAD_MAX, &text, &size) == 0 && message->reply)
		bus_publish(tool->bus, message->reply, NULL, NULL, text, size);
}

static void verb_answer(struct tool *tool)
{
	struct bus_subscription *subscription;
	int r = bus_subscribe(tool->bus, tool->argv[0], on_request, tool, &subscription);

	if (r == 0)
		return;
	fprintf(stderr, "bus: %s\n", strerror(-r));
	end(tool, 1);
}

/* Converts a YAML text to JSON and frees it. Any other text is returned unchanged. */
static char *as_json(const char *name, char *text, size_t size)
{
	_cleanup_(document_freep) struct document *document = document_new();
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_json_ json_t *json = NULL;
	struct node *root = NULL;
	const char *dot = strrchr(name, '.');

	if (!streq(dot, ".yaml"))
		return text;
	if (document_read(document, name, text, size, &root, &failure) < 0 ||
	    node_to_json(root, &json, &failure) < 0)
		fprintf(stderr, "bus: %s\n", failure.message);
	free(text);
	return json ? json_text(json) : xstrdup("");
}

/* Replaces `@FILE` with the file's contents, which are kept until exit. */
static void read_files(struct tool *tool)
{
	for (int i = 0; i < tool->argc; i++) {
		const char *name = tool->argv[i] + 1;
		char *text = NULL;
		size_t size;

		if (tool->argv[i][0] == '@' && file_read(name, BUS_PAYLOAD_MAX, &text, &size) == 0)
			tool->argv[i] = as_json(name, text, size);
	}
}

static void key_clear(struct key *key)
{
	config_clear(key_rows, key);
}

static const struct {
	const char *name;
	int arguments; /* at least */
	void (*fn)(struct tool *tool);
} verbs[] = {
	{ "request", 2, verb_request }, { "publish", 2, verb_publish },
	{ "append", 3, verb_append },	{ "fill", 2, verb_fill },
	{ "entries", 2, verb_entries }, { "last", 2, verb_last },
	{ "stream", 1, verb_stream },	{ "streams", 0, verb_streams },
	{ "mirrors", 1, verb_mirrors }, { "listen", 2, verb_listen },
	{ "answer", 2, verb_answer },
};

int main(int argc, char **argv)
{
	struct tool tool = { .code = 2 };
	struct failure failure = FAILURE_INIT;
	struct bus_options options = { .name = "test" };
	_cleanup_(key_clear) struct key key = { NULL, NULL };
	int at = 2;

	log_open("bus");
	config_read(key_rows, &key, getenv("BUS_SIGN") ?: "", true, NULL);
	if (argc > 2 && strchr(argv[2], ':')) {
		char *colon = strchr(argv[2], ':');

		*colon = '\0';
		options.user = argv[2];
		options.password = colon + 1;
		options.key = *options.password ? NULL : key.private_key;
		at = 3;
	}
	for (size_t i = 0; argc > at && i < ARRAY_SIZE(verbs); i++) {
		if (!streq(argv[at], verbs[i].name) || argc - at - 1 < verbs[i].arguments)
			continue;
		options.url = argv[1];
		if (loop_new(&tool.loop) < 0)
			return 1;
		tool.code = 1;
		if (bus_open(tool.loop, &options, &tool.bus, &failure) < 0) {
			complain(&failure);
			failure_clear(&failure);
		} else {
			if (key.private_key)
				bus_sign_as(tool.bus, key.operator_, key.private_key);
			tool.argc = argc - at - 1;
			tool.argv = argv + at + 1;
			read_files(&tool);
			verbs[i].fn(&tool);
			sd_event_loop(tool.loop);
		}
		stream_follow_free(tool.follow);
		timer_free(tool.patience);
		bus_free(tool.bus);
		sd_event_unref(tool.loop);
		return tool.code;
	}
	fprintf(stderr, "usage: bus URL [USER:PASSWORD] "
			"request|publish|append|fill|last|entries|stream|streams|mirrors|listen|"
			"answer …\n");
	return 2;
}
