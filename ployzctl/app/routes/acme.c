/* `ployzctl acme set`: names the CA from which `tls: auto` gets its certificates. */
#include "lib/model/gateway/tls.h"
#include "ployzctl/app/routes/routes.h"
#include "ployzctl/client/gateway/gateway.h"

#define LETS_ENCRYPT "https://acme-v02.api.letsencrypt.org/directory"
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
	  "external account binding, as one line KID:HMAC\n"
	  "With Debian's lego, it needs the setting `eab-in-argument` of certd(8).",
	  0, 0 },
	{ "dns", CONFIG_STRING, offsetof(struct acme_options, dns), NULL, "PROVIDER",
	  "lego's DNS provider, for wildcards\n"
	  "The providers `exec` and `manual` are refused.",
	  0, 0 },
	{ "dns-env", CONFIG_STRING, offsetof(struct acme_options, dns_env), NULL, "FILE",
	  "the provider's variables, as lines NAME=VALUE\n"
	  "Outside quotes, a `#` after a blank begins a comment.",
	  0, 0 },
	{ "dns-resolver", CONFIG_STRV, offsetof(struct acme_options, resolvers), NULL, "HOST:PORT",
	  "resolver through which lego looks for its record; may be given several times", 0, 0 },
	CONFIG_END,
};
const struct verb_options options_acme_set = { rows, sizeof(struct acme_options), NULL };

/* Sets *ret to the settings as JSON. Returns an exit code. */
static int read_settings(const struct acme_options *options, char **ret)
{
	_cleanup_(secret_text_freep) char *roots = NULL, *eab = NULL;
	_cleanup_(pairs_free) struct pairs env = { NULL, 0 };
	const int code = input_text(options->ca, FILE_MAX_BYTES, &roots) ?: input_text(options->eab, FILE_MAX_BYTES, &eab) ?: input_variables(options->dns_env, &env);

	if (!code)
		*ret = codec_print(&acme_schema,
				   &(struct acme){ .directory = options->directory,
						   .email = options->email,
						   .roots = roots,
						   .eab = eab ? input_trim(eab) : NULL,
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
