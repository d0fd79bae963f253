/* Decides whether a deploy takes over a Compose project, with which data and images, and whether it
 * asks first (pure decision). */
#include "ployzctl/app/project/project.h"

#include "lib/model/rules/engine-api.h"
#include "lib/model/rules/hostname.h"
#include "lib/model/rules/mounts.h"
#include "ployzctl/app/images/images.h"
#include "ployzctl/client/compose/mounts.h"

static void _printf_(2, 3) remark(struct project *project, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	strv_push(&project->takeover.remarks, xvasprintf(format, args));
	va_end(args);
}

void takeover_refuse(struct plan *plan, const char *hint, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	*array_add(plan->refusals, plan->n_refusals) =
		(struct plan_refusal){ .message = xvasprintf(format, args), .hint = xstrdup(hint) };
	va_end(args);
}

/* --- the search */

bool takeover_decide_search(const struct project_takeover *takeover, const struct head *head)
{
	return !takeover->is_declined && !takeover->is_searched &&
	       !(head && (head->n_services || head->lineage));
}

static int rank_of(const struct takeover *found)
{
	if (!found)
		return 0;
	return takeover_running(found) ? 2 : found->n_containers || found->volumes.count;
}

/* A project that runs precedes the remains of one on another machine. */
int takeover_decide_machine(struct project_takeover *takeover, const struct answers *answers,
			    struct failure *failure)
{
	const struct takeover *best = NULL, *equal = NULL;

	for (size_t i = 0; i < answers->count; i++) {
		const struct machine_answer *answer = &answers->items[i];

		if (answer->failure.code == FAILURE_NOT_READY) {
			failure_copy(failure, &answer->failure);
			return -EBUSY;
		}
		if (!answer->value && answer->failure.cause != CAUSE_UNAUTHORISED)
			strv_push(&takeover->unsearched, xstrdup(answer->machine));
		if (rank_of(answer->value) > rank_of(best)) {
			best = answer->value;
			equal = NULL;
		} else if (best && rank_of(answer->value) == rank_of(best)) {
			equal = answer->value;
		}
	}
	if (equal)
		return failure_set(
			failure, FAILURE_REFUSED,
			"let it run on only one of them; " NEXT_NO_TAKEOVER,
			"cannot take over the Compose project: machines %s and %s both have it",
			best->machine, equal->machine);
	takeover->found = codec_copy(&takeover_schema, best);
	return 0;
}

/* --- the data */

/* Sets `failure` for the first data that a service would lack, unless that is accepted. Takes
 * ownership of `what`. */
static void leave_behind(struct project *project, struct failure *failure, const char *step,
			 char *what)
{
	_cleanup_free_ char *hint =
		xasprintf("%s; to deploy anyway, add --accept-hidden-data", step);

	if (project->keeps_data && !failure_is_set(failure))
		failure_set(failure, FAILURE_REFUSED, hint,
			    "cannot take over the Compose project on machine %s: %s",
			    project->takeover.found->machine, what);
	else
		remark(project, "warning: %s", what);
	free(what);
}

static const char *source_of(const struct project *project, const char *volume)
{
	const struct pairs *labelled = &project->takeover.found->volumes;
	const struct compose *c = &project->compose;
	const char *source = NULL;

	for (size_t i = 0; i < project->manifest->n_services; i++) {
		const struct service *service = &project->manifest->services[i];

		for (size_t j = 0; !source && j < service->n_mounts; j++)
			if (streq(service->mounts[j].volume, volume))
				source =
					sources_of_target(c, project->takeover.found, service->name,
							  service->mounts[j].target);
	}
	for (size_t i = 0; !source && i < labelled->count; i++)
		if (streq(compose_name(c, labelled->items[i].key), volume))
			source = labelled->items[i].value;
	return source;
}

static bool is_committed(const struct project *project, const char *volume)
{
	const struct head_volume *record =
		project->head && volume ? head_volume(project->head, volume, NULL) : NULL;

	return record && !record->uncommitted;
}

/* A volume of the cluster is usually newer than a project that is stopped, as after `volume adopt`.
 */
static void add_sources(struct project *project, struct takeover *found, struct failure *failure)
{
	for (size_t i = 0; i < project->manifest->n_volumes; i++) {
		const char *volume = project->manifest->volumes[i].name,
			   *source = source_of(project, volume);

		if (source && (!is_committed(project, volume) || takeover_running(found)))
			pairs_add(&found->sources, volume, source);
		else if (source)
			remark(project,
			       "note: volume %s keeps the cluster's data, and not what "
			       "Compose has left in %s",
			       volume, source);
		else if (!found->n_containers && !is_committed(project, volume))
			leave_behind(project, failure,
				     "for a directory, run `docker compose create` there first",
				     xasprintf("volume %s begins empty, because no container shows "
					       "where Compose has its data",
					       volume));
	}
}

