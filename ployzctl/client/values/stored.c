/* Reads the version of the stored variables that is in force, and stores the next one. */
#include "ployzctl/client/values/stored.h"

#include "lib/model/namespace/branch-env.h"

/* --- reading */

/* A change has the time and the operator of the version that has first stored it. */
static void sign(char **at, char **by, const struct secret_version *version)
{
	if (*at)
		return;
	*at = xstrdup(version->since);
	free(*by);
	*by = xstrdup(version->operator_);
}

/* Returns NULL for a version that cannot be read. */
static struct stored_variables *read_version(struct secret_reader *reader,
					     const struct secret_version *version)
{
	const struct plaintext *text = reader_open(reader, SECRET_VARIABLES, version->version);
	struct stored_variables *stored = nullptr;

	if (!text || codec_parse(&stored_variables_schema, text->text, text->size, CODEC_LENIENT,
				 (void **)&stored, &reader->failure) < 0)
		return nullptr;
	stored->version = version->version;
	for (size_t i = 0; i < stored->variables.count; i++)
		sign(&stored->variables.items[i].changed_at, &stored->variables.items[i].changed_by,
		     version);
	for (size_t i = 0; i < stored->n_edits; i++)
		sign(&stored->edits[i].changed_at, &stored->edits[i].changed_by, version);
	return stored;
}

/* Returns the newest of the versions that describe the manifest best. */
static struct stored_variables *read_best(struct secret_reader *reader, const struct secret *secret,
					  const struct head *head, const struct manifest *manifest,
					  enum stored_mark *ret_mark)
{
	_cleanup_free_ char *hash = manifest ? manifest_hash(manifest) : nullptr;
	_cleanup_(strv_freep) char **marks = manifest ? stored_marks(manifest) : nullptr;
	struct stored_variables *best = nullptr;

	*ret_mark = MARK_SERVICES;
	for (size_t i = secret ? secret->n_versions : 0; *ret_mark < MARKS && i-- > 0;) {
		_cleanup_(stored_variables_freep) struct stored_variables *stored =
			read_version(reader, &secret->versions[i]);
		const enum stored_mark mark =
			marks && stored ? stored_marks_compare(stored->marks, marks) : MARKS;

		if (!stored || stored_has_failed(stored, head, hash) || (best && mark <= *ret_mark))
			continue;
		stored_variables_free(best);
		best = steal(stored);
		*ret_mark = mark;
	}
	return best;
}

/* The newest version has all edits, even if its own deploy has failed. Those before `since` were
 * for a namespace that has been deleted. */
static void take_newest(struct stored_variables *stored, const struct stored_variables *newest,
			const char *since)
{
	while (stored->n_edits)
		codec_clear(&variable_edit_schema, &stored->edits[--stored->n_edits]);
	for (size_t i = 0; i < newest->n_edits; i++)
		if (newest->edits[i].number > stored->applied &&
		    strcmp(newest->edits[i].changed_at ?: "", since ?: "") >= 0)
			codec_copy_into(&variable_edit_schema,
					array_add(stored->edits, stored->n_edits),
					&newest->edits[i]);
	for (size_t i = 0; stored->version != newest->version && stored->variables.count &&
			   i < newest->n_replaced;
	     i++)
		stored_add_replaced(stored, newest->replaced[i].name, newest->replaced[i].digest,
				    newest->replaced[i].revision);
}

/* What an older ployzctl has committed replaces what is stored, which may be NULL. */
static struct stored_variables *recover(const struct own_values *own, const struct head *head,
					const struct manifest *manifest,
					const struct stored_variables *stored)
{
	_cleanup_(values_clear) struct values values = { .manifest = (struct manifest *)manifest,
							 .reader = own->reader };
	_cleanup_(stored_variables_freep) struct stored_variables *found = nullptr;
	struct stored_variables *merged = nullptr;

	record_read(&values);
	found = stored_recover(&values, own, !stored);
	if (!stored)
		return steal(found);
	found->env_files = strv_copy(stored->env_files);
	merged = stored_next(stored, found, true, head ? head->revision : 0);
	strv_free(steal(merged->env_files));
	merged->version = stored->version;
	return merged;
}

/* A value of a readable key is still known if a sealed text has it too. */
static void forget(struct stored_variables *stored, enum stored_mark differing,
		   const struct own_values *own, const struct manifest *manifest)
{
	_cleanup_(stored_variables_freep) struct stored_variables *found =
		differing < MARKS ? recover(own, nullptr, manifest, &(struct stored_variables){})
				  : nullptr;

	stored_forget(stored, differing);
	for (size_t i = 0; found && i < stored->variables.count; i++) {
		struct variable *variable = &stored->variables.items[i];
		const struct variable *sealed = variable_find(&found->variables, variable);

		if (sealed && !variable->value && !variable->written)
			variable->value = xstrdup(sealed->value);
	}
}

struct stored_variables *stored_read(const struct own_values *own, const struct head *head,
				     const struct manifest *manifest)
{
	struct secret_reader *reader = own->reader;
	const struct secret *secret = reader_secret(reader, SECRET_VARIABLES);
	const struct secret_version *last = secret ? secret_version(secret, 0) : nullptr;
	const struct manifest *running = manifest && manifest->n_services ? manifest : nullptr;
	const bool is_new =
		!running && (!head || (head_is_empty(head) && !head->down) || !head->revision);
	_cleanup_(stored_variables_freep) struct stored_variables *newest =
		last ? read_version(reader, last) : nullptr;
	enum stored_mark differing = MARKS;
	struct stored_variables *stored =
		is_new ? nullptr : read_best(reader, secret, head, running, &differing);

	if (stored && running)
		forget(stored, differing, own, running);
	if (running && differing <= MARK_SECRETS) {
		_cleanup_(stored_variables_freep) struct stored_variables *outdated = stored;

		stored = recover(own, head, running, outdated);
	}
	stored = stored ?: codec_new(&stored_variables_schema);
	if (newest)
		take_newest(stored, newest, is_new && head && head->revision ? head->at : nullptr);
	/* The operator may have given up a file with `secret rm`. */
	for (size_t i = stored->variables.count; i-- > 0;) {
		const struct variable *file = &stored->variables.items[i];
		const struct secret *kept = reader_secret(reader, file->name);

		if (file->kind == VARIABLE_FILE && kept && !kept->n_versions && own->is_unbranched)
			variable_remove(&stored->variables, i);
	}
	stored->is_unread = failure_is_set(&reader->failure);
	return stored;
}

