/* Schemas of stored secrets, and the operations that add versions and recipients. */
#include "lib/model/cluster/secret.h"

#include "lib/base/str.h"

#define NAME(type) FIELD(type, name, CODEC_CUSTOM, .flags = CODEC_REQUIRED, .custom = &name_custom)
#define NAMES(type)                                                             \
	FIELD_KEY(type, ns, "namespace", CODEC_CUSTOM, .flags = CODEC_REQUIRED, \
		  .custom = &namespace_custom),                                 \
		NAME(type)
#define SEALED_TEXT_MAX (SECRET_VALUE_MAX / 3 * 4 + 64) /* base64, with nonce and tag */
/* A version may skip numbers: those that a recovery has lost, or those of a branch's source. With
 * this limit, using up the numbers takes more than 10^13 requests. */
#define SKIP_MAX 100000
#define VERSION .flags = CODEC_REQUIRED, .min = 1, .max = INT64_MAX
#define OPERATOR(type) \
	FIELD_KEY(type, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR)
#define KNOWN_TO(type)                                                                          \
	FIELD(type, known_to, CODEC_STRV,                                                       \
	      .note = "removed machines that could decrypt the same value in another version; " \
		      "MACHINE PART: only such parts of it")
#define BY_HAND(type)                                         \
	FIELD(type, by_hand, CODEC_BOOL, .flags = CODEC_OMIT, \
	      .note = "a branch prefers it to the files of its project")
#define RECIPIENTS(type) FIELD_LIST(type, recipients, n_recipients, CODEC_LIST, &recipient_schema)

static int name_decode(const struct codec_value *value, void *at)
{
	char **name = at;
	int r = codec_string(value, name);

	if (r < 0 || name_valid(*name) || registry_host(*name))
		return r;
	return codec_refuse(value, "use a-z, 0-9 and -, or " REGISTRY_SECRET "HOST",
			    "'%.64s' is not a valid name", *name);
}

static json_t *name_encode(const void *at)
{
	return json_string(*(char *const *)at);
}

static void name_copy(void *to, const void *from)
{
	*(char **)to = xstrdup(*(char *const *)from);
}

static void name_free(void *at)
{
	free(steal(*(char **)at));
}

static const struct codec_custom name_custom = {
	.type = "name or \"" REGISTRY_SECRET "HOST\"",
	.json_schema = "{\"type\":\"string\"}",
	.decode = name_decode,
	.encode = name_encode,
	.copy = name_copy,
	.free = name_free,
};

static int namespace_decode(const struct codec_value *value, void *at)
{
	char **ns = at;
	int r = codec_string(value, ns);

	if (r < 0 || name_valid(*ns) || streq(*ns, TLS_NAMESPACE))
		return r;
	return codec_refuse(value, "use a-z, 0-9 and -", "'%.64s' is not a valid name", *ns);
}

static const struct codec_custom namespace_custom = {
	.type = "name or \"" TLS_NAMESPACE "\"",
	.json_schema = "{\"type\":\"string\"}",
	.decode = namespace_decode,
	.encode = name_encode,
	.copy = name_copy,
	.free = name_free,
};

static const struct codec_field recipient_fields[] = {
	FIELD(struct recipient, to, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "a machine id, or operator.MACHINE for that machine's operators"),
	FIELD(struct recipient, public_key, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "X25519, base64"),
	FIELD(struct recipient, key, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "key that encrypts the value, sealed to the recipient's public key; base64"),
	FIELD_END,
};
const struct codec_schema recipient_schema = SCHEMA(recipient);

static const struct codec_field secret_version_fields[] = {
	FIELD(struct secret_version, version, CODEC_INT, VERSION),
	FIELD(struct secret_version, sealed, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "the encrypted value, base64"),
	RECIPIENTS(struct secret_version),
	OPERATOR(struct secret_version),
	FIELD(struct secret_version, since, CODEC_STRING),
	KNOWN_TO(struct secret_version),
	BY_HAND(struct secret_version),
	FIELD_END,
};
const struct codec_schema secret_version_schema = SCHEMA(secret_version);

static const char *const origin_names[] = { "unknown", "own", "copied", NULL };

