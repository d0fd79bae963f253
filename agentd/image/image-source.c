/* Exports: serves images to other machines. Each file of the engine's image archive is stored under
 * its digest. A machine with a token connects and requests the files that it lacks, from any
 * offset:
 *
 *   TOKEN <newline>
 *
 *   DIGEST OFFSET <newline>   (answered with the rest of that file)
 *
 * A client that violates the protocol or stays idle is disconnected. */
#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "agentd/image/image.h"
#include "agentd/agentd.h"

#define SEND_BYTES (256u * 1024)     /* bytes sent per loop iteration */
#define LINE_BYTES 128		     /* maximum length of a request line */
#define DISK_CHECK_BYTES (16u << 20) /* bytes written between free-space checks */
#define TIDY_USEC (5 * 1000000ull)
#define PART "part"
#define MANIFEST "manifest.json"

struct export
{
	struct exports *exports;
	char *id, *directory;
	struct image_offered offered; /* the offer, without its address and token */
	uint64_t used;		      /* time of the last request, boot-time clock */
	uint64_t received; /* when the export started or last received data, boot-time clock */
	struct engine_request *request;
	struct tar_reader reader;
	char *error; /* the first error of the export, or NULL */
	int file;    /* the file being written, or -1 */
	crypto_hash_sha256_state hash;
	uint64_t unchecked; /* bytes written since the last free-space check */
};
struct connection {
	LIST_ENTRY(connection) entry;
	struct exports *exports;
	int fd;
	sd_event_source *source;
	struct timer *idle;
	struct strbuf in;
	char *id; /* image id from the token */
	int file; /* the file being sent, or -1 */
	off_t at, end;
};
struct exports {
	struct agentd *agentd;
	char *directory;
	struct map all; /* image id → struct export */
	LIST_HEAD(, connection) connections;
	size_t n_connections;
	struct timer *tidy;
};

/* --- one export */

static void export_free(void *p)
{
	struct export *e = p;

	tickets_revoke(e->exports->agentd->tickets, e);
	engine_cancel(e->request);
	if (e->file >= 0)
		close(e->file);
	directory_remove(e->directory);
	codec_clear(&image_offered_schema, &e->offered);
	free(e->id);
	free(e->directory);
	free(e->error);
	free(e);
}

static bool set_error(struct export *e, char *why)
{
	if (e->error)
		free(why);
	else
		e->error = why;
	return false;
}

static bool on_begin(_unused_ uint64_t size, void *userdata)
{
	struct export *e = userdata;
	_cleanup_free_ char *path = xasprintf("%s/" PART, e->directory);

	crypto_hash_sha256_init(&e->hash);
	e->file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	return e->file >= 0 ||
	       set_error(e, xasprintf("cannot write %s: %s", path, strerror(errno)));
}

static bool on_data(const void *data, size_t size, void *userdata)
{
	struct export *e = userdata;
	int r = fd_write(e->file, data, size);
	struct statvfs fs;

	crypto_hash_sha256_update(&e->hash, data, size);
	e->unchecked += size;
	if (r == 0 && e->unchecked > DISK_CHECK_BYTES) {
		e->unchecked = 0;
		if (fstatvfs(e->file, &fs) == 0 &&
		    (uint64_t)fs.f_bavail * fs.f_frsize < COPY_DISK_BYTES)
			r = -ENOSPC;
	}
	return r == 0 || set_error(e, xasprintf("cannot write the image's layers to %s: %s",
						e->directory, strerror(-r)));
}

static bool on_end(void *userdata)
{
	struct export *e = userdata;
	unsigned char hash[crypto_hash_sha256_BYTES];
	_cleanup_free_ char *part = xasprintf("%s/" PART, e->directory), *name = NULL, *path = NULL;

	close(e->file);
	e->file = -1;
	crypto_hash_sha256_final(&e->hash, hash);
	name = tar_member_is(&e->reader, MANIFEST) ? xstrdup(MANIFEST)
						   : hex_text(hash, sizeof(hash));
	path = xasprintf("%s/%s", e->directory, name);
	return rename(part, path) == 0 ||
	       set_error(e, xasprintf("cannot rename %s: %s", part, strerror(errno)));
}

static const struct tar_ops ops = { on_begin, on_data, on_end };

static enum http_flow on_archive(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct export *e = userdata;

	e->received = boot_now_usec();
	if (tar_feed(&e->reader, data, size) == 0)
		return HTTP_GO_ON;
	set_error(e, xstrdup("the engine's image archive is damaged"));
	return HTTP_END;
}

static char *content_path(const struct export *e, const char *digest)
{
	return xasprintf("%s/%s", e->directory, strchr(digest, ':') + 1);
}

static bool add_content(struct export *e, const char *digest, const char *layer)
{
	_cleanup_free_ char *path = content_path(e, digest);
	struct image_blob *blob;
	struct stat st;

	if (stat(path, &st) < 0)
		return set_error(e, xasprintf("the engine's image archive lacks %s", digest));
	blob = array_add(e->offered.blobs, e->offered.n_blobs);
	blob->digest = xstrdup(digest);
	blob->size = st.st_size;
	blob->layer = streq(layer, digest) ? NULL : xstrdup(layer);
	return true;
}

