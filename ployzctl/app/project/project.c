/* Reads a manifest or a Compose project, whichever the files are. */
#include "ployzctl/app/project/project.h"

#include "lib/model/namespace/branch-env.h"
#include "lib/model/rules/safeguards.h"
#include "ployzctl/client/deploy/branch-variables.h"
#include "ployzctl/core/screen.h"

void project_clear(struct project *project)
{
	answers_clear(&project->platform);
	builder_free(project->builder);
	free(project->digest);
	rehearsing_clear(&project->rehearsal);
	takeover_clear(&project->takeover);
	own_clear(&project->own);
	values_clear(&project->values);
	stored_variables_free(project->stored);
	reader_clear(&project->reader);
	strv_free(project->pull);
	release_free(project->release);
	head_free(project->head);
	manifest_free(project->manifest);
	compose_clear(&project->compose);
}

/* --- the namespace in the cluster */

static int read_head(struct project *project)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, project->compose.ns, NULL);

	if (project->head_is_read)
		return project->head_code;
	project->head_is_read = true;
	project->head_code = session_open(project->ctl);
	if (!project->head_code && await_entry(project->ctl, STREAM_INTENT, subject, 0,
					       &head_schema, &project->head, &failure) < 0)
		project->head_code = await_report(project->ctl, &failure);
	return project->head_code;
}

/* A store that has lost manifests reuses their sequences, so the hash is compared. */
static int read_release(struct project *project)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *hash = NULL;

	if (!project->head || !project->head->release || project->release_is_read)
		return 0;
	project->release_is_read = true;
	if (await_entry(project->ctl, STREAM_MANIFESTS, NULL, (uint64_t)project->head->release,
			&release_schema, &project->release, &failure) < 0 ||
	    manifests_check_whole(project->ctl, project->release, &failure) < 0)
		return await_report(project->ctl, &failure);
	hash = project->release ? release_manifest_hash(project->release) : NULL;
	if (!streq(hash, project->head->hash))
		release_free(steal(project->release));
	return 0;
}

/* If the cluster does not answer, the command fails anyway; `true` avoids errors that may be wrong.
 */
static bool has_volume(void *userdata, const char *name)
{
	struct project *project = userdata;

	return read_head(project) || (project->head && head_volume(project->head, name, NULL));
}

static const struct head *get_head(void *userdata)
{
	struct project *project = userdata;

	return read_head(project) ? NULL : project->head;
}

static const struct manifest *get_committed(void *userdata)
{
	struct project *project = userdata;

	if (!read_head(project))
		project->head_code = read_release(project);
	return project->release ? project->release->manifest : NULL;
}

static const struct takeover *get_takeover(void *userdata)
{
	struct project *project = userdata;

	if (!read_head(project))
		project->head_code = takeover_search(project);
	return project->takeover.found;
}

static int read_own(struct project *project)
{
	const struct head *head = get_head(project);
	struct own_values *own = &project->own;

	if (own->reader || project->head_code)
		return project->head_code;
	project->reader.ns = project->compose.ns;
	*own = (struct own_values){ .reader = &project->reader, .branched_at = "" };
	if (head && !head_is_empty(head) && head->lineage) {
		own->branched_at = head->lineage->at ?: "";
		project->head_code = branch_variables_read(project->ctl, head, &own->readable);
	} else {
		own->is_unbranched = true;
	}
	if (!project->head_code)
		project->head_code = own_read(own);
	return project->head_code;
}

/* Stands for a value that the key cannot read; own_apply() then keeps the committed setting. */
static const char *assumed_own(const struct manifest *committed, const char *name)
{
	for (size_t i = 0; committed && i < committed->n_services; i++) {
		const struct setting *setting = settings_get(&committed->services[i].env, name);

		if (setting && str_starts(setting->secret ?: "", SECRET_OF_BRANCH))
			return "unread";
	}
	return NULL;
}

static const char *get_own(void *userdata, const char *name)
{
	struct project *project = userdata;
	const char *value = NULL;

	if (!name_valid(project->compose.ns) || read_own(project))
		return NULL;
	value = own_get(&project->own, NULL, name);
	return value || !project->own.is_unread ? value : assumed_own(get_committed(project), name);
}

static bool has_own_secret(void *userdata, const char *name)
{
	struct project *project = userdata;

	return !read_own(project) && strv_contains(project->own.secrets, name);
}