static const struct codec_field secret_fields[] = {
	NAMES(struct secret),
	FIELD(struct secret, last, CODEC_INT, .note = "highest version ever assigned"),
	FIELD_LIST(struct secret, versions, n_versions, CODEC_LIST, &secret_version_schema,
		   .note = "absent if the secret was removed"),
	FIELD(struct secret, nonce, CODEC_STRING),
	FIELD(struct secret, origin, CODEC_ENUM, .flags = CODEC_OMIT, .names = origin_names,
	      .note = "of the last version, also after a removal"),
	FIELD_END,
};
const struct codec_schema secret_schema = SCHEMA(secret);

static const char *const content_names[] = { "other", "certificate", "withheld", NULL };
static const struct codec_field secret_set_fields[] = {
	NAMES(struct secret_set),
	FIELD(struct secret_set, version, CODEC_INT, VERSION),
	FIELD(struct secret_set, sealed, CODEC_STRING, .max = SEALED_TEXT_MAX,
	      .note = "the encrypted value; absent: only add recipients to an existing version"),
	RECIPIENTS(struct secret_set),
	OPERATOR(struct secret_set),
	FIELD(struct secret_set, keep, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "the version in use, which is not dropped to make room"),
	FIELD(struct secret_set, origin, CODEC_ENUM, .flags = CODEC_OMIT, .names = origin_names,
	      .note = "copied: the value is that of a branch's source; absent: own"),
	KNOWN_TO(struct secret_set),
	BY_HAND(struct secret_set),
	FIELD(struct secret_set, content, CODEC_ENUM, .flags = CODEC_OMIT, .names = content_names,
	      .note = "from agentd.rebind: the value has a certificate with its private key"),
	FIELD_END,
};
const struct codec_schema secret_set_schema = SCHEMA(secret_set);

static const struct codec_field secret_rebind_fields[] = {
	FIELD_KEY(struct secret_rebind, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct secret_rebind, version, CODEC_INT, VERSION),
	FIELD(struct secret_rebind, original, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &secret_set_schema,
	      .note = "a stored version of the secret of another namespace"),
	FIELD(struct secret_rebind, reader, CODEC_STRING,
	      .note = "for agentd.open: a public key; X25519, base64"),
	FIELD_END,
};
const struct codec_schema secret_rebind_schema = SCHEMA(secret_rebind);

static const struct codec_field secret_compare_fields[] = {
	FIELD(struct secret_compare, original, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &secret_set_schema),
	FIELD(struct secret_compare, candidate, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &secret_set_schema),
	FIELD_END,
};
const struct codec_schema secret_compare_schema = SCHEMA(secret_compare);

static const struct codec_field secret_compared_fields[] = {
	FIELD(struct secret_compared, equal, CODEC_BOOL),
	FIELD_END,
};
const struct codec_schema secret_compared_schema = SCHEMA(secret_compared);

static const struct codec_field secret_ref_fields[] = {
	NAMES(struct secret_ref),
	OPERATOR(struct secret_ref),
	FIELD_END,
};
const struct codec_schema secret_ref_schema = SCHEMA(secret_ref);

static const struct codec_field secret_stored_fields[] = {
	NAMES(struct secret_stored),
	FIELD(struct secret_stored, version, CODEC_INT,
	      .note = "latest version; 0 if the secret was removed"),
	FIELD(struct secret_stored, sequence, CODEC_INT, .note = "sequence in PLOYZ_SECRETS"),
	FIELD_END,
};
const struct codec_schema secret_stored_schema = SCHEMA(secret_stored);

static const struct codec_field secret_seal_fields[] = {
	NAMES(struct secret_seal),
	FIELD(struct secret_seal, version, CODEC_INT, .flags = CODEC_OMIT, .max = INT64_MAX,
	      .note = "the version that must be sealed; absent: all that a member can decrypt"),
	FIELD_END,
};
const struct codec_schema secret_seal_schema = SCHEMA(secret_seal);

static const struct codec_field secret_additions_fields[] = {
	FIELD_LIST(struct secret_additions, versions, n_versions, CODEC_LIST, &secret_set_schema,
		   .note = "each version that the machine can decrypt, with its new recipients"),
	FIELD_END,
};
const struct codec_schema secret_additions_schema = SCHEMA(secret_additions);

