/* Keeps the manifests of the last uploads to containerd's store, one on each line, newest first.
 *
 * A line is found by its digest, so a damaged line is never used. Without the file, an upload only
 * takes longer. */
#include "agentd/image/oci.h"

#define UPLOADED_PATH "%s/uploaded"
#define UPLOADED_MAX_BYTES ((size_t)256 << 10)

static char *digest_of(const char *text)
{
	_cleanup_free_ char *hex = hash_hex(text, strlen(text));

	return xasprintf("sha256:%s", hex);
}

static bool has_digest(const char *text, const char *digest)
{
	_cleanup_free_ char *own = digest_of(text);

	return streq(own, digest);
}

static char **read_lines(const char *path)
{
	_cleanup_free_ char *text = NULL;
	const int r = file_read(path, UPLOADED_MAX_BYTES, &text, NULL);

	if (r < 0 && r != -ENOENT)
		log_errno(LOG_WARNING, r, "cannot read %s", path);
	return r < 0 ? NULL : strv_split(text, "\n");
}

void uploaded_remember(const char *state, const char *id, const json_t *manifest)
{
	_cleanup_free_ char *path = xasprintf(UPLOADED_PATH, state), *newest = json_text(manifest);
	_cleanup_(strv_freep) char **lines = NULL;
	_cleanup_(strbuf_clear) struct strbuf kept = STRBUF_INIT;
	int r = 0;

	if (!has_digest(newest, id))
		return;
	lines = read_lines(path);
	strbuf_printf(&kept, "%s\n", newest);
	for (char **line = lines; line && *line; line++)
		if (!streq(*line, newest) && kept.size + strlen(*line) < UPLOADED_MAX_BYTES)
			strbuf_printf(&kept, "%s\n", *line);
	r = file_write_atomic(path, kept.text, kept.size, 0600);
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot write %s", path);
}

json_t *uploaded_find(const char *state, const char *id)
{
	_cleanup_free_ char *path = xasprintf(UPLOADED_PATH, state);
	_cleanup_(strv_freep) char **lines = read_lines(path);

	for (char **line = lines; line && *line; line++)
		if (has_digest(*line, id))
			return json_bounded(*line, strlen(*line), 0, NULL);
	return NULL;
}

char **uploaded_ids(const char *state)
{
	_cleanup_free_ char *path = xasprintf(UPLOADED_PATH, state);
	_cleanup_(strv_freep) char **lines = read_lines(path);
	char **ids = NULL;

	for (char **line = lines; line && *line; line++)
		strv_push(&ids, digest_of(*line));
	return ids;
}
