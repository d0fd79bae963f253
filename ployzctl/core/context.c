/* The context files in ~/.config/ployz. */
#include "ployzctl/core/context.h"

#include <ctype.h>
#include <pwd.h>
#include <regex.h>
#include <unistd.h>

#include "lib/codec/text.h"
#include "ployzctl/core/key-files.h"

#define SUFFIX ".conf"
#define DERIVED_NAME_MAX 48
/* ssh may pass the user and the host to a shell, in a ProxyCommand. */
#define HOST_PATTERN                                         \
	"^" CONTEXT_SCHEME "([[:alnum:]_][[:alnum:]_.-]*@)?" \
	"([[:alnum:]_][[:alnum:]_.-]*|\\[[[:xdigit:]:.]+])(:([0-9]+))?$"
#define PORT_GROUP 4

const struct config_row context_rows[] = {
	{ "ssh", CONFIG_STRV, offsetof(struct context, hosts), NULL, NULL, NULL, 0, 0 },
	{ "ssh-option", CONFIG_STRV, offsetof(struct context, ssh_options), NULL, NULL, NULL, 0,
	  0 },
	{ "login", CONFIG_STRV, offsetof(struct context, logins), NULL, NULL, NULL, 0, 0 },
	{ "network", CONFIG_STRING, offsetof(struct context, network), NULL, NULL, NULL, 0, 0 },
	{ "bus", CONFIG_STRING, offsetof(struct context, bus), NULL, NULL, NULL, 0, 0 },
	{ "machine", CONFIG_STRING, offsetof(struct context, machine), NULL, NULL, NULL, 0, 0 },
	{ "user", CONFIG_STRING, offsetof(struct context, user), NULL, NULL, NULL, 0, 0 },
	{ "password", CONFIG_STRING, offsetof(struct context, password), NULL, NULL, NULL, 0, 0 },
	{ "logs", CONFIG_STRING, offsetof(struct context, logs), NULL, NULL, NULL, 0, 0 },
	{ "key", CONFIG_STRING, offsetof(struct context, key), NULL, NULL, NULL, 0, 0 },
	{ "operator", CONFIG_STRING, offsetof(struct context, operator_), NULL, NULL, NULL, 0, 0 },
	{ "signing-key", CONFIG_STRING, offsetof(struct context, signing_key), NULL, NULL, NULL, 0,
	  0 },
	{ "sign-in", CONFIG_STRING, offsetof(struct context, sign_in), NULL, NULL, NULL, 0, 0 },
	CONFIG_END,
};

void context_clear(struct context *context)
{
	signature_key_free(steal(context->signing_key));
	secret_text_free(steal(context->key));
	config_clear(context_rows, context);
}

bool context_uses_key(const struct context *context)
{
	return context->signing_key && streq(context->sign_in, CONTEXT_BY_KEY);
}

/* Messages quote values such as the host, which must therefore not have the rest of the file. */
static bool has_joined_lines(const char *text)
{
	for (const char *at = text; *(at += strcspn(at, "=#")); at += strcspn(at, "\n")) {
		_cleanup_(secret_text_freep) char *value = xstrndup(at, strcspn(at, "#\n"));

		if (strstr(value, "signing-key=") || strstr(value, "password = ") ||
		    strstr(value, "login = ") || strstr(value, "key = "))
			return true;
	}
	return false;
}

int context_read(struct context *context, const char *path, struct failure *failure)
{
	_cleanup_(secret_text_freep) char *bytes = NULL, *text = NULL;
	size_t size = 0;
	int r = 0;

	r = file_read(path, CONTEXT_MAX_BYTES, &bytes, &size);
	if (r < 0 && r != -ENOENT)
		failure_set(failure, FAILURE_INVALID, NULL, "cannot read %s: %s", path,
			    strerror(-r));
	if (r < 0)
		return r;
	r = text_decode(path, bytes, size, &text, failure);
	if (r < 0)
		return r;
	key_files_make_plain(text);
	context->is_blank = !text[strspn(text, " \t\r\n")];
	if (has_joined_lines(text))
		return failure_set(failure, FAILURE_INVALID,
				   "save it with its line breaks; in a shell, put the variable in "
				   "double quotes",
				   "cannot read context %s: several settings are on one line",
				   path);
	r = config_parse(context_rows, context, path, text, true, failure);
	if (r < 0 && failure && !failure->hint)
		failure->hint = xstrdup("use a file of `ployzctl operator add NAME`, with each "
					"setting on one line");
	return r;
}

int context_check_filled(const struct context *context, const char *path, struct failure *failure)
{
	if (!context->is_blank)
		return 0;
	return failure_set(
		failure, FAILURE_INVALID,
		"use a file of `ployzctl operator add NAME`; in a CI job, check that the "
		"job gets the secret with its content",
		"cannot read context %s: the file is empty", path);
}

static char *path_of(const char *name, const char *suffix)
{
	return xasprintf("%s/.config/ployz/%s%s", getenv("HOME") ?: "", name, suffix);
}

char *context_path(const char *name)
{
	return path_of(name, SUFFIX);
}

char *context_recovery_path(const char *cluster)
{
	return path_of(cluster, ".recovery");
}

int context_check_recovery_place(const struct context *context, struct failure *failure)
{
	if (context->logs || access("/etc/ployz/credentials", F_OK) < 0)
		return 0;
	return failure_set(failure, FAILURE_REFUSED,
			   "run the command on your own computer, or name a place with "
			   "--recovery-file and move the file off this machine afterwards",
			   "cannot choose a place for the recovery file: this machine belongs to a "
			   "cluster, and the file must outlast its loss");
}

bool context_exists(const char *name)
{
	_cleanup_free_ char *path = context_path(name);

	return !strchr(name, '/') && access(path, F_OK) == 0;
}