static const struct codec_field sealed_fields[] = {
	NAME(struct sealed),
	FIELD(struct sealed, version, CODEC_INT, VERSION),
	FIELD(struct sealed, value, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "the encrypted value"),
	FIELD(struct sealed, key, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "key that encrypts the value, sealed to this machine's public key"),
	FIELD_END,
};
const struct codec_schema sealed_schema = SCHEMA(sealed);

bool secret_is_generated(const char *name)
{
	return str_starts(name, SECRET_OF_PROJECT) || str_starts(name, SECRET_OF_BRANCH) ||
	       streq(name, SECRET_USES);
}

char *recipient_operator(const char *machine)
{
	return xasprintf("operator.%s", machine);
}

const struct secret_version *secret_version(const struct secret *secret, int64_t version)
{
	const struct secret_version *found = NULL;

	for (size_t i = 0; i < secret->n_versions; i++)
		if (!version || secret->versions[i].version == version)
			found = &secret->versions[i];
	return found;
}

const struct recipient *secret_recipient(const struct secret_version *version, const char *to)
{
	for (size_t i = 0; i < version->n_recipients; i++)
		if (streq(version->recipients[i].to, to))
			return &version->recipients[i];
	return NULL;
}

bool secret_is_known_to(const struct secret_version *version, const char *machine)
{
	_cleanup_free_ char *operators = recipient_operator(machine);

	return secret_recipient(version, machine) || secret_recipient(version, operators) ||
	       strv_contains(version->known_to, machine);
}

size_t recipients_seal(struct recipient *list, size_t count, const struct secret_value_key *key)
{
	size_t sealed = 0;

	for (size_t i = 0; i < count; i++) {
		list[i].key = secret_wrap(key, list[i].public_key);
		if (list[i].key)
			list[sealed++] = list[i];
		else
			codec_clear(&recipient_schema, &list[i]);
	}
	return sealed;
}

char *secret_set_command(const char *ns, const char *name)
{
	const char *host = registry_host(name);

	if (streq(ns, TLS_NAMESPACE))
		return xstrdup("ployzctl cert rotate");
	return host ? xasprintf("ployzctl registry login %s/%s", ns, host)
		    : xasprintf("ployzctl secret set %s/%s", ns, name);
}

int64_t secret_pinned(const struct manifest *manifest, const char *name)
{
	int64_t highest = 0;

	for (size_t i = 0; i < manifest->n_services; i++)
		for (struct setting *at = NULL;
		     (at = service_any_secret(&manifest->services[i], at));)
			if (streq(at->secret, name))
				highest = MAX2(highest, at->version);
	return highest;
}

void secret_pin(const struct manifest *manifest, const char *name, int64_t version)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (struct setting *at = NULL;
		     (at = service_any_secret(&manifest->services[i], at));)
			if (streq(at->secret, name))
				at->version = version;
}

int secret_choose(struct manifest *manifest, const char *name, const struct secret *secret,
		  struct failure *failure)
{
	const struct secret_version *last = secret ? secret_version(secret, 0) : NULL;
	_cleanup_free_ char *set =
		xasprintf("store it with `ployzctl secret set %s/%s`", manifest->ns, name);

	for (size_t i = 0; i < manifest->n_services; i++) {
		const struct service *service = &manifest->services[i];

		for (struct setting *at = NULL; (at = service_any_secret(service, at));) {
			if (!streq(at->secret, name))
				continue;
			if (!last)
				return failure_set(failure, FAILURE_REFUSED, set,
						   "cannot deploy service %s: secret %s/%s does "
						   "not exist",
						   service->name, manifest->ns, name);
			if (!at->version)
				at->version = last->version;
			if (!secret_version(secret, at->version))
				return failure_set(
					failure, FAILURE_REFUSED,
					"run `ployzctl secret ls` to list the stored versions",
					"cannot deploy service %s: version %lld of "
					"secret %s/%s does not exist",
					service->name, (long long)at->version, manifest->ns, name);
		}
	}
	return 0;
}

void secret_add_recipient(struct secret_version *version, const struct recipient *recipient)
{
	struct recipient *at = (struct recipient *)secret_recipient(version, recipient->to);

	if (at)
		codec_clear(&recipient_schema, at);
	else
		at = array_add(version->recipients, version->n_recipients);
	codec_copy_into(&recipient_schema, at, recipient);
}

