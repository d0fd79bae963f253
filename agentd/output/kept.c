/* Kept output: saves the last output of a failed deploy's containers in
 * output/<namespace>.<deploy>/<service>.<slot>, and that of replaced instances in the same way
 * below replaced/. The output is not put into the store, which every operator can read; agentd.logs
 * serves it only to operators of the namespace. */
#include "agentd/output/output.h"

#include <endian.h>
#include <sys/stat.h>

#define CUT " … (line truncated)"

/* The header that precedes each chunk of the engine's output. */
struct frame {
	uint8_t stream; /* 1: stdout, 2: stderr */
	uint8_t zero[3];
	uint32_t size; /* big endian */
};

/* --- lines */

void last_lines_limit(struct last_lines *last, size_t count)
{
	for (; last->count > count; last->count--) {
		struct frame frame;

		memcpy(&frame, last->frames.text, sizeof(frame));
		strbuf_consume(&last->frames, sizeof(frame) + be32toh(frame.size));
	}
}

void last_lines_add(const char *stream, const char *line, size_t size, _unused_ bool cut,
		    void *userdata)
{
	struct last_lines *last = userdata;
	size_t taken = size > KEPT_LINE_BYTES ? KEPT_LINE_BYTES - strlen(CUT) : size;
	const char *end = taken < size ? CUT "\n" : "\n";
	const struct frame frame = { .stream = streq(stream, "stderr") ? 2 : 1,
				     .size = htobe32((uint32_t)(taken + strlen(end))) };

	last_lines_limit(last, KEPT_LINES - 1);
	strbuf_add(&last->frames, &frame, sizeof(frame));
	strbuf_add(&last->frames, line, taken);
	strbuf_puts(&last->frames, end);
	last->count++;
}

static void last_lines_feed(struct last_lines *last, const char *data, size_t size)
{
	_cleanup_(lines_clear) struct lines lines = { .fn = last_lines_add, .userdata = last };

	lines_feed(&lines, data, size);
	lines_flush(&lines);
}

void last_lines_clear(struct last_lines *last)
{
	strbuf_clear(&last->frames);
	last->count = 0;
}

/* --- files */

static char *deploy_path(const char *state, const char *ns, const char *deploy)
{
	return xasprintf("%s/output/%s.%s", state, ns, deploy);
}

static char *instance_path(const char *state, const struct instance *of)
{
	_cleanup_free_ char *directory = deploy_path(state, of->ns, of->deploy);

	return xasprintf("%s/%s.%lld", directory, of->service, (long long)of->slot);
}

/* The paths of the directory's entries; owned by the caller. */
static char **paths_in(const char *directory)
{
	_cleanup_(closedirp) DIR *stream = opendir(directory);
	const struct dirent *entry;
	char **paths = NULL;

	if (!stream) {
		if (errno != ENOENT)
			log_errno(LOG_WARNING, -errno, "cannot read %s", directory);
		return NULL;
	}
	while ((entry = readdir(stream)))
		if (entry->d_name[0] != '.')
			strv_push(&paths, xasprintf("%s/%s", directory, entry->d_name));
	return paths;
}

struct kept_deploy {
	const char *path;
	uint64_t bytes;
	uint64_t written_usec; /* CLOCK_REALTIME */
};

static struct kept_deploy measure(const char *directory)
{
	_cleanup_(strv_freep) char **paths = paths_in(directory);
	struct kept_deploy deploy = { .path = directory };
	struct stat st;

	if (stat(directory, &st) == 0)
		deploy.written_usec =
			(uint64_t)st.st_mtim.tv_sec * 1000000 + (uint64_t)st.st_mtim.tv_nsec / 1000;
	for (char **path = paths; path && *path; path++)
		if (stat(*path, &st) == 0)
			deploy.bytes += (uint64_t)st.st_size;
	return deploy;
}

static int newest_first(const void *a, const void *b)
{
	const struct kept_deploy *x = a, *y = b;

	return (x->written_usec < y->written_usec) - (x->written_usec > y->written_usec);
}

