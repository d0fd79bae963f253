/* Removes the directories that a container already has from an archive for it. The engines would
 * give such a directory the owner and the mode of the archive's entry. Its contents stay in the
 * archive. */
#include "agentd/agentd.h"

#define READS_PER_POLL 256 /* bounds the work of one turn of the loop */
#define READ_BYTES (8 * TAR_BLOCK)
#define PATTERN_CHARACTERS "*?[\\"
#define FOUND_MAX_BYTES (16 * 1024 * 1024)

/* The start of the archive of a path shows whether that is a directory. Podman takes some paths for
 * patterns, so they are looked for in the whole archive of the nearest directory above them. */
struct query {
	char *path;
	bool whole;
	struct engine_request *request;
	struct tar_scan scan;
	uint64_t received;
	struct map found; /* paths of directories */
	size_t found_bytes;
	int error; /* negative errno: the archive cannot be used */
};

struct prune {
	struct client *client;
	char *container, *destination;
	int file;
	struct tar_scan scan;
	char *path;    /* of the directory that the scan stands at, or NULL */
	char *missing; /* the last directory that is new, with a slash at its end; or NULL */
	struct query query;
	bool ended;
	char *error;
};

/* Resolves `.` and `..` as the engines do, without following links. The caller frees the result. */
static char *path_in(const char *directory, const char *name)
{
	_cleanup_free_ char *joined = xasprintf("%s/%s", directory, name);
	_cleanup_(strv_freep) char **parts = strv_split(joined, "/");
	char *path = xcalloc(1, strlen(joined) + 2), *end = path;

	for (char **part = parts; part && *part; part++) {
		if (streq(*part, "..")) {
			end = strrchr(path, '/') ?: path;
			*end = '\0';
		} else if (!streq(*part, ".")) {
			*end++ = '/';
			end = stpcpy(end, *part);
		}
	}
	if (end == path)
		memcpy(path, "/", sizeof("/"));
	return path;
}

/* --- the container's directories */

static void query_clear(struct query *query)
{
	engine_cancel(query->request);
	tar_scan_clear(&query->scan);
	map_clear_borrowed(&query->found);
	free(query->path);
	*query = (struct query){ 0 };
}

/* The names begin with the last part of the path, except in the archive of the root. */
static void add_found(struct query *query, const char *name)
{
	const char *inner = streq(query->path, "/") ? name : strchrnul(name, '/');
	_cleanup_free_ char *path = path_in(query->path, inner);

	if (query->whole && !strpbrk(path, PATTERN_CHARACTERS))
		return;
	map_put(&query->found, path, query);
	query->found_bytes += strlen(path);
	if (query->found_bytes > FOUND_MAX_BYTES)
		query->error = -E2BIG;
}

static enum http_flow on_data(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct query *query = &((struct prune *)userdata)->query;
	int r;

	while ((r = tar_scan_feed(&query->scan, query->received, data, size)) > 0) {
		if (query->scan.member.directory)
			add_found(query, query->scan.member.name);
		if (!query->whole || query->error)
			return HTTP_END;
	}
	query->received += size;
	if (r == -EINVAL)
		query->error = -EPROTO;
	return r < 0 ? HTTP_END : HTTP_GO_ON;
}

static void on_answered(const struct engine_answer *answer, void *userdata)
{
	struct prune *prune = userdata;
	struct query *query = &prune->query;

	query->request = NULL;
	if (query->error)
		prune->error =
			xasprintf("cannot list %s: %s", query->path, strerror(-query->error));
	else if (!engine_ok(answer) && answer->error != -ECANCELED && answer->status != 404)
		prune->error = xasprintf("cannot examine %s: %s", query->path, answer->message);
	client_wake(prune->client);
}

