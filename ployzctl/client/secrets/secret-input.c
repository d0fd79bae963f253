/* Stores a value as the next version of a secret. */
#include <errno.h>
#include <unistd.h>

#include "lib/codec/text.h"
#include "lib/model/namespace/branch-env.h"
#include "ployzctl/client/compose/compose.h"
#include "ployzctl/client/secrets/reader.h"
#include "ployzctl/core/context.h"

/* Long enough for an election in the store, during which leased retries its write. */
#define STORE_USEC (15 * 1000000ull)

void secret_input_clear(struct secret_input *set)
{
	secret_value_free(set->value, set->size);
}

int secret_send_change(struct ployzctl *ctl, enum subject_id subject, const void *request,
		       struct secret_stored **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (await_answer(ctl, subject, request, STORE_USEC, ret, &failure) < 0)
		return await_report(ctl, &failure);
	return 0;
}

static int send_version(const struct secret_input *set, const struct secret *before,
			const struct snapshot *snapshot, int64_t version, int64_t running,
			struct secret_stored **ret)
{
	const struct secret_about about = { set->ns, set->name, version };
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	_cleanup_(secret_set_freep) struct secret_set *request = xmalloc(sizeof(*request));

	*request = (struct secret_set){ .ns = xstrdup(set->ns),
					.name = xstrdup(set->name),
					.version = version,
					.sealed = secret_seal(&about, set->value, set->size, &key),
					.keep = running,
					.known_to = strv_copy(set->known_to),
					.operator_ = context_user_name() };
	request->recipients = recipients_missing(snapshot, NULL, &request->n_recipients);
	request->n_recipients = recipients_seal(request->recipients, request->n_recipients, &key);
	if (!request->n_recipients)
		return session_refuse(FAILURE_NOT_READY,
				      "run `ployzctl status` to check the machines",
				      "cannot seal secret %s/%s: no machine has published a key",
				      set->ns, set->name);
	request->by_hand = str_starts(set->name, SECRET_OF_PROJECT);
	disclosure_compare(set->ctl, before, request);
	return secret_send_change(set->ctl, SUBJECT_SECRET_SET, request, ret);
}

int secrets_running_release(struct ployzctl *ctl, const struct head *head, struct release **ret,
			    struct failure *failure)
{
	const struct entry_query query = { .stream = STREAM_MANIFESTS,
					   .sequence = (uint64_t)head->release };
	_cleanup_(release_freep) struct release *release = NULL;
	_cleanup_free_ struct stream_entry *entry = NULL;
	_cleanup_free_ char *hash = NULL;
	const int r = await_raw_entry(ctl, &query, &entry, failure);

	*ret = NULL;
	if (r < 0)
		return r;
	if (!entry || codec_parse(&release_schema, entry->data, entry->size, CODEC_LENIENT,
				  (void **)&release, NULL) < 0)
		return 0;
	/* A store that has lost manifests reuses their sequences. */
	hash = release_manifest_hash(release);
	if (streq(hash, head->hash))
		*ret = steal(release);
	return 0;
}

/* The manifest of a branch has another name for a secret of the project with an own value. */
void secret_warn_unused(const struct manifest *manifest, const char *name)
{
	_cleanup_(strv_freep) char **used = NULL;
	_cleanup_free_ char *names = NULL, *meant = xasprintf(SECRET_OF_PROJECT "secret-%s", name);

	for (size_t i = 0; i < manifest->n_services; i++)
		for (const struct setting *at = NULL;
		     (at = service_any_secret(&manifest->services[i], at));)
			strv_push_unique(&used,
					 str_starts(at->secret, SECRET_OF_BRANCH)
						 ? xasprintf(SECRET_OF_PROJECT "%s",
							     at->secret + strlen(SECRET_OF_BRANCH))
						 : xstrdup(at->secret));
	if (strv_contains(used, name) || registry_host(name) || streq(name, SECRET_BRANCH_ENV) ||
	    streq(name, SECRET_BRANCH_AUTH))
		return;
	if (strv_contains(used, meant)) {
		terminal_line(stderr,
			      "warning: no service of the branch uses secret %s/%s; to replace the "
			      "project's secret %s, run `ployzctl secret set %s/%s`",
			      manifest->ns, name, name, manifest->ns, meant);
		return;
	}
	names = strv_join(used, ", ");
	terminal_line(
		stderr,
		"warning: no service of the branch uses secret %s/%s; %s%s%sto replace variables, "
		"store an env file with `ployzctl secret set %s/" SECRET_BRANCH_ENV "`",
		manifest->ns, name, used ? "it uses " : "", names, used ? "; " : "", manifest->ns);
}

/* Returns a variable (borrowed) that both `branch --env` and this env file set, or NULL. */
static const char *find_readable(const struct secret_input *set, const struct pairs *readable)
{
	_cleanup_(pairs_free) struct pairs variables = { NULL, 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (streq(set->name, SECRET_BRANCH_ENV))
		dotenv_parse(set->name, set->value, set->size, &variables, &failure);
	for (size_t i = 0; i < readable->count; i++)
		if (pairs_get(&variables, readable->items[i].key))
			return readable->items[i].key;
	return NULL;
}

/* A recovery can lose a version that the running instances use. If its number were assigned again,
 * the next deploy would consider them unchanged, and they would keep the old value. */
static int send_after_running(const struct secret_input *set, const struct secret *before,
			      const struct snapshot *snapshot, const struct head *head,
			      int64_t version, struct secret_stored **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(release_freep) struct release *release = NULL;
	const char *readable = NULL;
	int64_t running;

	if (secrets_running_release(set->ctl, head, &release, &failure) < 0)
		return await_report(set->ctl, &failure);
	if (!release)
		return send_version(set, before, snapshot, version + SECRET_VERSIONS_SKIPPED, 0,
				    ret);
	readable = find_readable(set, &release->manifest->branch_env);
	if (readable)
		return session_refuse(
			FAILURE_INVALID,
			"remove it from the file, or create the branch again with --env-file",
			"cannot store variable %s: `branch --env` sets it too", readable);
	if (head->lineage && head->n_services)
		secret_warn_unused(release->manifest, set->name);
	running = secret_pinned(release->manifest, set->name);
	return send_version(set, before, snapshot, MAX2(version, running + 1), running, ret);
}

int secret_input_send(const struct secret_input *set, struct secret_stored **ret)
{
	struct ployzctl *ctl = set->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(secrets_clear) struct secrets before = { 0 };
	const struct snapshot_head *at;
	const struct secret *stored;
	int64_t version;

	if (secrets_read(ctl, set->ns, set->name, &before, &failure) < 0 ||
	    snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	/* Refuses without the head, because the new version could displace the one that runs. */
	if (strv_contains(snapshot->undecodable, set->ns))
		return namespace_report_missing(snapshot, set->ns);
	stored = before.count ? before.items[0] : NULL;
	version = stored ? stored->last + 1 : 1;
	at = snapshot_head(snapshot, set->ns);
	if (at && at->head->release)
		return send_after_running(set, stored, snapshot, at->head, version, ret);
	return send_version(set, stored, snapshot, version, 0, ret);
}