/* The directory `current` is never removed, even if the clock was set back. */
static void prune(const char *state, const char *ns, const char *current, size_t per_namespace)
{
	_cleanup_free_ char *root = xasprintf("%s/output", state);
	_cleanup_free_ char *prefix = deploy_path(state, ns, "");
	_cleanup_(strv_freep) char **paths = paths_in(root);
	_cleanup_free_ struct kept_deploy *others = NULL;
	size_t n_others = 0, of_machine = 1, of_namespace = 1;
	uint64_t bytes = measure(current).bytes;

	for (char **path = paths; path && *path; path++)
		if (!streq(*path, current))
			*array_add(others, n_others) = measure(*path);
	if (!others)
		return;
	qsort(others, n_others, sizeof(*others), newest_first);
	for (size_t i = 0; i < n_others; i++) {
		bool same = str_starts(others[i].path, prefix);

		if ((same && of_namespace == per_namespace) || of_machine == KEPT_PER_MACHINE ||
		    bytes + others[i].bytes > KEPT_BYTES) {
			directory_remove(others[i].path);
			continue;
		}
		of_namespace += same;
		of_machine++;
		bytes += others[i].bytes;
	}
}

static void save(const char *state, const struct instance *of, const struct last_lines *last,
		 size_t per_namespace)
{
	_cleanup_free_ char *directory = NULL, *path = NULL;
	int r;

	/* Validate the deploy id, which may come from a container label. */
	if (!last->count || !name_valid(of->deploy))
		return;
	directory = deploy_path(state, of->ns, of->deploy);
	path = instance_path(state, of);
	r = directory_make(directory, 0700);
	if (r >= 0)
		r = file_write_atomic(path, last->frames.text, last->frames.size, 0600);
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot save the output of %s in %s", of->id, path);
	prune(state, of->ns, directory, per_namespace);
}

void kept_save(const char *state, const struct instance *of, const struct last_lines *last)
{
	save(state, of, last, KEPT_PER_NAMESPACE);
}

void kept_ask(struct engine *engine, const char *container, engine_fn fn, void *userdata,
	      struct engine_request **ret)
{
	_cleanup_free_ char *path =
		xasprintf("/containers/%s/logs?stdout=1&stderr=1&tail=%d", container, KEPT_LINES);

	engine_ask(engine, "GET", path, NULL, KEPT_READ_USEC, fn, userdata, ret);
}

static void take(const char *state, const struct instance *of, const struct engine_answer *answer,
		 size_t per_namespace)
{
	_cleanup_(last_lines_clear) struct last_lines last = { .count = 0 };

	if (engine_ok(answer)) {
		last_lines_feed(&last, answer->body, answer->size);
		save(state, of, &last, per_namespace);
	} else if (answer->status != 404 && answer->status != 409) { /* 404, 409: already removed */
		log_warning("cannot save the output of %s: %s", of->id, answer->message);
	}
}

void kept_take(const char *state, const struct instance *of, const struct engine_answer *answer)
{
	take(state, of, answer, KEPT_PER_NAMESPACE);
}

char *kept_replaced(const char *state)
{
	return xasprintf("%s/replaced", state);
}

void kept_take_replaced(const char *state, const struct instance *of,
			const struct engine_answer *answer)
{
	_cleanup_free_ char *directory = kept_replaced(state);

	take(directory, of, answer, KEPT_REPLACED_PER_NAMESPACE);
}

bool kept_exists(const char *state, const struct instance *of)
{
	_cleanup_free_ char *path = instance_path(state, of);

	return access(path, F_OK) == 0;
}

int kept_load(const char *state, const struct instance *of, struct last_lines *last)
{
	const size_t max = KEPT_LINES * (sizeof(struct frame) + KEPT_LINE_BYTES + 1);
	_cleanup_free_ char *path = instance_path(state, of), *data = NULL;
	size_t size = 0;
	int r = file_read(path, max, &data, &size);

	if (r >= 0)
		last_lines_feed(last, data, size);
	return r;
}

void kept_each(const char *state, const char *ns, const char *deploy,
	       void (*fn)(const char *service, int64_t slot, void *userdata), void *userdata)
{
	_cleanup_free_ char *directory = deploy_path(state, ns, deploy);
	_cleanup_(strv_freep) char **paths = paths_in(directory);

	for (char **path = paths; path && *path; path++) {
		_cleanup_(strv_freep) char **parts = strv_split(strrchr(*path, '/') + 1, ".");
		int64_t slot;

		if (strv_count(parts) == 2 && name_valid(parts[0]) &&
		    int_parse(parts[1], INSTANCE_RUN_SLOT, INT64_MAX, &slot) == 0)
			fn(parts[0], slot, userdata);
	}
}
