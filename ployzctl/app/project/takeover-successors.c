/* Decides whether the services of a takeover would get the variables and images of the containers
 * that they replace (pure decision). */
#include "ployzctl/app/project/project.h"
#include "ployzctl/client/compose/variables.h"

#include "ployzctl/client/compose/mounts.h"

#define NEXT_VARIABLES                                                                             \
	"use the .env and the env files of the server, or add --accept-variables to run with the " \
	"new values"

static const struct original *original_of(const struct project *project, const char *service)
{
	return sources_find_original(&project->compose, project->takeover.found, service);
}

/* Returns a key of the original's service in the Compose file, or NULL. */
static const struct node *written(const struct project *project, const struct original *original,
				  const char *key)
{
	const struct node *services = node_get(project->compose.project, "services");

	return compose_at(node_get(services, original->service), key);
}

/* Adds the names of the variables in a command, which may be NULL. */
static void add_used(char ***names, const struct compose *c, const struct node *command)
{
	if (command && !command->count && variables_unset_at(c, command))
		strv_push_unique(names, xstrdup(variables_unset_at(c, command)));
	NODE_EACH (word, command)
		for (size_t i = 0; word->uses && i < word->uses->count; i++) {
			const char *name = word->uses->items[i].name;

			strv_push_unique(names, xstrdup(name + strspn(name, USES_TESTED)));
		}
}

/* --- the request */

/* Returns NULL for a command without variables, because only an edit can have changed it. */
static char *command_hash(const struct compose *c, const char *id, const struct node *command)
{
	_cleanup_(strv_freep) char **names = NULL, **words = NULL;

	add_used(&names, c, command);
	NODE_EACH (word, command)
		strv_push(&words, xstrdup(word->text));
	return names ? takeover_hash(id, words) : NULL;
}

static void describe(struct successor *successor, const struct project *project,
		     const struct service *service, const struct original *original)
{
	*successor = (struct successor){
		.id = xstrdup(original->id),
		.entrypoint = command_hash(&project->compose, original->id,
					   written(project, original, "entrypoint")),
		.command = command_hash(&project->compose, original->id,
					written(project, original, "command")),
		.has_visitors = visitor_rules_concern(service) && !project->accepts_bypassed_rules,
	};
	for (size_t i = 0; i < service->env.count; i++) {
		const struct setting *variable = &service->env.items[i];
		char *const value[] = { (char *)values_text(&project->values, variable), NULL };
		_cleanup_free_ char *hash = *value ? takeover_hash(original->id, value) : NULL;

		if (!str_starts(variable->key, "PLOYZ_WORD_"))
			pairs_add(&successor->variables, variable->key, hash ?: "");
	}
}

struct project_ref *successors_request(const struct project *project)
{
	struct project_ref *request = codec_new(&project_ref_schema);

	request->ns = xstrdup(project->manifest->ns);
	request->check = true;
	for (size_t i = 0; i < project->manifest->n_services; i++) {
		const struct service *service = &project->manifest->services[i];
		const struct original *original = original_of(project, service->name);

		if (original)
			describe(array_add(request->successors, request->n_successors), project,
				 service, original);
	}
	return request;
}

/* --- the answer */

static void add_other_paths(char ***changes, const struct project *project,
			    const struct service *service)
{
	const struct compose *c = &project->compose;

	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct mount *mount = &service->mounts[i];
		const char *before =
			sources_of_target(c, project->takeover.found, service->name, mount->target);

		if (mount->bind && before && *before == '/' &&
		    !streq(compose_path(c, "/", before), compose_path(c, "/", mount->bind)))
			strv_push(changes, xasprintf("the host path at %s", mount->target));
	}
}

/* The original's files cannot be compared, so a variable that counts as empty is a change. */
static void add_emptied_files(char ***changes, const struct compose *c, const char *service)
{
	const struct node *files =
		node_get(node_get(node_get(c->manifest, "services"), service), "files");

	NODE_EACH (file, files) {
		const char *name = variables_unset_at(c, node_get(file, "text") ?: file);

		if (name && node_get(c->usage.empty, name))
			strv_push(changes, xasprintf("%s in the file %s", name, file->key));
	}
}

static void judge_variables(const struct project *project, const struct service *service,
			    const struct original_findings *found, struct plan *plan)
{
	const struct original *original = original_of(project, service->name);
	_cleanup_(strv_freep) char **changes = strv_copy(found->variables), **used = NULL;
	_cleanup_free_ char *names = NULL, *list = NULL;

	add_used(&used, &project->compose, written(project, original, "entrypoint"));
	add_used(&used, &project->compose, written(project, original, "command"));
	names = strv_join(used, " and ");
	if (found->command)
		strv_push(&changes, xasprintf("the command with %s", names));
	add_other_paths(&changes, project, service);
	add_emptied_files(&changes, &project->compose, service->name);
	if (!changes || !*changes || project->takeover.accepts_variables)
		return;
	list = strv_join(changes, ", ");
	takeover_refuse(plan, NEXT_VARIABLES,
			"service %s would not get the values that container %s has: %s",
			service->name, original->name, list);
}

/* Replaces placerd's refusal of that image, whose step cannot help. */
static void refuse_image(const struct project *project, const struct service *service,
			 struct plan *plan)
{
	const struct original *original = original_of(project, service->name);
	_cleanup_free_ char *hint =
		xasprintf("run `docker compose up -d --force-recreate --no-deps %s` on machine %s, "
			  "which starts the present %s, and check the site",
			  original->service, project->takeover.found->machine, original->image);
	_cleanup_free_ char *path = xasprintf("services.%s.image", service->name);
	size_t kept = 0;

	for (size_t i = 0; i < plan->n_refusals; i++)
		if (streq(plan->refusals[i].path, path))
			codec_clear(&plan_refusal_schema, &plan->refusals[i]);
		else
			plan->refusals[kept++] = plan->refusals[i];
	plan->n_refusals = kept;
	takeover_refuse(
		plan, hint,
		"the engine has dropped the image of container %s for a later build or pull",
		original->name);
}

void successors_judge(const struct project *project, const struct takeover_findings *findings,
		      struct plan *plan)
{
	for (size_t i = 0; i < project->manifest->n_services; i++) {
		const struct service *service = &project->manifest->services[i];
		const struct original *original = original_of(project, service->name);
		const struct original_findings *found = NULL;

		for (size_t j = 0; original && j < findings->n_originals; j++)
			if (streq(findings->originals[j].id, original->id))
				found = &findings->originals[j];
		if (found && found->image_gone &&
		    pairs_get(&project->takeover.digests, service->name))
			refuse_image(project, service, plan);
		else if (found)
			judge_variables(project, service, found, plan);
		else if (original)
			takeover_refuse(plan, NEXT_REPEAT, "container %s has just been removed",
					original->name);
	}
}
