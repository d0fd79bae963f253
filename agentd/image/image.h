/* Pulls images from registries, and copies them between machines. It may use engine/, output/,
 * locks/, network/, instance/, stream/ and lib/. */
#ifndef PLOYZ_AGENTD_IMAGE_H
#define PLOYZ_AGENTD_IMAGE_H

#include "agentd/engine/engine.h"
#include "agentd/image/old-images.h"
#include "agentd/instance/instance.h"
#include "agentd/network/network.h"
#include "agentd/output/output.h"
#include "agentd/stream/stream.h"
#include "lib/base/address.h"
#include "lib/daemon/disk.h"
#include "lib/daemon/flush.h"
#include "lib/ployz.h"
#include "lib/store/view.h"

#define PULL_EVENT_USEC 200000ull /* minimum interval between progress reports of a pull */
/* While a pull produces no output, a notice is sent at this interval; the pull fails after
 * PULL_STALL_USEC. Podman prints nothing while it unpacks a layer, which can take minutes. */
#define PULL_IDLE_USEC (30 * 1000000ull)
#define PULL_STALL_USEC (5 * 60 * 1000000ull)
/* An export fails after this long without data. Docker writes the whole archive to its disk before
 * it sends the first byte. */
#define EXPORT_STALL_USEC (15 * 60 * 1000000ull)
/* Limits for copying images between machines. */
#define COPY_USEC (60 * 60 * 1000000ull)      /* timeout for the whole copy */
#define COPY_IDLE_USEC (20 * 1000000ull)      /* an idle connection is closed after this long */
#define COPY_STALL_USEC (60 * 1000000ull)     /* the copy fails after this long without data */
#define COPY_MISMATCHES_MAX 5		      /* digest mismatches before the copy fails */
#define COPY_POLL_USEC 200000ull	      /* poll interval while the source exports the image */
#define COPY_RETRY_USEC 1000000ull	      /* delay before reconnecting */
#define COPY_OFFER_USEC (5 * 1000000ull)      /* timeout for an image.offer request */
#define COPY_KEEP_USEC (60 * 1000000ull)      /* an unused export is removed after this long */
#define COPY_LOAD_USEC (30 * 60 * 1000000ull) /* time for the engine to unpack the layers */
#define COPY_CONNECTIONS_MAX 256
#define COPY_CONFIG_MAX (1024 * 1024) /* maximum size of an image configuration */
#define COPY_LAYERS_MAX 1000
#define COPY_IMAGES_MAX 500 /* maximum number of local images searched for layers */

struct agentd;

/* --- images.c */
struct images;
struct images *images_new(struct agentd *agentd);
void images_free(struct images *images);
void images_prepare(struct images *images, const struct agent_prepare *order,
		    struct bus_call *call);
void images_forget(struct images *images, const char *ns);
/* Serves image.copy: copies the image from the requested machine unless it is already present. */
void images_copy(struct images *images, const struct image_copy *order, struct agent_prepared *ret);
/* Takes an image event of the engine. A tag that a user pulls or gives holds for all namespaces. */
void images_take_event(struct images *images, const json_t *event);

/* --- stored.c: lists and deletes the engine's images */
#define STORED_FLUSH_USEC (60 * 1000000ull)
/* Records that agentd has fetched, copied or started the image. `ns` may be NULL. An error is
 * logged. */
void stored_mark(const struct agentd *agentd, const char *ns, const char *id);
/* Renews the mark of an image that a command needs under `name`. Unless it is `brought`, an image
 * without a mark gets none. `id` is the engine's. */
void stored_mark_needed(const struct agentd *agentd, const char *id, const char *name,
			bool brought);
/* Removes the marks of the images that something else has deleted. */
void stored_drop_stale_marks(const struct agentd *agentd, const struct stored_images *list);
/* `failure` may be NULL. The callback may take the list's contents. The survey is freed after it.
 */
typedef void (*stored_fn)(const struct failure *failure, struct stored_images *list,
			  void *userdata);
/* Lists the images, and deletes the one with the id `to_delete` unless that is NULL. */
struct stored_survey *stored_survey_new(struct agentd *agentd, const char *to_delete, stored_fn fn,
					void *userdata);
void stored_survey_free(struct stored_survey *survey);
/* Writes the files of a loaded image to the disk, as flush_start() does. After STORED_FLUSH_USEC,
 * it logs a warning and calls `fn` with 0. `image` is borrowed. */
