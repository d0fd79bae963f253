/* Branches (pure): keeps a branch from writing to the host paths of its sources.
 *
 * The machines do not matter: a later plan may bring both to one, and a path may be on a network
 * file system. */
#include "placerd/branches.h"

#include "lib/model/mounts.h"
#include "lib/model/path.h"

/* A service that reads the whole machine, such as a monitor, has no data there. */
static bool holds_data(const struct mount *mount)
{
	_cleanup_free_ char *path = mount->bind ? path_normalize(mount->bind) : NULL;

	return host_path_holds_data(mount->bind) && !(mount->readonly && streq(path, "/"));
}

/* Whether a service of the manifest, which may be NULL, mounts a path that overlaps this one. With
 * `writable`, only a writable mount counts. */
static bool mounts_path(const struct manifest *manifest, const char *path, bool writable)
{
	struct mount written = { .bind = (char *)path };
	const struct service writer = { .mounts = &written, .n_mounts = 1 };

	for (size_t i = 0; manifest && i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_mounts; j++) {
			struct mount *mount = &manifest->services[i].mounts[j];
			const struct service user = { .mounts = mount, .n_mounts = 1 };

			if (holds_data(mount) && !(writable && mount->readonly) &&
			    services_shared_path(&writer, &user))
				return true;
		}
	return false;
}

/* Whether the committed manifest lacks this mount of a path. */
static bool is_new(const struct planning *planning, const struct mount *mount, bool writable)
{
	const struct manifest *before = planning->input->before;

	for (size_t i = 0; before && i < before->n_services; i++)
		for (size_t j = 0; j < before->services[i].n_mounts; j++) {
			const struct mount *old = &before->services[i].mounts[j];

			if (streq(old->bind, mount->bind) && holds_data(old) &&
			    !(writable && old->readonly))
				return false;
		}
	return true;
}

/* An empty head keeps its lineage, but only a rollback makes the namespace a branch again. */
static bool is_branch_of(const struct head *head, const char *source)
{
	_cleanup_(strv_freep) char **sources = head ? head_sources(head) : NULL;

	if (!head || !strv_contains(sources, source))
		return false;
	return !head_is_empty(head) ||
	       (head->open && (head->open->sources || streq(head->open->verb, "rollback")));
}

/* The manifest of an open deploy is not known. Each deploy is planned after it was opened, so of
 * two that add one path, at least one sees the other. */
static bool may_add_paths(const struct head *head)
{
	return head->open && !streq(head->open->verb, VERB_SNAPSHOT);
}

static char *key_of(const struct service *service, const struct mount *mount)
{
	return xasprintf("services.%s.mounts[%td]", service->name, mount - service->mounts);
}

static void refuse_while_open(struct planning *planning, const struct service *service,
			      const struct mount *mount, const struct head *other)
{
	_cleanup_free_ char *hint =
		xasprintf("run `ployzctl deploy attach %s` to wait for its end, then " NEXT_REPEAT,
			  other->open->deploy);

	plan_refuse(planning, key_of(service, mount), hint,
		    "cannot add the host path %s: a branch must not write to a path of its source, "
		    "and deploy %s of namespace %s, which is open, may add the same one",
		    mount->bind, other->open->deploy, other->ns);
}

static void check_as_branch(struct planning *planning, const struct service *service,
			    const struct mount *mount, const struct namespace_view *source)
{
	if (mount->readonly)
		return;
	if (mounts_path(source->manifest, mount->bind, false))
		plan_refuse(planning, key_of(service, mount),
			    "deploy the branch with a volume, a read-only mount or another path",
			    "cannot let service %s write to the host path %s: namespace %s, a "
			    "source of this branch, mounts it",
			    service->name, mount->bind, source->head->ns);
	else if (!source->manifest && source->head->n_services)
		plan_refuse(planning, key_of(service, mount),
			    "deploy the manifest of that namespace once more, then " NEXT_REPEAT,
			    "cannot compare the host path %s with those of namespace %s, a source "
			    "of this branch: its manifest is not in the store",
			    mount->bind, source->head->ns);
	else if (may_add_paths(source->head) && is_new(planning, mount, true))
		refuse_while_open(planning, service, mount, source->head);
}

/* A source that has the path already must stay deployable, so it gets only a warning. */
static void check_as_source(struct planning *planning, const struct service *service,
			    const struct mount *mount, const struct namespace_view *branch)
{
	const bool written = mounts_path(branch->manifest, mount->bind, true);
	const bool added = is_new(planning, mount, false);
	_cleanup_free_ char *hint =
		xasprintf("deploy the branch with another path, or run `ployzctl ns rm %s`",
			  branch->head->ns);

	if (written && added)
		plan_refuse(planning, key_of(service, mount), hint,
			    "cannot give service %s the host path %s: branch %s writes to it",
			    service->name, mount->bind, branch->head->ns);
	else if (written)
		plan_warn(planning, "branch %s writes to the host path %s of service %s; %s",
			  branch->head->ns, mount->bind, service->name, hint);
	else if (added && may_add_paths(branch->head))
		refuse_while_open(planning, service, mount, branch->head);
}

void branches_check(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	const struct manifest *manifest = input->manifest;

	for (size_t i = 0; i < input->n_others; i++) {
		const struct namespace_view *other = &input->others[i];
		const bool as_branch = is_branch_of(input->head, other->head->ns);
		const bool as_source = is_branch_of(other->head, manifest->ns);

		for (size_t j = 0; (as_branch || as_source) && j < manifest->n_services; j++)
			for (size_t k = 0; k < manifest->services[j].n_mounts; k++) {
				const struct service *service = &manifest->services[j];
				const struct mount *mount = &service->mounts[k];

				if (as_branch && holds_data(mount))
					check_as_branch(planning, service, mount, other);
				if (as_source && holds_data(mount))
					check_as_source(planning, service, mount, other);
			}
	}
}
