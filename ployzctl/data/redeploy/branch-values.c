/* Collects the own values of a new branch, and makes its secrets from them and from the source's.
 */
#include "ployzctl/data/redeploy/branch-values.h"

#include "ployzctl/data/redeploy/branch-rules.h"

void branch_values_init(struct branch_values *b, struct ployzctl *ctl, const char *source,
			const char *ns)
{
	*b = (struct branch_values){ .source = { .ctl = ctl, .ns = source, .branch = ns },
				     .target = { .ctl = ctl, .ns = ns },
				     .own.reader = &b->target,
				     .parent.reader = &b->source,
				     .values.reader = &b->source };
}

void branch_values_clear(struct branch_values *b)
{
	secret_copies_free(b->copies);
	stored_variables_free(b->stored);
	strv_free(b->used);
	strv_free(b->shared);
	values_clear(&b->values);
	pairs_free(&b->given);
	own_clear(&b->own);
	own_clear(&b->parent);
	reader_clear(&b->source);
	reader_clear(&b->target);
}

int branch_values_add_file(struct branch_values *b, const char *path)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(pairs_free) struct pairs variables = { NULL, 0 };
	_cleanup_(secret_text_freep) char *bytes = NULL;
	size_t size = 0;
	const int r = file_read(path, COMPOSE_FILE_MAX, &bytes, &size);

	if (r < 0)
		return session_refuse(FAILURE_INVALID, "check the path",
				      "cannot read env file %s: %s", path, strerror(-r));
	if (dotenv_parse(path, bytes, size, &variables, &failure) < 0)
		return session_report(&failure);
	if (!variables.count)
		return session_refuse(FAILURE_INVALID, "write lines of NAME=value into it",
				      "cannot use env file %s: it has no variable", path);
	branch_override(&b->given, &variables);
	return 0;
}

static int check_removed(struct branch_values *b)
{
	const struct secret *removed = reader_secret(&b->target, SECRET_BRANCH_ENV);
	_cleanup_free_ char *hint =
		streq(b->target.ctl->verb->name, "branch")
			? xstrdup("add --env-file FILE again, or --reset-env to use the values of "
				  "the source")
			: xasprintf("run `ployzctl secret set %s/" SECRET_BRANCH_ENV
				    "` first, or add --copy-secrets",
				    b->target.ns);

	if (!branch_loses_env_file(removed, &b->given))
		return 0;
	return session_refuse(
		FAILURE_REFUSED, hint,
		"cannot create branch %s: the removed branch of that name had an env file",
		b->target.ns);
}

int branch_values_read(struct branch_values *b, struct manifest *manifest,
		       const struct lineage *parent, size_t n_given, bool may_reset)
{
	int code = reader_list(&b->source) ?: own_read(&b->own);

	b->values.manifest = manifest;
	b->parent.branched_at = parent && parent->at ? parent->at : "";
	b->parent.is_unbranched = !parent;
	if (!code)
		code = own_read(&b->parent);
	if (!code && !may_reset)
		code = check_removed(b);
	if (code)
		return code;
	branch_combine(b, manifest, n_given);
	for (size_t i = 0; i < b->source.stored.count; i++)
		if (values_are_used(manifest, b->source.stored.items[i]->name))
			strv_push(&b->used, xstrdup(b->source.stored.items[i]->name));
	code = own_check_stored(&b->own, &b->values);
	if (code)
		return code;
	own_warn_unused(&b->own, &b->values);
	/* Without them, a deploy to the branch recovers what its revision has. */
	if (reader_secret(&b->source, SECRET_VARIABLES) && !failure_is_set(&b->source.failure)) {
		b->stored = stored_read(&b->parent, NULL, manifest);
		failure_clear(&b->source.failure);
	}
	return 0;
}

static int copy_variables(struct branch_values *b)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(secret_set_freep) struct secret_set *set = NULL;

	if (!b->stored || !b->stored->version || b->stored->is_unread)
		return 0;
	stored_for_branch(b->stored, &b->own, &b->values);
	set = stored_seal(&b->target, b->stored, b->values.manifest, &failure);
	if (!set)
		return await_report(b->target.ctl, &failure);
	secret_copies_add(b->copies, set, true);
	return 0;
}

