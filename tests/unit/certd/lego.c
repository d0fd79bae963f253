/* Tests which lego certd chooses, and what passes between them, with scripts in its place. */
#include "certd/certd.h"

#include "tests/tap.h"

/* The script finds no account, and then reports where it has got the key. */
#define SCRIPT                                                                \
	"#!/bin/sh\n"                                                         \
	"case \"$*\" in\n"                                                    \
	"*c2VjcmV0*) echo key in argument ;;\n"                               \
	"*--kid=one*) [ \"$%s\" = c2VjcmV0 ] && echo key in environment ;;\n" \
	"*) echo accountDoesNotExist ;;\n"                                    \
	"esac\n"                                                              \
	"exit 1\n"

static const struct row {
	const char *name, *variable;
	bool consent, accepted;
	const char *result;
} rows[] = {
	{ "a new lego", "LEGO_EAB_HMAC", false, true, "key in environment" },
	{ "a new lego with consent", "LEGO_EAB_HMAC", true, true, "key in environment" },
	{ "an old lego", "OTHER", false, false, "eab-in-argument = yes" },
	{ "an old lego with consent", "OTHER", true, true, "key in argument" },
};

static void on_order(_unused_ const char *pem, const char *error, _unused_ int64_t retry_s,
		     void *userdata)
{
	*(char **)userdata = xstrdup(error);
}

static void check(sd_event *loop, struct certd_config *config, const struct row *row)
{
	const struct acme acme = { .directory = (char *)"https://ca.test/dir",
				   .email = (char *)"ops@shop.test",
				   .account_key = (char *)"key",
				   .eab = (char *)"one:c2VjcmV0" };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *script = xasprintf(SCRIPT, row->variable), *result = NULL;
	struct lego *lego = NULL;

	config->eab_in_argument = row->consent;
	ok(file_write_atomic(config->lego, script, strlen(script), 0700) == 0, "%s is installed",
	   row->name);
	ok((settings_check(&acme, config, &failure) == 0) == row->accepted, "the binding is %s",
	   row->accepted ? "accepted" : "refused");
	lego = lego_order(loop, config, &acme, "shop.test", on_order, (void *)&result);
	while (!result && sd_event_run(loop, UINT64_MAX) >= 0)
		continue;
	ok(result && strstr(result, row->result), "the order reports '%s'", row->result);
	lego_free(lego);
}

/* `text` NULL removes the program. */
static void install(const char *directory, const char *text)
{
	_cleanup_free_ char *path = xasprintf("%s/lego", directory);
	_cleanup_free_ char *script = xasprintf("#!/bin/sh\necho lego version %s\n", text ?: "");

	if (!text)
		unlink(path);
	else if (directory_make(directory, 0700) < 0 ||
		 file_write_atomic(path, script, strlen(script), 0700) < 0)
		ok(false, "%s is installed", path);
}

static void test_versions(const char *prefix)
{
	static const struct {
		const char *first, *second, *found;
	} versions[] = {
		{ "4.9.1 linux/amd64", "4.35.2", "first/lego" },
		{ "5.0.4 linux/amd64", "dev linux/amd64", "second/lego" },
		{ "v5.1.0", NULL, "first/lego is lego 5, and Ployz works only with lego 4.x" },
		{ NULL, "dev # github.com/go-acme/lego/v5/cmd", "second/lego is lego 5" },
		{ NULL, NULL, "lego is not installed" },
	};
	_cleanup_free_ char *first = xasprintf("%s.first", prefix);
	_cleanup_free_ char *second = xasprintf("%s.second", prefix);
	_cleanup_free_ char *path = xasprintf("%s:%s", first, second);
	_cleanup_(lego_program_clear) struct lego_program program = { NULL };

	setenv("PATH", path, 1);
	for (size_t i = 0; i < ARRAY_SIZE(versions); i++) {
		const char *found = NULL;

		install(first, versions[i].first);
		install(second, versions[i].second);
		lego_program_find(&program, &(struct certd_config){ .lego = (char *)"lego" });
		found = program.path ?: program.lack.message;
		ok(strstr(found, versions[i].found) && !program.path == !!strstr(found, " is "),
		   "%s", versions[i].found);
	}
	rmdir(first);
	rmdir(second);
}

static void test_rate_limits(void)
{
#define LIMITED "acme: error: 429 :: urn:ietf:params:acme:error:rateLimited :: too many, "
	static const struct {
		const char *output;
		int64_t retry_s;
	} limits[] = {
		{ LIMITED "retry after 2027-01-15 08:00:00 UTC: see the limits", 1800000000 },
		{ LIMITED "retry after 2027-01-15T08:00:00Z", 1800000000 },
		{ LIMITED "retry after 2027-01-15", 0 },
		{ LIMITED "retry after a while", 0 },
		{ "urn:ietf:params:acme:error:dns :: retry after 2027-01-15 08:00:00 UTC", 0 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(limits); i++)
		ok(lego_retry_s(limits[i].output) == limits[i].retry_s, "rate limit %zu", i);
}

int main(_unused_ int argc, char **argv)
{
	char directory[] = "/dev/shm/ployz-lego-XXXXXX";
	_cleanup_free_ char *program = xasprintf("%s-%d.sh", argv[0], (int)getpid());
	struct certd_config config = { .certificates = mkdtemp(directory), .lego = program };
	sd_event *loop = NULL;

	if (!config.certificates || sd_event_new(&loop) < 0)
		return EXIT_FAILURE;
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(loop, &config, &rows[i]);
	sd_event_unref(loop);
	unlink(program);
	test_versions(program);
	test_rate_limits();
	is_int(rmdir(directory), 0, "no file of an order is left");
	return tap_done();
}
