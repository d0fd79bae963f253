/* Fuzzes the Compose reader. Form feeds divide the input into compose.yaml, every env file, and
 * every other file; nothing is read from the disk.
 *
 * covers: ployzctl/client/compose/load.c ployzctl/client/compose/forms.c
 * ployzctl/client/compose/dotenv.c ployzctl/client/compose/variables.c
 * ployzctl/client/compose/traefik.c ployzctl/client/compose/translate.c */
#include "ployzctl/client/compose/compose.h"

#include <fts.h>

#include "tests/unit/fuzz/fuzz.h"
#include "tests/lib/manifest-decode.h"

static const char *input;

int file_read(const char *path, _unused_ size_t max, char **ret_text, size_t *ret_size)
{
	const char *part = input;

	for (int skipped = streq(path, "/shop/compose.yaml") ? 0
			   : strstr(path, "env")	     ? 1
							     : 2;
	     skipped; skipped--)
		part = (strchr(part, '\f') ?: "\f") + 1;
	*ret_text = xstrndup(part, strcspn(part, "\f"));
	if (ret_size)
		*ret_size = strlen(*ret_text);
	return 0;
}

FTSENT *fts_read(_unused_ FTS *tree)
{
	return NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct compose_options options = { .files = (char *[]){ "/shop/compose.yaml", NULL },
						 .env_files = (char *[]){ "/shop/.env", NULL } };
	_cleanup_free_ char *text = xstrndup((const char *)data, size);
	_cleanup_(compose_clear) struct compose c = { 0 };
	_cleanup_(manifest_freep) struct manifest *manifest = NULL, *same = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_json_ json_t *json = NULL;

	input = text;
	compose_init(&c, &options);
	load_project(&c, (char *[]){ NULL });
	if (c.project)
		translate_project(&c);
	manifest = translate_finish(&c);
	HOLDS(!manifest == (c.errors.count > 0));
	json = manifest ? codec_encode(&manifest_schema, manifest) : NULL;
	HOLDS(!manifest || manifest_decode(json, &same, &failure) == 0);
	return 0;
}
