/* `ployzctl acme set`: names the CA from which `tls: auto` gets its certificates. */
#include "ployzctl/gateway/gateway.h"

#define LETS_ENCRYPT "https://acme-v02.api.letsencrypt.org/directory"
#include "lib/codec/text.h"

#define FILE_MAX_BYTES 16384

struct acme_options {
	char *directory, *email, *ca, *eab, *dns, *dns_env;
	char **resolvers;
};
static const struct config_row rows[] = {
	{ "email", CONFIG_STRING, offsetof(struct acme_options, email), NULL, "ADDRESS",
	  "address of the account; the command accepts the CA's terms for it", 0, 0 },
	{ "directory", CONFIG_STRING, offsetof(struct acme_options, directory), LETS_ENCRYPT, "URL",
	  "the CA's directory", 0, 0 },
	{ "ca", CONFIG_STRING, offsetof(struct acme_options, ca), NULL, "FILE",
	  "root certificate of a private CA's directory", 0, 0 },
	{ "eab", CONFIG_STRING, offsetof(struct acme_options, eab), NULL, "FILE",
	  "external account binding, as one line KID:HMAC", 0, 0 },
	{ "dns", CONFIG_STRING, offsetof(struct acme_options, dns), NULL, "PROVIDER",
	  "lego's DNS provider, for wildcards", 0, 0 },
	{ "dns-env", CONFIG_STRING, offsetof(struct acme_options, dns_env), NULL, "FILE",
	  "the provider's variables, as lines NAME=VALUE", 0, 0 },
	{ "dns-resolver", CONFIG_STRV, offsetof(struct acme_options, resolvers), NULL, "HOST:PORT",
	  "resolver through which lego looks for its record; may be given several times", 0, 0 },
	CONFIG_END,
};
const struct verb_options options_acme_set = { rows, sizeof(struct acme_options), NULL };

/* Sets *ret to the text, unless `path` is NULL. Returns an exit code. */
static int read_text(const char *path, char **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(secret_text_freep) char *bytes = NULL;
	size_t size = 0;
	int r = 0;

	if (!path)
		return 0;
	r = streq(path, "-") ? fd_read(STDIN_FILENO, FILE_MAX_BYTES, &bytes, &size)
			     : file_read(path, FILE_MAX_BYTES, &bytes, &size);
	if (r < 0)
		return session_refuse(FAILURE_INVALID, "name a file, or - for standard input",
				      "cannot read %s: %s", path, strerror(-r));
	return text_decode(path, bytes, size, ret, &failure) < 0 ? session_report(&failure) : 0;
}

/* Removes white space, and then a pair of quotes, from both ends. Returns a part of `text`. */
static char *trim(char *text)
{
	size_t length = 0;

	text += strspn(text, " \t\r\n");
	length = strlen(text);
	while (length && strchr(" \t\r\n", text[length - 1]))
		text[--length] = '\0';
	if (length < 2 || !strchr("\"'", *text) || text[length - 1] != *text)
		return text;
	text[length - 1] = '\0';
	return text + 1;
}

static int take_variables(const char *path, char *text, struct pairs *env)
{
	size_t number = 1;

	for (char *rest = text, *line = NULL; (line = strsep(&rest, "\n")); number++) {
		char *equals = strchr(line, '=');

		line += strspn(line, " \t\r");
		if (!*line || *line == '#')
			continue;
		if (!equals)
			return session_refuse(FAILURE_INVALID, "write one NAME=VALUE on each line",
					      "cannot read %s: line %zu has no =", path, number);
		*equals = '\0';
		line = trim(line + (str_starts(line, "export ") ? strlen("export ") : 0));
		if (pairs_get(env, line))
			return session_refuse(FAILURE_INVALID, "remove one of the lines",
					      "cannot read %s: it sets %s twice", path, line);
		pairs_add(env, line, trim(equals + 1));
	}
	return 0;
}

/* Sets *ret to the settings as JSON. Returns an exit code. */
static int read_settings(const struct acme_options *options, char **ret)
{
	_cleanup_(secret_text_freep) char *roots = NULL, *eab = NULL, *variables = NULL;
	_cleanup_(pairs_free) struct pairs env = { NULL, 0 };
	const int code = read_text(options->ca, &roots) ?: read_text(options->eab, &eab)
			 ?: read_text(options->dns_env, &variables)
			 ?: take_variables(options->dns_env, variables, &env);

	if (!code)
		*ret = codec_print(&acme_schema, &(struct acme){ .directory = options->directory,
								 .email = options->email,
								 .roots = roots,
								 .eab = eab ? trim(eab) : NULL,
								 .dns = options->dns,
								 .env = env,
								 .resolvers = options->resolvers });
	return code;
}

/* A request to another machine passes through the store's server, so it is sealed. */
static int send_settings(struct ployzctl *ctl, const char *text)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	_cleanup_free_ char *value = secret_seal(&ACME_ABOUT, text, strlen(text), &key),
			    *wrapped = NULL;
	const struct machine_facts *facts = NULL;
	struct sealed sealed = { (char *)ACME_ABOUT.name, ACME_ABOUT.version, value, NULL };

	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	facts = map_get(&keyring.facts, ctl->machine);
	sealed.key = wrapped = facts ? secret_wrap(&key, facts->certd_key) : NULL;
	if (!value || !wrapped)
		return session_refuse(FAILURE_NOT_READY, NEXT_STATUS, "cannot set up ACME: %s",
				      value ? "this machine has not published the key of certd"
					    : "the settings are too large");
	if (await_answer(ctl, SUBJECT_ACME_SET, &(struct acme_change){ .settings = &sealed },
			 CERTD_USEC, NULL, &failure) < 0)
		return await_report(ctl, &failure);
	return 0;
}

int verb_acme_set(struct ployzctl *ctl, const struct command *command)
{
	const struct acme_options *options = command->options;
	_cleanup_(secret_text_freep) char *text = NULL;
	int code;

	if (!options->email)
		return session_refuse(FAILURE_INVALID, "give one with --email ADDRESS",
				      "cannot set up ACME: the account has no email address");
	code = read_settings(options, &text) ?: session_open(ctl) ?: send_settings(ctl, text);
	if (code)
		return code;
	if (ctl->options.json)
		session_json_value(json_pack("{s:o, s:o}", "directory",
					     json_utf8(options->directory), "email",
					     json_utf8(options->email)));
	else
		terminal_line(stdout, "`tls: auto` orders certificates from %s, as %s, %s%s",
			      options->directory, options->email,
			      options->dns ? "and wildcards through " : "without wildcards",
			      options->dns ? options->dns : "");
	return EXIT_DONE;
}