static void drop_oldest(struct secret *secret, int64_t keep)
{
	const size_t at = secret->versions[0].version == keep;

	codec_clear(&secret_version_schema, &secret->versions[at]);
	memmove(secret->versions + at, secret->versions + at + 1,
		(--secret->n_versions - at) * sizeof(*secret->versions));
}

static size_t bytes_of(const struct secret *secret)
{
	_cleanup_free_ char *text = codec_print(&secret_schema, secret);

	return strlen(text);
}

static struct secret *next(const struct secret *before, const char *ns, const char *name,
			   const char *nonce)
{
	struct secret *secret =
		before ? codec_copy(&secret_schema, before) : codec_new(&secret_schema);

	free(secret->ns);
	free(secret->name);
	free(secret->nonce);
	secret->ns = xstrdup(ns);
	secret->name = xstrdup(name);
	secret->nonce = xstrdup(nonce);
	return secret;
}

static int add_version(struct secret *secret, const struct secret_set *set, const char *now,
		       struct failure *failure)
{
	struct secret_version *version;

	/* The ciphertext is bound to the version number, so the value cannot be stored under
	 * another number. */
	if (set->version <= secret->last)
		return failure_set(failure, FAILURE_STALE, "repeat the command",
				   "cannot store version %lld of secret %s/%s: the secret has "
				   "changed, and its next version is %lld",
				   (long long)set->version, set->ns, set->name,
				   (long long)secret->last + 1);
	if (set->version - secret->last > SKIP_MAX)
		return failure_set(failure, FAILURE_INVALID, "send the next version",
				   "cannot store version %lld of secret %s/%s: it is too far ahead "
				   "of the next version, %lld",
				   (long long)set->version, set->ns, set->name,
				   (long long)secret->last + 1);
	if (secret->n_versions == SECRET_VERSIONS_MAX)
		drop_oldest(secret, set->keep);
	version = array_add(secret->versions, secret->n_versions);
	*version = (struct secret_version){
		.version = set->version,
		.sealed = xstrdup(set->sealed),
		.operator_ = xstrdup(set->operator_),
		.since = xstrdup(now),
		.known_to = strv_copy(set->known_to),
		.by_hand = set->by_hand,
	};
	secret->last = set->version;
	secret->origin = set->origin;
	return 0;
}

struct secret *secret_change(const struct secret *before, const struct secret_set *set,
			     const char *now, const char *nonce, struct failure *failure)
{
	_cleanup_(secret_freep) struct secret *secret = next(before, set->ns, set->name, nonce);
	struct secret_version *version;

	if (set->sealed && add_version(secret, set, now, failure) < 0)
		return NULL;
	version = (struct secret_version *)secret_version(secret, set->version);
	if (!version || !set->version) {
		failure_set(failure, FAILURE_NOT_FOUND,
			    "run `ployzctl secret ls` to list the stored versions",
			    "cannot add recipients to version %lld of secret %s/%s: it does not "
			    "exist",
			    (long long)set->version, set->ns, set->name);
		return NULL;
	}
	for (size_t i = 0; i < set->n_recipients; i++)
		secret_add_recipient(version, &set->recipients[i]);
	while (secret->n_versions > (secret->versions[0].version == set->keep ? 2u : 1u) &&
	       bytes_of(secret) > SECRET_ENTRY_MAX)
		drop_oldest(secret, set->keep);
	if (bytes_of(secret) <= SECRET_ENTRY_MAX)
		return steal(secret);
	failure_set(
		failure, FAILURE_TOO_LARGE, NULL,
		"cannot store secret %s/%s: the entry, including its recipients, exceeds %d bytes",
		set->ns, set->name, SECRET_ENTRY_MAX);
	return NULL;
}

struct secret *secret_remove(const struct secret *before, const struct secret_ref *ref,
			     const char *nonce, struct failure *failure)
{
	struct secret *secret;

	if (!before || !before->n_versions) {
		failure_set(failure, FAILURE_NOT_FOUND,
			    "run `ployzctl secret ls` to list the secrets",
			    "cannot remove secret %s/%s: it does not exist", ref->ns, ref->name);
		return NULL;
	}
	secret = next(before, ref->ns, ref->name, nonce);
	while (secret->n_versions)
		drop_oldest(secret, 0);
	return secret;
}
