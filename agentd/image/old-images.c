/* Deletes old images: those beyond their budget after an image has arrived, and any of them when
 * less than a tenth of the disk would be free.
 *
 * A pass lists the images, asks placerd which ones the cluster needs, and deletes the others one by
 * one, oldest first. It also leaves agentd's own name on exactly the needed ones. Without placerd's
 * answer it changes nothing. */
#include "agentd/agentd.h"
#include "agentd/engine/image-store.h"
#include "lib/model/rules/image-needs.h"

#define SECOND_USEC 1000000ULL
#define NEEDS_USEC (20 * SECOND_USEC)
#define COUNT_USEC (3600 * SECOND_USEC) /* between the passes of an idle machine */
#define RETRY_USEC (60 * SECOND_USEC)	/* after a failure */
#define SHORT_USEC (300 * SECOND_USEC)	/* between the passes on a nearly full disk */
#define RECOUNT_USEC (2 * SECOND_USEC)
/* A pass waits this long for the end of a deploy, whose commit makes another image old. */
#define DEPLOY_USEC (60 * SECOND_USEC)
#define REST_FACTOR 10	  /* a search is followed by a pause of this many times its duration */
#define EXTRA_DIVISOR 100 /* this part of the disk is freed beyond the tenth */

struct old_images {
	struct agentd *agentd;
	struct image_budget budget;
	struct map committed; /* as in struct old_input */
	struct old_totals totals;
	struct own_names *names;
	uint64_t next_usec, rest_usec; /* boot-time clock: the next pass, and the earliest one */
	uint64_t brought_usec;	       /* the first arrival since the budget was applied; 0: none */
	int64_t wanted_bytes;	       /* to be freed in addition to a tenth of the disk */
	bool awaited;		       /* a further pass must begin at once */
	bool was_short;
	uint64_t begun, ended; /* numbers of passes */

	/* The current pass: */
	uint64_t began_usec;
	bool applies_budget, owes_budget;
	bool unmeasured; /* the totals lack the sizes */
	struct stored_survey *survey;
	struct bus_request *asking;
	struct engine_request *measuring;
	struct stored_images list;
	struct image_needs *needs;
	struct old_choice choice;
	size_t n_untried; /* the first images of `choice` */
};

static bool read_disk(const struct old_images *old, struct disk *ret)
{
	const char *path = image_store_path(old->agentd->engine);

	return path && disk_read(path, ret) == 0;
}

static bool is_short(const struct old_images *old, int64_t bytes)
{
	struct disk disk = { 0 };

	return !old->budget.off && read_disk(old, &disk) &&
	       (disk_room(&disk, CLAIM_SPARE) < bytes || disk_room(&disk, CLAIM_ORDINARY) < bytes);
}

/* --- a pass */

static void begin(struct old_images *old);

static void clear_pass(struct old_images *old)
{
	stored_survey_free(steal(old->survey));
	bus_request_cancel(steal(old->asking));
	engine_cancel(steal(old->measuring));
	codec_clear(&stored_images_schema, &old->list);
	old->list = (struct stored_images){ .images = NULL };
	image_needs_free(steal(old->needs));
	free(steal(old->choice.items));
}

static void end(struct old_images *old, uint64_t pause_usec)
{
	clear_pass(old);
	old->ended = old->begun;
	old->next_usec = MIN2(old->next_usec, boot_now_usec() + pause_usec);
	if (old->awaited)
		begin(old);
	else
		old->wanted_bytes = 0;
}

static void fail(struct old_images *old, const struct failure *failure)
{
	log_warning("cannot find the old images: %s; retrying", failure->message);
	old->totals = (struct old_totals){ .prunable = old->list.n_images > 0 };
	if (old->applies_budget)
		old->brought_usec = old->began_usec;
	old->rest_usec = boot_now_usec() + RETRY_USEC;
	end(old, RETRY_USEC);
}

static void delete_next(struct old_images *old);

static void on_deleted(const struct failure *failure, _unused_ struct stored_images *list,
		       void *userdata)
{
	struct old_images *old = userdata;
	const struct old_image *item = &old->choice.items[old->n_untried];
	char *const *tag = item->image->tags;

	old->survey = NULL;
	while (tag && *tag && image_is_kept_name(*tag))
		tag++;
	if (failure)
		log_failure(failure);
	else if (tag && *tag)
		log_notice("old image %s deleted: %s", item->image->id, *tag);
	else
		log_notice("old image %s deleted", item->image->id);
	old->totals.count--;
	old->totals.bytes -= item->own_bytes;
	delete_next(old);
}

