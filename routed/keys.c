/* Keys: reads certd's supply, and writes the certificates for HAProxy's start.
 *
 * One damaged file keeps HAProxy from starting. Each file is therefore named after its contents,
 * is complete before the crt-list names it, and is compared again while HAProxy is down. */
#include "routed/keys.h"

#define NAME_LENGTH 32
#define REFUSED ".refused" /* after the name of a certificate's file: has HAProxy's reason */
#define TOKEN_BYTES 32
#define KEY_MODE 0640 /* HAProxy's user has routed's group */
#define DIRECTORY_MODE 0750
#define FILE_MAX_BYTES (64U << 10U)
#define FILTER_MAX_BYTES 8000 /* within HAProxy's limits for a line and for a command */

void keys_init(struct keys *keys, const char *directory, const char *certificates)
{
	*keys = (struct keys){ .directory = xstrdup(directory),
			       .supply_path = xasprintf("%s/" SUPPLY_FILE, certificates),
			       .list_path = xasprintf("%s/crt-list", directory) };
}

static void forget(struct keys *keys)
{
	map_clear(&keys->offers.items, NULL);
	map_clear(&keys->files, free);
	supply_free(steal(keys->supply));
}

void keys_clear(struct keys *keys)
{
	forget(keys);
	map_clear(&keys->offers.refusals, free);
	free(keys->offers.https_error);
	free(keys->directory);
	free(keys->supply_path);
	free(keys->list_path);
	free(keys->token);
	free(keys->list);
	free(keys->error);
}

/* Writes a file of the directory unless it has these contents. */
static int put_file(const struct keys *keys, const char *path, const char *text)
{
	_cleanup_(secret_text_freep) char *old = NULL;
	int r = 0;

	if (file_read(path, SUPPLY_MAX_BYTES, &old, NULL) == 0 && streq(old, text))
		return 0;
	r = directory_make(keys->directory, DIRECTORY_MODE);
	if (r == 0 && chmod(keys->directory, DIRECTORY_MODE) < 0) /* the umask excludes the group */
		r = -errno;
	return r < 0 ? r : file_write_atomic(path, text, strlen(text), KEY_MODE);
}

static bool is_token(const char *text)
{
	for (; text && *text; text++)
		if (!(*text >= '0' && *text <= '9') && !(*text >= 'a' && *text <= 'z') &&
		    !(*text >= 'A' && *text <= 'Z') && *text != '-' && *text != '_')
			return false;
	return true;
}

const char *keys_pem(const struct supply_item *item)
{
	return item->pem ? item->pem : item->temporary;
}

/* These texts become parts of HAProxy's commands. A blank line would end a command's payload. */
static bool is_usable(const struct supply_item *item)
{
	const char *pem = keys_pem(item);

	for (char **digest = item->digests; digest && *digest; digest++)
		if (!is_token(*digest))
			return false;
	return is_token(item->thumbprint) && is_token(item->salt) && is_token(item->cookie_key) &&
	       !item->pem == !item->serial &&
	       (!pem || (hostname_valid(item->name) && *pem == '-' && !strstr(pem, "\n\n") &&
			 !strchr(pem, '\r')));
}

/* HAProxy prefers a wildcard's ECDSA certificate to a host's own of another type. */
char *keys_filter(const struct keys *keys, const char *host)
{
	struct strbuf filter = STRBUF_INIT;

	for (size_t i = 0; *host == '*' && i < keys->supply->n_items; i++) {
		const struct supply_item *item = &keys->supply->items[i];

		if (item->not_ecdsa && *item->name != '*' && hostname_valid(item->name) &&
		    streq(strchr(item->name, '.'), host + 1) && filter.size < FILTER_MAX_BYTES)
			strbuf_printf(&filter, "!%s ", item->name);
	}
	strbuf_puts(&filter, host);
	return strbuf_steal(&filter);
}

void keys_refused(struct keys *keys, const char *host, const char *why)
{
	const char *file = map_get(&keys->files, host);
	_cleanup_free_ char *path = file ? xasprintf("%s" REFUSED, file) : NULL;
	_cleanup_free_ char *before = why ? map_put(&keys->offers.refusals, host, xstrdup(why))
					  : map_remove(&keys->offers.refusals, host);
	int r = 0;

	if (path && why)
		r = put_file(keys, path, why);
	else if (path && before && unlink(path) < 0 && errno != ENOENT)
		r = -errno;
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot change %s", path);
}

static void read_refusal(struct keys *keys, const char *host, const char *file)
{
	_cleanup_free_ char *path = xasprintf("%s" REFUSED, file);
	char *why = NULL;

	if (file_read(path, FILE_MAX_BYTES, &why, NULL) == 0)
		free(map_put(&keys->offers.refusals, host, why));
}

static int take_item(struct keys *keys, struct supply_item *item)
{
	_cleanup_(secret_text_freep) char *named = NULL;
	_cleanup_free_ char *hash = NULL, *path = NULL;
	const char *pem = keys_pem(item);
	int r = 0;

	if (!is_usable(item))
		return -EBADMSG;
	if (pem) {
		_cleanup_free_ char *filter = keys_filter(keys, item->name);

		named = xasprintf("%s %s", filter, pem);
		hash = hash_hex(named, strlen(named));
		path = xasprintf("%s/%.*s.pem", keys->directory, NAME_LENGTH, hash);
		r = put_file(keys, path, pem);
		if (r < 0)
			return r;
		read_refusal(keys, item->name, path);
		free(map_put(&keys->files, item->name, steal(path)));
	}
	map_put(&keys->offers.items, item->name, item);
	return 0;
}

