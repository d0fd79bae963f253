/* Has lego place one order. certd makes the key, so lego sees only the signing request and the
 * account's key, in a directory on the tmpfs that lasts as long as the order. */
#include <ftw.h>
#include <glob.h>

#include "certd/certd.h"

#define HTTP_ORDER_USEC (120 * SECOND_USEC)
#define DNS_ORDER_USEC (1800 * SECOND_USEC) /* some providers take many minutes to publish */
#define CHAIN_MAX_BYTES 65536
#define REASON_MAX_BYTES 600
#define DESCRIPTORS 8
#define PROBLEM "urn:ietf:params:acme:error:"
#define STAMP_LENGTH (sizeof("2006/01/02 15:04:05 ") - 1)
#define RETRY_AFTER "retry after "

struct lego {
	sd_event *loop;
	const struct certd_config *config;
	char *program, *directory, *host;
	char *key; /* of the certificate */
	struct acme *acme;
	bool registers; /* the account is new, and has an external binding */
	bool exposes;	/* the key of the binding is an argument */
	char *error;	/* why the order cannot begin, or NULL */
	struct deferred *begin;
	struct subprocess *child;
	lego_fn fn;
	void *userdata;
};

/* --- files */

static int remove_one(const char *path, _unused_ const struct stat *status, _unused_ int kind,
		      _unused_ struct FTW *walk)
{
	return remove(path);
}

static void remove_files(const struct lego *lego)
{
	if (nftw(lego->directory, remove_one, DESCRIPTORS, FTW_DEPTH | FTW_PHYS) < 0 &&
	    errno != ENOENT)
		log_errno(LOG_WARNING, errno, "cannot remove %s", lego->directory);
}

static int put(const char *directory, const char *name, const char *text)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", directory, name);
	const int r = text ? directory_make(directory, 0700) : -EINVAL;

	return r < 0 ? r : file_write_atomic(path, text, strlen(text), 0600);
}

/* With an account file that has no registration, lego looks the account up by its key. */
static int write_files(const struct lego *lego)
{
	const struct acme *acme = lego->acme;
	const char *authority = acme->directory + strlen("https://");
	_cleanup_free_ char *server = xstrndup(authority, strcspn(authority, "/?#"));
	_cleanup_free_ char *account = NULL, *keys = NULL, *text = NULL;
	_cleanup_free_ char *key_file = xasprintf("%s.key", acme->email);
	_cleanup_free_ char *request = x509_request(lego->key, lego->host);
	_cleanup_json_ json_t *json = json_pack("{s:s}", "email", acme->email);
	int r = 0;

	for (char *colon = server; (colon = strchr(colon, ':'));)
		*colon = '_';
	account = xasprintf("%s/accounts/%s/%s", lego->directory, server, acme->email);
	keys = xasprintf("%s/keys", account);
	text = json_text(json);
	remove_files(lego);
	r = put(lego->directory, "request.csr", request) ?: put(keys, key_file, acme->account_key);
	if (r == 0 && acme->roots)
		r = put(lego->directory, "roots.pem", acme->roots);
	return r == 0 && acme->eab && !lego->registers ? put(account, "account.json", text) : r;
}

/* Returns the chain and the key, or NULL. lego names the chain's file after the host. */
static char *read_result(const struct lego *lego)
{
	_cleanup_free_ char *pattern = xasprintf("%s/certificates/*.json", lego->directory);
	_cleanup_free_ char *path = NULL, *chain = NULL;
	glob_t found = { 0 };

	if (glob(pattern, GLOB_PERIOD, NULL, &found) == 0)
		path = xasprintf("%.*s.crt", (int)(strlen(found.gl_pathv[0]) - strlen(".json")),
				 found.gl_pathv[0]);
	globfree(&found);
	if (!path || file_read(path, CHAIN_MAX_BYTES, &chain, NULL) < 0)
		return NULL;
	return xasprintf("%s\n%s", chain, lego->key);
}

/* --- the command */