char **context_names(void)
{
	_cleanup_free_ char *directory = path_of("", "");
	_cleanup_free_ struct dirent **entries = NULL;
	int count = scandir(directory, &entries, NULL, alphasort);
	char **names = NULL;

	for (int i = 0; i < count; i++) {
		const char *name = entries[i]->d_name, *dot = strrchr(name, '.');

		if (*name != '.' && streq(dot, SUFFIX))
			strv_push(&names, xstrndup(name, (size_t)(dot - name)));
		free(entries[i]);
	}
	return names;
}

char *context_with_host(const char *host)
{
	_cleanup_(strv_freep) char **names = context_names();

	for (char **name = names; name && *name; name++) {
		_cleanup_(context_clear) struct context context = { 0 };
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_free_ char *path = context_path(*name);

		if (context_read(&context, path, &failure) == 0 &&
		    strv_contains(context.hosts, host))
			return xstrdup(*name);
	}
	return NULL;
}

int context_current(char **ret, struct failure *failure)
{
	static const struct config_row rows[] = { { .key = "context" }, CONFIG_END };
	_cleanup_free_ char *path = path_of("current", "");
	int r;

	*ret = NULL;
	/* $HOME may be that of another user, and then holds no choice of this one. */
	if (access(path, F_OK) < 0)
		return 0;
	r = config_read(rows, (void *)ret, path, true, failure);
	if (r < 0 || (*ret && context_exists(*ret)))
		return r;
	return failure_set(failure, FAILURE_INVALID, "run `ployzctl context use NAME`",
			   "cannot use context '%s', which %s names: no such context", *ret ?: "",
			   path);
}

static int write_result(int r, const char *path, struct failure *failure)
{
	return r < 0 ? failure_set(failure, FAILURE_FAILED, failure_write_hint(r),
				   "cannot write %s: %s", path, strerror(-r))
		     : 0;
}

int context_use(const char *name, struct failure *failure)
{
	_cleanup_free_ char *path = path_of("current", "");
	_cleanup_free_ char *text = name ? xasprintf("context = %s\n", name) : NULL;

	if (text)
		return write_result(file_write_atomic(path, text, strlen(text), 0600), path,
				    failure);
	return write_result(unlink(path) < 0 && errno != ENOENT ? -errno : 0, path, failure);
}

int context_check_host(const char *host, struct failure *failure)
{
	regmatch_t groups[PORT_GROUP + 1];
	regex_t pattern;
	int64_t port;
	bool valid;

	if (regcomp(&pattern, HOST_PATTERN, REG_EXTENDED) != 0)
		mem_exhausted();
	valid = regexec(&pattern, host, ARRAY_SIZE(groups), groups, 0) == 0 &&
		(groups[PORT_GROUP].rm_so < 0 ||
		 int_parse(host + groups[PORT_GROUP].rm_so, 1, UINT16_MAX, &port) == 0);
	regfree(&pattern);
	return valid ? 0
		     : failure_set(failure, FAILURE_INVALID, "write it as ssh://[USER@]HOST[:PORT]",
				   "cannot use host '%s': not an ssh address", host);
}

char *context_name_from(const char *text)
{
	char *name = xasprintf("%s%.*s", isalpha((unsigned char)*text) ? "" : "ssh-",
			       DERIVED_NAME_MAX, text);
	char *c = name;

	for (; *c; c++)
		*c = (char)(isalnum((unsigned char)*c) ? tolower(*c) : '-');
	while (*--c == '-')
		*c = '\0';
	return name;
}

char *context_text(const struct context *context)
{
	struct strbuf text = { .secret = true };

	for (const struct config_row *row = context_rows; row->key; row++) {
		const void *at = (const char *)context + row->offset;

		if (row->type == CONFIG_STRV)
			for (char **value = *(char **const *)at; value && *value; value++)
				strbuf_printf(&text, "%s = %s\n", row->key, *value);
		else if (*(char *const *)at)
			strbuf_printf(&text, "%s = %s\n", row->key, *(char *const *)at);
	}
	return strbuf_steal(&text);
}

int context_make_directory(struct failure *failure)
{
	_cleanup_free_ char *path = path_of("", "");

	return write_result(directory_make(path, 0700)
				    ?: access(path, W_OK) < 0 ? -errno
							      : 0,
			    path, failure);
}

int context_save(const char *name, const struct context *context, struct failure *failure)
{
	_cleanup_(signature_key_freep) char *text = context_text(context);
	_cleanup_free_ char *path = context_path(name);

	return context_make_directory(failure)
		       ?: write_result(file_write_atomic(path, text, strlen(text), 0600), path,
				       failure);
}

int context_pin(const struct global_options *options, char ***argv)
{
	const struct pair given[] = { { "context", options->context },
				      { "dir", options->dir },
				      { "bus", options->bus },
				      { "machine", options->machine } };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *current = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(given); i++)
		if (given[i].value)
			strv_push(argv, xasprintf("--%s=%s", given[i].key, given[i].value));
	if (options->context || options->dir || options->bus || *(getenv("PLOYZ_CONTEXT") ?: "") ||
	    *(getenv("PLOYZ_DIR") ?: ""))
		return 0;
	if (context_current(&current, &failure) < 0)
		return session_report(&failure);
	if (current || !context_exists(CONTEXT_DEFAULT))
		strv_push(argv, xasprintf("--context=%s", current ?: CONTEXT_DEFAULT));
	return 0;
}

char *context_user_name(void)
{
	const char *name = getenv("SUDO_USER");
	const struct passwd *user = name && *name ? NULL : getpwuid(getuid());

	return xstrdup(user ? user->pw_name : name && *name ? name : "unknown");
}
