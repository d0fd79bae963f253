/* Finds the state of each stored image. placerd decides which images are needed. */
#include "lib/model/rules/image-needs.h"
#include "ployzctl/report/inspect/past.h"
#include "ployzctl/report/monitor/monitor.h"

static constexpr uint64_t NEEDS_USEC = 30'000'000;

static void on_head(const struct head *head, void *userdata)
{
	struct needs *needs = userdata;

	for (size_t i = 0; i < head->n_services; i++)
		if (head->services[i].digest)
			map_put(&needs->committed, head->services[i].digest, needs);
}

int needs_update(struct ployzctl *ctl, struct needs *needs)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct image_needs *answer = NULL;
	const uint64_t before = needs->sequence;
	const int code = past_read(ctl, &needs->sequence, on_head, needs);

	if (code || (needs->answer && needs->sequence == before))
		return code;
	if (await_answer(ctl, SUBJECT_IMAGE_NEEDS, &(struct image_needs_request){ needs->keep },
			 NEEDS_USEC, &answer, &failure) < 0)
		return await_report(ctl, &failure);
	image_needs_free(needs->answer);
	needs->answer = answer;
	return 0;
}

char **needs_revisions(const struct needs *needs, const struct stored_image *image)
{
	char **names = NULL;

	for (size_t i = 0; i < needs->answer->n_revisions; i++) {
		const struct revision_images *row = &needs->answer->revisions[i];

		for (char **name = row->images; name && *name; name++)
			if (image_has_name(image, *name))
				strv_push_unique(&names, xstrdup(row->revision));
	}
	return names;
}

static bool has_run(const struct needs *needs, const struct stored_image *image)
{
	for (char **alias = image->aliases; alias && *alias; alias++)
		if (map_get(&needs->committed, *alias))
			return true;
	return map_get(&needs->committed, image->id);
}

enum image_state needs_state(const struct needs *needs, const struct stored_image *image)
{
	_cleanup_(strv_freep) char **revisions = needs_revisions(needs, image);

	if (revisions)
		return IMAGE_NEEDED;
	if (image->idle_s == USAGE_UNKNOWN)
		return IMAGE_FOREIGN;
	if (image->used)
		return IMAGE_USED;
	return image->idle_s < image_wait_s() && !has_run(needs, image) ? IMAGE_NEW : IMAGE_UNUSED;
}

void needs_clear(struct needs *needs)
{
	map_clear(&needs->committed, NULL);
	image_needs_free(needs->answer);
}
