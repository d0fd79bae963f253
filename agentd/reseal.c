/* Seals the versions of a secret that this machine can decrypt to the members that cannot, or
 * one version to all members for another namespace, or to this machine's certd.
 *
 * The recipients and their keys are read from the store, never from the request, so the answer is
 * useless to anyone but a member. The exception is agentd.open, which gives an operator the
 * variables that the operator's containers get. */
#include "agentd/reseal.h"

#include "lib/model/gateway/tls.h"

#include <sodium.h>
#include <sys/queue.h>

#include "agentd/agentd.h"
#include "lib/bus/head-decode.h"

#define RESEALS_MAX 64 /* requests in progress; each holds a secret of up to 4 MB */
#define HEAD_USEC (3 * 1000000ULL)
#define PEM_BEGIN "-----BEGIN CERTIFICATE-----"
#define WITHHELD "withheld: a branch does not get the certificate of its source\n"

struct reseal {
	LIST_ENTRY(reseal) entry;
	const struct agentd *agentd;
	struct bus_call *call;
	struct keyring keyring;
	struct store_reading *reading;
	struct bus_request *request; /* for the head of the original */
};
static LIST_HEAD(, reseal) reseals = LIST_HEAD_INITIALIZER(reseals);
static size_t n_reseals;

static void reseal_free(struct reseal *reseal)
{
	LIST_REMOVE(reseal, entry);
	n_reseals--;
	store_reading_free(reseal->reading);
	bus_request_cancel(reseal->request);
	keyring_clear(&reseal->keyring);
	free(reseal);
}

void reseal_free_all(void)
{
	for (struct reseal *reseal = LIST_FIRST(&reseals), *next = NULL; reseal; reseal = next) {
		next = LIST_NEXT(reseal, entry);
		reseal_free(reseal);
	}
}

static void add_version(const struct reseal *reseal, const struct secret *secret,
			const struct secret_version *version, struct secret_additions *additions)
{
	const struct agentd *agentd = reseal->agentd;
	const struct recipient *own = secret_recipient(version, agentd->config->daemon.machine);
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	struct secret_set *set = NULL;

	if (!own || !agentd->key || secret_unwrap(own->key, agentd->key, &key) < 0)
		return;
	set = array_add(additions->versions, additions->n_versions);
	set->ns = xstrdup(secret->ns);
	set->name = xstrdup(secret->name);
	set->version = version->version;
	set->recipients = keyring_missing(&reseal->keyring, version, &set->n_recipients);
	set->n_recipients = recipients_seal(set->recipients, set->n_recipients, &key);
}

static void on_keyring(const struct failure *failure, void *userdata)
{
	struct reseal *reseal = userdata;
	const struct secret *secret = bus_call_request(reseal->call);
	_cleanup_(secret_additions_freep) struct secret_additions *additions =
		codec_new(&secret_additions_schema);

	if (failure) {
		bus_call_fail(reseal->call, failure);
	} else {
		for (size_t i = 0; i < secret->n_versions; i++)
			add_version(reseal, secret, &secret->versions[i], additions);
		bus_call_ok(reseal->call, additions);
	}
	reseal_free(reseal);
}

/* The value is bound to its namespace, name and version, so a request cannot claim other ones. */
static bool open_original(const struct agentd *agentd, const struct secret_set *original,
			  struct secret_value_key *ret_key, char **ret_value, size_t *ret_size)
{
	const struct secret_version version = { .recipients = original->recipients,
						.n_recipients = original->n_recipients };
	const struct recipient *own = secret_recipient(&version, agentd->config->daemon.machine);
	const struct secret_about about = { original->ns, original->name, original->version };

	return own && agentd->key && original->sealed &&
	       secret_unwrap(own->key, agentd->key, ret_key) == 0 &&
	       secret_open(&about, original->sealed, ret_key, ret_value, ret_size) == 0;
}

/* In DER, the length of a name precedes it. A search is enough, and keeps OpenSSL out of agentd. */
static bool has_name(const unsigned char *der, size_t size, const char *prefix, const char *rest)
{
	_cleanup_free_ char *field =
		xasprintf("%c%s%s", (int)(strlen(prefix) + strlen(rest)), prefix, rest);

	return memmem(der, size, field, strlen(field));
}

/* Whether a route has the secret, or could have it, like its next or its previous certificate.
 * `base64` begins with the certificate. */
static bool is_for_route(const struct head *head, const char *name, const char *base64)
{
	const size_t length = strcspn(base64, "-");
	_cleanup_free_ unsigned char *der = xmalloc(length + 1);
	size_t size = 0;

	if (sodium_base642bin(der, length, base64, length, " \t\r\n", &size, NULL,
			      sodium_base64_VARIANT_ORIGINAL) < 0)
		size = 0;
	for (size_t i = 0; i < head->n_routes; i++) {
		const struct setting *certificate = head->routes[i].options.tls.secret;
		const char *host = head->routes[i].host, *parent = host ? strchr(host, '.') : NULL;

		if ((certificate && streq(certificate->secret, name)) ||
		    (host && has_name(der, size, "", host)) ||
		    (parent && has_name(der, size, "*", parent)))
			return true;
	}
	return false;
}

