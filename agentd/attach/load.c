/* Loads an operator's image into the engine, once its whole archive is in a file without a name.
 *
 * The archive may lack the layers of a base. If these turn out to be unavailable, the failure is
 * FAILURE_STALE, and ployzctl sends them too. */
#include "agentd/agentd.h"
#include "agentd/engine/image-store.h"

#include <fcntl.h>
#include <zstd.h>

#include "agentd/image/bases.h"
#include "agentd/image/intake.h"
#include "agentd/image/oci.h"

/* The file, the engine's copy of it and the image are on the disk at the same time. */
#define UPLOAD_COPIES 3
#define ROOM_STEP_BYTES (64LL << 20)
#define UNPACK_BYTES ((size_t)128 << 10) /* for each turn of the loop */
#define LOADED_NAME "Loaded image: "

struct load {
	struct client *client;
	char *name;
	char *base; /* an id, or NULL */
	int file;
	uint64_t size;
	ZSTD_DCtx *zstd; /* NULL: the input is not compressed */
	struct queue plain;
	struct intake *intake; /* NULL: the engine gets the archive as it is */
	bool received;
	struct bases *bases;
	bool refers;	    /* the archive only refers to the files of the base */
	char *id;	    /* that the engine has given the image, or NULL */
	const char *config; /* the result of intake_finish() */
	struct engine_request *request;
	struct image_lookup *lookup;
	struct stored_flush *flush;
	int64_t room_bytes; /* the archive's size for which room is made */
	uint64_t room_pass; /* see old_images_make_room() */
	bool has_room;
	struct timer *room; /* set once the upload has waited for that */
};

static void fail(const struct load *load, enum failure_code code, const char *hint, const char *why)
{
	client_fail(load->client, code, hint, "cannot load image %.200s: %s", load->name, why);
}

static void refuse(const struct load *load)
{
	fail(load, FAILURE_REFUSED,
	     load->client->ns
		     ? "take the image from a registry, or deploy with the scope for the cluster"
		     : "take the image from a registry",
	     intake_error(load->intake));
}

/* Returns false after failing the client. `error` is that of the last write, or 0. */
static bool check_file(const struct load *load, int error)
{
	_cleanup_free_ char *action = xasprintf("load image %.200s", load->name);

	return spool_check(load->client, action,
			   load->intake ? intake_size(load->intake) : load->size, error);
}

/* --- loading and naming */

static void on_flushed(int error, void *userdata)
{
	const struct load *load = userdata;

	if (error)
		fail(load, FAILURE_FAILED, NEXT_REPEAT, strerror(-error));
	else
		client_finish(load->client, 0, NULL);
}

static void on_found(const struct engine_answer *answer, const struct image_seen *seen,
		     void *userdata)
{
	struct load *load = userdata;
	int r = 0;

	load->lookup = NULL;
	if (!seen) {
		fail(load, FAILURE_ENGINE, "use the image's full name", answer->message);
		return;
	}
	naming_note_move(&load->client->agentd->image_ids, NULL, load->name, NULL);
	old_images_note_needed(load->client->agentd->old_images, seen->digest, load->name, true);
	close(fd_steal(&load->file));
	r = stored_flush(load->client->agentd, load->name, on_flushed, load, &load->flush);
	if (r < 0)
		on_flushed(r, load);
}

static void on_named(const struct engine_answer *answer, void *userdata)
{
	struct load *load = userdata;

	load->request = NULL;
	if (!engine_ok(answer))
		fail(load, FAILURE_ENGINE, "use the image's full name", answer->message);
	else
		load->lookup = image_lookup(load->client->agentd, NULL, load->name, ENGINE_USEC,
					    on_found, load);
}

/* Podman saves `web:1` as `localhost/web:1`, which would leave the name to an older build. `loaded`
 * points to the archive's name in a JSON string. */
static void give_name(struct load *load, const char *loaded)
{
	_cleanup_free_ char *name = xstrndup(loaded, strcspn(loaded, "\\\","));
	_cleanup_free_ char *from = http_escape(name, "/:@");
	_cleanup_free_ char *path = naming_tag_path(load->client->agentd->engine, from, load->name);

	engine_ask(load->client->agentd->engine, "POST", path, NULL, ENGINE_USEC, on_named, load,
		   &load->request);
}

static void name_rewritten(struct load *load)
{
	const struct agentd *agentd = load->client->agentd;
	_cleanup_json_ json_t *manifest =
		agentd->engine->containerd ? intake_describe(load->intake) : NULL;

	if (manifest)
		uploaded_remember(agentd->config->daemon.state, load->id, manifest);
	give_name(load, load->id ?: load->config);
}

static void on_base_checked(const struct engine_answer *answer, void *userdata)
{
	struct load *load = userdata;

	load->request = NULL;
	if (engine_ok(answer))
		name_rewritten(load);
	else
		fail(load, FAILURE_STALE, NEXT_REPEAT, answer->message);
}

/* The engine accepts references to missing files, so the base must have existed until now. */
static void check_base(struct load *load)
{
	_cleanup_free_ char *path = xasprintf("/images/%s/json", load->base);

	engine_ask(load->client->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_base_checked,
		   load, &load->request);
}

