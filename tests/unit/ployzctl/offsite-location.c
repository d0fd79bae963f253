/* Tests the names of repositories, and the variables that each kind takes. */
#include "ployzctl/data/offsite/offsite.h"
#include "tests/tap.h"

#define UNKNOWN "its name has none of the known forms"
#define CONTROL "its name has a control character"
#define NO_SFTP "its name is not valid for SFTP"
#define NO_URL "its name is not a valid URL"
#define KEYS "AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=s3cret"

static const char *reason_of(const struct failure *failure)
{
	return failure->message ? failure->message + strlen("cannot use the repository: ") : NULL;
}

/* Returns the kind with the words that ssh gets, or the reason for the refusal. */
static char *outcome(const char *repository)
{
	static const char *const kinds[] = { "directory", "s3", "sftp", "rest" };
	_cleanup_(location_clear) struct location location = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (location_parse(repository, &location, &failure) < 0)
		return xstrdup(reason_of(&failure));
	if (location.kind != LOCATION_SFTP)
		return xstrdup(kinds[location.kind]);
	return xasprintf("sftp %s %s %s", location.user, location.host, location.port ?: "-");
}

static void test_names(void)
{
	static const char *const rows[][2] = {
		{ "/mnt/backups", "directory" },
		{ "/mnt/our backups", "directory" },
		{ "s3:s3.example/bucket", "s3" },
		{ "s3:http://s3.example:9000/bucket/prod", "s3" },
		{ "rest:https://backup.example/prod/", "rest" },
		{ "sftp:ada@host.example:/srv/backups", "sftp ada host.example -" },
		{ "sftp:u1-sub_2@host:relative/a@b", "sftp u1-sub_2 host -" },
		{ "sftp://ada@host:2222//srv", "sftp ada host 2222" },
		{ "sftp://ada@[2001:db8::1]:23//srv", "sftp ada 2001:db8::1 23" },
		{ "sftp://ada@[2001:db8::1]/srv", "sftp ada 2001:db8::1 -" },

		{ "", UNKNOWN },
		{ "backups", UNKNOWN },
		{ "~/backups", UNKNOWN },
		{ "--password-command=id", UNKNOWN },
		{ "local:/mnt/backups", UNKNOWN },
		{ "rclone:remote:path", UNKNOWN },
		{ "https://backup.example/", UNKNOWN },
		{ "ada@host:/srv", UNKNOWN },
		{ "/mnt/a\nb", CONTROL },
		{ "sftp:ada@host\033[2J:/srv", CONTROL },

		{ "s3:", NO_URL },
		{ "s3://bucket/prod", NO_URL },
		{ "s3:host/a b", NO_URL },
		{ "rest:backup.example/prod", NO_URL },
		{ "rest:https:///prod", NO_URL },
		{ "rest:https://ada:s3cret@backup.example/", "its name has credentials" },
		{ "rest:https://ada:s3c/ret@backup.example/", "its name has credentials" },
		{ "s3:key:s3cret@host/bucket", "its name has credentials" },

		{ "sftp:", "its name has no user" },
		{ "sftp:host:/srv/a@b", "its name has no user" },
		{ "sftp://ada:s3cret@host//srv", "its name has a password" },
		{ "sftp:@host:/srv", NO_SFTP },
		{ "sftp:ada@:/srv", NO_SFTP },
		{ "sftp:ada@host", NO_SFTP },
		{ "sftp:ada@host:", NO_SFTP },
		{ "sftp:ada@host/srv", NO_SFTP },
		{ "sftp:-v@host:/srv", NO_SFTP },
		{ "sftp:ada@-v:/srv", NO_SFTP },
		{ "sftp:ada@host -v:/srv", NO_SFTP },
		{ "sftp:ada@other@host:/srv", NO_SFTP },
		{ "sftp://ada@host:22", NO_SFTP },
		{ "sftp://ada@host://srv", NO_SFTP },
		{ "sftp://ada@host:0//srv", NO_SFTP },
		{ "sftp://ada@host:65536//srv", NO_SFTP },
		{ "sftp://ada@host:22 -v//srv", NO_SFTP },
		{ "sftp://ada@[", NO_SFTP },
		{ "sftp://ada@[]//srv", NO_SFTP },
		{ "sftp://ada@[::1//srv", NO_SFTP },
		{ "sftp://ada@[-v]//srv", NO_SFTP },
		{ "sftp://ada@[::1]22//srv", NO_SFTP },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *got = outcome(rows[i][0]), *name = terminal_escape(rows[i][0]);

		is(got, rows[i][1], name);
	}
}