/* Only a committed service or an original container shows where such a volume belongs. */
static int check_anonymous(const struct project *project, const char *service,
			   struct failure *failure)
{
	const struct head *head = project->head;
	_cleanup_free_ char *prefix = xasprintf(TAKEOVER_ANONYMOUS "%s-", service), *hint = NULL;

	for (size_t i = 0; head && !head_service(head, service) && i < head->n_volumes; i++) {
		const char *volume = head->volumes[i].name;

		if (!str_starts(volume, prefix) || manifest_volume(project->manifest, volume))
			continue;
		hint = xasprintf("declare a volume of that name and mount it at its path, or run "
				 "`ployzctl volume rm %s/%s`",
				 head->ns, volume);
		return failure_set(failure, FAILURE_REFUSED, hint,
				   "cannot start service %s: it would lack its data in volume %s",
				   service, volume);
	}
	return 0;
}

static bool is_copied(const struct takeover *found, const char *source)
{
	for (size_t i = 0; i < found->sources.count; i++)
		if (streq(found->sources.items[i].value, source))
			return true;
	return false;
}

static bool is_writable(const struct project *project, const struct original *original,
			const char *target)
{
	const struct node *service =
		node_get(node_get(project->compose.project, "services"), original->service);

	NODE_EACH (mount, node_get(service, "volumes"))
		if (streq(compose_text(mount, "target"), target))
			return node_boolean(node_get(mount, "read_only")) <= 0;
	return false;
}

static bool keeps_target(const struct project *project, const struct service *service,
			 const char *target)
{
	for (size_t i = 0; i < service->n_mounts; i++)
		if (streq(service->mounts[i].target, target))
			return !service->mounts[i].volume ||
			       is_committed(project, service->mounts[i].volume);
	return false;
}

/* The copy is made from the host's view of the source. */
static void check_view(struct project *project, const struct original *original,
		       const struct pair *mount, struct failure *failure)
{
	if (original->view_error)
		leave_behind(project, failure, NEXT_REPEAT ", or run `ployzctl doctor`",
			     xasprintf("the copy of %s may lack what container %s has at %s: %s",
				       mount->value, original->name, mount->key,
				       original->view_error));
	else if (strv_contains(original->changed, mount->key))
		leave_behind(project, failure,
			     "restore the mounts that the machine had when the container started, "
			     "or restart the container if the machine's files are the right ones",
			     xasprintf("container %s has other files at %s than the machine has in "
				       "%s, because a mount or the directory has changed since its "
				       "start",
				       original->name, mount->key, mount->value));
}

static void check_mounts(struct project *project, const struct original *original,
			 const struct service *service, struct failure *failure)
{
	if (!service && original->running)
		remark(project, "warning: container %s is stopped too, and no service replaces it",
		       original->name);
	for (size_t i = 0; i < original->mounts.count; i++) {
		const struct pair *mount = &original->mounts.items[i];
		const bool is_file = service && settings_get(&service->files, mount->key);
		_cleanup_free_ char *left = xasprintf(
			"the data that container %s has at %s is not copied, and stays in %s",
			original->name, mount->key, mount->value);

		if (is_copied(project->takeover.found, mount->value))
			check_view(project, original, mount, failure);
		if (is_copied(project->takeover.found, mount->value) ||
		    (service && keeps_target(project, service, mount->key)))
			continue;
		if (is_file && is_writable(project, original, mount->key))
			remark(project,
			       "warning: service %s gets %s from this directory, without "
			       "what its container has written to %s on machine %s",
			       service->name, mount->key, mount->value,
			       project->takeover.found->machine);
		if (is_file || str_starts(mount->value, "/etc/"))
			continue;
		if (service && host_path_holds_data(mount->value) &&
		    !strv_contains(original->read_only, mount->key))
			leave_behind(project, failure,
				     "give that path a volume of its own in the Compose file",
				     steal(left));
		else
			remark(project, "warning: %s", left);
	}
}

static void warn_of_volumes(struct project *project, const struct takeover *found)
{
	for (size_t i = 0; i < found->volumes.count; i++) {
		const struct pair *volume = &found->volumes.items[i];
		const char *name = compose_name(&project->compose, volume->key);

		if (!is_copied(found, volume->value) && !is_committed(project, name) &&
		    *volume->value != '/')
			remark(project,
			       "warning: no service mounts %s, so it is not copied; before one "
			       "does, run `ployzctl volume adopt %s/%s --on %s --from %s`",
			       volume->value, project->manifest->ns, name, found->machine,
			       volume->value);
	}
}

/* --- the containers */

/* `stages` has the services whose stage is known. The manifest has no cycle. */
static json_int_t stage_of(const struct manifest *manifest, const char *name, json_t *stages)
{
	const struct service *service = manifest_service(manifest, name);
	json_int_t stage = 0;

	if (!service)
		return (json_int_t)manifest->n_services;
	if (json_object_get(stages, name))
		return json_integer_value(json_object_get(stages, name));
	for (char **other = service->depends_on; other && *other; other++) {
		const json_int_t above = stage_of(manifest, *other, stages) + 1;

		stage = MAX2(stage, above);
	}
	json_object_set_new(stages, name, json_integer(stage));
	return stage;
}