/* Returns whether prune->query has the answer for prune->path; otherwise it has been asked. */
static bool is_answered(struct prune *prune)
{
	struct engine *engine = prune->client->agentd->engine;
	const struct http_options options = { .on_body = on_data, .userdata = prune };
	const char *special = engine->podman ? strpbrk(prune->path, PATTERN_CHARACTERS) : NULL;
	const char *slash =
		special ? memrchr(prune->path, '/', (size_t)(special - prune->path)) : NULL;
	_cleanup_free_ char *path =
		slash ? xstrndup(prune->path, (size_t)MAX2(slash - prune->path, 1))
		      : xstrdup(prune->path);
	_cleanup_free_ char *escaped = http_escape(path, "/");
	_cleanup_free_ char *url =
		xasprintf("/containers/%s/archive?path=%s", prune->container, escaped);
	const bool whole = special;

	if (streq(prune->query.path, path) && prune->query.whole == whole)
		return true;
	query_clear(&prune->query);
	prune->query.path = steal(path);
	prune->query.whole = whole;
	engine_http(engine, url, &options, on_answered, &prune->query.request);
	return false;
}

/* --- the archive */

/* The member's headers are overwritten in place, so that no data has to move. */
static void remove_member(struct prune *prune)
{
	const struct tar_member *member = &prune->scan.member;
	unsigned char filler[TAR_BLOCK];
	int r = lseek(prune->file, (off_t)member->start, SEEK_SET) < 0 ? -errno : 0;

	tar_filler(filler);
	for (uint64_t at = member->start; r == 0 && at < member->end; at += TAR_BLOCK)
		r = fd_write(prune->file, filler, sizeof(filler));
	if (r < 0)
		prune->error = xasprintf("cannot write the archive: %s", strerror(-r));
}

/* Returns false while it waits for the engine. Nothing in a new directory needs a request. */
static bool settle_directory(struct prune *prune)
{
	if (streq(prune->path, prune->destination) || streq(prune->path, "/")) {
		remove_member(prune);
		return true;
	}
	if (prune->missing && str_starts(prune->path, prune->missing))
		return true;
	if (!is_answered(prune))
		return false;
	if (map_get(&prune->query.found, prune->path)) {
		remove_member(prune);
	} else {
		free(prune->missing);
		prune->missing = xasprintf("%s/", prune->path);
	}
	return true;
}

/* Returns false at the end of the archive. The engine gets what is no plain tar archive as it is:
 * it accepts a compressed one, and reports an invalid one. */
static bool read_on(struct prune *prune)
{
	char buffer[READ_BYTES];
	const uint64_t position = prune->scan.offset;
	const ssize_t size = pread(prune->file, buffer, sizeof(buffer), (off_t)position);
	int r;

	if (size < 0)
		prune->error = xasprintf("cannot read the archive: %s", strerror(errno));
	if (size <= 0)
		return false;
	r = tar_scan_feed(&prune->scan, position, buffer, (size_t)size);
	if (r > 0 && prune->scan.member.directory)
		prune->path = path_in(prune->destination, prune->scan.member.name);
	return r >= 0;
}

bool prune_poll(struct prune *prune, const char **ret_error)
{
	for (int i = 0; !prune->ended && !prune->error; i++) {
		if (prune->query.request || (prune->path && !settle_directory(prune)))
			return false;
		free(steal(prune->path));
		if (i == READS_PER_POLL) {
			client_wake(prune->client);
			return false;
		}
		prune->ended = !prune->error && !read_on(prune);
	}
	*ret_error = prune->error;
	return true;
}

struct prune *prune_new(struct client *client, const char *container, const char *destination,
			int file)
{
	struct prune *prune = xmalloc(sizeof(*prune));

	*prune = (struct prune){ .client = client,
				 .container = xstrdup(container),
				 .destination = path_in(destination, "."),
				 .file = file };
	return prune;
}

void prune_free(struct prune *prune)
{
	if (!prune)
		return;
	query_clear(&prune->query);
	tar_scan_clear(&prune->scan);
	free(prune->container);
	free(prune->destination);
	free(prune->path);
	free(prune->missing);
	free(prune->error);
	free(prune);
}
