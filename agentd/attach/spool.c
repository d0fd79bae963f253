/* Passes a tar archive between ployzctl and the engine, through a file without a name. The engine
 * locks a container while it copies, so it must not wait for a slow client; and it never gets the
 * part of an archive whose sender has died. */
#include "agentd/agentd.h"

#include <fcntl.h>
#include <libgen.h>

/* The free space is checked only beyond this size, so that a small file fits on a full disk. */
#define UNCHECKED_BYTES (16 * 1024 * 1024)

struct spool {
	struct client *client;
	char *action; /* completes "cannot" */
	char *instance;
	char *name; /* the path in the container */
	int file;
	off_t size, sent;
	struct engine_request *request;
	struct prune *prune;
	bool asked;	    /* the archive's request has been sent */
	struct strbuf head; /* of the archive that shows whether `name` is a directory */
};

static void fail(const struct spool *spool, enum failure_code code, const char *hint,
		 const char *why)
{
	client_fail(spool->client, code, hint, "cannot %s: %s", spool->action, why);
}

int64_t spool_room(const struct agentd *agentd)
{
	return MAX2(disk_room_at(agentd->config->daemon.state, CLAIM_ORDINARY), (int64_t)0);
}

bool spool_check(struct client *client, const char *action, uint64_t size, int error)
{
	const struct daemon_config *config = &client->agentd->config->daemon;

	if (error == 0 && size > UNCHECKED_BYTES && !spool_room(client->agentd))
		error = -ENOSPC;
	if (error < 0)
		client_fail(client, FAILURE_FAILED, failure_write_hint(error),
			    "cannot %s: cannot keep the archive in %s on machine %s: %s", action,
			    config->state, config->machine, strerror(-error));
	return error == 0;
}

