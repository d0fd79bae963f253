/* Copy: fetches an image from another machine. The missing layers arrive over a dedicated
 * connection, are verified against their digests, and are loaded as one archive. The copy resumes
 * after a broken connection. */
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sodium.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "agentd/image/bases.h"
#include "agentd/agentd.h"
#include "agentd/engine/image-store.h"

#define RECEIVE_BYTES (64u * 1024)
#define RECEIVE_TURNS 4 /* reads per loop iteration */
#define LOADED "Loaded image ID: "
#define NOT_UNPACKED "Error unpacking image"

/* The image's configuration, or the archive of a layer. */
struct content {
	char *digest;
	int64_t size, got;
	off_t position; /* offset in the archive */
	crypto_hash_sha256_state hash;
};
struct copy {
	struct agentd *agentd;
	char *id, *from;
	char *built; /* as in struct image_offer */
	enum room_claim claim;
	int64_t lacked_bytes; /* see copy_lacked_bytes() */
	char *config_id;      /* digest of the configuration; differs from an id of containerd */
	char *loaded;	      /* the id that this machine's engine has printed, or NULL */
	loop_fn progress;
	void (*done)(const char *error, void *userdata);
	void *userdata;

	struct engine_request *request;
	struct bases *bases; /* NULL: the engine needs all layers */

	struct bus_request *offer_request;
	struct image_offered *offer; /* the latest offer */
	struct timer *retry, *idle, *stall, *limit;
	int mismatches; /* number of digest mismatches */
	char *error;	/* error from the last connection or request */

	int fd; /* the connection, or -1 */
	sd_event_source *source;
	struct strbuf out;

	struct strbuf config;
	char **layers;
	size_t have;	 /* number of base layers that the engine already has */
	bool all_layers; /* a partial load failed: copy all layers */
	struct content *contents;
	size_t n_contents, at;
	int archive; /* file descriptor; -1: not open yet */
	off_t archive_size;
	struct stored_flush *flush;
};

static void disconnect(struct copy *copy)
{
	sd_event_source_disable_unref(steal(copy->source));
	if (copy->fd >= 0)
		close(copy->fd);
	copy->fd = -1;
	strbuf_clear(&copy->out);
	timer_disarm(copy->idle);
}

static void clear_contents(struct copy *copy)
{
	for (size_t i = 0; i < copy->n_contents; i++)
		free(copy->contents[i].digest);
	free(steal(copy->contents));
	copy->n_contents = copy->at = 0;
	if (copy->archive >= 0)
		close(copy->archive);
	copy->archive = -1;
}

/* Releases the resources that only a running copy needs. */
static void release(struct copy *copy)
{
	disconnect(copy);
	bus_request_cancel(steal(copy->offer_request));
	engine_cancel(steal(copy->request));
	bases_free(steal(copy->bases));
	stored_flush_free(steal(copy->flush));
	timer_disarm(copy->retry);
	timer_disarm(copy->stall);
	timer_disarm(copy->limit);
	if (copy->archive >= 0)
		close(copy->archive);
	copy->archive = -1;
}

static void finish(struct copy *copy, const char *error)
{
	release(copy);
	copy->done(error, copy->userdata);
}

static void finish_errno(struct copy *copy, const char *what, int error)
{
	_cleanup_free_ char *text = xasprintf("%s: %s", what, strerror(error));

	finish(copy, text);
}

/* --- the source machine's offer */

static void ask_offer(void *userdata);

/* Retries after a delay, because the other agentd may be restarting. */
static void broken(struct copy *copy, const char *why)
{
	disconnect(copy);
	free(copy->error);
	copy->error = xstrdup(why);
	if (copy->mismatches >= COPY_MISMATCHES_MAX)
		finish(copy, copy->error);
	else
		timer_arm(copy->retry, COPY_RETRY_USEC);
}

static void connect_to(struct copy *copy);

