/* Sends an image from the engine of a workstation to a machine, without the layers that the cluster
 * has. */
#include "lib/model/transfer/layers.h"
#include "ployzctl/app/images/image-archive.h"

/* The time for the other machines to answer, if the session's machine has some layers, or none. */
#define OTHERS_SHORT_USEC (2 * 1000000ULL)
#define OTHERS_USEC (15 * 1000000ULL)
#define COPY_POLL_USEC 200000ULL

struct upload {
	struct ployzctl *ctl;
	char *image;
	char *ns;     /* NULL: the operator has the scope for the cluster */
	bool packing; /* the archive is compressed, and agentd may rewrite it */
	struct image_save save;
	struct answers answers;	 /* struct layers_found; the session's machine is the first */
	struct answers presence; /* struct agent_listed */
	const char *machine;
	const struct layers_found *found; /* on `machine`; NULL: all layers are sent */
	struct image_pack *pack;
	struct image_meter meter;
};

static void upload_clear(struct upload *upload)
{
	image_meter_clear(&upload->meter);
	image_pack_free(upload->pack);
	answers_clear(&upload->answers);
	answers_clear(&upload->presence);
	image_save_clear(&upload->save);
	free(upload->ns);
}

static void ask_presence(struct upload *upload)
{
	const struct agent_list list = { .images = (char *[]){ upload->image, NULL } };

	answers_clear(&upload->presence);
	answers_ask(upload->ctl, &upload->presence, SUBJECT_AGENT_LIST, upload->machine, &list,
		    CHANGE_USEC);
}

/* Returns 1 if the asked machine has the name with this id, or with any if `id` is NULL. */
static int await_presence(struct upload *upload, const char *id, struct failure *failure)
{
	const int r = await_only_answer(upload->ctl, &upload->presence, failure);
	const struct agent_listed *listed = upload->presence.items[0].value;

	if (r < 0)
		return r;
	return listed->n_images && listed->images[0].digest &&
	       (!id || streq(listed->images[0].digest, id));
}

/* --- choosing the machine and the layers */

/* Without the scope for the cluster, an operator may send only the builds of its namespaces. */
static void choose_namespace(struct upload *upload, const struct keyring *keyring)
{
	struct ployzctl *ctl = upload->ctl;
	const struct operator_record *own =
		ctl->context.operator_ ? keyring_operator(keyring, ctl->context.operator_) : NULL;

	if (own && !own->cluster && str_starts(upload->image, IMAGE_BUILT)) {
		const char *rest = upload->image + strlen(IMAGE_BUILT);

		upload->ns = xstrndup(rest, strcspn(rest, "/"));
	}
}

static void ask_layers(struct upload *upload, const char *machine, uint64_t usec)
{
	if (upload->ns)
		answers_ask(upload->ctl, &upload->answers, SUBJECT_IMAGE_OWN_LAYERS, machine,
			    &(struct own_layers_query){ upload->ns, upload->save.layers }, usec);
	else
		answers_ask(upload->ctl, &upload->answers, SUBJECT_IMAGE_LAYERS, machine,
			    &(struct layers_query){ upload->save.layers }, usec);
}

/* `found` may be NULL. */
static bool is_native(const struct upload *upload, const struct layers_found *found)
{
	return !found || arch_runs(found->arch, upload->save.arch);
}

static void choose_all_layers(struct upload *upload)
{
	upload->machine = upload->ctl->machine;
	upload->found = NULL;
}

static bool has_first_answer(const void *answers)
{
	return !((const struct answers *)answers)->items[0].asking;
}

static bool has_all_answers(const void *answers)
{
	return !((const struct answers *)answers)->pending;
}

static int await_layers(const struct upload *upload)
{
	const uint64_t begun = boot_now_usec();
	const struct layers_found *own = NULL;

	if (await_condition(upload->ctl, has_first_answer, &upload->answers, begun + CHANGE_USEC) <
	    0)
		return -EINTR;
	own = upload->answers.items[0].value;
	return await_condition(upload->ctl, has_all_answers, &upload->answers,
			       begun + (own && own->count ? OTHERS_SHORT_USEC : OTHERS_USEC));
}

/* Asks the session's machine, and the active ones of `members`, which may be NULL. One that fails
 * counts as having no layers. So does one of another architecture: the archive may have an image
 * for it, but with other layers. */