/* containerd exports each layer as it was pulled, usually compressed, and its id is not the digest
 * of the configuration. Returns NULL for the other stores. */
static char **listed_files(struct export *e)
{
	_cleanup_free_ char *path = xasprintf("%s/" MANIFEST, e->directory), *text = NULL;
	char **files = NULL;
	size_t size;

	if (!e->exports->agentd->engine->containerd)
		return NULL;
	if (file_read(path, COPY_CONFIG_MAX, &text, &size) == 0)
		files = layers_listed(text, size);
	if (!files)
		set_error(e, xstrdup("the engine's image archive has no valid " MANIFEST));
	return files;
}

static void list_contents(struct export *e)
{
	_cleanup_(strv_freep) char **files = listed_files(e), **layers = NULL;
	const char *why = NULL;
	const char *id =
		files ? files[0] : image_ids_local(&e->exports->agentd->image_ids, NULL, e->id);
	_cleanup_free_ char *path = content_path(e, id), *config = NULL;
	size_t size;

	if (e->error || !add_content(e, id, NULL))
		return;
	if (file_read(path, COPY_CONFIG_MAX, &config, &size) < 0)
		why = "the image's configuration is too large";
	else
		layers = layers_read(id, config, size, &why);
	if (!why && files && strv_count(files) != 1 + strv_count(layers))
		why = "the engine's image archive has other layers than the image";
	if (why)
		set_error(e, xstrdup(why));
	for (size_t i = 0; !e->error && layers[i]; i++)
		add_content(e, files ? files[1 + i] : layers[i], layers[i]);
}

static void on_exported(const struct http_answer *answer, void *userdata)
{
	struct export *e = userdata;

	e->request = NULL;
	if (answer->error < 0 && !e->error)
		set_error(e, xstrdup(answer->text));
	else if (answer->status >= 300)
		set_error(e, xasprintf("the engine answered the export request with HTTP status %d",
				       answer->status));
	if (!e->error)
		list_contents(e);
	e->offered.state = e->error ? OFFERED_FAILED : OFFERED_READY;
	e->offered.reason = xstrdup(e->error);
	if (e->error)
		log_warning("cannot export image %s: %s", e->id, e->error);
}

static void end_if_stalled(struct export *e)
{
	static const struct http_answer stalled = {
		.error = -ETIMEDOUT, .text = "the engine has sent no data for 15 minutes"
	};

	if (!e->request || boot_now_usec() - e->received < EXPORT_STALL_USEC)
		return;
	engine_cancel(e->request);
	on_exported(&stalled, e);
}

static struct export *export_new(struct exports *exports, const char *id)
{
	_cleanup_free_ char *path =
		xasprintf("/images/%s/get", image_ids_local(&exports->agentd->image_ids, NULL, id));
	struct export *e = xcalloc(1, sizeof(*e));
	int r;

	e->exports = exports;
	e->id = xstrdup(id);
	e->directory = xasprintf("%s/%s", exports->directory, strchr(id, ':') + 1);
	e->file = -1;
	e->received = boot_now_usec();
	e->reader.ops = &ops;
	e->reader.userdata = e;
	codec_init(&image_offered_schema, &e->offered);
	e->offered.state = OFFERED_EXPORTING;
	r = directory_make(e->directory, 0700);
	if (r < 0)
		set_error(e, xasprintf("cannot create %s: %s", e->directory, strerror(-r)));
	engine_stream(exports->agentd->engine, "GET", path, NULL, on_archive, on_exported, e,
		      &e->request);
	return e;
}

/* --- connections */

static void connection_free(struct connection *c)
{
	LIST_REMOVE(c, entry);
	c->exports->n_connections--;
	sd_event_source_disable_unref(c->source);
	timer_free(c->idle);
	close(c->fd);
	if (c->file >= 0)
		close(c->file);
	strbuf_clear(&c->in);
	free(c->id);
	free(c);
}

static void on_idle(void *userdata)
{
	connection_free(userdata);
}

static bool take_request(struct connection *c, const char *line)
{
	struct export *e = map_get(&c->exports->all, c->id);
	_cleanup_free_ char *digest = NULL, *path = NULL;
	int64_t offset = 0;
	struct stat st;

	if (!e || layers_request_parse(line, &digest, &offset) < 0)
		return false;
	path = content_path(e, digest);
	c->file = open(path, O_RDONLY | O_CLOEXEC);
	if (c->file < 0 || fstat(c->file, &st) < 0 || offset > st.st_size)
		return false;
	c->at = offset;
	c->end = st.st_size;
	return true;
}

/* Returns false if the connection must be closed. */
static bool take_lines(struct connection *c)
{
	char *newline;

	while (c->file < 0 && c->in.size && (newline = memchr(c->in.text, '\n', c->in.size))) {
		bool good;

		*newline = '\0';
		good = take_request(c, c->in.text);
		strbuf_consume(&c->in, (size_t)(newline - c->in.text) + 1);
		if (!good)
			return false;
	}
	return c->in.size <= LINE_BYTES;
}

