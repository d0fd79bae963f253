/* `ployzctl registry login`, `logout` and `ls`: manage the credentials for pulling images. */
#include <errno.h>
#include <sodium.h>

#include "ployzctl/cluster/access/access.h"

#define DOCKER_CONFIG_MAX (1024 * 1024)
#define GIVE_USERNAME "use --username USER, and write the password to standard input"

/* --- login */

static char *join_login(const char *user, const char *password)
{
	struct strbuf login = { .secret = true };

	strbuf_puts(&login, user);
	strbuf_puts(&login, ":");
	strbuf_puts(&login, password);
	return strbuf_steal(&login);
}

static char *login_of_entry(const json_t *entry)
{
	const char *token = json_string_value(json_object_get(entry, "identitytoken"));
	const char *auth = json_string_value(json_object_get(entry, "auth"));
	_cleanup_(secret_text_freep) char *login = NULL;
	size_t size;

	if (token && *token)
		return join_login(REGISTRY_TOKEN_USER, token);
	if (!auth)
		return NULL;
	login = xcalloc(1, strlen(auth) + 1);
	if (sodium_base642bin((unsigned char *)login, strlen(auth), auth, strlen(auth), NULL, &size,
			      NULL, sodium_base64_VARIANT_ORIGINAL) < 0 ||
	    strlen(login) != size || !strchr(login, ':'))
		return NULL;
	return steal(login);
}

char *registry_import(const json_t *config, const char *name)
{
	const char *registry;
	json_t *entry;

	json_object_foreach (json_object_get(config, "auths"), registry, entry) {
		_cleanup_free_ char *candidate = registry_secret(registry);
		char *login = streq(candidate, name) ? login_of_entry(entry) : NULL;

		if (login)
			return login;
	}
	return NULL;
}

static char *docker_config_path(void)
{
	const char *directory = getenv("DOCKER_CONFIG"), *home = getenv("HOME");

	if (directory && *directory)
		return xasprintf("%s/config.json", directory);
	return xasprintf("%s/.docker/config.json", home ? home : "");
}

static int import_login(struct secret_input *input, const char *file)
{
	_cleanup_free_ char *path = file ? xstrdup(file) : docker_config_path();
	_cleanup_(secret_text_freep) char *text = NULL;
	_cleanup_json_ json_t *config = NULL;
	const char *why;
	size_t size;
	int r = file_read(path, DOCKER_CONFIG_MAX, &text, &size);

	/* The parser's error text is not shown, because it may quote credentials from the file. */
	config = r < 0 ? NULL : json_bounded(text, size, 0, NULL);
	input->value = registry_import(config, input->name);
	if (input->value) {
		input->size = strlen(input->value);
		return 0;
	}
	if (!config)
		why = r < 0 ? strerror(-r) : "the file is not valid JSON";
	else if (json_object_get(config, "credsStore") || json_object_get(config, "credHelpers"))
		why = "the file has no credentials for that registry, and credential helpers are "
		      "not supported";
	else
		why = "the file has no credentials for that registry";
	return session_refuse(FAILURE_INVALID, GIVE_USERNAME,
			      "cannot import the credentials for %s from %s: %s",
			      registry_host(input->name), path, why);
}

static int read_login(struct secret_input *input, const char *user, const char *file)
{
	_cleanup_(secret_text_freep) char *password = NULL;
	int code;

	if (!*user || strchr(user, ':'))
		return session_refuse(FAILURE_INVALID, GIVE_USERNAME,
				      "cannot use the user name: it is empty or contains a colon");
	code = secret_input_read(input, file, "Password: ");
	if (code)
		return code;
	password = xstrndup(input->value, input->size);
	secret_value_free(input->value, input->size);
	input->value = join_login(user, password);
	input->size = strlen(input->value);
	return 0;
}

struct login_options {
	char *username;
	char *file;
};
static const struct config_row login_rows[] = {
	{ "username", CONFIG_STRING, offsetof(struct login_options, username), NULL, "USER",
	  "read this user's password instead of importing Docker's credentials (-u)\n"
	  "The password or access token comes from standard input.",
	  0, 0 },
	{ "file", CONFIG_STRING, offsetof(struct login_options, file), NULL, "FILE",
	  "Docker's config.json (-f); with --username, a file with the password", 0, 0 },
	CONFIG_END,
};
static const struct short_option login_shorts[] = { { 'u', "username" },
						    { 'f', "file" },
						    { 0, NULL } };
const struct verb_options options_registry_login = { login_rows, sizeof(struct login_options),
						     login_shorts };

int verb_registry_login(struct ployzctl *ctl, const struct command *command)
{
	const struct login_options *options = command->options;
	_cleanup_free_ char *name = NULL;
	_cleanup_(secret_input_clear) struct secret_input input = { .ctl = ctl };
	_cleanup_(target_clear) struct target target = { 0 };
	int code = target_argument(command->words[0], TARGET_REGISTRY, &target);

	if (code)
		return code;
	name = registry_secret(target.name);
	input.ns = target.ns;
	input.name = name;
	code = options->username ? read_login(&input, options->username, options->file)
				 : import_login(&input, options->file);
	if (!code && input.size > SECRET_VALUE_MAX)
		code = session_refuse(FAILURE_TOO_LARGE, NULL,
				      "cannot store the credentials for %s: they exceed %d bytes",
				      registry_host(name), SECRET_VALUE_MAX);
	if (!code)
		code = secret_input_store(&input);
	return code;
}

/* --- logout and ls */

int verb_registry_logout(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_free_ char *name = NULL;
	_cleanup_(target_clear) struct target target = { 0 };
	const int code = target_argument(command->words[0], TARGET_REGISTRY, &target);

	if (code)
		return code;
	name = registry_secret(target.name);
	return secret_delete(ctl, target.ns, name);
}

int verb_registry_ls(struct ployzctl *ctl, const struct command *command)
{
	return secret_list(ctl, command->words[0], true);
}
