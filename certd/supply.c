/* Writes the supply, from which routed takes certificates and passwords, and keeps a sealed copy of
 * each item on the disk, so that a machine can boot without the store. */
#include <linux/magic.h>
#include <sys/vfs.h>

#include "certd/certd.h"

#define SUFFIX ".sealed"
#define SEALED_MAX_BYTES (256U << 10U)
#define SAVES_AT_ONCE 16 /* each waits for the disk */
#define ABOUT (&(struct secret_about){ TLS_NAMESPACE, "supply", 1 })

static void item_free(void *value)
{
	struct supply_item *item = value;

	if (item) {
		secret_text_free(steal(item->pem));
		secret_text_free(steal(item->temporary));
		secret_text_free(steal(item->cookie_key));
	}
	supply_item_free(item);
}

void supply_clear(struct supplier *supplier)
{
	map_clear(&supplier->items, item_free);
	map_clear(&supplier->unsaved, NULL);
	failure_clear(&supplier->error);
}

void supply_touch(struct supplier *supplier, const char *name)
{
	map_put(&supplier->unsaved, name, supplier);
	supplier->unpublished = true;
}

void supply_put(struct supplier *supplier, struct supply_item *item)
{
	supply_touch(supplier, item->name);
	item_free(map_put(&supplier->items, item->name, item));
}

void supply_remove(struct supplier *supplier, const char *name)
{
	supply_touch(supplier, name);
	item_free(map_remove(&supplier->items, name));
}

/* --- sealed files */

static char *path_of(const struct supplier *supplier, const char *name)
{
	_cleanup_free_ char *hash = hash_hex(name, strlen(name));

	return xasprintf("%s/%s" SUFFIX, supplier->config->daemon.state, hash);
}

static void load_file(struct supplier *supplier, const char *name)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", supplier->config->daemon.state, name);
	_cleanup_(sealed_freep) struct sealed *sealed = NULL;
	_cleanup_(value_clear) struct value value = { NULL, 0 };
	_cleanup_free_ char *text = NULL;
	struct supply_item *item = NULL;
	size_t size = 0;

	if (file_read(path, SEALED_MAX_BYTES, &text, &size) == 0 &&
	    codec_parse(&sealed_schema, text, size, CODEC_LENIENT, (void **)&sealed, NULL) == 0 &&
	    value_open(ABOUT, sealed, supplier->private_key, &value) &&
	    codec_parse(&supply_item_schema, value.text, value.size, CODEC_LENIENT, (void **)&item,
			NULL) == 0) {
		item_free(map_put(&supplier->items, item->name, item));
		supplier->unpublished = true;
	} else {
		log_warning("cannot read %s: it is damaged; it will be replaced from the store",
			    path);
	}
}

void supply_load(struct supplier *supplier)
{
	_cleanup_(closedirp) DIR *directory = opendir(supplier->config->daemon.state);

	for (const struct dirent *file = NULL; directory && (file = readdir(directory));)
		if (streq(strrchr(file->d_name, '.'), SUFFIX))
			load_file(supplier, file->d_name);
}

static int save(const struct supplier *supplier, const char *name)
{
	const struct supply_item *item = map_get(&supplier->items, name);
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	_cleanup_free_ char *path = path_of(supplier, name), *value = NULL, *wrapped = NULL;
	_cleanup_free_ char *public_key = secret_public_key(supplier->private_key), *text = NULL;
	_cleanup_(secret_text_freep) char *plain = NULL;

	if (!item)
		return unlink(path) < 0 && errno != ENOENT ? -errno : 0;
	plain = codec_print(&supply_item_schema, item);
	value = secret_seal(ABOUT, plain, strlen(plain), &key);
	wrapped = secret_wrap(&key, public_key);
	if (!value || !wrapped)
		return -ENOKEY;
	text = codec_print(&sealed_schema, &(struct sealed){ (char *)"supply", 1, value, wrapped });
	return file_write_atomic(path, text, strlen(text), 0600);
}

/* --- the supply */

int supply_directory(const struct certd_config *config)
{
	struct statfs system;
	const int r = directory_make(config->certificates, 0750);

	if (r < 0)
		return r;
	if (statfs(config->certificates, &system) < 0)
		return -errno;
	return system.f_type == TMPFS_MAGIC || system.f_type == RAMFS_MAGIC ? 0 : -EMEDIUMTYPE;
}

static bool is_intact(const struct supplier *supplier, const char *path)
{
	const struct stat *then = &supplier->published;
	struct stat now;

	return !then->st_ino || (stat(path, &now) == 0 && now.st_ino == then->st_ino &&
				 now.st_ctim.tv_sec == then->st_ctim.tv_sec &&
				 now.st_ctim.tv_nsec == then->st_ctim.tv_nsec);
}

static int publish(struct supplier *supplier, const char *path)
{
	_cleanup_(strbuf_clear) struct strbuf text = { .secret = true };
	const char *separator = "";
	int r = supply_directory(supplier->config);

	if (r < 0)
		return r;
	strbuf_puts(&text, "{\"items\":[");
	for (struct map_item *i = NULL; (i = map_next(&supplier->items, i)); separator = ",") {
		_cleanup_(secret_text_freep) char *item =
			codec_print(&supply_item_schema, i->value);

		strbuf_puts(&text, separator);
		strbuf_puts(&text, item);
	}
	strbuf_puts(&text, "]}");
	r = file_write_atomic(path, text.text, text.size, 0640);
	if (r == 0 && stat(path, &supplier->published) < 0)
		r = -errno;
	supplier->unpublished = r < 0;
	return r;
}

int supply_write(struct supplier *supplier)
{
	_cleanup_free_ char *path = xasprintf("%s/" SUPPLY_FILE, supplier->config->certificates);
	int r = supplier->unpublished || !is_intact(supplier, path) ? publish(supplier, path) : 0;
	size_t count = 0;

	failure_clear(&supplier->error);
	if (r < 0) {
		failure_set(&supplier->error, FAILURE_FAILED,
			    "set `certificates` to a directory on a tmpfs with free space",
			    "cannot write %s: %s", path,
			    r == -EMEDIUMTYPE ? "it would be on a disk" : strerror(-r));
		return r;
	}
	for (struct map_item *i = NULL;
	     count++ < SAVES_AT_ONCE && (i = map_next(&supplier->unsaved, i));) {
		_cleanup_free_ char *name = xstrdup(i->key);

		r = save(supplier, name);
		if (r < 0) {
			failure_set(
				&supplier->error, FAILURE_FAILED, failure_write_hint(r),
				"cannot save certificates in %s for a boot without the store: %s",
				supplier->config->daemon.state, strerror(-r));
			return r;
		}
		map_remove(&supplier->unsaved, name);
	}
	return supplier->unsaved.count > 0;
}