static void on_offer(const struct failure *failure, void *answer, void *userdata)
{
	const struct image_offered *offered = answer;
	struct copy *copy = userdata;

	copy->offer_request = NULL;
	if (failure) {
		broken(copy, failure->message);
	} else if (offered->state == OFFERED_FAILED) {
		finish(copy, offered->reason ? offered->reason
					     : "the source machine cannot export the image");
	} else if (offered->state != OFFERED_READY || !offered->address || !offered->token) {
		timer_arm(copy->stall, COPY_STALL_USEC);
		timer_arm(copy->retry, COPY_POLL_USEC);
	} else {
		image_offered_free(copy->offer);
		copy->offer = codec_copy(&image_offered_schema, offered);
		connect_to(copy);
	}
}

static void ask_offer(void *userdata)
{
	struct copy *copy = userdata;
	const struct image_offer request = { .digest = copy->id,
					     .claim = (int)copy->claim,
					     .built = copy->built };

	bus_ask(copy->agentd->daemon->bus, SUBJECT_IMAGE_OFFER, copy->from, &request,
		COPY_OFFER_USEC, on_offer, copy, &copy->offer_request);
}

/* --- loading the archive into the engine */

static void next_content(struct copy *copy);
static int plan_layers(struct copy *copy);

static void take_loaded(char **loaded, const char *output)
{
	const char *id = output && str_starts(output, LOADED) ? output + strlen(LOADED) : NULL;
	_cleanup_free_ char *word = id ? xstrndup(id, strcspn(id, "\n")) : NULL;

	if (word && layers_digest_valid(word) && !*loaded)
		*loaded = steal(word);
}

/* The engine can report errors in the body of a successful answer, and containerd's store prints
 * one as ordinary output. */
char *copy_load_error(const struct engine_answer *answer, char **loaded)
{
	_cleanup_(strv_freep) char **lines = strv_split(answer->body, "\r\n");

	if (!engine_ok(answer))
		return xstrdup(answer->message);
	for (char **line = lines; line && *line; line++) {
		_cleanup_json_ json_t *json = json_bounded(*line, strlen(*line), 0, NULL);
		const char *error = json_string_value(json_object_get(json, "error"));
		const char *output = json_string_value(json_object_get(json, "stream"));

		if (error)
			return xstrdup(error);
		if (output && str_starts(output, NOT_UNPACKED))
			return xstrndup(output, strcspn(output, "\n"));
		take_loaded(loaded, output);
	}
	return NULL;
}

static void on_flushed(int error, void *userdata)
{
	if (error)
		finish_errno(userdata, "cannot write the image to the disk", -error);
	else
		finish(userdata, NULL);
}

static void on_loaded(const struct engine_answer *answer, void *userdata)
{
	struct copy *copy = userdata;
	_cleanup_free_ char *error = copy_load_error(answer, &copy->loaded), *message = NULL;

	copy->request = NULL;
	if (!error) {
		int r;

		/* Otherwise the archive would be written too. */
		close(copy->archive);
		copy->archive = -1;
		r = stored_flush(copy->agentd, copy->id, on_flushed, copy, &copy->flush);
		if (r < 0)
			on_flushed(r, copy);
	} else if (copy->have && !copy->all_layers) {
		/* The local image with the shared layers may have been removed in the meantime. */
		log_info("cannot load image %s: %s; copying all of its layers", copy->id, error);
		copy->all_layers = true;
		timer_arm(copy->stall, COPY_STALL_USEC);
		if (plan_layers(copy) == 0)
			ask_offer(copy);
	} else {
		message = engine_disk_message(
			copy->agentd->engine,
			xasprintf("the engine cannot load the image: %s", error));
		finish(copy, message);
	}
}

static void load(struct copy *copy)
{
	disconnect(copy);
	timer_disarm(copy->stall);
	engine_upload(copy->agentd->engine, "/images/load?quiet=1", copy->archive,
		      (uint64_t)copy->archive_size, COPY_LOAD_USEC, on_loaded, copy,
		      &copy->request);
}

/* --- the archive's layout: each layer that is missing, the configuration, the manifest */