struct stored_flush;
int stored_flush(const struct agentd *agentd, const char *image, flush_fn fn, void *userdata,
		 struct stored_flush **ret);
void stored_flush_free(struct stored_flush *flush);

/* --- stored-serve.c: serves image.list and image.remove */
void stored_serve(struct bus_call *call, void *request, void *userdata);

/* --- image-read.c (pure) */
#define IMAGE_REFERENCES_MAX 32
enum image_store { STORE_DOCKER, STORE_CONTAINERD, STORE_PODMAN };
/* Describes an inspected image that was asked for as `name`. The caller owns the result. */
struct image_seen *image_read(const json_t *image, const char *name, enum image_store store);
/* Returns the name in IMAGE_KEPT that an inspected image must get, or NULL if it has one. The
 * caller frees it. */
char *image_read_new_own_name(const json_t *image, int64_t now_ms);
/* Whether an image of the Compose project `ns` was built here, and not pulled. `seen` describes it.
 */
bool image_read_is_local_build(const json_t *image, const struct image_seen *seen,
			       enum image_store store, const char *ns);
/* Returns one of the image's references (borrowed), preferably in the repository of `name`, or
 * NULL. Unless `digest` is NULL, the reference must have that digest. */
const char *image_read_reference(const struct image_seen *seen, const char *name,
				 const char *digest);

/* --- naming.c: the names of images. The caller frees the strings and lists. */
/* Whether the name can be given to an image, unlike an id or a digest. */
bool naming_is_tag(const char *name);
/* Whether the engine would pull the name as what naming_is_tag() takes it for. */
bool naming_is_pullable(const char *name);
/* Returns the name in a form that has only one meaning for the engine. */
char *naming_full(const struct engine *engine, const char *name);
/* Returns the names under which the engine may have the image. */
char **naming_spellings(const struct engine *engine, const char *name);
/* Return the paths of the requests that give `image`, which is escaped, the name; and that pull. */
char *naming_tag_path(const struct engine *engine, const char *image, const char *name);
char *naming_pull_path(const struct engine *engine, const char *name);
/* Whether another machine has the image `seen` under `name`. `source` may be NULL. */
bool naming_is_source(const struct image_ids *ids, const struct image_seen *seen,
		      const struct image_seen *source, const char *name);
/* Whether the build that has the name is older than `seen`. */
bool naming_is_older(const struct image_ids *ids, const struct image_seen *named,
		     const struct image_seen *seen);
/* These record that a deploy has used the name, or has left it on an older build. Errors are
 * logged.
 */
void naming_note_use(struct image_ids *ids, const char *ns, const char *name, const char *digest);
void naming_note_passed_over(struct image_ids *ids, const char *ns, const struct image_seen *named);
bool naming_is_passed_over(const struct image_ids *ids, const char *ns,
			   const struct image_seen *named);
/* These record the beginning and the end of a pull by tag, which `ns` has asked for. The tag has
 * meant `before`, and now means `after`. Each of the three may be NULL. */
void naming_note_pull(struct image_ids *ids, const char *name, const char *before);
void naming_note_result(struct image_ids *ids, const char *ns, const char *name, const char *before,
			const char *after);
/* Records that the image gets the tag for `ns`, or for all namespaces if that is NULL. */
void naming_note_move(struct image_ids *ids, const char *ns, const char *name, const char *digest);
/* Whether the image has its tag only at the request of other namespaces. */
bool naming_is_foreign(const struct image_ids *ids, const char *ns, const struct image_seen *named);

/* --- origin-judge.c (pure): whether a pull may go to a registry in the cluster */
struct origin {
	char *registry; /* HOST[:PORT] */
	char *host;
	int64_t port;		   /* 0: the name has none */
	struct address *addresses; /* of the host, with port 0 */
	size_t n_addresses;
	bool local; /* one of them belongs to this machine */
	const char *machine;
	char *const *gateway_http;
	char **gateway_https;
	struct keyring keyring;
	/* Only origin_refusal() needs the remaining fields. */
	struct view view;	     /* heads, policies and instances */
	struct listeners *listeners; /* of this machine */
};
/* Sets `registry`, `host` and `port` from the name of an image. Returns 0 or -EINVAL. */
int origin_take_name(struct origin *origin, const char *image);
/* Whether an address belongs to a machine or a container of the cluster. */
bool origin_is_in_cluster(const struct origin *origin);
/* Returns why the engine must not pull from there, or NULL. The caller frees the result. */
char *origin_refusal(const struct origin *origin);

