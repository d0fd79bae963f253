/* Tests the import of registry credentials from Docker's config.json. */
#include "ployzctl/cluster/access/access.h"
#include "tests/tap.h"

static const char config[] = "{\"auths\":{"
			     "\"https://index.docker.io/v1/\":{\"auth\":\"YWRhOmh1Yg==\"},"
			     "\"https://a.test\":{},"
			     "\"a.test\":{\"auth\":\"YWRhOmE6Yg==\"},"
			     "\"a.test:5000\":{\"auth\":\"YWRhOg==\",\"identitytoken\":\"t\"},"
			     "\"no-colon.test\":{\"auth\":\"YWRh\"},"
			     "\"zero.test\":{\"auth\":\"YToAYg==\"},"
			     "\"broken.test\":{\"auth\":\"?\"},"
			     "\"helper.test\":{}}}";

static const struct {
	const char *name, *login;
} rows[] = {
	{ "registry.docker.io", "ada:hub" },	 { "registry.a.test", "ada:a:b" },
	{ "registry.a.test:5000", "<token>:t" }, { "registry.no-colon.test", NULL },
	{ "registry.zero.test", NULL },		 { "registry.broken.test", NULL },
	{ "registry.helper.test", NULL },	 { "registry.other.test", NULL },
};

int main(void)
{
	_cleanup_json_ json_t *json = json_loads(config, 0, NULL);

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(secret_text_freep) char *login = registry_import(json, rows[i].name);

		is(login, rows[i].login, rows[i].name);
	}
	return tap_done();
}