static int write_member(struct copy *copy, const char *name, const char *text, size_t size)
{
	unsigned char header[TAR_BLOCK];
	off_t at = copy->archive_size;

	tar_header(name, size, header);
	copy->archive_size += (off_t)(TAR_BLOCK + tar_padded(size));
	/* Padding is not written: holes in the file read as zeros. */
	if (pwrite(copy->archive, header, TAR_BLOCK, at) != TAR_BLOCK ||
	    (text && pwrite(copy->archive, text, size, at + TAR_BLOCK) != (ssize_t)size))
		return errno ? -errno : -EIO;
	return 0;
}

/* The offer has the configuration first. A layer may be compressed: the engine then verifies its
 * content against the configuration. */
static const struct image_blob *blob_of(const struct copy *copy, const char *layer)
{
	for (size_t i = 1; i < copy->offer->n_blobs; i++) {
		const struct image_blob *blob = &copy->offer->blobs[i];

		if (streq(blob->layer ? blob->layer : blob->digest, layer) &&
		    layers_digest_valid(blob->digest))
			return blob;
	}
	return NULL;
}

static bool is_planned(const struct copy *copy, const char *digest)
{
	for (size_t i = 0; i < copy->n_contents; i++)
		if (streq(copy->contents[i].digest, digest))
			return true;
	return false;
}

static struct content *add_content(struct copy *copy, const char *digest, int64_t size)
{
	struct content *content = array_add(copy->contents, copy->n_contents);

	content->digest = xstrdup(digest);
	content->size = size;
	crypto_hash_sha256_init(&content->hash);
	return content;
}

static int add_layers(struct copy *copy)
{
	int r = 0;

	for (char **layer = copy->layers + copy->have; *layer && r == 0; layer++) {
		const struct image_blob *blob = blob_of(copy, *layer);

		if (!blob || (uint64_t)blob->size >= TAR_SIZE_MAX)
			return -EFBIG;
		if (is_planned(copy, blob->digest))
			continue;
		add_content(copy, blob->digest, blob->size)->position =
			copy->archive_size + TAR_BLOCK;
		r = write_member(copy, strchr(*layer, ':') + 1, NULL, (size_t)blob->size);
	}
	return r;
}

static int write_archive(struct copy *copy)
{
	_cleanup_free_ char *manifest = layers_manifest(copy->config_id, copy->layers);
	int r = add_layers(copy);

	if (r == 0)
		r = write_member(copy, strchr(copy->config_id, ':') + 1, copy->config.text,
				 copy->config.size);
	if (r == 0)
		r = write_member(copy, "manifest.json", manifest, strlen(manifest));
	copy->archive_size += 2 * TAR_BLOCK;
	if (r == 0 && ftruncate(copy->archive, copy->archive_size) < 0)
		r = -errno;
	return r;
}