void namespace_variables_clear(struct namespace_variables *variables)
{
	stored_variables_free(variables->stored);
	release_free(variables->release);
	head_free(variables->head);
	own_clear(&variables->own);
	reader_clear(&variables->reader);
}

int namespace_variables_read(struct namespace_variables *variables)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct ployzctl *ctl = variables->reader.ctl;
	_cleanup_free_ char *subject =
		subject_make(SUBJECT_NAMESPACE, variables->reader.ns, nullptr);
	const struct head *head = nullptr;
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_entry(ctl, STREAM_INTENT, subject, 0, &head_schema, &variables->head, &failure) <
	    0)
		return await_report(ctl, &failure);
	head = variables->head;
	if (head && head->release &&
	    secrets_running_release(ctl, head, &variables->release, &failure) < 0)
		return await_report(ctl, &failure);
	variables->own = (struct own_values){
		.reader = &variables->reader,
		.branched_at = head && head->lineage ? head->lineage->at ?: "" : "",
		.is_unbranched = !head || !head->lineage || head_is_empty(head),
	};
	if (variables->release && !variables->own.is_unbranched)
		branch_env_inherit(&variables->own.readable,
				   &variables->release->manifest->branch_env);
	code = own_read(&variables->own);
	if (!code)
		variables->stored =
			stored_read(&variables->own, head,
				    variables->release ? variables->release->manifest : nullptr);
	return code;
}

/* --- writing */

/* If the variables do not fit, the mark of the secrets is left out, so that they are recovered. */
static char *text_of(struct stored_variables *stored, const char *ns)
{
	char *text = codec_print(&stored_variables_schema, stored);

	if (strlen(text) <= (size_t)SECRET_VALUE_MAX || !stored->marks)
		return text;
	for (size_t i = 0; i < stored->variables.count; i++)
		if (stored->variables.items[i].is_dropped) {
			secret_text_free(text);
			variable_remove(&stored->variables, i);
			return text_of(stored, ns);
		}
	terminal_line(stderr,
		      "note: the variables of namespace %s have more than %d KiB, so a deploy "
		      "without .env has only those that a container gets",
		      ns, SECRET_VALUE_MAX >> 10);
	secret_text_free(text);
	variable_list_clear(&stored->variables);
	stored->marks[MARK_SECRETS][0] = '\0';
	return codec_print(&stored_variables_schema, stored);
}

struct secret_set *stored_seal(struct secret_reader *reader, struct stored_variables *stored,
			       const struct manifest *manifest, struct failure *failure)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	const struct secret *secret = reader_secret(reader, SECRET_VARIABLES);
	const struct secret_about about = { reader->ns, SECRET_VARIABLES,
					    version_next(secret, 0, 0) };
	_cleanup_(secret_text_freep) char *text = nullptr;
	struct secret_set *set = nullptr;

	strv_free(stored->marks);
	stored->marks = manifest ? stored_marks(manifest) : nullptr;
	text = text_of(stored, reader->ns);
	if (strlen(text) > (size_t)SECRET_VALUE_MAX) {
		failure_set(
			failure, FAILURE_TOO_LARGE,
			"store a large value as a secret, with a name in lower case",
			"cannot store the variables of namespace %s: they have more than %d KiB",
			reader->ns, SECRET_VALUE_MAX >> 10);
		return nullptr;
	}
	if (await_keyring(reader->ctl, KEYRING_MACHINES, &keyring, failure) < 0)
		return nullptr;
	set = record_seal_version(&about, text, strlen(text), &keyring);
	set->origin = SECRET_COPIED; /* it is no own value of a branch */
	return set;
}

static bool is_stored(const struct stored_variables *before, const struct stored_variables *stored,
		      const struct manifest *manifest)
{
	_cleanup_(strv_freep) char **marks = manifest ? stored_marks(manifest) : nullptr;
	_cleanup_(secret_text_freep) char *old = codec_print(&stored_variables_schema, before);
	_cleanup_(secret_text_freep) char *new = codec_print(&stored_variables_schema, stored);

	return before->version && stored_marks_compare(before->marks, marks) == MARKS &&
	       streq(old, new);
}

int stored_write(struct secret_reader *reader, const struct stored_variables *before,
		 struct stored_variables *stored, const struct manifest *manifest,
		 const struct head *head, struct failure *failure)
{
	_cleanup_free_ char *hash = head ? manifest_hash(manifest) : nullptr;
	_cleanup_(secret_set_freep) struct secret_set *set = nullptr;

	if (is_stored(before, stored, manifest))
		return 0;
	free(stored->hash);
	stored->hash = head && !streq(hash, head->hash) ? steal(hash) : nullptr;
	stored->revision = head ? head->revision : 0;
	set = stored_seal(reader, stored, manifest, failure);
	if (!set)
		return -EREMOTEIO;
	set->keep = before->version;
	return await_answer(reader->ctl, SUBJECT_SECRET_SET, set, CHANGE_USEC, nullptr, failure);
}
