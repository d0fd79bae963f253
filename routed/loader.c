/* Loader: adds certificates to the running HAProxy and removes them, without a reload.
 *
 * A round reads what HAProxy has, and sends the difference. A host's new certificate is added
 * before its old one is removed. The commands contain private keys, and so are never logged. */
#include "routed/keys.h"

#define BATCH 32 /* certificates in one round, so that other commands can pass */
#define RECHECK_USEC (30 * 1000000ULL) /* also the delay before a refused one is sent again */

/* The commands for one certificate. An open transaction would block all others. */
enum step { STEP_NEW, STEP_SET, STEP_COMMIT, STEP_ABORT, STEP_ADD, STEPS };

struct loader {
	sd_event *loop;
	const char *socket;
	struct keys *keys;
	struct map wanted;  /* host → file */
	struct map listed;  /* file → host, as HAProxy has last reported it */
	struct map doubled; /* the hosts with several files in `listed`; HAProxy may serve any */
	struct map tried;   /* the files that were sent since `checked_usec` */
	char **adding;	    /* the hosts whose commands begin the session's second half */
	size_t first;	    /* index of those commands */
	int64_t pid;
	bool due; /* `wanted` or the process has changed since the last round began */
	uint64_t checked_usec;
	struct session *session;
};

static void begin(struct loader *loader);

struct loader *loader_new(sd_event *loop, const char *socket, struct keys *keys)
{
	return xmemdup(&(struct loader){ .loop = loop, .socket = socket, .keys = keys },
		       sizeof(struct loader));
}

void loader_free(struct loader *loader)
{
	if (!loader)
		return;
	session_free(loader->session);
	map_clear(&loader->wanted, free);
	map_clear(&loader->listed, free);
	map_clear(&loader->tried, NULL);
	map_clear(&loader->doubled, NULL);
	strv_free(loader->adding);
	free(loader);
}

bool loader_has(const struct loader *loader, const char *host)
{
	const char *file = map_get(&loader->keys->files, host);

	return file && map_get(&loader->listed, file) && !map_get(&loader->doubled, host);
}

static void on_changed(int error, char *const *replies, void *userdata)
{
	struct loader *loader = userdata;

	loader->session = NULL;
	for (size_t i = 0; !error && loader->adding && loader->adding[i]; i++) {
		char *const *own = replies + loader->first + i * STEPS;
		const char *reply = !strstr(own[STEP_SET], "Transaction")  ? own[STEP_SET]
				    : !strstr(own[STEP_COMMIT], "Success") ? own[STEP_COMMIT]
									   : own[STEP_ADD];
		_cleanup_(strv_freep) char **words = strv_split(reply, " +\r\n");
		_cleanup_free_ char *why = NULL;

		if (strstr(own[STEP_ADD], "Success") || strstr(own[STEP_ADD], "already exists"))
			continue;
		why = strv_join(words, " ");
		log_warning("cannot load the certificate of %s: %.300s; retrying in 30 s",
			    loader->adding[i], why);
		keys_refused(loader->keys, loader->adding[i], why);
	}
	if (error)
		map_clear(&loader->tried, NULL);
	loader->due = true;
	if (!error)
		begin(loader);
}

static void add_certificate(struct loader *loader, const char *host, const char *file,
			    char ***commands)
{
	const struct supply_item *item = map_get(&loader->keys->offers.items, host);
	_cleanup_free_ char *filter = item ? keys_filter(loader->keys, host) : NULL;

	if (!item || !streq(map_get(&loader->keys->files, host), file))
		return;
	map_put(&loader->tried, file, loader);
	strv_push(&loader->adding, xstrdup(host));
	strv_push(commands, xasprintf("new ssl cert %s", file));
	strv_push(commands, xasprintf("set ssl cert %s <<\n%s", file, keys_pem(item)));
	strv_push(commands, xasprintf("commit ssl cert %s", file));
	strv_push(commands, xasprintf("abort ssl cert %s", file));
	strv_push(commands, xasprintf("add ssl crt-list %s <<\n%s %s\n", loader->keys->list_path,
				      file, filter));
}

