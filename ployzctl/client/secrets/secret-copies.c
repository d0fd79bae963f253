/* Copies the secrets of a namespace to its branch, and removes those of a branch. A sealed value is
 * bound to its namespace, so agentd seals each again. */
#include "ployzctl/client/secrets/secrets.h"
#include "ployzctl/core/context.h"

struct secret_copies {
	struct ployzctl *ctl;
	struct secret_set *requests;
	size_t n_requests, sent;
	char **existing; /* the secrets that had a version before */
};

static int read_all(struct ployzctl *ctl, const char *ns, struct secrets *list)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	return secrets_read(ctl, ns, NULL, list, &failure) < 0 ? await_report(ctl, &failure) : 0;
}

/* The private key would let the branch pass for its source. */
static int leave_out(const struct secret *secret, const char *ns, bool used)
{
	_cleanup_free_ char *command = secret_set_command(ns, secret->name);
	_cleanup_free_ char *hint = xasprintf("first give the branch its own with `%s`", command);

	if (used)
		return session_refuse(
			FAILURE_REFUSED, hint,
			"cannot copy secret %s/%s: it has the private key of a certificate, "
			"and this key may only branch that namespace",
			secret->ns, secret->name);
	terminal_line(stderr,
		      "secret %s/%s is not copied: it has the private key of a certificate that "
		      "the branch does not use",
		      secret->ns, secret->name);
	return 0;
}

static int add_request(struct secret_copies *copies, const struct secret *secret,
		       const struct secret_version *version, const struct secret_about *about,
		       bool used)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(secret_set_freep) struct secret_set *set = NULL;
	struct secret_set original = { .ns = secret->ns,
				       .name = secret->name,
				       .version = version->version,
				       .sealed = version->sealed,
				       .recipients = version->recipients,
				       .n_recipients = version->n_recipients };
	const struct secret_rebind request = { (char *)about->ns, about->version, &original, NULL };

	if (await_answer(copies->ctl, SUBJECT_AGENT_REBIND, &request, CHANGE_USEC, &set, &failure) <
	    0)
		return await_report(copies->ctl, &failure);
	if (set->content == SECRET_WITHHELD || (set->content == SECRET_CERTIFICATE && !used))
		return leave_out(secret, about->ns, used);
	set->content = SECRET_OTHER;
	disclosure_inherit(copies->ctl, version, &set->known_to);
	set->operator_ = context_user_name();
	set->origin = SECRET_COPIED;
	codec_copy_into(&secret_set_schema, array_add(copies->requests, copies->n_requests), set);
	return 0;
}

/* Copies the versions that the manifest uses, or else the last. They keep their numbers unless an
 * earlier namespace of that name has used them; the highest is renumbered first, so that no
 * reference is changed twice. */
static int add_secret(struct secret_copies *copies, const struct secret *secret, int64_t last,
		      struct manifest *manifest)
{
	bool used = secret_pinned(manifest, secret->name);
	int64_t shift = MAX2(last + 1 - secret->versions[0].version, (int64_t)0);
	int code = 0;

	for (size_t i = secret->n_versions; !code && i-- > 0;) {
		const struct secret_version *version = &secret->versions[i];
		const struct secret_about about = { manifest->ns, secret->name,
						    version->version + shift };
		size_t count = 0;
		_cleanup_free_ struct setting **list =
			secrets_references(manifest, secret->name, version->version, &count);

		if (used ? count > 0 : i + 1 == secret->n_versions)
			code = add_request(copies, secret, version, &about, used);
		for (size_t j = 0; j < count; j++)
			list[j]->version = about.version;
	}
	return code;
}

/* A secret that the operator has stored for the branch takes the place of the source's. */
static void keep_secret(const struct secret *own, struct manifest *manifest)
{
	terminal_line(stderr, "secret %s/%s exists, and is used instead of the source's", own->ns,
		      own->name);
	for (size_t i = 0; i < manifest->n_services; i++)
		for (struct setting *at = NULL;
		     (at = service_any_secret(&manifest->services[i], at));)
			if (streq(at->secret, own->name))
				at->version = own->versions[own->n_versions - 1].version;
}

static int by_version(const void *a, const void *b)
{
	const struct secret_set *x = a, *y = b;

	return x->version < y->version ? -1 : x->version > y->version;
}

/* Fails if the source has lost a version that its manifest uses. */
static int check_references(const struct secrets *all, const struct secret_copying *how,
			    struct manifest *manifest)
{
	const char *source = how->source;

	for (size_t i = 0; i < manifest->n_services; i++)
		for (struct setting *at = NULL;
		     (at = service_any_secret(&manifest->services[i], at));) {
			const struct secret *secret = secrets_find(all, source, at->secret);

			if (!strv_contains(how->left_out, at->secret) &&
			    (!secret || !secret_version(secret, at->version)))
				return session_refuse(
					FAILURE_REFUSED, "store it again, and deploy the source",
					"cannot copy secret %s/%s: version %lld no longer exists",
					source, at->secret, (long long)at->version);
		}
	return 0;
}

