/* Keeps the reader's state and messages, and the operations on paths, names and trees that its
 * stages share. */
#include "ployzctl/client/compose/compose.h"

#include <ctype.h>
#include <linux/openat2.h>
#include <sys/syscall.h>

#include "lib/crypto/secret.h"
#include "lib/model/manifest/compose-name.h"
#include "ployzctl/client/compose/remark.h"

#define REMARKS_MAX 10000
#define MESSAGE_MAX 1000 /* bytes */
#define READ_MAX ((size_t)16 << 20)
#define READ_MIN 1024 /* what opening a file counts for */
#define ENUMERATED_MAX 8

static struct compose_usage usage_new(const struct node *origin)
{
	return (struct compose_usage){
		node_new(origin, NODE_MAP), node_new(origin, NODE_MAP), node_new(origin, NODE_MAP),
		node_new(origin, NODE_MAP), node_new(origin, NODE_MAP), node_new(origin, NODE_MAP),
		node_new(origin, NODE_MAP), node_new(origin, NODE_MAP),
	};
}

void compose_init(struct compose *c, const struct compose_options *options)
{
	*c = (struct compose){ .options = options, .document = document_new() };
	c->origin = node_new(&(struct node){ .document = c->document }, NODE_MAP);
	c->selectors = node_new(c->origin, NODE_LIST);
	c->usage = usage_new(c->origin);
	c->cwd = c->directory = document_keep(c->document, get_current_dir_name() ?: xstrdup("/"));
	if (options->confine)
		c->cwd = c->directory = compose_path(c, c->cwd, options->confine);
}

static void remark_free(void *value)
{
	struct remark *remark = value;

	free(remark->places);
	free(remark);
}

static void clear_messages(struct compose *c)
{
	map_clear(&c->errors, NULL);
	map_clear(&c->remarks, NULL);
	map_clear(&c->places, NULL);
	map_clear(&c->firsts, remark_free);
}

void compose_forget(struct compose *c)
{
	clear_messages(c);
	c->usage = usage_new(c->origin);
	c->has_env_file = false;
}

static void bytes_free(void *bytes)
{
	strbuf_clear(bytes);
	free(bytes);
}

void compose_clear(struct compose *c)
{
	for (size_t i = 0; i < c->n_secrets; i++)
		secret_value_free(c->secrets[i].value, c->secrets[i].size);
	free(c->secrets);
	free(c->copied);
	for (size_t i = 0; i < c->n_all_uses; i++) {
		free(c->all_uses[i]->items);
		free(c->all_uses[i]);
	}
	free((void *)c->all_uses);
	json_decref(c->uses);
	clear_messages(c);
	map_clear(&c->env_bytes, bytes_free);
	variable_list_clear(&c->given);
	map_clear(&c->given_index, free);
	strv_free(c->env_files);
	codec_clear(&selection_schema, &c->selection);
	map_clear(&c->sources, NULL);
	map_clear(&c->confidential, NULL);
	document_free(c->document);
}

/* --- messages */

static char *_printf_(2, 0) text_of(const char *kind, const char *format, va_list args)
{
	_cleanup_free_ char *whole = xvasprintf(format, args), *text = str_cut(whole, MESSAGE_MAX);

	return xasprintf("%s%s", kind, text);
}

static char *line_of(const struct node *at, const char *text)
{
	return at->file ? xasprintf("%s:%d:%d: %s", at->file, at->line, at->column, text)
			: xstrdup(text);
}

static void _printf_(3, 0)
	add_error(struct compose *c, const struct node *at, const char *format, va_list args)
{
	_cleanup_free_ char *text = text_of("", format, args), *line = line_of(at, text);

	map_put(&c->errors, line, c);
}

static void _printf_(4, 0) add_remark(struct compose *c, const struct node *at,
				      enum remark_level level, const char *format, va_list args)
{
	_cleanup_free_ char *text =
		text_of(remark_warns(level) ? "warning: " : "note: ", format, args);
	_cleanup_free_ char *line = line_of(at, text);
	struct remark *remark = map_get(&c->firsts, text);