static int choose_machine(struct upload *upload, const struct map *members)
{
	int64_t most = 0;

	choose_all_layers(upload);
	answers_clear(&upload->answers);
	ask_layers(upload, upload->machine, CHANGE_USEC);
	for (struct map_item *i = NULL; members && (i = map_next(members, i));) {
		const struct member *member = i->value;

		if (member->life_cycle == MACHINE_ACTIVE && !streq(member->id, upload->machine))
			ask_layers(upload, member->id, OTHERS_USEC);
	}
	if (await_layers(upload) < 0)
		return -EINTR;
	for (size_t i = 0; i < upload->answers.count; i++) {
		const struct layers_found *found = upload->answers.items[i].value;

		if (!found || !found->base || found->count <= most || !is_native(upload, found))
			continue;
		most = found->count;
		upload->found = found;
		upload->machine = upload->answers.items[i].machine;
	}
	return 0;
}

/* Copies the chosen base to the session's machine, and chooses that machine. */
static int fetch_base(struct upload *upload)
{
	const struct image_copy request = { .image = upload->found->base,
					    .digest = upload->found->base,
					    .from = (char *)upload->machine };

	for (;;) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(agent_prepared_freep) struct agent_prepared *copy = NULL;

		if (await_answer(upload->ctl, SUBJECT_IMAGE_COPY, &request, REQUEST_USEC, &copy,
				 &failure) == -EINTR)
			return -EINTR;
		if (!copy || copy->state == PREPARED_FAILED) {
			image_meter_clear(&upload->meter);
			terminal_line(stderr, "warning: %s; sending those layers from this host",
				      copy ? copy->reason : failure.message);
		}
		if (!copy || copy->state != PREPARED_PULLING)
			return choose_machine(upload, NULL);
		image_meter_show(&upload->meter, "copying layers between machines",
				 (uint64_t)copy->done_bytes, (uint64_t)copy->total_bytes);
		if (await_pause(upload->ctl, COPY_POLL_USEC) < 0)
			return -EINTR;
	}
}

/* Returns 1 if nothing needs to be sent. */
static int prepare(struct upload *upload, const char *id, struct failure *failure)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	const bool any_machine = !id;
	int r = 0;

	ask_presence(upload);
	r = await_keyring(upload->ctl, KEYRING_MACHINES, &keyring, failure);
	if (r == 0)
		r = await_presence(upload, id, failure);
	if (r == 0)
		r = image_save_start(&upload->save, failure);
	choose_namespace(upload, &keyring);
	/* A rewritten archive may have another digest, and has only one architecture. */
	upload->packing = !strchr(upload->image, '@') && !image_is_id(upload->image);
	if (r != 0 || !upload->packing)
		return r;
	r = choose_machine(upload, &keyring.members);
	if (r == 0 && !any_machine && !is_native(upload, upload->answers.items[0].value)) {
		choose_all_layers(upload);
		upload->packing = false;
	}
	if (r < 0 || !upload->found || streq(upload->machine, upload->ctl->machine))
		return r;
	if (!any_machine)
		return fetch_base(upload);
	ask_presence(upload);
	return await_presence(upload, NULL, failure);
}

/* --- sending */

static ssize_t read_pack(void *userdata, void *buffer, size_t size)
{
	const struct upload *upload = userdata;

	return image_pack_read(upload->pack, buffer, size);
}

static void show_progress(void *userdata)
{
	struct upload *upload = userdata;
	const struct image_pack_counts *counts = image_pack_counts(upload->pack);

	image_meter_show(&upload->meter,
			 counts->read_bytes < counts->total_bytes ? "sending" : "loading",
			 counts->read_bytes, counts->total_bytes);
}

static int open_stream(const struct upload *upload, struct failure *failure)
{
	const struct image_packing packing = { upload->packing,
					       upload->found ? upload->found->base : NULL };
	const struct image_upload own = { .ns = upload->ns,
					  .image = upload->image,
					  .packing = packing };
	const struct image_load any = { .image = upload->image, .packing = packing };

	if (upload->ns)
		return replica_open_on(upload->ctl, upload->machine, SUBJECT_IMAGE_UPLOAD, &own,
				       NULL, failure);
	return replica_open_on(upload->ctl, upload->machine, SUBJECT_IMAGE_LOAD, &any, NULL,
			       failure);
}