static bool send_some(struct connection *c)
{
	ssize_t n = sendfile(c->fd, c->file, &c->at, (size_t)MIN2(c->end - c->at, SEND_BYTES));

	if (n < 0 && errno != EAGAIN && errno != EINTR)
		return false;
	if (n > 0) {
		struct export *e = map_get(&c->exports->all, c->id);

		timer_arm(c->idle, COPY_IDLE_USEC);
		if (e)
			e->used = boot_now_usec();
	}
	if (c->at < c->end)
		return n != 0;
	close(c->file);
	c->file = -1;
	return take_lines(c);
}

static bool receive(struct connection *c)
{
	char data[LINE_BYTES];
	ssize_t n = recv(c->fd, data, sizeof(data), 0);

	if (n < 0)
		return errno == EAGAIN || errno == EINTR;
	if (n == 0)
		return false;
	strbuf_add(&c->in, data, (size_t)n);
	if (!take_lines(c))
		return false;
	timer_arm(c->idle, COPY_IDLE_USEC);
	return true;
}

static int on_io(_unused_ sd_event_source *source, _unused_ int fd, uint32_t revents,
		 void *userdata)
{
	struct connection *c = userdata;
	bool good = !(revents & (EPOLLERR | EPOLLHUP));

	if (good)
		good = c->file >= 0 ? send_some(c) : receive(c);
	if (!good)
		connection_free(c);
	else
		sd_event_source_set_io_events(c->source, c->file >= 0 ? EPOLLOUT : EPOLLIN);
	return 0;
}

static void on_admitted(int fd, void *userdata)
{
	const struct export *e = userdata;
	struct exports *exports = e->exports;
	struct connection *c;

	if (exports->n_connections >= COPY_CONNECTIONS_MAX) {
		close(fd);
		return;
	}
	c = xcalloc(1, sizeof(*c));
	c->exports = exports;
	c->fd = fd;
	c->id = xstrdup(e->id);
	c->file = -1;
	c->idle = timer_new(exports->agentd->daemon->loop, on_idle, c);
	timer_arm(c->idle, COPY_IDLE_USEC);
	LIST_INSERT_HEAD(&exports->connections, c, entry);
	exports->n_connections++;
	if (sd_event_add_io(exports->agentd->daemon->loop, &c->source, fd, EPOLLIN, on_io, c) < 0)
		connection_free(c);
}

/* --- requests */

void exports_offer(struct exports *exports, const char *id, struct image_offered *ret)
{
	struct export *e = map_get(&exports->all, id);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct ticket ticket;

	/* A failed export is reported once and retried on the next request. */
	if (!e) {
		e = export_new(exports, id);
		map_put(&exports->all, id, e);
	}
	end_if_stalled(e);
	e->used = boot_now_usec();
	timer_arm_within(exports->tidy, TIDY_USEC);
	codec_copy_into(&image_offered_schema, ret, &e->offered);
	if (ret->state == OFFERED_FAILED) {
		map_remove(&exports->all, id);
		export_free(e);
	}
	if (ret->state != OFFERED_READY)
		return;
	if (tickets_issue(exports->agentd->tickets, on_admitted, e, &ticket, &failure) == 0) {
		ret->address = ticket.address;
		ret->token = ticket.token;
		return;
	}
	ret->state = OFFERED_FAILED;
	ret->reason = steal(failure.message);
}

/* --- expiry and setup */

static void on_tidy(void *userdata)
{
	struct exports *exports = userdata;
	uint64_t now = boot_now_usec();

	for (struct map_item *i = NULL; (i = map_next(&exports->all, i));)
		if (now - ((struct export *)i->value)->used > COPY_KEEP_USEC)
			export_free(map_remove(&exports->all, i->key));
	if (exports->all.count)
		timer_arm(exports->tidy, TIDY_USEC);
}

/* Removes exports left by an earlier process. */
static void remove_old(const char *directory)
{
	_cleanup_(closedirp) DIR *entries = opendir(directory);
	const struct dirent *entry;

	while (entries && (entry = readdir(entries))) {
		_cleanup_free_ char *path = xasprintf("%s/%s", directory, entry->d_name);

		if (entry->d_name[0] != '.')
			directory_remove(path);
	}
}

struct exports *exports_new(struct agentd *agentd)
{
	struct exports *exports = xcalloc(1, sizeof(*exports));

	exports->agentd = agentd;
	exports->directory = xasprintf("%s/exports", agentd->config->daemon.state);
	exports->tidy = timer_new(agentd->daemon->loop, on_tidy, exports);
	LIST_INIT(&exports->connections);
	remove_old(exports->directory);
	return exports;
}

void exports_free(struct exports *exports)
{
	if (!exports)
		return;
	while (!LIST_EMPTY(&exports->connections))
		connection_free(LIST_FIRST(&exports->connections));
	map_clear(&exports->all, export_free);
	timer_free(exports->tidy);
	free(exports->directory);
	free(exports);
}
