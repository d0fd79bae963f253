/* Tests registry credentials: their secret names and the header that agentd sends. */
#include <sodium.h>

#include "agentd/agentd.h"
#include "tests/tap.h"

static void test_names(void)
{
	static const struct {
		const char *image, *secret;
	} rows[] = {
		{ "nginx", "registry.docker.io" },
		{ "nginx:1.27", "registry.docker.io" },
		{ "ada/app:1.2", "registry.docker.io" },
		{ "index.docker.io/ada/app", "registry.docker.io" },
		{ "ghcr.io/ada/app@sha256:00", "registry.ghcr.io" },
		{ "GHCR.io/app", "registry.ghcr.io" },
		{ "Builder/app", "registry.builder" },
		{ "localhost/app", "registry.localhost" },
		{ "builder:5000/app:1", "registry.builder:5000" },
		{ "a_b.test/app", NULL },
		{ "a.test:0/app", NULL },
	};
	_cleanup_free_ char *subject = secret_subject("shop", "registry.r.test:5000");

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *secret = registry_secret_of_image(rows[i].image);

		is(secret, rows[i].secret, rows[i].image);
	}
	is(subject, "ployz.v1.secret.sealed.shop.registry_r_test:5000", "a name is one token");
}

static void test_requests(void)
{
	static const struct {
		const char *name;
		bool valid;
	} rows[] = { { "db", true },
		     { "registry.a.test:1", true },
		     { "registry.", false },
		     { "registry.*.test", false },
		     { "registry.a_test", false },
		     { "a.b", false } };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *json =
			json_pack("{s:s, s:s}", "namespace", "a", "name", rows[i].name);
		struct secret_ref ref;

		ok((codec_decode(&secret_ref_schema, json, CODEC_LENIENT, &ref, NULL) == 0) ==
			   rows[i].valid,
		   "secret name %s is %s", rows[i].name, rows[i].valid ? "valid" : "refused");
		codec_clear(&secret_ref_schema, &ref);
	}
}

/* Returns the decoded header, or the error message. */
static char *open_login(const char *ns, const char *sealed_as, const char *name, const char *value)
{
	_cleanup_(secret_text_freep) char *private_key = secret_private_key();
	_cleanup_free_ char *public_key = secret_public_key(private_key), *header = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct secret_value_key key;
	_cleanup_free_ char *text =
		secret_seal(&(struct secret_about){ ns, sealed_as, 1 }, value, strlen(value), &key);
	_cleanup_free_ char *wrapped = secret_wrap(&key, public_key);
	struct sealed login = { (char *)name, 1, text, wrapped };
	const struct agent_prepare order = { .command.ns = (char *)"shop",
					     .login = &login,
					     .login_ns = (char *)ns };
	const struct agentd agentd = { .key = private_key };
	unsigned char json[256] = { 0 };
	const char *encoded;

	if (secrets_open_login(&agentd, &order, &header, &failure) < 0)
		return xstrdup(failure.message);
	encoded = header + strlen("X-Registry-Auth: ");
	if (sodium_base642bin(json, sizeof(json) - 1, encoded, strlen(encoded), NULL, NULL, NULL,
			      sodium_base64_VARIANT_URLSAFE) < 0)
		return NULL;
	return xstrdup((char *)json);
}

static void test_headers(void)
{
	static const char name[] = "registry.a.test";
	static const struct {
		const char *ns, *sealed_as, *name, *value, *expected;
	} rows[] = {
		{ "shop", name, name, "ada:p:???~~~",
		  "{\"serveraddress\":\"a.test\",\"username\":\"ada\",\"password\":\"p:???~~~\"}" },
		{ "system", name, name, "<token>:t",
		  "{\"serveraddress\":\"a.test\",\"identitytoken\":\"t\"}" },
		{ "shop", name, name, "hunter2", "its value is not USER:PASSWORD" },
		{ "blog", name, name, "a:b", "not a registry secret of namespace shop or system" },
		{ "shop", "db", "db", "a:b", "not a registry secret" },
		{ "shop", name, "registry.b.test", "a:b",
		  "cannot decrypt version 1 of secret shop/registry.b.test" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *got =
			open_login(rows[i].ns, rows[i].sealed_as, rows[i].name, rows[i].value);

		if (!ok(got && strstr(got, rows[i].expected), "%s", rows[i].expected))
			tap_show("got", got);
	}
}

int main(void)
{
	test_names();
	test_requests();
	test_headers();
	return tap_done();
}