/* lego needs the binding only to register. */
static void add_binding(const struct lego *lego, char ***argv)
{
	const char *eab = lego->acme->eab, *colon = eab ? strrchr(eab, ':') : NULL;

	if (colon)
		strv_push(argv, xstrdup("--eab"));
	if (!colon || !lego->registers)
		return;
	strv_push(argv, xasprintf("--kid=%.*s", (int)(colon - eab), eab));
	if (lego->exposes)
		strv_push(argv, xasprintf("--hmac=%s", colon + 1));
}

/* The gateways answer the HTTP challenge, so nobody reads lego's web root. */
static char **arguments(const struct lego *lego)
{
	const struct acme *acme = lego->acme;
	char **argv = NULL;

	strv_push(&argv, xstrdup(lego->program));
	strv_push(&argv, xstrdup("--accept-tos"));
	strv_push(&argv, xasprintf("--server=%s", acme->directory));
	strv_push(&argv, xasprintf("--email=%s", acme->email));
	strv_push(&argv, xasprintf("--path=%s", lego->directory));
	strv_push(&argv, xasprintf("--csr=%s/request.csr", lego->directory));
	add_binding(lego, &argv);
	if (*lego->host == '*') {
		strv_push(&argv, xasprintf("--dns=%s", acme->dns));
		for (char **resolver = acme->resolvers; resolver && *resolver; resolver++)
			strv_push(&argv, xasprintf("--dns.resolvers=%s", *resolver));
	} else {
		strv_push(&argv, xstrdup("--http"));
		strv_push(&argv, xasprintf("--http.webroot=%s", lego->directory));
	}
	strv_push(&argv, xstrdup("run"));
	return argv;
}

static char **environment(const struct lego *lego)
{
	static const char *const inherited[] = { "HTTPS_PROXY", "https_proxy", "NO_PROXY",
						 "no_proxy" };
	const struct pairs *env = &lego->acme->env;
	char **list = NULL;

	strv_push(&list, xasprintf("HOME=%s", lego->directory));
	if (lego->registers)
		strv_push(&list, xasprintf(EAB_VARIABLE "=%s", strrchr(lego->acme->eab, ':') + 1));
	if (lego->acme->roots)
		strv_push(&list, xasprintf("LEGO_CA_CERTIFICATES=%s/roots.pem", lego->directory));
	for (size_t i = 0; i < ARRAY_SIZE(inherited); i++)
		if (getenv(inherited[i]))
			strv_push(&list, xasprintf("%s=%s", inherited[i], getenv(inherited[i])));
	for (size_t i = 0; *lego->host == '*' && i < env->count; i++)
		strv_push(&list, xasprintf("%s=%s", env->items[i].key, env->items[i].value));
	return list;
}

/* --- the result */

/* A provider's error may quote its credentials. Short values, such as timeouts, are no secrets. */
static void hide(char *text, const char *secret)
{
	const size_t length = secret ? strlen(secret) : 0;

	for (char *at = text; length >= 8 && (at = strstr(at, secret)); at += length)
		memset(at, '*', length);
}

/* Returns the last line of lego's output, from the CA's own error if it has one. */
static char *reason(const struct lego *lego, const char *output)
{
	_cleanup_(strv_freep) char **lines = strv_split(output, "\r\n");
	char *line = lines ? lines[strv_count(lines) - 1] : NULL;

	if (!line)
		return xstrdup("lego has ended without a message");
	hide(line, lego->acme->eab ? strrchr(lego->acme->eab, ':') + 1 : NULL);
	for (size_t i = 0; i < lego->acme->env.count; i++)
		hide(line, lego->acme->env.items[i].value);
	if (strstr(line, PROBLEM))
		line = strstr(line, PROBLEM) + strlen(PROBLEM);
	else if (strlen(line) > STAMP_LENGTH && line[4] == '/' && line[STAMP_LENGTH - 1] == ' ')
		line += STAMP_LENGTH;
	for (char *semicolon = line; (semicolon = strchr(semicolon, ';'));)
		*semicolon = ',';
	return str_cut(line + strspn(line, " \t"), REASON_MAX_BYTES);
}

