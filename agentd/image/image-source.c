/* Exports: serves images to other machines. A machine with a token connects and requests the
 * files that it lacks, from any offset:
 *
 *   TOKEN <newline>
 *
 *   DIGEST OFFSET <newline>   (answered with the rest of that file)
 *
 * A client that violates the protocol or stays idle is disconnected. */
#include <errno.h>
#include <sys/epoll.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agentd/image/intake.h"
#include "agentd/agentd.h"

#define SEND_BYTES (256u * 1024) /* bytes sent per loop iteration */
#define LINE_BYTES 128		 /* maximum length of a request line */
#define TIDY_USEC (5 * 1000000ull)

struct export
{
	struct exports *exports;
	char *id;
	struct image_export *image;
	uint64_t used; /* time of the last request, boot-time clock */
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
	image_export_free(e->image);
	free(e->id);
	free(e);
}

/* The archive is temporary, so a spare's archive need not leave a tenth of the disk. */
static struct export *export_new(struct exports *exports, const struct image_offer *offer)
{
	const char *local = image_ids_local(&exports->agentd->image_ids, NULL, offer->digest);
	struct export *e = xcalloc(1, sizeof(*e));

	e->exports = exports;
	e->id = xstrdup(offer->digest);
	if (offer->built)
		old_images_note_needed(exports->agentd->old_images, local, offer->built, true);
	old_images_keep(exports->agentd->old_images, local);
	e->image =
		image_export_new(exports->agentd, e->id,
				 offer->claim == CLAIM_RECOVERY ? CLAIM_RECOVERY : CLAIM_ORDINARY);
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
	_cleanup_free_ char *digest = NULL;
	int64_t offset = 0;
	struct intake_file file;

	if (!e || layers_request_parse(line, &digest, &offset) < 0)
		return false;
	c->file = image_export_open(e->image, digest, &file);
	if (c->file < 0 || (uint64_t)offset > file.size)
		return false;
	c->at = (off_t)file.start + offset;
	c->end = (off_t)(file.start + file.size);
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

bool exports_have(const struct exports *exports, const char *id)
{
	const struct export *e = map_get(&exports->all, id);

	return e && image_export_poll(e->image)->state == OFFERED_EXPORTING;
}

void exports_offer(struct exports *exports, const struct image_offer *offer,
		   struct image_offered *ret)
{
	const char *id = offer->digest;
	struct export *e = map_get(&exports->all, id);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct ticket ticket;

	/* A failed export is reported once and retried on the next request. */
	if (!e) {
		e = export_new(exports, offer);
		map_put(&exports->all, id, e);
	}
	e->used = boot_now_usec();
	timer_arm_within(exports->tidy, TIDY_USEC);
	codec_copy_into(&image_offered_schema, ret, image_export_poll(e->image));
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

/* Removes the files that an earlier version has left. */
static void remove_old(const char *state)
{
	_cleanup_free_ char *directory = xasprintf("%s/exports", state);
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
	exports->tidy = timer_new(agentd->daemon->loop, on_tidy, exports);
	LIST_INIT(&exports->connections);
	remove_old(agentd->config->daemon.state);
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
	free(exports);
}