static bool append(struct spool *spool, const void *data, size_t size)
{
	const struct daemon_config *config = &spool->client->agentd->config->daemon;
	int r;

	if (spool->file < 0)
		spool->file = open(config->state, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	r = spool->file < 0 ? -errno : fd_write(spool->file, data, size);
	spool->size += (off_t)size;
	return spool_check(spool->client, spool->action, (uint64_t)spool->size, r);
}

/* The engine also writes to the volumes of a container that a move or a snapshot has stopped. */
static void ask_archive(struct spool *spool, const char *name, struct http_options options,
			engine_fn fn)
{
	struct agentd *agentd = spool->client->agentd;
	const struct control *control = control_get(agentd, spool->instance);
	_cleanup_free_ char *escaped = http_escape(name, "/"), *path = NULL;

	if (!control || !control->container ||
	    (options.upload &&
	     (control->frozen || control_is_barred(control) || control->want != WANT_RUN))) {
		fail(spool, FAILURE_FAILED, NEXT_REPEAT,
		     "a deploy has stopped or paused the instance");
		return;
	}
	path = xasprintf("/containers/%s/archive?path=%s&noOverwriteDirNonDir=1",
			 control->container, escaped);
	options.userdata = spool;
	engine_http(agentd->engine, path, &options, fn, &spool->request);
}

/* Returns whether the engine has succeeded, and otherwise fails the client. */
static bool take_answer(struct spool *spool, const struct engine_answer *answer)
{
	_cleanup_free_ char *missing = xasprintf("%s does not exist", spool->name);

	spool->request = NULL;
	client_wake(spool->client);
	if (answer->status == 404)
		fail(spool, FAILURE_NOT_FOUND, "check the path", missing);
	else if (!engine_ok(answer))
		fail(spool, FAILURE_ENGINE, answer->status ? "check the path" : NEXT_STATUS,
		     answer->message);
	return engine_ok(answer);
}

/* --- from the engine */

static enum http_flow on_data(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct spool *spool = userdata;

	client_wake(spool->client);
	return append(spool, data, size) ? HTTP_GO_ON : HTTP_END;
}

static void on_downloaded(const struct engine_answer *answer, void *userdata)
{
	take_answer(userdata, answer);
}

static void poll_download(void *work)
{
	struct spool *spool = work;
	struct queue *output = &spool->client->output;

	if (!spool->asked)
		ask_archive(spool, spool->name, (struct http_options){ .on_body = on_data },
			    on_downloaded);
	spool->asked = true;
	while (spool->sent < spool->size && queue_size(output) < CLIENT_OUTPUT_BYTES) {
		char buffer[QUEUE_READ_BYTES];
		ssize_t size = pread(spool->file, buffer, sizeof(buffer), spool->sent);

		if (size <= 0) {
			fail(spool, FAILURE_FAILED, NEXT_REPEAT, strerror(size ? errno : EIO));
			return;
		}
		frame_add(output, FRAME_STDOUT, buffer, (size_t)size);
		spool->sent += size;
	}
	if (!spool->request && spool->sent == spool->size)
		client_finish(spool->client, 0, NULL);
}

/* --- to the engine */

static void on_uploaded(const struct engine_answer *answer, void *userdata)
{
	struct spool *spool = userdata;

	if (take_answer(spool, answer))
		client_finish(spool->client, 0, NULL);
}

/* Returns whether the archive may go to the instance now. ask_archive() reports a missing one. */
static bool is_prepared(struct spool *spool)
{
	const struct control *control = control_get(spool->client->agentd, spool->instance);
	const char *why = NULL;
	bool prepared;

	if (!control || !control->container)
		return true;
	if (!spool->prune)
		spool->prune =
			prune_new(spool->client, control->container, spool->name, spool->file);
	prepared = prune_poll(spool->prune, &why) && !why &&
		   target_await(spool->client, control->container, false, &why);
	if (why)
		fail(spool, FAILURE_ENGINE, NEXT_STATUS, why);
	return prepared;
}

/* Returns whether the file has all input so far. */
static bool take_input(struct spool *spool, struct queue *input)
{
	const size_t size = queue_size(input);

	if (!append(spool, queue_data(input), size))
		return false;
	queue_drop(input, size);
	return true;
}

static void poll_upload(void *work)
{
	struct spool *spool = work;
	struct client *client = spool->client;

	if (spool->asked || !take_input(spool, &client->input))
		return;
	spool->asked = client->input_ended && is_prepared(spool);
	if (spool->asked)
		ask_archive(spool, spool->name,
			    (struct http_options){ .method = "PUT",
						   .type = "application/x-tar",
						   .upload = true,
						   .file = spool->file,
						   .file_size = (uint64_t)spool->size },
			    on_uploaded);
}

static enum http_flow on_head(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct spool *spool = userdata;

	strbuf_add(&spool->head, data, size);
	return spool->head.size < QUEUE_READ_BYTES ? HTTP_GO_ON : HTTP_END;
}

static void on_examined(const struct engine_answer *answer, void *userdata)
{
	struct spool *spool = userdata;
	struct file_access access;
	const bool directory = spool->head.size &&
			       tar_read_directory(spool->head.text, spool->head.size, &access) == 0;

	spool->request = NULL;
	if (engine_unreachable(answer)) {
		fail(spool, FAILURE_ENGINE, NEXT_STATUS, answer->message);
		return;
	}
	if (!directory) {
		_cleanup_free_ char *path = spool->name;

		spool->name = xstrdup(dirname(path));
	}
	client_invite(spool->client, directory);
}

/* --- the requests */

static void on_release(void *work)
{
	struct spool *spool = work;

	engine_cancel(spool->request);
	prune_free(spool->prune);
	closep(&spool->file);
	strbuf_clear(&spool->head);
	free(spool->action);
	free(spool->instance);
	free(spool->name);
	free(spool);
}

static struct spool *spool_new(struct agentd *agentd, struct bus_call *call,
			       const struct attach_target *target, const char *name,
			       const char *action)
{
	static const struct client_ops download = { .poll = poll_download, .release = on_release };
	static const struct client_ops upload = { .poll = poll_upload, .release = on_release };
	const bool downloads = bus_call_subject(call) == SUBJECT_AGENT_DOWNLOAD;
	struct spool *spool = xmalloc(sizeof(*spool));
	struct client *client;

	*spool = (struct spool){ .action = xstrdup(action),
				 .instance = xstrdup(target->instance),
				 .name = xstrdup(name),
				 .file = -1 };
	client = client_new(agentd, call, target->ns, downloads ? &download : &upload, spool);
	if (!client)
		return NULL;
	spool->client = client;
	target_log(target, "asks to %s", action);
	return spool;
}

static bool is_under(const char *path, const char *directory)
{
	return str_starts(path, directory) && strchr("/", path[strlen(directory)]);
}

/* Docker would copy to or from the directory that such a mount hides. */
static bool is_in_memory(const struct service *service, const char *path)
{
	for (size_t i = 0; service && i < service->n_mounts; i++)
		if (service->mounts[i].tmpfs && is_under(path, service->mounts[i].target))
			return true;
	return is_under(path, "/dev") || is_under(path, "/proc") || is_under(path, "/sys");
}

void spool_serve_file(struct bus_call *call, void *request, void *userdata)
{
	const struct agentd *agentd = userdata;
	const struct attach_file *file = request;
	const bool downloads = bus_call_subject(call) == SUBJECT_AGENT_DOWNLOAD;
	const char *verb = downloads ? "copy from" : "copy to";
	/* The archive of this path begins with a directory, also if a link leads to that. */
	_cleanup_free_ char *inside =
		xasprintf("%s%s", file->path, agentd->engine->podman ? "" : "/.");
	_cleanup_free_ char *action =
		xasprintf("%s %.200s:%s", verb, file->target.instance, file->path);
	const struct control *control = target_find(userdata, call, verb, false);
	struct spool *spool =
		control ? spool_new(userdata, call, &file->target, file->path, action) : NULL;

	if (!spool)
		return;
	/* Podman follows a link without a slash after it. */
	if (agentd->engine->podman && strlen(spool->name) > 1 &&
	    spool->name[strlen(spool->name) - 1] == '/')
		spool->name[strlen(spool->name) - 1] = '\0';
	if (is_in_memory(control->service, spool->name))
		fail(spool, FAILURE_REFUSED, "use `exec` with cat, tee or tar",
		     "the engine cannot reach a file system in memory");
	else if (downloads || streq(spool->name, "/"))
		client_invite(spool->client, !downloads);
	else
		ask_archive(spool, inside, (struct http_options){ .on_body = on_head },
			    on_examined);
}
