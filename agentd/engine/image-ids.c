/* Image ids: the cluster names an image by its id on the machine that resolved the name. Another
 * image store or architecture gives that image another id, which this table keeps across restarts.
 * A request can claim that any image has any id, so such a claim holds only for its namespace. */
#include "agentd/engine/engine.h"

#include <ctype.h>

#define ENTRIES_MAX 4096 /* the oldest entry is dropped beyond this number */
#define GROUP_MAX 1024	 /* the same for the entries of one namespace, and for those of names */
#define ENTRY_MAX_BYTES 1024
#define FILE_MAX_BYTES ((size_t)ENTRIES_MAX * ENTRY_MAX_BYTES)

int image_ids_load(struct image_ids *ids, const char *state)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_free_ char *text = NULL;
	int r;

	ids->path = xasprintf("%s/image-ids", state);
	r = file_read(ids->path, FILE_MAX_BYTES, &text, NULL);
	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot read %s", ids->path);
	words = strv_split(text, " \n");
	for (char **word = words; word && word[0] && word[1]; word += 2)
		free(map_put(&ids->local, word[0], xstrdup(word[1])));
	return 0;
}

void image_ids_clear(struct image_ids *ids)
{
	map_clear(&ids->local, free);
	free(steal(ids->path));
}

static char *key_of(const char *ns, const char *id)
{
	return ns ? xasprintf("%s/%s", ns, id) : xstrdup(id);
}

const char *image_ids_local(const struct image_ids *ids, const char *ns, const char *id)
{
	_cleanup_free_ char *key = NULL;
	const char *local = NULL;

	/* The name `NS/sha256:…` must not find the entry of that namespace. */
	if (!ids || !id || (!image_is_id(id) && isalnum((unsigned char)*id)))
		return id;
	key = key_of(ns, id);
	local = map_get(&ids->local, key);
	if (!local)
		local = map_get(&ids->local, id);
	return local ? local : id;
}

char **image_ids_aliases(const struct image_ids *ids, const char *local)
{
	char **aliases = NULL;

	for (struct map_item *i = NULL; (i = map_next(&ids->local, i));) {
		const char *slash = isalnum((unsigned char)*i->key) ? strchr(i->key, '/') : NULL;
		const char *id = slash ? slash + 1 : i->key;

		if (streq(i->value, local) && image_is_id(id) && !streq(id, local))
			strv_push_unique(&aliases, xstrdup(id));
	}
	return aliases;
}

static int save(const struct image_ids *ids)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, "");
	for (struct map_item *i = NULL; (i = map_next(&ids->local, i));)
		strbuf_printf(&text, "%s %s\n", i->key, (const char *)i->value);
	return file_write_atomic(ids->path, text.text, text.size, 0600);
}

/* A namespace that fills the table must not displace the entries of the others. */
static void trim(struct image_ids *ids, const char *ns)
{
	_cleanup_free_ char *group = ns ? key_of(ns, "") : xstrdup("!");
	const char *oldest = NULL;
	size_t count = 0;

	for (struct map_item *i = NULL; (i = map_next(&ids->local, i));)
		if (str_starts(i->key, group) && !count++)
			oldest = i->key;
	if (count > GROUP_MAX)
		free(map_remove(&ids->local, oldest));
	if (ids->local.count > ENTRIES_MAX)
		free(map_remove(&ids->local, map_next(&ids->local, NULL)->key));
}

int image_ids_set(struct image_ids *ids, const char *ns, const char *id, const char *local)
{
	_cleanup_free_ char *key = key_of(ns, id);
	int r;

	if (streq(image_ids_local(ids, ns, id), local))
		return 0;
	if (strpbrk(id, " \n") || strpbrk(local, " \n") ||
	    strlen(key) + strlen(local) + strlen(" \n") > ENTRY_MAX_BYTES)
		return -EINVAL;
	free(map_remove(&ids->local, key));
	if (!streq(image_ids_local(ids, ns, id), local))
		map_put(&ids->local, key, xstrdup(local));
	trim(ids, ns);
	r = save(ids);
	if (r < 0)
		free(map_remove(&ids->local, key));
	return r;
}
