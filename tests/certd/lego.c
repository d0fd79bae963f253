/* Tests how the key of an external account binding reaches lego, with a script in its place. */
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

static void on_order(_unused_ const char *pem, const char *error, void *userdata)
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
	is_int(rmdir(directory), 0, "no file of an order is left");
	return tap_done();
}