static int copy_secrets(struct branch_values *b, bool replace_own)
{
	struct ployzctl *ctl = b->target.ctl;
	_cleanup_(strv_freep) char **replaced = branch_replaced_secrets(b);
	const struct secret_copying how = { b->source.ns, replace_own, replaced,
					    b->parent.secrets };
	const int code = secret_copies_new(ctl, &b->source.stored, &b->target.stored, &how,
					   b->values.manifest, &b->copies);

	for (size_t i = 0; i < b->values.n_sets; i++) {
		struct secret_set *set = &b->values.sets[i];
		const struct secret *stored = reader_secret(&b->target, set->name);
		const bool is_new = !stored || !stored->n_versions;

		if (branch_secret_is_copy(set->name, is_new, &b->given))
			set->origin = SECRET_COPIED;
		secret_copies_add(b->copies, set, is_new && set->origin == SECRET_COPIED);
	}
	return code ?: copy_variables(b);
}

int branch_values_apply(struct branch_values *b, bool replace_own)
{
	_cleanup_(secret_text_freep) char *file = dotenv_text(&b->own.sealed);
	const int code = own_apply(&b->own, &b->values);

	if (code)
		return code;
	if (*file)
		values_make(&b->values, SECRET_BRANCH_ENV, file, strlen(file));
	if (b->parent.sealed.count || b->parent.secrets)
		terminal_line(
			stderr,
			"the own values of %s pass to its branch, unless this command sets them",
			b->source.ns);
	compare_print_shared(&b->own, &b->values, b->source.ns, NULL);
	b->shared = compare_shared_secrets(&b->own, &b->values);
	return versions_choose(&b->values, &b->target, 0) ?: copy_secrets(b, replace_own);
}

bool branch_values_confirm(const struct branch_values *b, const struct lineage *lineage,
			   const char *what, int *ret_code)
{
	const struct ployzctl *ctl = b->target.ctl;
	const bool asks = session_can_ask() && !ctl->options.yes && !ctl->options.dry_run;
	_cleanup_free_ char *names = strv_join(b->shared, ", ");
	_cleanup_free_ char *means =
		b->shared ? xasprintf("with these secrets of %s: %s", b->source.ns, names)
			  : xasprintf("as a copy of %s, but without its secrets", b->source.ns);
	_cleanup_free_ char *question =
		xasprintf("Let %s reach the outside %s?", b->target.ns, means);

	if (lineage->internal)
		terminal_line(
			stderr,
			"note: the containers of %s reach only each other; see --allow-outside",
			b->target.ns);
	else if (!asks)
		terminal_line(stderr, "warning: %s reaches the outside %s", b->target.ns, means);
	return session_confirm(lineage->internal || !asks, question, what, ret_code);
}

void branch_values_undo(struct branch_values *b, bool has_readable)
{
	_cleanup_(secret_input_clear) struct secret_input input = {
		.ctl = b->target.ctl, .ns = b->target.ns, .name = SECRET_BRANCH_READABLE
	};
	_cleanup_(secret_stored_freep) struct secret_stored *stored = NULL;
	_cleanup_json_ json_t *readable = json_object();

	secret_copies_undo(b->copies);
	for (size_t i = 0; i < b->own.readable.count; i++)
		json_object_set_new(readable, b->own.readable.items[i].key,
				    json_utf8(b->own.readable.items[i].value));
	input.value = json_sorted(readable);
	input.size = strlen(input.value);
	if (has_readable && secret_input_send(&input, &stored))
		terminal_line(stderr,
			      "warning: a deploy to namespace %s would lack the variables of "
			      "--env; repeat this command instead",
			      input.ns);
	if (stored || b->given.count)
		terminal_line(stderr,
			      "note: namespace %s keeps its own variables for a later deploy; "
			      "`ployzctl secret ls %s` lists their secrets",
			      input.ns, input.ns);
}