/* An operator who may only branch the source must not be able to pass for it. */
static bool only_branches(const struct reseal *reseal, const char *ns)
{
	const struct operator_record *signer = bus_call_signer(reseal->call)->record;

	return signer && !scope_has_namespace(signer, ns);
}

/* Returns the base64 of the certificate in a value that also has a private key, or NULL. */
static const char *find_certificate(const char *value)
{
	const char *begin = strstr(value, PEM_BEGIN);

	return begin && strstr(value, "PRIVATE KEY-") ? begin + strlen(PEM_BEGIN) : NULL;
}

static bool needs_head(const struct reseal *reseal, const struct secret_set *original)
{
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	char *value = NULL;
	size_t size = 0;
	const bool needs = only_branches(reseal, original->ns) &&
			   open_original(reseal->agentd, original, &key, &value, &size) &&
			   find_certificate(value);

	secret_value_free(value, size);
	return needs;
}

/* `entry` has the source's head if needs_head(). */
static enum secret_content classify(const struct reseal *reseal, const struct secret_set *original,
				    const char *value, const struct stream_entry *entry)
{
	const char *certificate = find_certificate(value);
	_cleanup_(head_freep) struct head *head = NULL;

	if (!certificate)
		return SECRET_OTHER;
	if (!only_branches(reseal, original->ns))
		return SECRET_CERTIFICATE;
	if (entry)
		head_decode(entry->subject, entry->data, entry->size, &head, NULL);
	return !head || is_for_route(head, original->name, certificate) ? SECRET_WITHHELD
									: SECRET_CERTIFICATE;
}

/* An older ployzctl copies every secret, so a refusal would stop its branch. */
static int rebind(const struct reseal *reseal, const struct secret_rebind *request,
		  const struct stream_entry *head, struct secret_set *set)
{
	const struct secret_about to = { request->ns, request->original->name, request->version };
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	char *value = NULL;
	size_t size = 0;

	if (!open_original(reseal->agentd, request->original, &key, &value, &size))
		return -EACCES;
	*set = (struct secret_set){ .ns = xstrdup(to.ns),
				    .name = xstrdup(to.name),
				    .version = to.version };
	set->content = (int)classify(reseal, request->original, value, head);
	if (set->content == SECRET_WITHHELD)
		set->sealed = secret_seal(&to, WITHHELD, strlen(WITHHELD), &key);
	else
		set->sealed = secret_seal(&to, value, size, &key);
	secret_value_free(value, size);
	if (bus_call_subject(reseal->call) == SUBJECT_AGENT_OPEN)
		*array_add(set->recipients, set->n_recipients) =
			(struct recipient){ .to = xstrdup("reader"),
					    .public_key = xstrdup(request->reader) };
	else
		set->recipients = keyring_missing(&reseal->keyring, NULL, &set->n_recipients);
	set->n_recipients = recipients_seal(set->recipients, set->n_recipients, &key);
	return 0;
}

static void on_rebind_head(const struct failure *failure, const struct stream_entry *entry,
			   void *userdata)
{
	struct reseal *reseal = userdata;
	const struct secret_rebind *request = bus_call_request(reseal->call);
	const struct secret_set *original = request->original;
	_cleanup_(secret_set_freep) struct secret_set *set = codec_new(&secret_set_schema);
	_cleanup_free_ char *hint =
		xasprintf("run `ployzctl secret seal %s/%s`", original->ns, original->name);

	reseal->request = NULL;
	if (failure)
		bus_call_fail(reseal->call, failure);
	else if (rebind(reseal, request, entry, set) < 0)
		bus_call_failf(reseal->call, FAILURE_REFUSED, hint,
			       "cannot %s secret %s/%s: machine %s cannot decrypt it",
			       request->reader ? "read" : "copy", original->ns, original->name,
			       reseal->agentd->config->daemon.machine);
	else
		bus_call_ok(reseal->call, set);
	reseal_free(reseal);
}

static void on_rebind_keyring(const struct failure *failure, void *userdata)
{
	struct reseal *reseal = userdata;
	const struct secret_rebind *request = bus_call_request(reseal->call);
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, request->original->ns, NULL);

	if (failure || !needs_head(reseal, request->original))
		on_rebind_head(failure, NULL, reseal);
	else
		stream_last(reseal->agentd->daemon->bus, STORE_DOMAIN, STREAM_INTENT, subject,
			    HEAD_USEC, on_rebind_head, reseal, &reseal->request);
}