/* lego does not pass on the header Retry-After, but Let's Encrypt repeats the time in its text. */
int64_t lego_retry_s(const char *output)
{
	const char *limit = strstr(output, PROBLEM "rateLimited");
	const char *after = limit ? strstr(limit, RETRY_AFTER) : NULL;
	struct tm time = { 0 };
	const char *rest = after ? strptime(after + strlen(RETRY_AFTER), "%Y-%m-%d", &time) : NULL;

	/* A space or a `T` follows the date. */
	return rest && *rest && strptime(rest + 1, "%H:%M:%S", &time) ? timegm(&time) : 0;
}

/* `acme set` has checked only the lego of one machine. */
static void register_account(struct lego *lego)
{
	const bool old = !lego_contains(lego->program, EAB_VARIABLE);

	lego->registers = true;
	lego->exposes = old && lego->config->eab_in_argument;
	if (old && !lego->exposes)
		lego->error = xasprintf("%s " EAB_EXPOSED " (" NEXT_EAB ")", lego->program);
	deferred_schedule(lego->begin);
}

static void on_exit_status(int status, const char *output, void *userdata)
{
	struct lego *lego = userdata;
	_cleanup_(secret_text_freep) char *pem = status == 0 ? read_result(lego) : NULL;
	_cleanup_free_ char *error = pem ? NULL : reason(lego, output);

	subprocess_free(steal(lego->child));
	if (!pem && lego->acme->eab && !lego->registers && strstr(output, "accountDoesNotExist")) {
		register_account(lego);
		return;
	}
	lego->fn(pem, error, pem ? 0 : lego_retry_s(output), lego->userdata);
}

static void begin(void *userdata)
{
	struct lego *lego = userdata;
	const int r = lego->error ? 0 : write_files(lego);
	_cleanup_(strv_freep) char **argv = arguments(lego), **env = environment(lego);
	_cleanup_free_ char *error =
		r < 0 ? xasprintf("cannot write to %s: %s", lego->directory, strerror(-r))
		      : xstrdup(lego->error);

	if (error)
		lego->fn(NULL, error, 0, lego->userdata);
	else
		lego->child =
			subprocess_start(lego->loop, argv, env,
					 *lego->host == '*' ? DNS_ORDER_USEC : HTTP_ORDER_USEC,
					 on_exit_status, lego);
}

struct lego *lego_order(sd_event *loop, const struct certd_config *config, const struct acme *acme,
			const char *host, lego_fn fn, void *userdata)
{
	_cleanup_(lego_program_clear) struct lego_program program = { 0 };
	struct lego *lego = xcalloc(1, sizeof(*lego));

	lego_program_find(&program, config);
	*lego = (struct lego){ .loop = loop,
			       .config = config,
			       .program = xstrdup(program.path ?: config->lego),
			       .directory = xasprintf("%s/order", config->certificates),
			       .host = xstrdup(host),
			       .key = x509_key_new(),
			       .acme = codec_copy(&acme_schema, acme),
			       .begin = deferred_new(loop, begin, lego),
			       .fn = fn,
			       .userdata = userdata };
	if (!program.path)
		lego->error = xstrdup(program.lack.message);
	else if (!lego->key)
		lego->error = xstrdup("OpenSSL cannot make a key");
	else if (supply_directory(config) < 0)
		lego->error = xasprintf("%s is not a directory on a tmpfs", config->certificates);
	deferred_schedule(lego->begin);
	return lego;
}

void lego_free(struct lego *lego)
{
	if (!lego)
		return;
	subprocess_free(lego->child);
	deferred_free(lego->begin);
	remove_files(lego);
	acme_wipe(lego->acme);
	secret_text_free(lego->key);
	free(lego->program);
	free(lego->directory);
	free(lego->host);
	free(lego->error);
	free(lego);
}
