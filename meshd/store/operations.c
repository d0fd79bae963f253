/* Sends several stream changes at once and waits for all of them.
 *
 * Changes to the store are sent over a direct connection as its administrator, because leaf links
 * may not change streams. */
#include "meshd/store/store.h"
#include "meshd/meshd.h"

#include <assert.h>

static const char *const done_texts[] = {
	[STREAM_CREATE] = "created",
	[STREAM_UPDATE] = "updated",
	[STREAM_DELETE] = "deleted",
};

struct operation {
	struct operations *operations;
	enum stream_verb verb;
	enum streams_id id;
	bool mirror;
	json_t *config;
	struct bus_request *request;
};
struct operations {
	struct meshd *meshd;
	struct operation *all[2 * STREAMS_COUNT];
	size_t count, left;
	struct bus *store;	/* the administrator's connection; NULL: none */
	struct failure failure; /* the first failure */
	struct timer *finish;
	operations_fn fn;
	void *userdata;
};

static void finish(void *userdata)
{
	struct operations *operations = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	failure_move(&failure, &operations->failure);
	operations->fn(failure_is_set(&failure) ? &failure : NULL, operations->userdata);
}

static void on_done(const struct failure *failure, void *userdata)
{
	struct operation *operation = userdata;
	struct operations *operations = operation->operations;
	const char *name = streams_rows[operation->id].name;

	operation->request = NULL;
	if (failure && !failure_is_set(&operations->failure))
		failure_copy(&operations->failure, failure);
	if (!failure)
		log_info("%s %s%s", done_texts[operation->verb],
			 operation->mirror ? "the local mirror of " : "", name);
	/* Defer `fn` to the event loop, because the callback may free `operations`. */
	if (--operations->left == 0)
		timer_arm(operations->finish, 0);
}

struct operations *operations_new(struct meshd *meshd, operations_fn fn, void *userdata)
{
	struct operations *operations = xcalloc(1, sizeof(*operations));

	operations->meshd = meshd;
	operations->fn = fn;
	operations->userdata = userdata;
	operations->finish = timer_new(meshd->loop, finish, operations);
	return operations;
}

void operations_add(struct operations *operations, enum stream_verb verb, enum streams_id id,
		    bool mirror, json_t *config)
{
	struct operation *operation = xcalloc(1, sizeof(*operation));

	assert(operations->count < ARRAY_SIZE(operations->all));
	if (verb == STREAM_UPDATE && !mirror)
		json_object_set_new(json_object_get(config, "metadata"), STREAMS_UPDATED,
				    json_string("yes"));
	*operation = (struct operation){
		.operations = operations,
		.verb = verb,
		.id = id,
		.mirror = mirror,
		.config = config,
	};
	operations->all[operations->count++] = operation;
}

size_t operations_count(const struct operations *operations)
{
	return operations->count;
}

int operations_connect(const struct meshd *meshd, const char *user, struct bus **ret,
		       struct failure *failure)
{
	_cleanup_free_ char *url = xasprintf("nats://%s", meshd->config->store_listen);
	const struct bus_options options = {
		.url = url,
		.user = user,
		.service = "ployz-store",
		.connect_usec = ADMIN_CONNECT_USEC,
	};

	return daemon_sign_in(meshd->daemon, USER_ADMIN, &options, ret, failure);
}

/* If the connection fails, only the operations on the store fail; those on local mirrors still
 * run. */
static void open_store(struct operations *operations)
{
	for (size_t i = 0; i < operations->count; i++)
		if (!operations->all[i]->mirror) {
			operations_connect(operations->meshd, USER_ADMIN, &operations->store,
					   &operations->failure);
			return;
		}
}

void operations_run(struct operations *operations)
{
	struct meshd *meshd = operations->meshd;

	open_store(operations);
	for (size_t i = 0; i < operations->count; i++) {
		struct operation *operation = operations->all[i];
		struct bus *bus = operation->mirror ? meshd->bus : operations->store;

		if (!bus)
			continue;
		operations->left++;
		stream_manage(bus, operation->mirror ? meshd->machine : STORE_DOMAIN,
			      operation->verb, streams_rows[operation->id].name, operation->config,
			      on_done, operation, &operation->request);
	}
	if (!operations->left)
		timer_arm(operations->finish, 0);
}

void operations_free(struct operations *operations)
{
	if (!operations)
		return;
	for (size_t i = 0; i < operations->count; i++) {
		bus_request_cancelp(&operations->all[i]->request);
		json_decref(operations->all[i]->config);
		free(operations->all[i]);
	}
	bus_free(operations->store);
	timer_free(operations->finish);
	failure_clear(&operations->failure);
	free(operations);
}

/* A snapshot can bring back entries that a compaction has dropped in an earlier generation. A
 * replacement within the generation keeps the value. */
static int64_t complete_from(const struct meshd *meshd, enum streams_id id)
{
	const struct polled_stream *mirror = &meshd->poll->mirrors[id];

	if (mirror->complete_from && !mirror_outdated(mirror, meshd->marker))
		return mirror->complete_from;
	return meshd->poll->store[id].last_sequence + 1;
}

json_t *operations_mirror_config(const struct meshd *meshd, enum streams_id id)
{
	_cleanup_free_ char *api = poll_mirror_api(meshd);
	json_t *config = streams_mirror_config(id);

	streams_mark(config, meshd->marker->generation, meshd->marker->store);
	if (!streams_rows[id].mirrored)
		return config;
	json_object_set_new(json_object_get(json_object_get(config, "mirror"), "external"), "api",
			    json_string(api));
	json_object_set_new(json_object_get(config, "metadata"), MIRROR_COMPLETE_FROM,
			    json_sprintf("%lld", (long long)complete_from(meshd, id)));
	return config;
}
