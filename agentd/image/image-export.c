/* Reads all files of an image from the engine into a file without a name.
 *
 * containerd's store does not download a layer that it has unpacked from a file with another
 * compression, and then exports only the image's manifest (moby/moby#49473). The files that it has
 * are read through a temporary index, and the other layers from the images that share them. */
#include "agentd/agentd.h"

#include <fcntl.h>
#include <sys/mman.h>

#include "agentd/image/bases.h"
#include "agentd/image/intake.h"
#include "agentd/image/oci.h"

#define DISK_CHECK_BYTES (16U << 20) /* bytes written between free-space checks */
#define BASES_MAX 8		     /* that are exported for missing layers */
#define OCI_MANIFEST "application/vnd.oci.image.manifest.v1+json"

struct image_export {
	struct agentd *agentd;
	const char *id;
	enum room_claim claim;
	struct image_offered offered;
	struct engine_request *request;
	uint64_t received_usec; /* of the last request or data; boot-time clock */
	int file, index_file;
	struct intake *intake;
	uint64_t checked_bytes; /* the file's size at the last free-space check */
	char *index;		/* the id of the temporary index, while the engine may have it */
	struct bases *bases;
	int n_bases_read;
};

static void advance(void *userdata);

static void remove_index(struct image_export *e)
{
	_cleanup_free_ char *path = e->index ? xasprintf("/images/%s?noprune=1", e->index) : NULL;

	if (path)
		engine_ask_detached(e->agentd->engine, "DELETE", path, ENGINE_USEC);
	free(steal(e->index));
}

/* Takes ownership of `reason`. */
static void fail(struct image_export *e, char *reason)
{
	engine_cancel(steal(e->request));
	e->offered.state = OFFERED_FAILED;
	e->offered.reason = reason;
	log_warning("cannot export image %s: %s", e->id, reason);
}

static void fail_write(struct image_export *e, int error)
{
	fail(e, xasprintf("cannot write the image's layers to %s: %s",
			  e->agentd->config->daemon.state, strerror(error)));
}

static void fail_intake(struct image_export *e)
{
	fail(e, xasprintf("cannot store the engine's image archive: %s", intake_error(e->intake)));
}

/* --- one archive */

static bool has_room(struct image_export *e)
{
	if (intake_size(e->intake) - e->checked_bytes <= DISK_CHECK_BYTES)
		return true;
	e->checked_bytes = intake_size(e->intake);
	return disk_room_at(e->agentd->config->daemon.state, e->claim) >= 0;
}

static enum http_flow on_archive(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct image_export *e = userdata;

	e->received_usec = boot_now_usec();
	for (size_t taken = 0; taken < size;) {
		taken += intake_feed(e->intake, data + taken, size - taken);
		if (intake_error(e->intake) || !has_room(e))
			return HTTP_END;
	}
	return HTTP_GO_ON;
}

static void on_archive_end(const struct http_answer *answer, void *userdata)
{
	struct image_export *e = userdata;

	e->request = NULL;
	remove_index(e);
	if (intake_error(e->intake))
		fail_intake(e);
	else if (answer->error == -ECANCELED)
		fail_write(e, ENOSPC);
	else if (answer->error < 0)
		fail(e, xstrdup(answer->text));
	else if (answer->status >= 300 && !e->bases)
		fail(e, xasprintf("the engine answered the export request with HTTP status %d",
				  answer->status));
	else
		advance(e);
}

static void read_archive(struct image_export *e, const char *id)
{
	_cleanup_free_ char *path = xasprintf("/images/%s/get", id);

	e->received_usec = boot_now_usec();
	engine_stream(e->agentd->engine, "GET", path, NULL, on_archive, on_archive_end, e,
		      &e->request);
}

/* --- the temporary index */

/* Returns the id of an index with a manifest for each layer, and one without a layer. The engine
 * exports those that are complete. It unpacks none, because their platform is unknown. */
static char *write_index(struct strbuf *archive, const json_t *manifest)
{
	const json_t *layers = json_object_get(manifest, "layers");
	json_t *entries = json_array();

	for (size_t i = 0; i <= MIN2(json_array_size(layers), (size_t)COPY_LAYERS_MAX); i++) {
		json_t *part =
			json_pack("{s:i, s:s, s:O, s:[O*]}", "schemaVersion", 2, "mediaType",
				  OCI_MANIFEST, "config", json_object_get(manifest, "config"),
				  "layers", json_array_get(layers, i));
		json_t *entry = oci_add_blob(archive, part);

		json_object_set_new(
			entry, "platform",
			json_pack("{s:s, s:s}", "os", "unknown", "architecture", "unknown"));
		json_array_append_new(entries, entry);
	}
	return oci_add_root(archive, oci_index(entries));
}