static void on_lend_keyring(const struct failure *failure, void *userdata)
{
	struct reseal *reseal = userdata;
	const struct secret_set *original =
		((const struct secret_lend *)bus_call_request(reseal->call))->original;
	const char *machine = reseal->agentd->config->daemon.machine;
	const struct machine_facts *facts = map_get(&reseal->keyring.facts, machine);
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	_cleanup_free_ char *wrapped = NULL, *hint = NULL;
	char *value = NULL;
	size_t size = 0;

	if (facts && open_original(reseal->agentd, original, &key, &value, &size))
		wrapped = secret_wrap(&key, facts->certd_key);
	secret_value_free(value, size);
	hint = xstrdup(facts && facts->certd_key ? "run `ployzctl secret seal`" : NEXT_STATUS);
	if (failure)
		bus_call_fail(reseal->call, failure);
	else if (wrapped)
		bus_call_ok(reseal->call, &(struct sealed){ original->name, original->version,
							    original->sealed, wrapped });
	else
		bus_call_failf(reseal->call, FAILURE_REFUSED, hint,
			       "cannot pass secret %s/%s to certd: machine %s %s", original->ns,
			       original->name, machine,
			       facts && facts->certd_key ? "cannot decrypt it"
							 : "has not published the key of certd");
	reseal_free(reseal);
}

static void begin(const struct agentd *agentd, struct bus_call *call, const char *ns,
		  const char *name, void (*fn)(const struct failure *failure, void *userdata))
{
	struct reseal *reseal = NULL;

	if (n_reseals >= RESEALS_MAX) {
		bus_call_failf(call, FAILURE_REFUSED, "repeat the command",
			       "cannot seal secret %s/%s: %d other secrets are being sealed", ns,
			       name, RESEALS_MAX);
		return;
	}
	reseal = xcalloc(1, sizeof(*reseal));
	reseal->agentd = agentd;
	reseal->call = call;
	LIST_INSERT_HEAD(&reseals, reseal, entry);
	n_reseals++;
	if (bus_call_subject(call) == SUBJECT_AGENT_OPEN)
		fn(NULL, reseal);
	else
		reseal->reading = keyring_read(agentd->daemon->bus, KEYRING_MACHINES,
					       &reseal->keyring, fn, reseal);
}

void reseal_rebind(struct bus_call *call, void *request, void *userdata)
{
	const struct secret_set *original = ((const struct secret_rebind *)request)->original;

	begin(userdata, call, original->ns, original->name, on_rebind_keyring);
}

void reseal_open(struct bus_call *call, void *request, void *userdata)
{
	const struct secret_rebind *asked = request;

	if (asked->reader && secret_is_generated(asked->original->name))
		reseal_rebind(call, request, userdata);
	else
		bus_call_failf(call, FAILURE_REFUSED, NULL, "cannot read secret %s/%s: %s",
			       asked->original->ns, asked->original->name,
			       asked->reader ? "it belongs to no project"
					     : "the request has no key");
}

void reseal_lend(struct bus_call *call, void *request, void *userdata)
{
	const struct secret_set *original = ((const struct secret_lend *)request)->original;

	if (bus_call_subject(call) == SUBJECT_AGENT_LEND_KEY && !streq(original->ns, TLS_NAMESPACE))
		bus_call_failf(
			call, FAILURE_REFUSED, NULL,
			"cannot pass secret %s/%s to certd: only an operator may ask for that",
			original->ns, original->name);
	else
		begin(userdata, call, original->ns, original->name, on_lend_keyring);
}

/* The operator's scope is checked only for the namespace of the original. */
void reseal_compare(struct bus_call *call, void *request, void *userdata)
{
	const struct secret_compare *compare = request;
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	char *values[2] = { NULL, NULL };
	size_t sizes[2] = { 0, 0 };
	const struct secret_compared answer = {
		streq(compare->original->ns, compare->candidate->ns) &&
		open_original(userdata, compare->original, &key, &values[0], &sizes[0]) &&
		open_original(userdata, compare->candidate, &key, &values[1], &sizes[1]) &&
		sizes[0] == sizes[1] && sodium_memcmp(values[0], values[1], sizes[0]) == 0
	};

	secret_value_free(values[0], sizes[0]);
	secret_value_free(values[1], sizes[1]);
	bus_call_ok(call, &answer);
}

void reseal_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct secret *secret = request;

	if (secret->n_versions > SECRET_VERSIONS_MAX)
		bus_call_failf(call, FAILURE_TOO_LARGE, NULL,
			       "cannot seal secret %s/%s: it has more than %d versions", secret->ns,
			       secret->name, SECRET_VERSIONS_MAX);
	else
		begin(userdata, call, secret->ns, secret->name, on_keyring);
}