static void on_loaded(const struct engine_answer *answer, void *userdata)
{
	struct load *load = userdata;
	_cleanup_free_ char *error = copy_load_error(answer, &load->id);
	const char *loaded = error ? NULL : strstr(answer->body, LOADED_NAME);

	load->request = NULL;
	if (error && load->base && answer->status && !strstr(error, "no space left on device"))
		fail(load, FAILURE_STALE, NEXT_REPEAT, error);
	else if (error)
		fail(load, FAILURE_ENGINE, NEXT_STATUS, error);
	else if (load->refers)
		check_base(load);
	else if (load->config)
		name_rewritten(load);
	else if (loaded && !strchr(load->name, '@') && !image_is_id(load->name))
		give_name(load, loaded + strlen(LOADED_NAME));
	else
		on_named(answer, load);
}

static void ask_load(struct load *load)
{
	engine_upload(load->client->agentd->engine, "/images/load?quiet=1", load->file, load->size,
		      COPY_LOAD_USEC, on_loaded, load, &load->request);
}

static void finish_archive(struct load *load, size_t implied_layers)
{
	load->config = intake_finish(load->intake, implied_layers);
	load->size = intake_size(load->intake);
	if (load->config)
		ask_load(load);
	else if (load->base)
		fail(load, FAILURE_STALE, NEXT_REPEAT, intake_error(load->intake));
	else
		refuse(load);
}

/* --- the layers of the base */

static enum http_flow on_export(_unused_ int status, const char *data, size_t size, void *userdata)
{
	const struct load *load = userdata;

	for (size_t taken = 0; taken < size && !intake_error(load->intake);)
		taken += intake_feed(load->intake, data + taken, size - taken);
	return check_file(load, 0) && !intake_error(load->intake) ? HTTP_GO_ON : HTTP_END;
}

static void on_exported(const struct engine_answer *answer, void *userdata)
{
	struct load *load = userdata;

	load->request = NULL;
	if (engine_ok(answer) || intake_error(load->intake))
		finish_archive(load, 0);
	else
		fail(load, FAILURE_STALE, NEXT_REPEAT, answer->message);
}

/* Returns whether the files of the base are known. */
static bool refer_to_base(struct load *load, size_t n_layers)
{
	const struct agentd *agentd = load->client->agentd;
	_cleanup_json_ json_t *manifest =
		agentd->engine->containerd ? uploaded_find(agentd->config->daemon.state, load->base)
					   : NULL;

	if (manifest)
		intake_refer(load->intake, manifest, n_layers);
	load->refers = manifest != NULL;
	return load->refers;
}

static void on_bases(void *userdata)
{
	struct load *load = userdata;
	struct engine *engine = load->client->agentd->engine;
	char *const *layers = intake_layers(load->intake);
	const struct base *base = bases_best(load->bases, layers);
	const size_t shared = base ? layers_common(layers, base->layers) : 0;
	const struct http_options export = { .on_body = on_export,
					     .userdata = load,
					     .timeout_usec = COPY_LOAD_USEC };
	_cleanup_free_ char *path = NULL;

	if (!base) {
		fail(load, FAILURE_STALE, NEXT_REPEAT,
		     "the image with its lower layers is not available");
	} else if (bases_are_implied(engine) || refer_to_base(load, shared)) {
		finish_archive(load, shared);
	} else {
		path = xasprintf("/images/%s/get", base->id);
		engine_http(engine, path, &export, on_exported, &load->request);
	}
}

/* --- receiving */

/* Moves a piece of the input to `plain`. Returns false after failing the client. */
static bool unpack(struct load *load)
{
	struct queue *input = &load->client->input;
	char buffer[UNPACK_BYTES];
	ZSTD_inBuffer in = { queue_data(input), queue_size(input), 0 };
	ZSTD_outBuffer out = { buffer, sizeof(buffer), 0 };
	size_t result = 0;

	/* zstd leaves the last byte of a frame unread until it has given all output. */
	if (!in.size)
		return true;
	if (!load->zstd) {
		strbuf_add(&load->plain.bytes, in.src, in.size);
		queue_drop(input, in.size);
		return true;
	}
	result = ZSTD_decompressStream(load->zstd, &out, &in);
	if (ZSTD_isError(result)) {
		fail(load, FAILURE_INVALID, NEXT_REPEAT, ZSTD_getErrorName(result));
		return false;
	}
	strbuf_add(&load->plain.bytes, buffer, out.pos);
	queue_drop(input, in.pos);
	return true;
}

/* Moves a piece of `plain` to the file. Returns false after failing the client. */
static bool store(struct load *load)
{
	size_t size = queue_size(&load->plain);
	int r = 0;

	if (load->intake)
		size = intake_feed(load->intake, queue_data(&load->plain), size);
	else
		r = fd_write(load->file, queue_data(&load->plain), size);
	load->size += size;
	queue_drop(&load->plain, size);
	if (!load->intake || !intake_error(load->intake))
		return check_file(load, r);
	refuse(load);
	return false;
}