static void on_index_loaded(const struct engine_answer *answer, void *userdata)
{
	struct image_export *e = userdata;
	_cleanup_free_ char *error = copy_load_error(answer, &e->index);

	e->request = NULL;
	if (error)
		fail(e, xasprintf("the engine cannot load an index of the layers: %s", error));
	else
		read_archive(e, e->index);
}

static void load_index(struct image_export *e, const json_t *manifest)
{
	_cleanup_(strbuf_clear) struct strbuf archive = STRBUF_INIT;
	int r = 0;

	e->index = write_index(&archive, manifest);
	e->index_file = memfd_create("index", MFD_CLOEXEC);
	r = e->index_file < 0 ? -errno : fd_write(e->index_file, archive.text, archive.size);
	if (r < 0)
		fail_write(e, -r);
	else
		engine_upload(e->agentd->engine, "/images/load?quiet=1", e->index_file,
			      archive.size, COPY_LOAD_USEC, on_index_loaded, e, &e->request);
}

/* --- the steps */

static void find_config(struct image_export *e, const char *config)
{
	_cleanup_json_ json_t *manifest = intake_manifest(e->intake);

	if (manifest && e->agentd->engine->containerd && e->index_file < 0)
		load_index(e, manifest);
	else
		fail(e, xasprintf("the engine's image archive lacks %s", config));
}

static void find_layer(struct image_export *e, char *const *layers, size_t missing)
{
	const struct base *base = bases_best(e->bases, layers);

	if (!e->agentd->engine->containerd) {
		fail(e, xasprintf("the engine's image archive lacks %s", layers[missing]));
	} else if (!e->bases) {
		e->bases = bases_new(e->agentd, &(struct bases_filter){ .usec = ENGINE_USEC },
				     advance, e);
	} else if (base && layers_common(layers, base->layers) > missing &&
		   e->n_bases_read++ < BASES_MAX) {
		read_archive(e, base->id);
		bases_exclude(e->bases, base);
	} else {
		fail(e, xasprintf("Docker has not downloaded layer %s, and no other image has it; "
				  "see \"containerd's image store\" in agentd(8)",
				  layers[missing]));
	}
}

static void offer_file(struct image_export *e, const char *digest)
{
	const struct intake_file *file = intake_find(e->intake, digest);

	*array_add(e->offered.blobs, e->offered.n_blobs) = (struct image_blob){
		.digest = xstrdup(file->digest),
		.size = (int64_t)file->size,
		.layer = streq(file->digest, digest) ? NULL : xstrdup(digest),
	};
}

/* Asks for the first file that is missing, or completes the offer. */
static void advance(void *userdata)
{
	struct image_export *e = userdata;
	const char *config = intake_next(e->intake);
	char *const *layers = NULL;

	if (!e->agentd->engine->containerd)
		config = image_ids_local(&e->agentd->image_ids, NULL, e->id);
	if (!intake_find(e->intake, config)) {
		find_config(e, config);
		return;
	}
	if (!intake_select(e->intake, config)) {
		fail_intake(e);
		return;
	}
	layers = intake_layers(e->intake);
	for (size_t i = 0; layers[i]; i++)
		if (!intake_find(e->intake, layers[i])) {
			find_layer(e, layers, i);
			return;
		}
	offer_file(e, config);
	for (; *layers; layers++)
		offer_file(e, *layers);
	e->offered.state = OFFERED_READY;
}

struct image_export *image_export_new(struct agentd *agentd, const char *id, enum room_claim claim)
{
	struct image_export *e = xmalloc(sizeof(*e));

	*e = (struct image_export){ .agentd = agentd, .id = id, .claim = claim, .index_file = -1 };
	codec_init(&image_offered_schema, &e->offered);
	e->offered.state = OFFERED_EXPORTING;
	e->file = open(agentd->config->daemon.state, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	if (e->file < 0) {
		fail_write(e, errno);
		return e;
	}
	e->intake = intake_new(e->file, UINT64_MAX, true);
	read_archive(e, image_ids_local(&agentd->image_ids, NULL, id));
	return e;
}

const struct image_offered *image_export_poll(struct image_export *e)
{
	if (e->request && boot_now_usec() - e->received_usec >= EXPORT_STALL_USEC)
		fail(e, xstrdup("the engine has sent no data for 15 minutes"));
	return &e->offered;
}

int image_export_open(const struct image_export *e, const char *digest, struct intake_file *ret)
{
	for (size_t i = 0; i < e->offered.n_blobs; i++)
		if (streq(e->offered.blobs[i].digest, digest)) {
			*ret = *intake_find(e->intake, e->offered.blobs[i].layer ?: digest);
			return fcntl(e->file, F_DUPFD_CLOEXEC, 0);
		}
	return -1;
}

void image_export_free(struct image_export *e)
{
	if (!e)
		return;
	engine_cancel(e->request);
	remove_index(e);
	bases_free(e->bases);
	intake_free(e->intake);
	closep(&e->file);
	closep(&e->index_file);
	codec_clear(&image_offered_schema, &e->offered);
	free(e);
}