static void delete_next(struct old_images *old)
{
	const bool exceeds = old->applies_budget && old->n_untried > old->choice.n_within;
	struct disk disk = { 0 };
	int64_t bytes = old->wanted_bytes;

	if (old->was_short && read_disk(old, &disk))
		bytes += disk_size(&disk) / EXTRA_DIVISOR;
	if (!old->n_untried || !(exceeds || is_short(old, bytes))) {
		if (old->unmeasured && old->n_untried)
			old_images_recount(old);
		if (old->owes_budget && old->n_untried)
			old->brought_usec = old->began_usec;
		end(old, is_short(old, 0) ? SHORT_USEC : COUNT_USEC);
		return;
	}
	old->survey = stored_survey_new(old->agentd, old->choice.items[--old->n_untried].image->id,
					on_deleted, old);
}

static struct old_input input_of(const struct old_images *old, const json_t *usage)
{
	return (struct old_input){ .list = &old->list,
				   .needs = old->needs,
				   .committed = &old->committed,
				   .usage = usage,
				   .wait_s = image_wait_s(),
				   .budget_bytes = INT64_MAX };
}

static void renew_names(struct old_images *old)
{
	const struct old_input input = input_of(old, NULL);
	const struct agentd *agentd = old->agentd;

	for (size_t i = 0; i < old->list.n_images; i++) {
		const struct stored_image *image = &old->list.images[i];
		const enum name_step step = old_name_step(&input, image);

		if (step == NAME_GIVE)
			own_names_give(old->names, image->id);
		else if (step == NAME_RELEASE && !agentd->uses_image(agentd->images, image))
			own_names_release(old->names, old_own_name_of(image));
	}
}

/* `usage` is NULL if the engine was not asked for the shared layers, or has not answered. */
static void choose(struct old_images *old, const json_t *usage)
{
	struct old_input input = input_of(old, usage);
	struct disk disk = { 0 };

	if (read_disk(old, &disk) || old->budget.percent < 0)
		input.budget_bytes = image_budget_bytes(&old->budget, disk_size(&disk));
	free(old->choice.items);
	old->choice = old_choose(&input);
	old->totals = old->choice.totals;
	if (old->budget.off)
		old->totals = (struct old_totals){ .prunable = old->totals.prunable };
	old->n_untried = old->totals.count;
}

static void delete_all(struct old_images *old)
{
	const uint64_t now = boot_now_usec();

	old->rest_usec = now + MIN2(REST_FACTOR * (now - old->began_usec), SHORT_USEC);
	delete_next(old);
}

static void on_usage(const struct engine_answer *answer, void *userdata)
{
	struct old_images *old = userdata;

	old->measuring = NULL;
	if (!engine_ok(answer))
		log_info("cannot measure the shared layers: %s; counting them for each image",
			 answer->message);
	choose(old, engine_ok(answer) ? answer->json : NULL);
	delete_all(old);
}

/* Deletes without the sizes of the shared layers, because an older engine needs minutes for them.
 * The budget needs these sizes, and is left to another pass. */
static void delete_for_room(struct old_images *old)
{
	engine_cancel(steal(old->measuring));
	old->owes_budget = old->applies_budget;
	old->applies_budget = false;
	old->unmeasured = true;
	delete_all(old);
}

static void on_needs(const struct failure *failure, void *needs, void *userdata)
{
	struct old_images *old = userdata;

	old->asking = NULL;
	if (failure) {
		fail(old, failure);
		return;
	}
	old->needs = codec_copy(&image_needs_schema, needs);
	renew_names(old);
	choose(old, NULL);
	if (!old->totals.count)
		delete_all(old);
	else if (old->was_short || is_short(old, old->wanted_bytes))
		delete_for_room(old);
	else
		engine_ask_usage(old->agentd->engine, on_usage, old, &old->measuring);
}

/* Forgets the images that are gone. Returns whether the pass has to ask for the needs. */
static bool take_list(struct old_images *old)
{
	struct map committed = MAP_INIT;
	bool any = false;

	for (size_t i = 0; i < old->list.n_images; i++) {
		const struct stored_image *image = &old->list.images[i];

		any |= old_is_candidate(image) || old_may_need_step(image);
		if (map_get(&old->committed, image->id))
			map_put(&committed, image->id, old);
	}
	map_clear(&old->committed, NULL);
	old->committed = committed;
	stored_drop_stale_marks(old->agentd, &old->list);
	return any;
}