	if (map_put(&c->places, line, c))
		return;
	if (remark) {
		map_remove(&c->remarks, remark->key);
		remark->key = compose_print(c, "%s (and in %zu other place%s)", remark->first,
					    remark->n_places, remark->n_places == 1 ? "" : "s");
	} else {
		remark = xmalloc(sizeof(*remark));
		*remark = (struct remark){ .level = level,
					   .position_bytes = strlen(line) - strlen(text) };
		remark->key = remark->first = document_keep(c->document, steal(line));
		map_put(&c->firsts, text, remark);
	}
	*array_add(remark->places, remark->n_places) =
		(struct remark_place){ compose_print(c, "%s", at->file ?: ""), at->line };
	map_put(&c->remarks, remark->key, remark);
}

void remark_add(struct compose *c, const struct node *at, enum remark_level level,
		const char *format, ...)
{
	va_list args;

	va_start(args, format);
	if (!compose_is_full(c, at))
		add_remark(c, at, level, format, args);
	va_end(args);
}

void compose_error(struct compose *c, const struct node *at, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	if (c->errors.count < COMPOSE_ERRORS_MAX && !compose_is_full(c, at))
		add_error(c, at, format, args);
	va_end(args);
}

void compose_note(struct compose *c, const struct node *at, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	if (!compose_is_full(c, at))
		add_remark(c, at, REMARK_MINOR_NOTE, format, args);
	va_end(args);
}

void compose_warn(struct compose *c, const struct node *at, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	if (!compose_is_full(c, at))
		add_remark(c, at, REMARK_WARNING, format, args);
	va_end(args);
}

static int by_position(const void *a, const void *b)
{
	return strverscmp(*(char *const *)a, *(char *const *)b);
}

char **compose_lines(const struct map *messages)
{
	char **lines = xcalloc(messages->count + 1, sizeof(*lines));
	size_t count = 0;

	for (const struct map_item *item = NULL; (item = map_next(messages, item));)
		lines[count++] = xstrdup(item->key);
	qsort(lines, count, sizeof(*lines), by_position);
	return lines;
}

char **remark_warnings(const struct compose *c)
{
	_cleanup_(strv_freep) char **lines = compose_lines(&c->remarks);
	char **warnings = NULL;

	for (char **line = lines; *line; line++)
		if (remark_warns(((const struct remark *)map_get(&c->remarks, *line))->level))
			strv_push(&warnings, xstrdup(*line));
	return warnings;
}

const struct service *compose_committed(const struct compose *c, const struct node *service)
{
	const struct manifest *manifest = c->get_committed ? c->get_committed(c->userdata) : NULL;

	return manifest ? manifest_service(manifest, service->key) : NULL;
}

bool compose_is_full(struct compose *c, const struct node *at)
{
	_cleanup_free_ char *line = NULL;

	if (!document_is_full(c->document) && c->read_bytes <= READ_MAX &&
	    c->places.count < REMARKS_MAX)
		return false;
	if (c->errors.count)
		return true;
	line = xasprintf("%s:%d:%d: the project is too large with its aliases, variables and files "
			 "expanded; split it into several projects",
			 at->file ?: c->directory, at->line, at->column);
	map_put(&c->errors, line, c);
	return true;
}

static bool is_below(const char *path, const char *top)
{
	return streq(top, "/") || (str_starts(path, top) && strchr("/", path[strlen(top)]));
}

/* Opens a relative path without following a link. */
static int open_stepwise(int directory, const char *path, int flags)
{
	const char *slash = strchr(path, '/');
	_cleanup_free_ char *name = xstrndup(path, strcspn(path, "/"));
	_cleanup_close_ int next = -1;
	int fd = -1;

	if (streq(name, ".."))
		return -EXDEV;
	fd = openat(directory, name, O_NOFOLLOW | (slash ? O_PATH | O_CLOEXEC : flags));
	if (fd < 0)
		return -errno;
	if (!slash)
		return fd;
	next = fd;
	return open_stepwise(next, slash + 1, flags);
}

/* A path that does not exist is judged by its directory, so the answer shows nothing about the
 * files outside. A link that leads nowhere gives NULL for the same reason. */
static char *resolve_links(const char *path, bool follow_last)
{
	_cleanup_free_ char *known = xstrdup(path), *end = NULL;
	char *slash = strrchr(known, '/');
	struct stat st;

	if (slash && !follow_last)
		*slash = '\0';
	while (lstat(known, &st) < 0 && (slash = strrchr(known, '/')))
		*slash = '\0';
	end = realpath(known, NULL);
	return end ? xasprintf("%s%s", end, path + strlen(known)) : NULL;
}

