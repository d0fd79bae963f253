/* Saves the committed images of a namespace. An image is uploaded once, and later backups name the
 * same part. */
#include "ployzctl/data/offsite/save.h"

/* --- the images that the repository has */

static const struct part *known_image(const struct saving *saving, const char *id)
{
	for (size_t i = 0; i < saving->n_images; i++)
		if (streq(saving->images[i].name, id))
			return &saving->images[i];
	return NULL;
}

static void add_known(struct saving *saving, const struct part *part)
{
	codec_copy_into(&part_schema, array_add(saving->images, saving->n_images), part);
}

/* Returns the newest backup that shares the image, or NULL. The tags have the start of its id. */
static const struct listed_backup *backup_with(const struct backup_list *list, const char *id)
{
	for (size_t i = 0; i < list->count; i++) {
		const struct listed_backup *backup = &list->backups[i];

		for (char **name = backup->images; backup->shared && name && *name; name++) {
			const char *slash = strchr(*name, '/');

			if (slash && str_starts(id, slash + 1))
				return backup;
		}
	}
	return NULL;
}

/* Fails if the index lacks data of the images, as it does after the removal of a damaged pack. */
static int check_index(const struct repository *repository, const struct listed_backup *backup,
		       struct failure *failure)
{
	static char *const fixed[] = { "stats", "--no-lock", "--mode=raw-data", NULL };
	_cleanup_(strv_freep) char **arguments = strv_copy(fixed);

	for (char **id = backup->shared; *id; id++)
		strv_push(&arguments, xstrdup(*id));
	return restic_run(repository, (const char *const *)arguments, RESTIC_STALL_USEC, NULL,
			  failure);
}

/* Finds the last backup that has the image `id`, and adds all images of that backup to the known
 * images. */
static void search_backups(struct saving *saving, const char *id)
{
	const struct listed_backup *backup = backup_with(saving->list, id);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(catalogue_freep) struct catalogue *earlier = NULL;

	if (!backup || strv_contains(saving->searched, backup->id))
		return;
	strv_push(&saving->searched, xstrdup(backup->id));
	if (check_index(&saving->repository, backup, &failure) < 0 ||
	    catalogue_read(&saving->repository, backup, &earlier, &failure) < 0) {
		if (failure_is_set(&failure))
			terminal_line(stderr, "the images of backup %lld are uploaded again: %s",
				      (long long)backup->number, failure.message);
		return;
	}
	assert(earlier);
	for (size_t i = 0; i < earlier->n_namespaces; i++)
		for (size_t j = 0; j < earlier->namespaces[i].n_images; j++)
			add_known(saving, &earlier->namespaces[i].images[j]);
}

/* --- the images of the cluster */

/* Whether the image's registry runs in the cluster, and would therefore be lost with the
 * cluster. */
static bool is_own_registry(const struct snapshot *snapshot, const char *reference)
{
	_cleanup_free_ char *name = image_qualified(reference);
	_cleanup_free_ char *host = xstrndup(name, strcspn(name, ":/"));

	if (streq(host, "localhost") || str_starts(host, "127.") || strstr(host, ".ployz.internal"))
		return true;
	for (size_t i = 0; i < snapshot->n_heads; i++)
		for (size_t j = 0; j < snapshot->heads[i].head->n_routes; j++)
			if (streq(snapshot->heads[i].head->routes[j].host, host))
				return true;
	return false;
}

/* Returns whether a restore has no registry to pull the image from. */
static bool is_own(const struct saving *saving, const struct saved_namespace *saved,
		   const struct head_service *service)
{
	const struct service *spec = manifest_service(saved->release->manifest, service->name);

	return !service->reference || (spec && spec->pull == PULL_NEVER) ||
	       is_own_registry(saving->snapshot, service->reference);
}

/* Takes the image from the first machine that has it. */
static int put_image(struct saving *saving, const char *ns, const struct head_service *service,
		     struct part *part, struct failure *failure)
{
	_cleanup_(strv_freep) char **tags = catalogue_shared_tags(saving->catalogue);
	const struct agent_list request = { .images = (char *[]){ service->digest, NULL },
					    .images_of = (char *)ns };
	_cleanup_(strv_freep) char **machines = snapshot_machines(saving->snapshot);
	_cleanup_(answers_clear) struct answers answers = { 0 };
	const struct machine_answer *source = NULL;
	const struct image_seen *image = NULL;
	const char *silent = NULL;

	if (await_machines(saving->ctl, SUBJECT_AGENT_LIST, machines, &request, REQUEST_USEC,
			   &answers) < 0)
		return -EINTR;
	for (size_t i = 0; i < answers.count; i++) {
		const struct agent_listed *listed = answers.items[i].value;

		if (!listed || !listed->engine)
			silent = answers.items[i].machine;
		else if (listed->n_images && listed->images[0].digest &&
			 (!source || streq(answers.items[i].machine, saving->ctl->local)))
			source = &answers.items[i];
	}
	if (!source && !silent)
		return failure_set(failure, FAILURE_NOT_FOUND,
				   "build or push it again, and deploy the namespace",
				   "no machine has it");
	if (!source)
		return failure_set(failure, FAILURE_UNREACHABLE, NEXT_STATUS,
				   "machine %s, which may have it, does not answer", silent);
	image = ((const struct agent_listed *)source->value)->images;
	part->arch = xstrdup(image->arch);
	return transfer_put_image(&saving->repository, tags, source->machine, image->digest, part,
				  failure);
}

static int upload(struct saving *saving, const char *ns, const struct head_service *service,
		  struct failure *failure)
{
	_cleanup_(part_freep) struct part *part = codec_new(&part_schema);
	int r = 0;

	part->name = xstrdup(service->digest);
	part->file = xasprintf("%s.%s.image.tar", ns, service->name);
	r = put_image(saving, ns, service, part, failure);
	if (r < 0)
		return r;
	strv_push(&saving->uploaded, xstrdup(part->snapshot));
	add_known(saving, part);
	return 0;
}

static void note_lacking(const struct saving *saving, struct saved_namespace *saved,
			 const struct head_service *service, const struct failure *failure)
{
	_cleanup_free_ char *hint = NULL;

	if (failure->code == FAILURE_NOT_FOUND && !is_own(saving, saved, service))
		hint = xasprintf(
			"pull %s on any machine, or leave out the images of registries with "
			"`ployzctl offsite set %s --images own`",
			service->reference, saving->repository.recovery->repository);
	session_refuse(failure->code, hint ?: failure->hint,
		       "cannot back up the image of service %s/%s: %s", saved->head->ns,
		       service->name, failure->message);
	strv_push(&saved->lacks, xasprintf("the image of service %s", service->name));
}

int save_images(struct saving *saving, struct saved_namespace *saved)
{
	for (size_t i = 0; i < saved->head->n_services; i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		const struct head_service *service = &saved->head->services[i];
		const char *id = service->digest;
		int r = 0;

		if (!id || catalogue_image(saved, id) ||
		    (saving->catalogue->own_images && !is_own(saving, saved, service)))
			continue;
		if (!known_image(saving, id))
			search_backups(saving, id);
		if (!known_image(saving, id))
			r = upload(saving, saved->head->ns, service, &failure);
		if (r == -EINTR)
			return r;
		if (r < 0)
			note_lacking(saving, saved, service, &failure);
		else
			codec_copy_into(&part_schema, array_add(saved->images, saved->n_images),
					known_image(saving, id));
	}
	return 0;
}