static void keep_image(struct project *project, struct service *service,
		       const struct original *original)
{
	struct node *build = node_get(project->compose.builds, service->name);
	_cleanup_free_ char *slot = xasprintf("%s.0", service->name);
	_cleanup_free_ char *wanted = image_tagged(service->image),
			    *running = image_tagged(original->image);

	/* A newer image may have changed the format of the cluster's data. */
	for (size_t i = 0; i < service->n_mounts; i++)
		if (is_committed(project, service->mounts[i].volume))
			return;
	pairs_add(&project->takeover.digests, service->name, original->digest);
	if (hostname_is_valid(original->hostname) && hostname_is_needed(service))
		pairs_add(&project->takeover.hostnames, slot, original->hostname);
	if (!build && streq(wanted, running))
		return;
	remark(project,
	       "note: service %s keeps the image %s of its container; the next deploy %s %s",
	       service->name, original->image, build ? "builds" : "changes to",
	       build ? "it" : service->image);
	if (build)
		strv_push(&project->takeover.details,
			  xstrdup(project->takeover
					  .remarks[strv_count(project->takeover.remarks) - 1]));
	free(service->image);
	service->image = xstrdup(original->image);
	if (build)
		build->tag = NODE_RESET;
}

int takeover_decide_data(struct project *project, struct failure *failure)
{
	struct takeover *found = project->takeover.found;
	struct compose *c = &project->compose;
	_cleanup_json_ json_t *stages = json_object();
	int r = 0;

	for (size_t i = 0; c->project && r == 0 && i < project->manifest->n_services; i++)
		r = check_anonymous(project, project->manifest->services[i].name, failure);
	if (r < 0 || !found)
		return r;
	add_sources(project, found, failure);
	if (!found->sources.count && !takeover_running(found)) {
		takeover_free(steal(project->takeover.found));
		return failure_is_set(failure) ? -EPERM : 0;
	}
	if (found->remaps)
		return failure_set(failure, FAILURE_REFUSED, NEXT_REMAPS "; " NEXT_NO_TAKEOVER,
				   "cannot take over the Compose project on machine %s: its "
				   "engine " REASON_REMAPS,
				   found->machine);
	warn_of_volumes(project, found);
	for (size_t i = 0; i < found->n_containers; i++) {
		struct original *original = &found->containers[i];
		const char *name = compose_name(c, original->service);
		struct service *service =
			(struct service *)manifest_service(project->manifest, name);

		original->stage = stage_of(project->manifest, name, stages);
		check_mounts(project, original, service, failure);
		if (service && original == sources_find_original(c, found, name))
			keep_image(project, service, original);
	}
	node_prune(c->builds);
	return failure_is_set(failure) ? -EPERM : 0;
}

/* --- the deploy */

int takeover_decide_options(struct project *project, const char *image_option,
			    struct failure *failure)
{
	const struct project_takeover *takeover = &project->takeover;

	if (takeover->found && image_option)
		return failure_set(
			failure, FAILURE_INVALID, "use that option in the next deploy",
			"cannot use %s: a takeover keeps the images of the Compose project",
			image_option);
	if (takeover->found || !takeover->is_requested)
		return 0;
	if (!project->head || head_is_empty(project->head))
		return failure_set(failure, FAILURE_NOT_FOUND,
				   "find its name with `docker compose ls` on the server, and "
				   "write it as `name` into the Compose file",
				   "cannot take over Compose project %s: no machine "
				   "has its containers or volumes",
				   project->manifest->ns);
	remark(project,
	       "warning: --take-over has no effect, because namespace %s is already deployed",
	       project->manifest->ns);
	return 0;
}

int takeover_decide_plan(const struct project_takeover *takeover, const struct plan *plan,
			 struct failure *failure)
{
	bool starts_empty = false;

	for (size_t i = 0; i < plan->n_volumes; i++)
		starts_empty |= plan->volumes[i].new_ && !takeover->found;
	for (char **machine = takeover->unsearched; starts_empty && machine && *machine; machine++)
		if (!strv_contains(plan->unreachable, *machine))
			return failure_set(failure, FAILURE_REFUSED,
					   NEXT_REPEAT "; " NEXT_NO_TAKEOVER,
					   "cannot create empty volumes: Compose may run this "
					   "project on machine %s",
					   *machine);
	return 0;
}

enum takeover_consent takeover_decide_consent(const struct project_takeover *takeover,
					      bool has_terminal)
{
	if (!takeover->found || takeover->is_requested)
		return TAKEOVER_PROCEEDS;
	return has_terminal ? TAKEOVER_ASKS : TAKEOVER_LACKS_CONSENT;
}