static void on_listed(const struct failure *failure, struct stored_images *list, void *userdata)
{
	struct old_images *old = userdata;
	const struct agentd *agentd = old->agentd;

	old->survey = NULL;
	if (failure) {
		fail(old, failure);
		return;
	}
	old->list = *list;
	*list = (struct stored_images){ .images = NULL };
	if (take_list(old)) {
		bus_ask(agentd->daemon->bus, SUBJECT_IMAGE_NEEDS, agentd->config->daemon.machine,
			NULL, NEEDS_USEC, on_needs, old, &old->asking);
		return;
	}
	old->totals = (struct old_totals){ .count = 0 };
	end(old, COUNT_USEC);
}

static void begin(struct old_images *old)
{
	old->begun++;
	old->began_usec = boot_now_usec();
	old->next_usec = UINT64_MAX;
	old->awaited = old->owes_budget = old->unmeasured = false;
	old->applies_budget = old->brought_usec != 0;
	old->brought_usec = 0;
	old->survey = stored_survey_new(old->agentd, NULL, on_listed, old);
}

/* --- the causes of a pass */

static bool is_deploying(const struct agentd *agentd)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->locks.map, i));)
		if (((const struct lock *)i->value)->held)
			return true;
	return false;
}

static bool is_due(const struct old_images *old, uint64_t now)
{
	if (now < old->rest_usec)
		return false;
	if (old->brought_usec)
		return !is_deploying(old->agentd) || now - old->brought_usec >= DEPLOY_USEC;
	return now >= old->next_usec;
}

void old_images_poll(struct old_images *old)
{
	const bool was_short = old->was_short;

	own_names_poll(old->names);
	if (old->ended < old->begun || !old->agentd->engine->up || !old->agentd->adopted)
		return;
	old->was_short = is_short(old, 0);
	if ((old->was_short && !was_short) || is_due(old, boot_now_usec()))
		begin(old);
}

bool old_images_make_room(struct old_images *old, int64_t bytes, enum room_claim claim,
			  uint64_t *pass)
{
	if (!is_short(old, bytes))
		return false;
	if (!*pass) {
		*pass = old->begun + 1;
		old->wanted_bytes = MAX2(old->wanted_bytes, bytes);
		old->awaited = true;
		if (old->ended == old->begun)
			begin(old);
		else if (old->measuring)
			delete_for_room(old);
	}
	return old->ended < *pass &&
	       disk_room_at(image_store_path(old->agentd->engine), claim) < bytes;
}

void old_images_note_needed(struct old_images *old, const char *id, const char *name, bool brought)
{
	stored_mark_needed(old->agentd, id, name, brought);
	map_remove(&old->committed, id);
	if (brought && !old->brought_usec)
		old->brought_usec = boot_now_usec();
}

void old_images_note_committed(struct old_images *old, const char *id)
{
	if (!map_put(&old->committed, id, old))
		own_names_give(old->names, id);
}

void old_images_keep(struct old_images *old, const char *id)
{
	if (old)
		own_names_give(old->names, id);
}

void old_images_recount(struct old_images *old)
{
	old->next_usec = boot_now_usec() + RECOUNT_USEC;
}

/* --- the totals */

const struct old_totals *old_images_totals(const struct old_images *old)
{
	return &old->totals;
}

bool old_images_share_disk(const struct old_images *old)
{
	const char *root = old->agentd->engine->root;
	_cleanup_free_ char *path = root ? xasprintf("%s/volumes", root) : NULL;
	_cleanup_free_ char *images =
		root ? disk_device(image_store_path(old->agentd->engine)) : NULL;
	_cleanup_free_ char *volumes = root ? disk_device(path) : NULL;

	return images && streq(images, volumes);
}

int64_t old_images_volume_bytes(const struct old_images *old)
{
	return old->totals.bytes && old_images_share_disk(old) ? old->totals.bytes : 0;
}

struct old_images *old_images_new(struct agentd *agentd)
{
	struct old_images *old = xcalloc(1, sizeof(*old));

	old->agentd = agentd;
	old->names = own_names_new(agentd->engine);
	/* Only --restore-filter gets here with an invalid value. */
	if (image_budget_parse(agentd->config->image_budget, &old->budget) < 0)
		old->budget.off = true;
	return old;
}

void old_images_free(struct old_images *old)
{
	if (!old)
		return;
	clear_pass(old);
	own_names_free(old->names);
	map_clear(&old->committed, NULL);
	free(old);
}