/* Returns a descriptor or a negative errno. The links are resolved first, because RESOLVE_BENEATH
 * also refuses those that are absolute, or that leave the directory and return. */
static int open_confined(const struct compose *c, const char *path, int flags)
{
	const struct open_how how = { .flags = (unsigned)flags | O_CLOEXEC,
				      .resolve = RESOLVE_BENEATH | RESOLVE_NO_MAGICLINKS };
	_cleanup_free_ char *top = realpath(c->cwd, NULL);
	_cleanup_free_ char *end = resolve_links(path, !(flags & O_NOFOLLOW));
	_cleanup_close_ int directory = open(c->cwd, O_PATH | O_DIRECTORY | O_CLOEXEC);
	const char *below = NULL;
	int fd = -1;

	if (directory < 0 || !top || !end || !is_below(end, top))
		return -EXDEV;
	below = end + strlen(top);
	below += strspn(below, "/");
	if (!*below)
		below = ".";
	fd = (int)syscall(SYS_openat2, directory, below, &how, sizeof(how));
	/* Linux before 5.6 lacks the call, and RestrictSUIDSGID= in a unit disables it. */
	if (fd < 0 && (errno == ENOSYS || errno == EPERM))
		return open_stepwise(directory, below, (int)how.flags);
	return fd < 0 ? -errno : fd;
}

int compose_stat(const struct compose *c, const char *path, int flags, struct stat *ret)
{
	_cleanup_close_ int fd = -1;

	if (!c->options->confine)
		return (flags & O_NOFOLLOW ? lstat : stat)(path, ret) < 0 ? -errno : 0;
	fd = open_confined(c, path, O_PATH | flags);
	if (fd < 0)
		return fd;
	return fstat(fd, ret) < 0 ? -errno : 0;
}

int compose_file_read(const struct compose *c, const char *path, size_t max, char **ret_text,
		      size_t *ret_size)
{
	_cleanup_close_ int fd = -1;

	if (!c->options->confine)
		return file_read(path, max, ret_text, ret_size);
	fd = open_confined(c, path, O_RDONLY);
	return fd < 0 ? fd : fd_read(fd, max, ret_text, ret_size);
}

bool compose_is_file(const struct compose *c, const char *path)
{
	struct stat st;
	const int r = compose_stat(c, path, 0, &st);

	return r == -EXDEV || (r == 0 && !S_ISDIR(st.st_mode));
}

bool compose_may_read(const struct compose *c, const char *path)
{
	struct stat st;

	return !c->options->confine || compose_stat(c, path, 0, &st) != -EXDEV;
}

char *compose_read(struct compose *c, const struct node *at, const char *path, size_t *ret_size)
{
	const char *name = NULL;
	char *bytes = NULL;
	int r = 0;

	if (compose_is_full(c, at))
		return NULL;
	r = compose_file_read(c, path, COMPOSE_FILE_MAX, &bytes, ret_size);
	c->read_bytes += READ_MIN + (r == 0 ? *ret_size : r == -EFBIG ? COMPOSE_FILE_MAX : 0);
	if (r == 0)
		return bytes;
	name = compose_relative(c, c->cwd, path);
	if (r == -EXDEV)
		compose_error(c, at, "cannot read %s: it " COMPOSE_CONFINED "; move it there",
			      name);
	else if (r == -EFBIG)
		compose_error(c, at,
			      "cannot read %s: it is larger than the limit of 1 MiB; split it",
			      name);
	else
		compose_error(c, at, "cannot read %s: %s; check the path", name, strerror(-r));
	return NULL;
}

void compose_warn_outside(struct compose *c, const struct node *at, const char *path)
{
	_cleanup_free_ char *top = realpath(c->directory, NULL), *end = realpath(path, NULL);

	if (!top || !end || is_below(end, top) || !compose_may_read(c, end))
		return;
	compose_warn(
		c, at,
		"%s is outside the project, and is copied into the manifest, which the operators "
		"of the namespace can read; if it is confidential, use `secrets`",
		end);
}

/* --- texts */

char *compose_print(const struct compose *c, const char *format, ...)
{
	char *text = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	return document_keep(c->document, text);
}

