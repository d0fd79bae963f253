/* Checks the name of a repository and its credentials (pure). Both reach restic and ssh on every
 * machine, so nothing passes that could name a program or a file there. */
#include <ctype.h>

#include "ployzctl/data/offsite/offsite.h"

#define ALNUM "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define REST_USER "RESTIC_REST_USERNAME"
#define REST_PASSWORD "RESTIC_REST_PASSWORD"
#define NEXT_FORMS                                                                  \
	"write s3:HOST/BUCKET, sftp:USER@HOST:/PATH, sftp://USER@HOST:PORT//PATH, " \
	"rest:https://HOST/PATH or the absolute path of a directory"

/* Refuses without quoting the repository's name, because the name may contain a password. */
static int refuse(struct failure *failure, const char *hint, const char *reason)
{
	return failure_set(failure, FAILURE_INVALID, hint, "cannot use the repository: %s", reason);
}

static bool is_word(const char *text, const char *others)
{
	_cleanup_free_ char *permitted = xasprintf(ALNUM "%s", others);

	return *text && *text != '-' && !text[strspn(text, permitted)];
}

/* `rest` follows `sftp:`. */
static int parse_sftp(const char *rest, struct location *ret, struct failure *failure)
{
	const bool url = str_starts(rest, "//");
	const char *login = url ? rest + 2 : rest;
	const char *at = memchr(login, '@', strcspn(login, "/"));
	const char *host = at ? at + 1 : "";
	const bool bracketed = url && *host == '[';
	const size_t length = bracketed ? strcspn(host, "]") : strcspn(host, url ? ":/" : ":");
	const char *path = host + length + (bracketed && host[length]);
	int64_t port = 0;

	if (!at)
		return refuse(failure, NEXT_FORMS, "its name has no user");
	ret->user = xstrndup(login, (size_t)(at - login));
	ret->host = xstrndup(host + bracketed, length - bracketed);
	if (url && *path == ':') {
		ret->port = xstrndup(path + 1, strcspn(path + 1, "/"));
		path += 1 + strlen(ret->port);
	}
	if (strchr(ret->user, ':'))
		return refuse(failure, "remove it, and name a key with --ssh-key",
			      "its name has a password");
	if (!is_word(ret->user, "._-") || !is_word(ret->host, bracketed ? ":." : "._-") ||
	    (ret->port && int_parse(ret->port, 1, UINT16_MAX, &port) < 0) ||
	    *path != (url ? '/' : ':') || !path[1])
		return refuse(failure, NEXT_FORMS, "its name is not valid for SFTP");
	return 0;
}

static int parse_http(const char *rest, bool needs_scheme, struct failure *failure)
{
	const bool has_scheme = str_starts(rest, "https://") || str_starts(rest, "http://");
	const char *authority = has_scheme ? strstr(rest, "//") + 2 : rest;

	if (strchr(authority, '@'))
		return refuse(failure, "remove them, and put them into the file of --env-file",
			      "its name has credentials");
	if ((needs_scheme && !has_scheme) || !strcspn(authority, "/") || strchr(rest, ' '))
		return refuse(failure, NEXT_FORMS, "its name is not a valid URL");
	return 0;
}

int location_parse(const char *repository, struct location *ret, struct failure *failure)
{
	_cleanup_free_ char *plain = terminal_escape(repository);

	*ret = (struct location){ .kind = LOCATION_DIRECTORY };
	if (!streq(plain, repository))
		return refuse(failure, NEXT_FORMS, "its name has a control character");
	if (*repository == '/')
		return 0;
	if (str_starts(repository, "sftp:")) {
		ret->kind = LOCATION_SFTP;
		return parse_sftp(repository + strlen("sftp:"), ret, failure);
	}
	if (str_starts(repository, "s3:")) {
		ret->kind = LOCATION_S3;
		return parse_http(repository + strlen("s3:"), false, failure);
	}
	if (!str_starts(repository, "rest:"))
		return refuse(failure, NEXT_FORMS, "its name has none of the known forms");
	ret->kind = LOCATION_REST;
	return parse_http(repository + strlen("rest:"), true, failure);
}

void location_clear(struct location *location)
{
	free(location->user);
	free(location->host);
	free(location->port);
}

/* The permitted variables. S3 requires both keys, because restic would otherwise take credentials
 * from the machine or its metadata service. */
static const struct location_variable {
	const char *name;
	enum location_kind kind;
	bool required;
} known[] = {
	{ "AWS_ACCESS_KEY_ID", LOCATION_S3, true },  { "AWS_SECRET_ACCESS_KEY", LOCATION_S3, true },
	{ "AWS_SESSION_TOKEN", LOCATION_S3, false }, { "AWS_DEFAULT_REGION", LOCATION_S3, false },
	{ REST_USER, LOCATION_REST, false },	     { REST_PASSWORD, LOCATION_REST, false },
};

int location_check_variables(enum location_kind kind, const struct pairs *variables,
			     struct failure *failure)
{
	_cleanup_(strv_freep) char **names = NULL;
	_cleanup_free_ char *list = NULL, *hint = NULL;

	if (streq(pairs_get(variables, "RESTIC_PASSWORD"), ""))
		return refuse(failure, "fill it in, or remove the line to get a random one",
			      "RESTIC_PASSWORD is empty");
	strv_push(&names, xstrdup("RESTIC_PASSWORD"));
	for (size_t i = 0; i < ARRAY_SIZE(known); i++) {
		const char *value = pairs_get(variables, known[i].name);

		if (known[i].kind != kind)
			continue;
		strv_push(&names, xstrdup(known[i].name));
		if (known[i].required && !(value && *value))
			return failure_set(failure, FAILURE_INVALID,
					   "put it into a file, and name that with --env-file",
					   "cannot use the repository: %s is not set",
					   known[i].name);
	}
	list = strv_join(names, ", ");
	hint = xasprintf("set only %s", list);
	for (size_t i = 0; i < variables->count; i++) {
		const char *name = variables->items[i].key;

		/* Quotes an unknown name only if it has a known prefix, because another name may be
		 * a piece of a password. */
		if (!strv_contains(names + 1, name))
			return failure_set(failure, FAILURE_INVALID, hint,
					   "cannot use the repository: it does not take %s",
					   str_starts(name, "AWS_") || str_starts(name, "RESTIC_")
						   ? name
						   : "one of the variables");
	}
	return 0;
}

static void add_escaped(struct strbuf *url, const char *text)
{
	for (const char *at = text; *at; at++)
		if (isascii(*at) && isalnum((unsigned char)*at))
			strbuf_add(url, at, 1);
		else
			strbuf_printf(url, "%%%02X", (unsigned char)*at);
}

/* Puts the login of a REST server into the URL, because restic reads the login from variables only
 * since 0.16.1. */
char *location_with_login(const char *repository, const struct pairs *variables)
{
	const char *user = pairs_get(variables, REST_USER), *host = NULL;
	struct strbuf url = { .secret = true };

	if (!user || !str_starts(repository, "rest:"))
		return xstrdup(repository);
	host = strstr(repository, "//") + 2;
	strbuf_add(&url, repository, (size_t)(host - repository));
	add_escaped(&url, user);
	strbuf_puts(&url, ":");
	add_escaped(&url, pairs_get(variables, REST_PASSWORD) ?: "");
	strbuf_puts(&url, "@");
	strbuf_puts(&url, host);
	return strbuf_steal(&url);
}
