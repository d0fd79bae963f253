/* Tests the backup file and the secrets in it. */
#include "ployzctl/client/secrets/secrets.h"
#include "ployzctl/cluster/store/store.h"

#include <unistd.h>

#include "tests/tap.h"

static char *private_key, *public_key, *path;

/* The frames of a file with these bytes, as text; NULL: it is refused. */
static char *read_frames(const char *bytes, size_t size)
{
	_cleanup_(backup_file_freep) struct backup_file *file = NULL;
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	struct frame frame = { .kind = FRAME_DATA };
	FILE *to = fopen(path, "we");

	if (!to || fwrite(bytes, 1, size, to) != size || fclose(to) != 0)
		abort();
	if (backup_file_open(path, private_key, &file, NULL) < 0)
		return NULL;
	while (frame.kind != FRAME_END) {
		if (backup_file_read(file, &frame, NULL) < 0)
			return NULL;
		strbuf_printf(&text, "%c(%.*s)", frame.kind, (int)frame.size,
			      (const char *)frame.data);
	}
	return strbuf_steal(&text);
}

static bool accepts(const char *bytes, size_t size)
{
	_cleanup_free_ char *text = read_frames(bytes, size);

	return text;
}

static void try_file(void)
{
	_cleanup_(backup_file_freep) struct backup_file *file = NULL;
	_cleanup_free_ char *bytes = NULL, *text = NULL;
	int truncated = 0, altered = 0;
	size_t size = 0;

	if (!is_int(backup_file_create(path, public_key, &file, NULL), 0, "a file is created"))
		return;
	if (backup_file_write(file, FRAME_DATA, "one", 3, NULL) < 0)
		abort();
	if (backup_file_write(file, FRAME_RECORD, "two", 3, NULL) < 0)
		abort();
	ok(access(path, F_OK) < 0, "it lacks its name before the commit");
	if (backup_file_commit(file, NULL) < 0)
		abort();
	if (!is_int(file_read(path, 4096, &bytes, &size), 0, "it has its name afterwards"))
		return;
	text = read_frames(bytes, size);
	is(text, "D(one)R(two)E()", "its frames are read back");
	for (size_t i = 0; i < size; i++) {
		truncated += accepts(bytes, i);
		bytes[i] ^= 1;
		altered += accepts(bytes, size);
		bytes[i] ^= 1;
	}
	is_int(truncated, 0, "it is refused when it is cut at any byte");
	is_int(altered, 0, "it is refused when any byte is changed");
	ok(!accepts(bytes, size + 1), "it is refused with a byte after its end");
}

static void add_secret(struct record_list *list, const char *name, const char *owner_key,
		       struct secret_value_key *ret_key)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_SECRET, "shop", name);
	_cleanup_free_ char *sealed =
		secret_seal(&(struct secret_about){ "shop", name, 1 }, "value", 5, ret_key);
	_cleanup_free_ char *owner = secret_public_key(owner_key);
	_cleanup_free_ char *wrapped = secret_wrap(ret_key, owner);
	struct recipient recipient = { (char *)"operator.old", owner, wrapped };
	const struct secret_set set = { (char *)"shop", (char *)name, 1,
					sealed,		&recipient,   .n_recipients = 1 };
	_cleanup_(secret_freep) struct secret *secret =
		secret_change(NULL, &set, "2026-01-01T00:00:00Z", "nonce", NULL);

	record_list_add(list, subject, codec_encode(&secret_schema, secret));
}

static void try_secrets(void)
{
	_cleanup_free_ char *own = secret_private_key(), *other = secret_private_key();
	_cleanup_free_ char *agentd = secret_private_key();
	_cleanup_(machine_facts_freep) struct machine_facts *facts =
		codec_new(&machine_facts_schema);
	_cleanup_(record_list_clear) struct record_list saved = { NULL, 0 }, shared = { NULL, 0 };
	_cleanup_(strv_freep) char **unopened = NULL;
	_cleanup_(secret_freep) struct secret *secret = NULL;
	struct secret_value_key key, opened;

	facts->machine = xstrdup("new");
	facts->agentd_key = secret_public_key(agentd);
	facts->operator_key = secret_public_key(own);
	add_secret(&saved, "foreign", other, &key);
	add_secret(&saved, "db", own, &key);
	record_list_seal(&saved, own, public_key, &unopened);
	ok(strv_count(unopened) == 1 && strv_contains(unopened, "shop/foreign"),
	   "a secret that the operator cannot open is named");
	record_list_share_secrets(&shared, &saved, private_key, facts, &unopened);
	if (!is_int((long long)shared.count, 1, "a restore appends the other one"))
		return;
	codec_decode_new(&secret_schema, shared.items[0].value, CODEC_LENIENT, (void **)&secret,
			 NULL);
	ok(version_open(secret->versions, agentd, &opened) && !memcmp(&key, &opened, sizeof(key)),
	   "the new machine opens it");
	ok(!version_open(secret->versions, private_key, &opened), "the key of the backup does not");
}

int main(void)
{
	char directory[] = "/tmp/ployz-backup-XXXXXX";

	if (!mkdtemp(directory))
		return 1;
	path = xasprintf("%s/backup", directory);
	private_key = secret_private_key();
	public_key = secret_public_key(private_key);
	try_file();
	try_secrets();
	directory_remove(directory);
	return tap_done();
}