static void on_room_poll(void *userdata)
{
	client_wake(((struct load *)userdata)->client);
}

/* The size of an upload is not known, so room is made for each further ROOM_STEP_BYTES. */
static bool awaits_room(struct load *load)
{
	struct agentd *agentd = load->client->agentd;

	if ((int64_t)load->size >= load->room_bytes) {
		load->room_bytes = (int64_t)load->size + ROOM_STEP_BYTES;
		load->room_pass = 0;
		load->has_room = false;
	}
	if (!load->has_room)
		load->has_room = !old_images_make_room(agentd->old_images,
						       (UPLOAD_COPIES - 1) * load->room_bytes +
							       ROOM_STEP_BYTES,
						       CLAIM_ORDINARY, &load->room_pass);
	if (load->has_room)
		return false;
	if (!load->room)
		load->room = timer_new(agentd->daemon->loop, on_room_poll, load);
	timer_arm(load->room, ROOM_POLL_USEC);
	return true;
}

/* The engine unpacks the archive. Returns false after failing the client. */
static bool check_engine_room(const struct load *load)
{
	if (disk_room_at(image_store_path(load->client->agentd->engine), CLAIM_ORDINARY) >=
	    (UPLOAD_COPIES - 1) * (int64_t)load->size)
		return true;
	fail(load, FAILURE_FAILED, "free up space on that disk, then " NEXT_REPEAT,
	     "the disk of the container engine has no room for it");
	return false;
}

static void end_input(struct load *load)
{
	const struct client *client = load->client;
	const struct bases_filter filter = { .ns = client->ns,
					     .id = load->base,
					     .usec = ENGINE_USEC };

	load->received = true;
	if (!check_engine_room(load))
		return;
	if (!load->intake)
		ask_load(load);
	else if (!intake_identify(load->intake, client->ns ? strchr(load->name, ':') + 1 : ""))
		refuse(load);
	else if (load->base)
		load->bases = bases_new(client->agentd, &filter, on_bases, load);
	else
		finish_archive(load, 0);
}

static void poll_load(void *work)
{
	struct load *load = work;

	if (load->received || awaits_room(load) || (!queue_size(&load->plain) && !unpack(load)) ||
	    !store(load))
		return;
	if (queue_size(&load->plain) || queue_size(&load->client->input))
		client_wake(load->client);
	else if (load->client->input_ended)
		end_input(load);
}

/* --- the requests */

static void on_release(void *work)
{
	struct load *load = work;

	engine_cancel(load->request);
	image_lookup_cancel(load->lookup);
	stored_flush_free(load->flush);
	timer_free(load->room);
	bases_free(load->bases);
	intake_free(load->intake);
	ZSTD_freeDCtx(load->zstd);
	queue_clear(&load->plain);
	closep(&load->file);
	free(load->name);
	free(load->base);
	free(load->id);
	free(load);
}

/* The request has no namespace if the operator has the scope for the cluster. */
void load_serve_build(struct bus_call *call, void *request, void *userdata)
{
	static const struct client_ops ops = { .poll = poll_load, .release = on_release };
	const struct image_upload *upload = request;
	const struct attach_target target = { .ns = upload->ns, .operator_ = upload->operator_ };
	struct agentd *agentd = userdata;
	struct load *load = xmalloc(sizeof(*load));
	struct client *client = NULL;

	*load = (struct load){ .name = xstrdup(upload->image),
			       .base = xstrdup(upload->packing.base),
			       .file = -1 };
	client = client_new(agentd, call, upload->ns, &ops, load);
	if (!client)
		return;
	load->client = client;
	target_log(&target, "asks to load image %.200s", load->name);
	load->file = open(agentd->config->daemon.state, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	if (!check_file(load, load->file < 0 ? -errno : 0))
		return;
	if (upload->packing.zstd) {
		load->zstd = ZSTD_createDCtx();
		if (!load->zstd)
			mem_exhausted();
		ZSTD_DCtx_setParameter(load->zstd, ZSTD_d_windowLogMax, PACKING_WINDOW_LOG);
	}
	/* Podman 4 loads the archive of containerd's store as it is, but cannot export the image.
	 * That store gets gzip as it is, because a pulled image with that layer needs the same
	 * file. */
	if (upload->ns)
		load->intake =
			intake_new(load->file,
				   MIN2(((uint64_t)spool_room(agentd) +
					 (uint64_t)old_images_totals(agentd->old_images)->bytes) /
						UPLOAD_COPIES,
					(uint64_t)INTAKE_MAX_BYTES),
				   agentd->engine->containerd);
	else if (load->base || (load->zstd && agentd->engine->podman))
		load->intake = intake_new(load->file, UINT64_MAX, agentd->engine->containerd);
	client_invite(client, false);
}

void load_serve_image(struct bus_call *call, void *request, void *userdata)
{
	const struct image_load *load = request;
	struct image_upload upload = { .image = load->image,
				       .operator_ = load->operator_,
				       .packing = load->packing };

	load_serve_build(call, &upload, userdata);
}