static const struct stored_variables *get_stored(void *userdata)
{
	struct project *project = userdata;
	const struct manifest *committed = read_own(project) ? NULL : get_committed(project);

	if (project->head_code)
		return NULL;
	project->stored = stored_read(&project->own, project->head, committed);
	stored_apply_edits(project->stored, project->head ? project->head->revision : 0);
	project->head_code = project_variables_check_read(project, &project->reader);
	return project->head_code ? NULL : project->stored;
}

static bool has_value(void *userdata, const struct setting *committed, const char *value,
		      size_t size)
{
	struct project *project = userdata;
	const struct plaintext plaintext = { .text = (char *)value, .size = size };
	bool is_equal = false;

	project->reader.ns = project->compose.ns;
	if (!project->head_code)
		project->head_code =
			versions_compare(&project->reader, committed, &plaintext, &is_equal);
	return is_equal;
}

static int print_shared(const struct project *project, const char *source)
{
	_cleanup_(project_clear) struct project other = {
		.ctl = project->ctl,
		.compose.ns = source,
		.reader = { .ctl = project->ctl, .ns = source, .branch = project->head->ns }
	};

	other.values = (struct values){ .manifest = (struct manifest *)get_committed(&other),
					.reader = &other.reader };
	if (other.values.manifest)
		compare_print_shared(&project->own, &project->values, source, &other.values);
	return other.head_code;
}

/* `lineage` is NULL unless the namespace is a branch. */
static int apply_own(struct project *project, const struct lineage *lineage)
{
	struct manifest *manifest = project->manifest;
	const char *ns = project->compose.ns;
	int code = 0;

	own_warn_unused(&project->own, &project->values);
	for (char **name = project->own.secrets; name && *name; name++)
		if (values_are_used(manifest, *name))
			terminal_line(stderr,
				      "secret %s/%s is the %s own, and is used instead of "
				      "the files",
				      ns, *name, lineage ? "branch's" : "namespace's");
	if (!lineage && (project->own.sealed.count || project->own.readable.count))
		terminal_line(stderr,
			      "namespace %s has its own variables, which are used instead of the "
			      "files; see `ployzctl secret ls %s`",
			      ns, ns);
	pairs_free(&manifest->branch_env);
	branch_env_inherit(&manifest->branch_env, &project->own.readable);
	if (!lineage)
		branch_env_apply(manifest);
	code = manifest_file_adapt(manifest, ns, lineage)
		       ?: own_apply(&project->own, &project->values);
	return code || !lineage ? code : print_shared(project, lineage->source);
}

static int choose_values(struct project *project)
{
	struct compose *c = &project->compose;
	const bool is_lost = project->head && project->head->release && !project->release;
	const bool has_own = own_applies(&project->own);
	const struct lineage *lineage = project->head ? project->head->lineage : NULL;
	const struct lineage *branch = project->own.is_unbranched ? NULL : lineage;
	int code = 0;

	project->reader.ns = c->ns;
	project->values.committed = project->release ? project->release->manifest : NULL;
	project->values.uses = steal(c->uses);
	for (size_t i = 0; i < c->n_secrets; i++)
		values_make(&project->values, c->secrets[i].name, c->secrets[i].value,
			    c->secrets[i].size);
	code = has_own ? apply_own(project, branch)
		       : manifest_file_adapt(project->manifest, c->ns, NULL);
	/* The `--env` of a removed branch is in no secret, so the own values would be incomplete.
	 */
	if (!code && lineage && !branch &&
	    (!has_own || (lineage->has_env && !project->own.readable.count)))
		code = own_check_removed(&project->reader, lineage);
	if (!code)
		code = project_variables_check(project);
	if (code)
		return code;
	code = versions_choose(&project->values, &project->reader,
			       (is_lost ? VERSIONS_LOST : 0U) | (has_own ? VERSIONS_BRANCH : 0U));
	if (!code && branch)
		versions_mark_copies(&project->values, branch->source, project->own.secrets);
	return code;
}

/* leased checks this too, but only after the builds, and after the secrets are stored. */
static int check_name(struct project *project)
{
	const char *ns = project->manifest ? project->manifest->ns : nullptr;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(project_clear) struct project named = { .ctl = project->ctl, .compose.ns = ns };
	struct project *reading = project->compose.ns ? project : &named;
	const struct deploy_request request = { .not_a_copy = project->not_a_copy };

	if (read_head(reading))
		return reading->head_code;
	project->is_first = !reading->head || !reading->head->n_services;
	if (safeguards_check_name(reading->head, &request, &failure) < 0)
		return session_report(&failure);
	return 0;
}