/* Each line of `show ssl cert` is a file; an open transaction has a `*` before its file. */
static void remove_unwanted(struct loader *loader, char *const *stored, char ***commands)
{
	for (; stored && *stored; stored++) {
		const char *host = map_get(&loader->listed, *stored);
		const char *wanted = host ? map_get(&loader->wanted, host) : NULL;

		if (**stored == '*')
			strv_push(commands, xasprintf("abort ssl cert %s", *stored + 1));
		if (**stored != '/' || map_get(&loader->tried, *stored) ||
		    (wanted && (streq(wanted, *stored) || !map_get(&loader->listed, wanted))))
			continue;
		map_put(&loader->tried, *stored, loader);
		if (host)
			strv_push(commands, xasprintf("del ssl crt-list %s %s",
						      loader->keys->list_path, *stored));
		strv_push(commands, xasprintf("del ssl cert %s", *stored));
	}
}

/* Each line of the crt-list is `FILE [!EXCLUDED…] HOST`. */
static void take_listed(struct loader *loader, const char *reply)
{
	_cleanup_(strv_freep) char **lines = strv_split(reply, "\r\n");

	map_clear(&loader->listed, free);
	for (char **line = lines; line && *line; line++) {
		_cleanup_(strv_freep) char **words = strv_split(*line, " ");

		if (**line == '/' && words[1])
			free(map_put(&loader->listed, words[0],
				     xstrdup(words[strv_count(words) - 1])));
	}
}

static void find_doubled(struct loader *loader)
{
	_cleanup_(map_clear_borrowed) struct map seen = MAP_INIT;

	map_clear(&loader->doubled, NULL);
	for (struct map_item *i = NULL; (i = map_next(&loader->listed, i));)
		if (map_put(&seen, i->value, loader))
			map_put(&loader->doubled, i->value, loader);
}

static void on_read(int error, char *const *replies, void *userdata)
{
	struct loader *loader = userdata;
	_cleanup_(strv_freep) char **stored = error ? NULL : strv_split(replies[0], "\r\n");
	_cleanup_(strv_freep) char **commands = NULL;

	loader->session = NULL;
	loader->due |= error != 0;
	if (error)
		return;
	take_listed(loader, replies[1]);
	find_doubled(loader);
	remove_unwanted(loader, stored, &commands);
	strv_free(steal(loader->adding));
	loader->first = strv_count(commands);
	for (struct map_item *i = NULL; (i = map_next(&loader->wanted, i));)
		if (map_get(&loader->listed, i->value))
			keys_refused(loader->keys, i->key, NULL);
		else if (!map_get(&loader->tried, i->value) && strv_count(loader->adding) < BATCH)
			add_certificate(loader, i->key, i->value, &commands);
	if (commands)
		haproxy_session(loader->loop, loader->socket, commands, on_changed, loader,
				&loader->session);
}

static void begin(struct loader *loader)
{
	_cleanup_free_ char *list = xasprintf("show ssl crt-list %s", loader->keys->list_path);

	loader->due = false;
	haproxy_session(loader->loop, loader->socket,
			(char *const[]){ (char *)"show ssl cert", list, NULL }, on_read, loader,
			&loader->session);
}

void loader_sync(struct loader *loader, const struct table *table, int64_t pid)
{
	_cleanup_(map_clear_borrowed) struct map wanted = MAP_INIT;
	bool same = pid == loader->pid && boot_now_usec() < loader->checked_usec + RECHECK_USEC;

	keys_wanted(loader->keys, table, &wanted);
	same = same && wanted.count == loader->wanted.count;
	for (struct map_item *i = NULL; same && (i = map_next(&wanted, i));)
		same = streq(i->value, map_get(&loader->wanted, i->key));
	if (!same) {
		map_clear(&loader->wanted, free);
		map_clear(&loader->tried, NULL);
		for (struct map_item *i = NULL; (i = map_next(&wanted, i));)
			map_put(&loader->wanted, i->key, xstrdup(i->value));
		loader->pid = pid;
		loader->checked_usec = boot_now_usec();
		loader->due = true;
	}
	if (loader->due && !loader->session && table->https)
		begin(loader);
}