struct node *compose_split(const struct node *at, const char *text, char separator)
{
	struct node *list = node_new(at, NODE_LIST);

	while (text && !(list->count && document_is_full(at->document))) {
		const char *begin = text + strspn(text, " ");
		const char *end =
			strchrnul(*begin == '[' ? strchrnul(begin, ']') : begin, separator);

		text = *end ? end + 1 : NULL;
		while (end > begin && end[-1] == ' ')
			end--;
		node_add(list,
			 node_string(at, document_keep(at->document,
						       xstrndup(begin, (size_t)(end - begin)))));
	}
	return list;
}

const char *compose_enumerate(const struct compose *c, const struct node *map)
{
	const size_t shown = MIN2(map->count, (size_t)ENUMERATED_MAX);
	const char *text = "";

	for (size_t i = 0; i < shown; i++) {
		const char *separator = i + 1 == map->count ? " and " : ", ";

		text = compose_print(c, "%s%s%.100s", text, i ? separator : "", map->items[i]->key);
	}
	return shown < map->count ? compose_print(c, "%s and %zu more", text, map->count - shown)
				  : text;
}

const char *compose_path(const struct compose *c, const char *directory, const char *path)
{
	const bool at_home = streq(path, "~") || str_starts(path, "~/");
	const char *home = c->options->confine ? COMPOSE_NO_HOME : getenv("HOME") ?: "/root";
	char *whole = compose_print(c, "/%s/%s",
				    *path == '/' ? ""
				    : at_home	 ? home
						 : directory,
				    path + at_home);
	char *end = whole;

	for (const char *p = whole; *(p += strspn(p, "/"));) {
		const size_t length = strcspn(p, "/");

		if (length == 2 && str_starts(p, "..")) {
			end = memrchr(whole, '/', (size_t)(end - whole)) ?: whole;
		} else if (length != 1 || *p != '.') {
			*end++ = '/';
			end = (char *)memmove(end, p, length) + length;
		}
		p += length;
	}
	end[end == whole] = '\0';
	return whole;
}

const char *compose_relative(const struct compose *c, const char *directory, const char *path)
{
	_cleanup_(strbuf_clear) struct strbuf up = STRBUF_INIT;
	size_t length = strlen(directory);

	strbuf_puts(&up, "");
	while (length > 1 &&
	       (strncmp(path, directory, length) != 0 || !strchr("/", path[length]))) {
		length = (size_t)((char *)memrchr(directory, '/', length) - directory);
		strbuf_puts(&up, "../");
	}
	path += length + (path[length] == '/');
	return compose_print(c, "%s%s", up.text, *path ? path : ".");
}

const char *compose_name(const struct compose *c, const char *text)
{
	return name_valid(text) ? text : document_keep(c->document, name_from_compose(text));
}

/* --- trees */

struct node *compose_at(const struct node *node, const char *path)
{
	const char *slash = strchr(path, '/');
	_cleanup_free_ char *key = slash && node ? xstrndup(path, (size_t)(slash - path)) : NULL;
	struct node *member = node_get(node, key ?: path);

	return node_is_null(member) ? NULL : slash ? compose_at(member, slash + 1) : member;
}

const char *compose_text(const struct node *node, const char *path)
{
	return node_text(compose_at(node, path));
}

bool compose_is(const struct node *node, const char *path)
{
	return node_boolean(compose_at(node, path)) > 0;
}

static void place(struct node *map, const char *path, struct node *value)
{
	for (const char *slash = NULL; (slash = strchr(path, '/')); path = slash + 1)
		map = node_make(
			map, document_keep(map->document, xstrndup(path, (size_t)(slash - path))),
			NODE_MAP);
	node_set(map, path, value);
}

void compose_copy(struct node *map, const char *path, const struct node *value)
{
	if (value)
		place(map, path, node_copy(value));
}

void compose_put(struct node *map, const char *path, const struct node *at, const char *text)
{
	if (text)
		place(map, path, node_string(at, text));
}

bool compose_has(const struct node *list, const char *text)
{
	NODE_EACH (item, list)
		if (streq(item->text, text))
			return true;
	return false;
}

void compose_list(struct node *map, const char *key, const struct node *at, const char *text)
{
	if (!compose_has(node_get(map, key), text))
		node_add(node_make(map, key, NODE_LIST), node_string(at, text));
}
