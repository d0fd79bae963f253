/* Tests which images agentd deletes, by itself and on request, and that each check prevents it. */
#include "agentd/image/old-images.h"

#include "lib/daemon/disk.h"
#include "tests/lib/surroundings.h"

#define ID "sha256:1111111111111111111111111111111111111111111111111111111111111111"
#define TAG "web:1"
#define DELETED "tag id"

constexpr int64_t GIB = 1LL << 30;
/* The default budget is a tenth of the disk. */
constexpr int64_t DISK_BYTES = 100 * GIB;

enum circumstance {
	OVER_BUDGET = 1 << 0,
	DISK_FULL = 1 << 1,
	REQUESTED = 1 << 2, /* by `image prune` */
	BUDGET_OFF = 1 << 3,
	FOREIGN = 1 << 4, /* agentd has not brought it */
	RUNS = 1 << 5,
	EARLIER = 1 << 6,
	NEEDS_UNKNOWN = 1 << 7,
	CONTAINERS_UNKNOWN = 1 << 8,
	CONTAINER = 1 << 9,
	LATE_CONTAINER = 1 << 10, /* it is created after the choice */
	PARENT = 1 << 11,
	PREPARED = 1 << 12, /* a deploy has asked for it */
	UNTAG_FAILS = 1 << 13,
	FEW_INODES = 1 << 14,
	IMAGES_APART = 1 << 15, /* they are on another disk than the engine's directory */
	ROOT_FULL = 1 << 16,	/* only the disk of the latter */
};

static unsigned now;
static struct {
	bus_answer_fn fn;
	void *userdata;
} asked;

int disk_read(const char *path, struct disk *ret)
{
	const bool has_images = !(now & IMAGES_APART) || streq(path, "/images");
	const int64_t free_bytes = now & (has_images ? DISK_FULL : ROOT_FULL) ? 0 : DISK_BYTES / 2;

	*ret = (struct disk){ .used_bytes = DISK_BYTES - free_bytes,
			      .free_bytes = free_bytes,
			      .used_inodes = 900,
			      .free_inodes = now & FEW_INODES ? 90 : 900 };
	return 0;
}

void bus_ask(struct bus *, enum subject_id subject, const char *, const void *, uint64_t,
	     bus_answer_fn fn, void *userdata, struct bus_request **)
{
	if (subject == SUBJECT_IMAGE_NEEDS) {
		asked.fn = fn;
		asked.userdata = userdata;
	}
}

enum subject_id bus_call_subject(const struct bus_call *call)
{
	return call->subject;
}

static void make_container(void)
{
	struct container *container = engine_make("foreign", nullptr);

	free(container->image);
	container->image = xstrdup(ID);
}

static void answer_needs(void)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	char *names[] = { (char *)TAG, nullptr };
	struct image_needs needs = { .current = now & RUNS ? names : nullptr,
				     .earlier = now & EARLIER ? names : nullptr };

	if (now & LATE_CONTAINER)
		make_container();
	failure_set(&failure, FAILURE_NO_QUORUM, nullptr, "the store does not answer");
	steal(asked.fn)(now & NEEDS_UNKNOWN ? &failure : nullptr, &needs, asked.userdata);
}

/* A pull never ends. */
static struct http_request *next_request(void)
{
	struct http_request *request = agentd->http->requests;

	while (request && (!strstr(request->url, "/images/") || strstr(request->url, "/create")))
		request = request->next;
	return request;
}

/* Answers the requests about images, and returns what was deleted. The caller frees it. */
static char *serve(void)
{
	_cleanup_(strv_freep) char **deleted = nullptr;

	for (settle(); asked.fn || next_request(); settle()) {
		struct http_request *request = next_request();
		const char *name =
			request ? strstr(request->url, "/images/") + strlen("/images/") : nullptr;

		if (!request) {
			answer_needs();
		} else if (streq(request->method, "DELETE")) {
			strv_push(&deleted, xstrdup(str_starts(name, "sha") ? "id" : "tag"));
			respond_message(request, now & UNTAG_FAILS ? 409 : 200, "a conflict");
		} else {
			respond(request, 200,
				json_pack("[{s:s, s:[s], s:I, s:s}]", "Id", ID, "RepoTags", TAG,
					  "Size", (json_int_t)(now & OVER_BUDGET ? 11 : 9) * GIB,
					  "ParentId", now & PARENT ? ID : ""));
		}
	}
	return strv_join(deleted, " ");
}