/* --- origin.c */
struct origin_check;
/* `refusal` is borrowed; NULL: the pull may begin. The callback may free the check. */
typedef void (*origin_fn)(const char *refusal, void *userdata);
/* `image` begins with a registry. Calls `fn` once, from the loop. Returns 0 or a negative errno. */
int origin_check_new(struct agentd *agentd, const char *image, origin_fn fn, void *userdata,
		     struct origin_check **ret);
void origin_check_free(struct origin_check *check);

/* --- image-lookup.c */
struct image_lookup;
/* `seen` is borrowed. If it is NULL, `answer` has the reason; status 404 means no such image. */
typedef void (*image_lookup_fn)(const struct engine_answer *answer, const struct image_seen *seen,
				void *userdata);
/* Calls `fn` once, after this function has returned; the lookup is freed after that call. An id is
 * one of namespace `ns`, which may be NULL. */
struct image_lookup *image_lookup(struct agentd *agentd, const char *ns, const char *name,
				  uint64_t usec, image_lookup_fn fn, void *userdata);
void image_lookup_cancel(struct image_lookup *lookup);

/* --- pull-progress.c (pure) */
/* Download progress of a pull; pull_line adds one line of the engine's output. */
struct pull_layers {
	struct map map; /* layer → struct pull_layer */
	char *error;
	char *digest;	   /* what the tag meant in the registry, if the engine has printed it */
	bool brings_layer; /* the engine lacks a layer */
	bool unchanged;	   /* the engine has had the image */
};
void pull_line(struct pull_layers *layers, const char *line, size_t size);
void pull_sum(const struct pull_layers *layers, int64_t *ret_done, int64_t *ret_total);
void pull_clear(struct pull_layers *layers);

/* --- layers.c (pure): the layers of an image */
/* Returns the layer digests in an image configuration, lowest first; owned by the caller. The
 * configuration must have the digest `id`. On failure, returns NULL and stores a static message in
 * *ret_why. */
char **layers_read(const char *id, const char *config, size_t size, const char **ret_why);
/* Returns the number of base layers that two images share. */
size_t layers_common(char *const *a, char *const *b);
/* Whether `digest` is `sha256:` followed by 64 hex digits. */
bool layers_digest_valid(const char *digest);
/* Returns the manifest.json for an archive of this image; owned by the caller. */
char *layers_manifest(const char *id, char *const *layers);
/* Parses a `<digest> <offset>` request line of an image transfer. Returns 0 or -EINVAL. */
int layers_request_parse(const char *line, char **ret_digest, int64_t *ret_offset);

/* --- image-source.c: images that other machines copy from this one */
struct exports;
struct exports *exports_new(struct agentd *agentd);
void exports_free(struct exports *exports);
/* Answers an image.offer; the answer is owned by the caller. */
void exports_offer(struct exports *exports, const struct image_offer *offer,
		   struct image_offered *ret);
bool exports_have(const struct exports *exports, const char *id);

/* --- image-copy.c: copies the missing layers of an image from another machine */
struct copy;
/* `progress` is called when data arrives. `done` is called once: with an error, or with NULL after
 * the engine has loaded the image (without a tag). Neither callback is called before this function
 * returns. */
struct copy *copy_new(struct agentd *agentd, const struct image_offer *offer, const char *from,
		      loop_fn progress, void (*done)(const char *error, void *userdata),
		      void *userdata);
/* Returns the engine's id of the loaded image, borrowed. */
const char *copy_loaded(const struct copy *copy);
/* Returns the error of an image load, or NULL, and sets *loaded to the id of an image without a tag
 * if that is still NULL. The caller owns both. */
char *copy_load_error(const struct engine_answer *answer, char **loaded);
/* Returns the room that a copy needs if it has failed for lack of that room, and otherwise 0. */
int64_t copy_lacked_bytes(const struct copy *copy);
void copy_free(struct copy *copy);
void copy_sum(const struct copy *copy, int64_t *ret_done, int64_t *ret_total);

#endif