/* Removing a branch removes its secrets. One that was its own kept the source's value away from it,
 * so the next branch of that name gets that value only on request. */
static int check_removed(const struct secrets *all, const struct secrets *own, const char *source,
			 const char *ns)
{
	int code = 0;

	for (size_t i = 0; i < own->count; i++) {
		const struct secret *removed = own->items[i];
		const struct secret *original = secrets_find(all, source, removed->name);
		_cleanup_free_ char *command = NULL, *hint = NULL;

		if (str_starts(removed->name, SECRET_OF_BRANCH) || removed->n_versions ||
		    !original || !original->n_versions || removed->origin == SECRET_COPIED)
			continue;
		command = secret_set_command(ns, removed->name);
		if (removed->origin == SECRET_UNKNOWN) {
			terminal_line(stderr,
				      "warning: secret %s/%s gets the value of the source, but the "
				      "removed one may have had its own; to replace it, run `%s`",
				      ns, removed->name, command);
			continue;
		}
		hint = xasprintf("run `%s` first, or add --copy-secrets", command);
		code = session_refuse(FAILURE_REFUSED, hint,
				      "cannot copy secret %s/%s: the removed secret %s/%s had its "
				      "own value",
				      source, removed->name, ns, removed->name);
	}
	return code;
}

int secret_copies_new(struct ployzctl *ctl, const struct secrets *list, const struct secrets *own,
		      const struct secret_copying *how, struct manifest *manifest,
		      struct secret_copies **ret)
{
	struct secret_copies *copies = *ret = xcalloc(1, sizeof(*copies));
	int code = check_references(list, how, manifest);

	copies->ctl = ctl;
	if (!code && !how->replace_own)
		code = check_removed(list, own, how->source, manifest->ns);
	for (size_t i = 0; !code && i < list->count; i++) {
		const struct secret *secret = list->items[i];
		const struct secret *stored = secrets_find(own, manifest->ns, secret->name);

		if (!streq(secret->ns, how->source) || !secret->n_versions ||
		    strv_contains(how->left_out, secret->name))
			continue;
		if (stored && stored->n_versions && !streq(secret->name, SECRET_USES))
			keep_secret(stored, manifest);
		else
			code = add_secret(copies, secret, stored ? stored->last : 0, manifest);
	}
	for (size_t i = 0; i < copies->n_requests; i++)
		copies->requests[i].by_hand = strv_contains(how->by_hand, copies->requests[i].name);
	if (copies->n_requests)
		qsort(copies->requests, copies->n_requests, sizeof(*copies->requests), by_version);
	return code;
}

void secret_copies_add(struct secret_copies *copies, const struct secret_set *set, bool is_new)
{
	codec_copy_into(&secret_set_schema, array_add(copies->requests, copies->n_requests), set);
	if (!is_new)
		strv_push(&copies->existing, xstrdup(set->name));
}

int secret_copies_store(struct secret_copies *copies)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (; copies->sent < copies->n_requests; copies->sent++)
		if (await_answer(copies->ctl, SUBJECT_SECRET_SET, &copies->requests[copies->sent],
				 CHANGE_USEC, NULL, &failure) < 0)
			return await_report(copies->ctl, &failure);
	return 0;
}

static int remove_one(struct ployzctl *ctl, const char *ns, const char *name)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *hint = xasprintf("run `ployzctl secret rm %s/%s`", ns, name);
	const struct secret_ref ref = { .ns = (char *)ns, .name = (char *)name };

	if (await_answer(ctl, SUBJECT_SECRET_RM, &ref, CHANGE_USEC, NULL, &failure) == 0)
		return 0;
	if (!failure_is_set(&failure))
		return EXIT_INTERRUPTED;
	return session_refuse((enum failure_code)failure.code, hint, "secret %s/%s stays: %s", ns,
			      name, failure.message);
}

void secret_copies_undo(struct secret_copies *copies)
{
	_cleanup_(strv_freep) char **removed = NULL;

	for (size_t i = 0; i < copies->sent; i++) {
		const struct secret_set *set = &copies->requests[i];

		if (strv_contains(removed, set->name) || strv_contains(copies->existing, set->name))
			continue;
		strv_push(&removed, xstrdup(set->name));
		remove_one(copies->ctl, set->ns, set->name);
	}
}

void secret_copies_free(struct secret_copies *copies)
{
	if (!copies)
		return;
	for (size_t i = 0; i < copies->n_requests; i++)
		codec_clear(&secret_set_schema, &copies->requests[i]);
	strv_free(copies->existing);
	free(copies->requests);
	free(copies);
}

int secret_copies_remove(struct ployzctl *ctl, const char *ns)
{
	_cleanup_(secrets_clear) struct secrets all = { 0 };
	int code = read_all(ctl, ns, &all);

	for (size_t i = 0; !code && i < all.count; i++)
		if (streq(all.items[i]->ns, ns) && all.items[i]->n_versions)
			code = remove_one(ctl, ns, all.items[i]->name);
	return code;
}