static int open_namespace(struct project *project)
{
	const struct compose *c = &project->compose;
	int code = c->ns ? read_own(project) : session_open(project->ctl);

	project->values =
		(struct values){ .manifest = project->manifest, .reader = &project->reader };
	if (!code && (c->n_secrets || node_item(c->builds, 0) || own_applies(&project->own)))
		code = read_release(project);
	if (code || !c->ns)
		return code;
	if (project->builds)
		builds_begin(project);
	return takeover_prepare(project) ?: choose_values(project);
}

/* --- the files */

/* A manifest that lacks its namespace must not be deployed under the name of its directory. */
static bool is_compose(const char *name, const struct node *root)
{
	static char *const own[] = { "env",	  "files",  "publish",	  "routes",
				     "ready",	  "mounts", "replicas",	  "resources",
				     "placement", "place",  "pre_deploy", NULL };
	const struct node *services = node_get(root, "services");

	if (node_get(root, "namespace"))
		return false;
	if (strstr(basename(name), "compose") || node_get(root, "include"))
		return true;
	NODE_EACH (member, root)
		if (member->key &&
		    str_nearest(member->key, (const char *const[]){ "namespace", NULL }))
			return false;
	NODE_EACH (service, services)
		NODE_EACH (member, service)
			if (strv_contains(own, member->key) ||
			    (streq(member->key, "ports") && member->type == NODE_MAP))
				return false;
	return node_item(services, 0) || node_get(root, "name");
}