static const struct row {
	unsigned circumstances;
	const char *deleted, *name;
} rows[] = {
	{ OVER_BUDGET, DELETED, "an old image that exceeds the budget is deleted" },
	{ 0, "", "  not one within it" },
	{ OVER_BUDGET | BUDGET_OFF, "", "  not without a budget" },
	{ OVER_BUDGET | FOREIGN, "", "  not one that a user has pulled" },
	{ OVER_BUDGET | RUNS, "", "  not that of a running revision" },
	{ OVER_BUDGET | EARLIER, "", "  not one that a rollback needs" },
	{ OVER_BUDGET | NEEDS_UNKNOWN, "", "  not while the revisions are unknown" },
	{ OVER_BUDGET | CONTAINERS_UNKNOWN, "", "  not while the containers are unknown" },
	{ OVER_BUDGET | LATE_CONTAINER, "", "  not one that has got a container meanwhile" },
	{ DISK_FULL, DELETED, "a full disk also deletes one within the budget" },
	{ DISK_FULL | BUDGET_OFF, "", "  not without a budget" },
	{ DISK_FULL | RUNS, "", "  not that of a running revision" },
	{ DISK_FULL | NEEDS_UNKNOWN, "", "  not while the revisions are unknown" },
	{ FEW_INODES, DELETED, "so does a lack of inodes" },
	{ IMAGES_APART | DISK_FULL, DELETED, "and a full disk that has only the images" },
	{ IMAGES_APART | ROOT_FULL, "", "  not the engine's other disk" },
	{ REQUESTED, DELETED, "a request deletes an image" },
	{ REQUESTED | CONTAINER, "", "  not that of a container" },
	{ REQUESTED | CONTAINERS_UNKNOWN, "", "  not while the containers are unknown" },
	{ REQUESTED | PARENT, "", "  not the parent of an image" },
	{ REQUESTED | PREPARED, "", "  not one that a deploy is pulling" },
	{ REQUESTED | UNTAG_FAILS, "tag", "  not by its id if the engine has kept its name" },
};

static void check(const struct row *row)
{
	_cleanup_free_ char *deleted = nullptr;
	struct deploy_of deploy = { "d1", 5, 0 };

	now = row->circumstances;
	config_.image_budget = (char *)(now & BUDGET_OFF ? "off" : "10%");
	world_begin();
	free(agentd->engine->root);
	agentd->engine->root = xstrdup(state_directory);
	agentd->engine->images = now & IMAGES_APART ? xstrdup("/images") : nullptr;
	engine.no_image = true;
	engine.hold = "/images/create";
	if (now & PREPARED) {
		open_deploy(&deploy, nullptr, "");
		take_lock(&deploy);
		ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'" TAG "'}", command(&deploy));
	}
	if (now & CONTAINER)
		make_container();
	engine.hold = "/images/";
	engine.refuse = now & CONTAINERS_UNKNOWN ? "/containers/json" : nullptr;
	if (!(now & FOREIGN))
		old_images_note_needed(agentd->old_images, ID, TAG, true);
	if (now & REQUESTED)
		ask(SUBJECT_IMAGE_REMOVE, "{'id':'" ID "'}");
	else
		old_images_poll(agentd->old_images);
	deleted = serve();
	is(deleted, row->deleted, row->name);
	world_end();
}

int main(void)
{
	/* Otherwise a new image waits for the deploy that has brought it. */
	setenv("PLOYZ_IMAGE_WAIT", "0s", true);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	return tap_done();
}