/* Returns 0, or the first error; an item that fails does not affect the others. */
static int take(struct keys *keys, const char *path, const char *copy)
{
	_cleanup_(secret_text_freep) char *text = NULL;
	_cleanup_json_ json_t *json = NULL;
	void *supply = NULL;
	int r = file_read(path, SUPPLY_MAX_BYTES, &text, NULL);

	if (r < 0)
		return r;
	json = json_loads(text, 0, NULL);
	if (codec_decode_new(&supply_schema, json, CODEC_LENIENT, &supply, NULL) < 0)
		return -EBADMSG;
	forget(keys);
	keys->supply = supply;
	r = put_file(keys, copy, text);
	for (size_t i = 0; i < keys->supply->n_items; i++) {
		const int result = take_item(keys, &keys->supply->items[i]);

		r = r < 0 ? r : result;
	}
	return r;
}

bool keys_are_outdated(const struct keys *keys)
{
	struct stat now = { 0 };

	if (stat(keys->supply_path, &now) < 0)
		now = (struct stat){ 0 };
	return now.st_ino != keys->seen.st_ino || now.st_size != keys->seen.st_size ||
	       now.st_mtim.tv_sec != keys->seen.st_mtim.tv_sec ||
	       now.st_mtim.tv_nsec != keys->seen.st_mtim.tv_nsec;
}

void keys_read(struct keys *keys)
{
	_cleanup_free_ char *copy = xasprintf("%s/" SUPPLY_FILE, keys->directory);
	int r = 0;

	if (stat(keys->supply_path, &keys->seen) < 0)
		keys->seen = (struct stat){ 0 };
	r = take(keys, keys->supply_path, copy);
	/* A restarted routed must not take the certificates away from the running HAProxy. */
	if (r < 0 && !keys->supply)
		take(keys, copy, copy);
	free(steal(keys->list));
	free(steal(keys->error));
	if (r < 0 && r != -ENOENT)
		keys->error = xasprintf("cannot copy the certificates from %s to %s: %s",
					keys->supply_path, keys->directory, strerror(-r));
}

void keys_wanted(const struct keys *keys, const struct table *table, struct map *ret)
{
	for (size_t i = 0; table->https && i < table->n_routes; i++) {
		const struct table_route *route = &table->routes[i];

		if (route->owner && route->host && tls_has_certificate(route->options.tls.mode) &&
		    map_get(&keys->files, route->host))
			map_put(ret, route->host, map_get(&keys->files, route->host));
	}
}

static void remove_unused(const struct keys *keys)
{
	_cleanup_(map_clear_borrowed) struct map used = MAP_INIT;
	_cleanup_(closedirp) DIR *directory = opendir(keys->directory);

	for (struct map_item *i = NULL; (i = map_next(&keys->files, i));)
		map_put(&used, strrchr(i->value, '/') + 1, i);
	for (const struct dirent *file = NULL; directory && (file = readdir(directory));) {
		_cleanup_free_ char *name = xstrdup(file->d_name);
		char *suffix = strstr(name, REFUSED);

		if (suffix)
			*suffix = '\0';
		if (strstr(name, ".pem") && !map_get(&used, name))
			unlinkat(dirfd(directory), file->d_name, 0);
	}
}

/* The token outlasts routed, because HAProxy's old and new process must have the same. */
static int make_token(struct keys *keys)
{
	_cleanup_free_ char *path = xasprintf("%s/token", keys->directory);

	if (file_read(path, FILE_MAX_BYTES, &keys->token, NULL) == 0 &&
	    strlen(keys->token) == 2 * (size_t)TOKEN_BYTES && is_token(keys->token))
		return 0;
	free(keys->token);
	keys->token = hex_random(TOKEN_BYTES);
	return put_file(keys, path, keys->token);
}

int keys_write(struct keys *keys, const struct table *table)
{
	_cleanup_(map_clear_borrowed) struct map wanted = MAP_INIT;
	_cleanup_(strbuf_clear) struct strbuf list = STRBUF_INIT;
	int r = table->passthrough && !keys->token ? make_token(keys) : 0;

	if (r < 0 || (!table->https && !keys->supply))
		return r;
	keys_wanted(keys, table, &wanted);
	strbuf_puts(&list,
		    "# Written by routed: a certificate, and the one host that it serves.\n");
	for (struct map_item *i = NULL; (i = map_next(&wanted, i));) {
		_cleanup_free_ char *filter = keys_filter(keys, i->key);

		if (!map_get(&keys->offers.refusals, i->key))
			strbuf_printf(&list, "%s %s\n", (const char *)i->value, filter);
	}
	if (streq(list.text, keys->list))
		return 0;
	r = put_file(keys, keys->list_path, list.text);
	if (r < 0)
		return r;
	free(keys->list);
	keys->list = strbuf_steal(&list);
	remove_unused(keys);
	return 0;
}