static bool is_one_word(const char *text)
{
	return *text && *text != '-' &&
	       !text[strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
				  "0123456789._-:")];
}

/* restic splits the command line of ssh as a shell would. */
static void test_words(void)
{
	static const char *const names[] = { "sftp:ada@host:/srv", "sftp://ada@host:22//srv",
					     "sftp://ada@[::1]:22//srv" };

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		size_t accepted = 0, unsafe = 0;

		for (size_t at = strlen("sftp:"); at <= strlen(names[i]); at++)
			for (int byte = 1; byte <= UINT8_MAX; byte++) {
				_cleanup_(location_clear) struct location location = { 0 };
				_cleanup_free_ char *name = xasprintf("%.*s%c%s", (int)at, names[i],
								      byte, names[i] + at);

				if (location_parse(name, &location, NULL) < 0)
					continue;
				accepted++;
				unsafe += !is_one_word(location.user) ||
					  !is_one_word(location.host) ||
					  !is_one_word(location.port ?: "22");
			}
		ok(accepted && !unsafe, "no further byte in %s gives ssh an option or another word",
		   names[i]);
	}
}

static void take_variables(const char *text, struct pairs *variables)
{
	_cleanup_(strv_freep) char **words = strv_split(text, " ");

	for (char **word = words; word && *word; word++) {
		char *value = *word;
		const char *name = strsep(&value, "=");

		pairs_add(variables, name, value);
	}
}

static void test_variables(void)
{
	static const struct {
		enum location_kind kind;
		const char *variables, *reason;
	} rows[] = {
		{ LOCATION_S3, KEYS, NULL },
		{ LOCATION_S3, KEYS " AWS_SESSION_TOKEN=t AWS_DEFAULT_REGION=r", NULL },
		{ LOCATION_S3, "", "AWS_ACCESS_KEY_ID is not set" },
		{ LOCATION_S3, "AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=",
		  "AWS_SECRET_ACCESS_KEY is not set" },
		{ LOCATION_S3, KEYS " AWS_PROFILE=p", "it does not take AWS_PROFILE" },
		{ LOCATION_S3, KEYS " s3cret==", "it does not take one of the variables" },
		{ LOCATION_REST, "RESTIC_REST_USERNAME=a RESTIC_REST_PASSWORD=b", NULL },
		{ LOCATION_REST, KEYS, "it does not take AWS_ACCESS_KEY_ID" },
		{ LOCATION_SFTP, "", NULL },
		{ LOCATION_SFTP, "LD_PRELOAD=a.so", "it does not take one of the variables" },
		{ LOCATION_DIRECTORY, "RESTIC_PASSWORD_COMMAND=id",
		  "it does not take RESTIC_PASSWORD_COMMAND" },
		{ LOCATION_DIRECTORY, "RESTIC_PASSWORD=", "RESTIC_PASSWORD is empty" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(pairs_free) struct pairs variables = { NULL, 0 };
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		take_variables(rows[i].variables, &variables);
		location_check_variables(rows[i].kind, &variables, &failure);
		is(reason_of(&failure), rows[i].reason, rows[i].variables);
	}
}

static void test_logins(void)
{
	static const char *const rows[][3] = {
		{ "rest:https://host/a", "", "rest:https://host/a" },
		{ "rest:https://host/a", "RESTIC_REST_USERNAME=ada", "rest:https://ada:@host/a" },
		{ "rest:http://host:8000/",
		  "RESTIC_REST_USERNAME=a@b RESTIC_REST_PASSWORD=:/%\xc3\xa4",
		  "rest:http://a%40b:%3A%2F%25%C3%A4@host:8000/" },
		{ "s3:host/a", "RESTIC_REST_USERNAME=ada", "s3:host/a" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(pairs_free) struct pairs variables = { NULL, 0 };
		_cleanup_(secret_text_freep) char *got = NULL;

		take_variables(rows[i][1], &variables);
		got = location_with_login(rows[i][0], &variables);
		is(got, rows[i][2], rows[i][2]);
	}
}

int main(void)
{
	test_names();
	test_words();
	test_variables();
	test_logins();
	return tap_done();
}