static size_t omitted_layers(const struct upload *upload)
{
	return upload->found ? (size_t)upload->found->count : 0;
}

static int read_image(struct upload *upload, struct failure *failure)
{
	return image_save_await(upload->ctl, &upload->save, omitted_layers(upload), &upload->meter,
				failure);
}

/* Returns like channel_run(). */
static int send_archive(struct upload *upload, struct failure *failure)
{
	const struct image_save *save = &upload->save;
	const struct channel_options options = { .input = save->file,
						 .output = STDOUT_FILENO,
						 .read = read_pack,
						 .progress = show_progress,
						 .userdata = upload };
	_cleanup_close_ int stream = -1;
	int r = 0;

	image_pack_free(upload->pack);
	upload->pack = image_pack_new(save->file, save->size, save->layers, omitted_layers(upload),
				      upload->packing);
	if (!image_pack_counts(upload->pack)->omitted)
		upload->found = NULL;
	stream = open_stream(upload, failure);
	r = stream < 0 ? stream : channel_run(stream, &options, failure);
	image_meter_clear(&upload->meter);
	return r;
}

/* Chooses a simpler upload, if one can avoid the failure: the engine may take an archive that
 * agentd cannot rewrite, and the session's machine may work when another does not. */
static bool fall_back(struct upload *upload, const struct failure *failure)
{
	const bool lost_base = upload->found && failure->code == FAILURE_STALE;

	if (failure->code == FAILURE_REFUSED && upload->packing && !upload->ns)
		upload->packing = false;
	else if (!lost_base && streq(upload->machine, upload->ctl->machine))
		return false;
	choose_all_layers(upload);
	return true;
}

static void show_result(const struct upload *upload)
{
	const struct image_pack_counts *counts = image_pack_counts(upload->pack);
	const size_t layers = strv_count(upload->save.layers);
	_cleanup_free_ char *size = size_human(counts->sent_bytes);
	const char *name = upload->image;

	if (str_starts(name, IMAGE_BUILT))
		name += strlen(IMAGE_BUILT);
	terminal_line(stderr, "sent %s to machine %s: %zu of %zu layers, %s", name, upload->machine,
		      layers - counts->omitted, layers, size);
}

int image_send(struct ployzctl *ctl, const char *engine, char *image, const char *id,
	       struct failure *failure)
{
	_cleanup_(upload_clear) struct upload upload = {
		.ctl = ctl,
		.image = image,
		.save = { .engine = engine, .image = image, .file = -1 },
		.machine = ctl->machine,
	};
	int r = prepare(&upload, id, failure);

	if (r == 0)
		r = read_image(&upload, failure);
	if (r != 0)
		return MIN2(r, 0);
	r = send_archive(&upload, failure);
	while (r < 0 && failure_is_set(failure) && fall_back(&upload, failure)) {
		terminal_line(stderr, "warning: %s; sending all of its layers", failure->message);
		failure_clear(failure);
		r = read_image(&upload, failure);
		if (r < 0)
			return r;
		r = send_archive(&upload, failure);
	}
	if (r == 0)
		show_result(&upload);
	return r;
}

char *image_tagged(const char *image)
{
	return xasprintf("%s%s", image, strchr(basename(image), ':') ? "" : ":latest");
}

/* An engine that fails may have a newer build than the cluster, so its failure is an error unless
 * the other engine has the image. */
int image_upload(struct ployzctl *ctl, const char *image)
{
	static const char *const engines[] = { "docker", "podman" };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	/* Without a tag, both commands would take every tag of the repository. */
	_cleanup_free_ char *name = image_tagged(image);

	for (size_t i = 0; i < ARRAY_SIZE(engines); i++) {
		_cleanup_free_ char *id = NULL;
		int r;

		if (image_find_in(engines[i], name, &id, &failure) < 0 || !id)
			continue;
		failure_clear(&failure);
		r = image_send(ctl, engines[i], name, id, &failure);
		return r < 0 ? await_report(ctl, &failure) : r;
	}
	if (failure_is_set(&failure))
		return session_report(&failure);
	terminal_line(stderr, "this host has no image %s; copying it between the machines", name);
	return 0;
}