static void warn_of_variables(struct compose *c)
{
	NODE_EACH (service, node_get(c->manifest, "services"))
		NODE_EACH (value, node_get(service, "env")) {
			const char *text = value->text;

			if (strstr(text, "${") ||
			    (*text == '$' && text[1] &&
			     !text[1 + strspn(text + 1, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_")]))
				compose_warn(
					c, value,
					"%s is passed as it is written, because a manifest has no "
					"variables; for a password, write {secret: NAME}",
					text);
		}
}

/* The errors about a file of another kind could show a secret that it contains. */
static int check_confined(const struct compose *c, const char *file)
{
	static char *const endings[] = { ".yaml", ".yml", ".json", NULL };

	if (!c->options->confine || streq(file, "-"))
		return 0;
	if (!compose_may_read(c, compose_path(c, c->cwd, file)))
		return session_refuse(FAILURE_INVALID, "move it there",
				      "cannot read manifest %s: it " COMPOSE_CONFINED, file);
	if (!strv_contains(endings, strrchr(file, '.') ?: ""))
		return session_refuse(FAILURE_INVALID, "name a manifest or a Compose file",
				      "cannot read manifest %s: its name does not end in .yaml, "
				      ".yml or .json",
				      file);
	return 0;
}

/* Reads the first file. Sets compose.manifest if it is a manifest. */
static int read_first(struct compose *c, const char *file)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const bool standard = streq(file, "-");
	const char *name = standard ? "stdin" : file;
	const char *path = c->options->confine ? compose_path(c, c->cwd, file) : file;
	_cleanup_free_ char *text = NULL;
	struct node *root = NULL;
	size_t size = 0;
	const int r = standard ? fd_read(STDIN_FILENO, COMPOSE_FILE_MAX, &text, &size)
			       : compose_file_read(c, path, COMPOSE_FILE_MAX, &text, &size);

	if (r == -EFBIG)
		return session_refuse(FAILURE_TOO_LARGE,
				      "shorten it, or split a Compose file with `include`",
				      "cannot read %s: larger than the limit of %d bytes for a "
				      "manifest, and of 1 MiB for a Compose file",
				      name, MANIFEST_MAX_BYTES);
	if (r < 0)
		return session_refuse(FAILURE_INVALID,
				      "check the path, or use `-f -` to read standard input",
				      "cannot read manifest %s: %s", name, strerror(-r));
	if (document_read(c->document, name, text, size, &root, &failure) < 0) {
		map_put(&c->errors, failure.message, c);
		return 0;
	}
	if (is_compose(name, root)) {
		if (standard && c->options->confine)
			return session_refuse(
				FAILURE_INVALID,
				"begin a manifest with `namespace: NAME`, or name a Compose file",
				"cannot use the text as a Compose file: it could show the values "
				"of the directory's variables");
		load_provide(c, file, root);
		return 0;
	}
	if (size > (size_t)MANIFEST_MAX_BYTES)
		return session_refuse(FAILURE_TOO_LARGE,
				      "reduce the size of its `files` and `env` entries",
				      "cannot read manifest %s: larger than the limit of %d bytes",
				      name, MANIFEST_MAX_BYTES);
	if (c->options->files[1] || c->options->env_files || c->options->profiles)
		return session_refuse(FAILURE_INVALID,
				      "give -f once, and neither --env-file nor --profile",
				      "cannot use the options of Compose: %s is a manifest", name);
	c->manifest = root;
	c->ns = c->options->ns;
	c->directory = compose_path(c, compose_path(c, c->cwd, file), "..");
	warn_of_variables(c);
	return 0;
}

static void print_lines(const struct map *messages)
{
	_cleanup_(strv_freep) char **lines = compose_lines(messages);

	for (char **line = lines; *line; line++)
		terminal_line(stderr, "%s", *line);
}

static int refuse_files(const struct project *project)
{
	const struct compose *c = &project->compose;
	const char *file = c->options->files ? c->options->files[0] : NULL;

	if (!c->errors.count)
		return session_refuse(
			FAILURE_INVALID,
			c->options->confine
				? "name a file below the permitted directory, or pass the "
				  "manifest's text"
				: "specify one with -f FILE",
			"cannot %s: no manifest was given, and there is no compose.yaml here",
			project->action);
	notes_print_warnings(project);
	print_lines(&c->errors);
	if (!file || c->name || (!c->manifest && strstr(file, "compose")))
		return session_refuse(FAILURE_INVALID,
				      "correct the errors above (see docs/compose.md)",
				      "cannot use the Compose project: it has errors, so nothing "
				      "was built or deployed");
	return session_refuse(FAILURE_INVALID, "correct the errors above (see ployz-manifest(5))",
			      "cannot use manifest %s: it is invalid, so no request was sent",
			      streq(file, "-") ? "stdin" : file);
}

/* If the cluster does not answer, nothing is known. */
static bool has_services(struct project *project)
{
	const struct head *head = name_valid(project->compose.ns) ? get_head(project) : NULL;

	return project->head_code || (head && head->n_services);
}

int project_read(struct project *project, const struct compose_options *options)
{
	char *no_variables[] = { NULL };
	struct compose *c = &project->compose;
	int code = options->ns ? namespace_argument(options->ns) : 0;

	compose_init(c, options);
	c->has_volume = project->offline ? NULL : has_volume;
	c->get_head = project->offline ? NULL : get_head;
	c->get_committed = project->offline ? NULL : get_committed;
	c->get_takeover = project->offline ? NULL : get_takeover;
	c->get_own = project->offline ? NULL : get_own;
	c->has_own_secret = project->offline ? NULL : has_own_secret;
	c->get_stored = project->offline ? NULL : get_stored;
	c->has_value = project->offline ? NULL : has_value;
	project->reader.ctl = project->ctl;
	c->userdata = project;
	if (!code && options->files)
		code = check_confined(c, options->files[0]) ?: read_first(c, options->files[0]);
	if (code)
		return code;
	if (!c->manifest && !c->errors.count)
		load_project(c, options->confine ? no_variables : environ);
	if (c->project)
		translate_project(c);
	project->manifest = translate_finish(c);
	/* Without the stored variables, the errors about missing ones would be false. */
	if (project->stored && !c->stored)
		return project->head_code;
	if (!project->offline &&
	    (project->manifest ? project->manifest->n_services : !!project->head))
		code = check_name(project);
	if (code)
		return code;
	if (!project->manifest && options->keeps_variables && c->ns && !has_services(project))
		terminal_line(stderr,
			      "warning: namespace %s does not exist or has expired, so it has no "
			      "variables to keep",
			      c->ns);
	if (!project->manifest)
		return refuse_files(project);
	if (c->ns && c->remarks.count && !project->offline && screen_omits(project->ctl))
		read_head(project);
	if (project->head_code)
		return project->head_code;
	notes_print(project);
	if (!c->ns && c->n_secrets)
		c->ns = compose_print(c, "%s", project->manifest->ns);
	return project->offline ? 0 : open_namespace(project);
}