/* The file has no name, so the kernel deletes it when the process exits. */
static int open_archive(struct copy *copy)
{
	copy->archive =
		open(copy->agentd->config->daemon.state, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	copy->archive_size = 0;
	return copy->archive < 0 ? -errno : 0;
}

/* The engine copies the archive before it unpacks the layers. A recovery tries without room for
 * that copy, which not every engine makes. */
static bool has_space(struct copy *copy)
{
	const char *state = copy->agentd->config->daemon.state;
	const char *root = image_store_path(copy->agentd->engine);
	_cleanup_free_ char *own = disk_device(state), *engines = root ? disk_device(root) : NULL;
	const int64_t size = (int64_t)copy->archive_size;
	const int copies = 1 + (copy->claim != CLAIM_RECOVERY) + streq(own, engines);
	const int64_t bytes = copies * size;

	if (disk_room_at(state, copy->claim) >= size && disk_room_at(root, copy->claim) >= bytes)
		return true;
	copy->lacked_bytes = bytes;
	return false;
}

/* Returns 0, or a negative errno after ending the copy. */
static int plan_layers(struct copy *copy)
{
	const struct base *base = copy->all_layers ? NULL : bases_best(copy->bases, copy->layers);
	int r;

	clear_contents(copy);
	copy->have = base ? layers_common(copy->layers, base->layers) : 0;
	r = open_archive(copy);
	if (r == 0)
		r = write_archive(copy);
	if (r == 0 && !has_space(copy))
		r = -ENOSPC;
	if (r == -EFBIG)
		finish(copy, "a layer is missing on the source machine or is larger than 8 GiB");
	else if (r < 0)
		finish_errno(copy, "cannot store the image's layers", -r);
	return r;
}

/* --- the connection */

static void request(struct copy *copy, const struct content *content)
{
	strbuf_printf(&copy->out, "%s %lld\n", content->digest, (long long)content->got);
}

static int take_config(struct copy *copy)
{
	const char *why;

	copy->layers = layers_read(copy->config_id, copy->config.text ? copy->config.text : "",
				   copy->config.size, &why);
	if (!copy->layers) {
		finish(copy, why);
		return -EINVAL;
	}
	return plan_layers(copy);
}

/* Verifies the received content against its digest. On a mismatch, the content is fetched again. */
static bool matches_digest(struct copy *copy, struct content *content)
{
	unsigned char hash[crypto_hash_sha256_BYTES];
	_cleanup_free_ char *hex = NULL;

	crypto_hash_sha256_final(&content->hash, hash);
	hex = hex_text(hash, sizeof(hash));
	if (streq(hex, strchr(content->digest, ':') + 1))
		return true;
	copy->mismatches++;
	content->got = 0;
	crypto_hash_sha256_init(&content->hash);
	if (!copy->layers)
		strbuf_clear(&copy->config);
	return false;
}

/* Returns false if the copy has ended or the connection is broken. */
static bool end_content(struct copy *copy)
{
	if (!matches_digest(copy, &copy->contents[copy->at])) {
		broken(copy, "the received data does not match its digest");
		return false;
	}
	copy->at++;
	if (!copy->layers && take_config(copy) < 0)
		return false;
	next_content(copy);
	return copy->fd >= 0;
}

static void next_content(struct copy *copy)
{
	if (copy->at == copy->n_contents) {
		load(copy);
		return;
	}
	request(copy, &copy->contents[copy->at]);
	sd_event_source_set_io_events(copy->source, EPOLLIN | EPOLLOUT);
}

static int store(struct copy *copy, struct content *content, const char *data, size_t size)
{
	if (!copy->layers)
		strbuf_add(&copy->config, data, size);
	else if (pwrite(copy->archive, data, size, content->position + content->got) !=
		 (ssize_t)size)
		return errno ? -errno : -EIO;
	crypto_hash_sha256_update(&content->hash, (const unsigned char *)data, size);
	content->got += (int64_t)size;
	return 0;
}

/* Returns false if the copy has ended, the connection is broken, or no data is available yet. */
static bool receive(struct copy *copy)
{
	static char data[RECEIVE_BYTES];
	struct content *content = &copy->contents[copy->at];
	size_t wanted = (size_t)MIN2((uint64_t)(content->size - content->got), sizeof(data));
	ssize_t n = wanted ? recv(copy->fd, data, wanted, 0) : 0;
	int r;

	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return false;
	if (n < 0 || (n == 0 && wanted)) {
		broken(copy, n < 0 ? strerror(errno) : "the source machine closed the connection");
		return false;
	}
	r = store(copy, content, data, (size_t)n);
	if (r < 0) {
		finish_errno(copy, "cannot store the image's layers", -r);
		return false;
	}
	if (n > 0) {
		timer_arm(copy->idle, COPY_IDLE_USEC);
		timer_arm(copy->stall, COPY_STALL_USEC);
	}
	copy->progress(copy->userdata);
	return content->got < content->size || end_content(copy);
}

static bool send_requests(struct copy *copy)
{
	ssize_t n = send(copy->fd, copy->out.text, copy->out.size, MSG_NOSIGNAL);

	if (n < 0 && errno != EAGAIN && errno != EINTR) {
		broken(copy, strerror(errno));
		return false;
	}
	if (n > 0)
		strbuf_consume(&copy->out, (size_t)n);
	if (!copy->out.size)
		sd_event_source_set_io_events(copy->source, EPOLLIN);
	return true;
}

static int on_io(_unused_ sd_event_source *source, _unused_ int fd, _unused_ uint32_t revents,
		 void *userdata)
{
	struct copy *copy = userdata;

	if (copy->out.size && !send_requests(copy))
		return 0;
	for (int i = 0; i < RECEIVE_TURNS && receive(copy); i++)
		;
	return 0;
}

static void on_idle(void *userdata)
{
	broken(userdata, "the source machine has sent nothing for 20 s");
}

static int open_connection(struct copy *copy)
{
	int fd = dial_socket(copy->agentd, copy->offer->address);

	if (fd < 0)
		return fd;
	copy->fd = fd;
	return sd_event_add_io(copy->agentd->daemon->loop, &copy->source, copy->fd,
			       EPOLLIN | EPOLLOUT, on_io, copy);
}

static void connect_to(struct copy *copy)
{
	int r = open_connection(copy);

	if (r < 0) {
		_cleanup_free_ char *why =
			xasprintf("cannot connect to %s: %s", copy->offer->address, strerror(-r));

		broken(copy, why);
		return;
	}
	if (!copy->n_contents) {
		const struct image_blob *config = copy->offer->n_blobs ? copy->offer->blobs : NULL;

		if (!config || config->size < 1 || config->size > COPY_CONFIG_MAX ||
		    !layers_digest_valid(config->digest)) {
			finish(copy, "the image's configuration is missing on the source machine "
				     "or is too large");
			return;
		}
		free(copy->config_id);
		copy->config_id = xstrdup(config->digest);
		add_content(copy, config->digest, config->size);
	}
	timer_arm(copy->idle, COPY_IDLE_USEC);
	copy->out.secret = true;
	strbuf_printf(&copy->out, "%s\n", copy->offer->token);
	request(copy, &copy->contents[copy->at]);
}

/* --- start and timeouts */

static void on_stall(void *userdata)
{
	struct copy *copy = userdata;

	finish(copy, copy->error ? copy->error : "no data has arrived for 60 s");
}

static void on_limit(void *userdata)
{
	finish(userdata, "the copy timed out after an hour");
}

struct copy *copy_new(struct agentd *agentd, const struct image_offer *offer, const char *from,
		      loop_fn progress, void (*done)(const char *error, void *userdata),
		      void *userdata)
{
	struct copy *copy = xcalloc(1, sizeof(*copy));
	sd_event *loop = agentd->daemon->loop;

	copy->agentd = agentd;
	copy->id = xstrdup(offer->digest);
	copy->built = xstrdup(offer->built);
	copy->from = xstrdup(from);
	copy->claim = (enum room_claim)offer->claim;
	copy->progress = progress;
	copy->done = done;
	copy->userdata = userdata;
	copy->fd = copy->archive = -1;
	copy->retry = timer_new(loop, ask_offer, copy);
	copy->idle = timer_new(loop, on_idle, copy);
	copy->stall = timer_new(loop, on_stall, copy);
	copy->limit = timer_new(loop, on_limit, copy);
	timer_arm(copy->stall, COPY_STALL_USEC);
	timer_arm(copy->limit, COPY_USEC);
	if (bases_are_implied(agentd->engine))
		copy->bases =
			bases_new(agentd, &(struct bases_filter){ .usec = COPY_STALL_USEC / 2 },
				  ask_offer, copy);
	else
		ask_offer(copy);
	return copy;
}

const char *copy_loaded(const struct copy *copy)
{
	return copy->loaded ? copy->loaded : copy->config_id;
}

int64_t copy_lacked_bytes(const struct copy *copy)
{
	return copy->lacked_bytes;
}

void copy_free(struct copy *copy)
{
	if (!copy)
		return;
	release(copy);
	clear_contents(copy);
	strv_free(copy->layers);
	strbuf_clear(&copy->config);
	image_offered_free(copy->offer);
	timer_free(copy->retry);
	timer_free(copy->idle);
	timer_free(copy->stall);
	timer_free(copy->limit);
	free(copy->error);
	free(copy->id);
	free(copy->built);
	free(copy->config_id);
	free(copy->loaded);
	free(copy->from);
	free(copy);
}

void copy_sum(const struct copy *copy, int64_t *ret_done, int64_t *ret_total)
{
	*ret_done = *ret_total = 0;
	for (size_t i = 0; i < copy->n_contents; i++) {
		*ret_done += copy->contents[i].got;
		*ret_total += copy->contents[i].size;
	}
}
