/* Finds the standbys on which a failover could not continue, the copies that show a failover
 * which the store has lost, and the volumes that have gone back in time (pure). */
#include "lib/model/rules/rewind.h"
#include "ployzctl/client/workload/coverage.h"
#include "ployzctl/client/workload/workload.h"

#define RECENT_USEC (30 * 1000000ULL)

const struct head_volume *readiness_record(const struct workload *workload,
					   const struct volume_copy *copy)
{
	const struct snapshot_head *at = snapshot_head(workload->snapshot, copy->ns);

	return at ? head_volume(at->head, copy->volume, NULL) : NULL;
}

const struct standby *readiness_standby(const struct workload *workload, const char *ns,
					const struct head_volume *volume)
{
	const struct standby *found = NULL;

	for (size_t i = 0; i < workload->n_standbys; i++) {
		const struct standby *standby = &workload->standbys[i];
		const struct volume_copy *copy = standby->copy;

		if (streq(copy->ns, ns) && ancestry_is_standby(volume, copy) &&
		    !streq(standby->machine, volume->machine) &&
		    (!found || ancestry_is_newer(copy, found->copy)))
			found = standby;
	}
	return found;
}

char **readiness_standby_images(const struct workload *workload, const char *machine)
{
	char **images = NULL;

	for (size_t i = 0; i < workload->snapshot->n_heads; i++) {
		const struct head *head = workload->snapshot->heads[i].head;

		for (size_t j = 0; workload_covers(workload, head->ns) && j < head->n_services; j++)
			if (ancestry_needs_image(head, &head->services[j], machine))
				strv_push_unique(&images, xstrdup(head->services[j].digest));
	}
	return images;
}

/* --- the problems */

static bool is_silent(const struct response *response)
{
	return response->contact == CONTACT_SILENT || response->contact == CONTACT_NO_ENGINE;
}

static void check_machines(const struct workload *workload, const struct head *head,
			   const struct head_volume *volume, struct problem_list *problems)
{
	for (size_t i = 0; i < workload->n_responses; i++) {
		const char *machine = workload->responses[i].machine;

		if (!is_silent(&workload->responses[i]) ||
		    !strv_contains(volume->standbys, machine))
			continue;
		problem_add(problems, PROBLEM_STANDBY_UNREACHABLE,
			    OBJECT_OF(head->ns, volume->name, machine),
			    next_step_new("%s, or run `ployzctl volume standby %s/%s --on "
					  "MACHINE` for another machine",
					  workload->responses[i].presence == PRESENCE_SILENT
						  ? "restore the requests to it"
						  : "start it",
					  head->ns, volume->name),
			    "the standby of volume %s/%s cannot be used: machine %s or its engine "
			    "does not answer",
			    head->ns, volume->name, machine);
	}
}

static bool lacks_image(const struct workload *workload, const char *machine, const char *digest)
{
	for (size_t i = 0; i < workload->n_responses; i++) {
		const struct agent_listed *listed = workload->responses[i].listed;

		if (!listed || !streq(workload->responses[i].machine, machine))
			continue;
		for (size_t j = 0; j < listed->n_images; j++)
			if (streq(listed->images[j].image, digest))
				return !listed->images[j].digest;
	}
	return false;
}

static void check_images(const struct workload *workload, const struct head *head,
			 const struct head_volume *volume, const char *machine,
			 struct problem_list *problems)
{
	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];

		if (ancestry_needs_image(head, service, machine) == volume &&
		    lacks_image(workload, machine, service->digest))
			problem_add(problems, PROBLEM_STANDBY_LACKS_IMAGE,
				    OBJECT_OF(head->ns, service->name, machine),
				    next_step_new("run `ployzctl volume standby %s/%s --on %s`",
						  head->ns, volume->name, machine),
				    "machine %s has a standby of volume %s/%s, but not the image "
				    "of service %s",
				    machine, head->ns, volume->name, service->name);
	}
}

static void check_ancestry(const struct head_volume *volume, const struct standby *standby,
			   struct problem_list *problems)
{
	const struct volume_copy *copy = standby->copy;
	enum ancestry ancestry = ancestry_of(volume, copy);
	_cleanup_free_ char *step = ancestry_snapshot_step(copy, standby->machine);

	if (ancestry != ANCESTRY_ANCESTOR)
		problem_add(problems, PROBLEM_STANDBY_UNRELATED,
			    OBJECT_OF(copy->ns, copy->volume, standby->machine),
			    next_step_new("%s", step), "a standby of volume %s/%s on machine %s %s",
			    copy->ns, copy->volume, standby->machine, ancestry_text(ancestry));
}

/* Its machine has missed the refresh that follows a restore. */
static void check_discarded(const struct head_volume *volume, const struct standby *standby,
			    struct problem_list *problems)
{
	const struct volume_copy *copy = standby->copy;

	if (ancestry_gap_of(volume, ancestry_epoch(copy), ancestry_epoch(copy)) &&
	    !streq(standby->machine, volume->machine) && !ancestry_is_held(volume, copy))
		problem_add(problems, PROBLEM_STANDBY_UNRELATED,
			    OBJECT_OF(copy->ns, copy->volume, standby->machine),
			    next_step_new("run `ployzctl volume standby %s/%s --on %s`", copy->ns,
					  copy->volume, standby->machine),
			    "the standby of volume %s/%s on machine %s has writes that a restore "
			    "has discarded, and a failover would bring them back",
			    copy->ns, copy->volume, standby->machine);
}

/* Returns a member whose standbys are not known, or NULL. */
static const struct response *unobserved(const struct workload *workload)
{
	for (size_t i = 0; i < workload->n_responses; i++)
		if (workload->responses[i].contact < CONTACT_FACTS)
			return &workload->responses[i];
	return NULL;
}

/* Reports a volume that should have a standby and has no usable one. If the record names no
 * standbys, any silent machine may have the standby, because earlier versions did not record its
 * machine. */
static void check_guarded(const struct workload *workload, const struct head *head,
			  const struct head_volume *volume, struct problem_list *problems)
{
	const struct response *response = unobserved(workload);
	const char *ns = head->ns;

	check_machines(workload, head, volume, problems);
	if (readiness_standby(workload, ns, volume))
		return;
	/* Reports nothing on a single machine with a schedule for `volume standby --all`, because
	 * that schedule makes a standby again when there is a second machine. */
	if (workload->n_responses == 1 && workload->timetable &&
	    coverage_schedule(workload->timetable, NULL, NULL))
		return;
	if (!response)
		problem_add(problems, PROBLEM_STANDBY_MISSING, OBJECT_OF(ns, volume->name),
			    next_step_new("run `ployzctl volume standby %s/%s`, or to "
					  "do without one `ployzctl volume rm %s/%s standby --yes`",
					  ns, volume->name, ns, volume->name),
			    "volume %s/%s no longer has a standby on another machine", ns,
			    volume->name)
			->mergeable = true;
	else if (is_silent(response) && !volume->standbys &&
		 !streq(response->machine, volume->machine))
		problem_add(problems, PROBLEM_STANDBY_MISSING, OBJECT_OF(ns, volume->name),
			    next_step_new("run `ployzctl volume standby %s/%s`", ns, volume->name),
			    "volume %s/%s has no standby on a machine that answers", ns,
			    volume->name)
			->mergeable = true;
}

static void check_ahead(const struct head_volume *volume, const struct standby *marked,
			struct problem_list *problems)
{
	const struct volume_copy *copy = marked->copy;
	_cleanup_free_ char *step =
		ancestry_ahead_step(copy->ns, volume, marked->machine, copy->generation);

	if (ancestry_has_succeeded(volume, copy))
		problem_add(problems, PROBLEM_VOLUME_BEHIND,
			    OBJECT_OF(copy->ns, copy->volume, marked->machine),
			    next_step_new("%s", step),
			    "volume %s/%s is recorded on machine %s, but machine %s has a newer "
			    "copy, whose record the store has lost",
			    copy->ns, copy->volume, volume->machine, marked->machine);
}

/* Reports the problems of one copy. Skips a namespace with an open deploy, which may be changing
 * the copies. */
static void check_copy(const struct workload *workload, const struct standby *standby,
		       struct problem_list *problems)
{
	const struct volume_copy *copy = standby->copy;
	const struct head_volume *volume = readiness_record(workload, copy);
	const struct head *head = volume ? snapshot_head(workload->snapshot, copy->ns)->head : NULL;

	if (!volume || head->open || volume->mode == VOLUME_SHARED)
		return;
	/* Prefers the record for the copy's machine, because a volume that was shared has a record
	 * for each machine. */
	if (head_volume(head, copy->volume, standby->machine))
		volume = head_volume(head, copy->volume, standby->machine);
	if (ancestry_is_standby(volume, copy))
		check_discarded(volume, standby, problems);
	if (copy->capture && !ancestry_is_standby(volume, copy))
		check_ancestry(volume, standby, problems);
	else if (copy->capture)
		check_images(workload, head, volume, standby->machine, problems);
	else if (!streq(volume->machine, standby->machine) ||
		 volume->generation != copy->generation)
		check_ahead(volume, standby, problems);
	else if (copy->guarded)
		check_guarded(workload, head, volume, problems);
}

/* Returns the volume's copy with its marks, or NULL if it has no mark of any kind. */
static const struct volume_copy *marked_copy(const struct workload *workload, const char *ns,
					     const struct head_volume *volume)
{
	for (size_t i = 0; i < workload->n_standbys; i++) {
		const struct volume_copy *copy = workload->standbys[i].copy;

		if (copy->generation == volume->generation && streq(copy->ns, ns) &&
		    streq(copy->volume, volume->name) &&
		    streq(workload->standbys[i].machine, volume->machine))
			return copy;
	}
	return NULL;
}

/* Whether the deploy that made a capture has ended; otherwise the marks may have been read before
 * the capture. An old capture of a later epoch than the head's counts as ended, because the store
 * has then gone back in time too. */
static bool has_ended(const struct head *head, int64_t epoch, uint64_t taken_usec)
{
	if (head->open)
		return epoch < head->epoch;
	return epoch <= head->epoch || taken_usec + RECENT_USEC < time_now_usec();
}

/* Whether the volume's machine would report the volume's marks. A missing copy has no marks. */
static bool shows_marks(const struct workload *workload, const char *ns,
			const struct head_volume *volume)
{
	const struct response *response = workload_response(workload, volume->machine);

	if (response && response->copies &&
	    !volume_copy_is_complete(
		    volume_listed_find(response->copies, ns, volume->name, volume->generation)))
		return false;
	return strv_contains(workload->reporters, volume->machine);
}

static void check_rewind(const struct workload *workload, const struct head *head,
			 const struct head_volume *volume, struct problem_list *problems)
{
	const struct volume_copy unmarked = { .ns = head->ns,
					      .volume = volume->name,
					      .generation = volume->generation };
	const struct volume_copy *live = marked_copy(workload, head->ns, volume) ?: &unmarked;
	struct rewind found = { .backup = rewind_lacked_backup(volume, live, workload->offsite) };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (live->state != COPY_LIVE || volume->mode == VOLUME_SHARED ||
	    !shows_marks(workload, head->ns, volume))
		return;
	if (found.backup &&
	    !has_ended(head, found.backup->epoch, (uint64_t)found.backup->at_s * 1000000))
		found.backup = NULL;
	for (size_t i = 0; i < workload->n_standbys; i++) {
		const struct standby *standby = &workload->standbys[i];
		const struct capture *capture = standby->copy->capture;
		uint64_t taken_usec = 0;

		if (capture && time_parse(capture->taken, &taken_usec) == 0 &&
		    has_ended(head, ancestry_epoch(standby->copy), taken_usec))
			rewind_add(&found, volume, live, standby->machine, standby->copy);
	}
	if (rewind_check(&found, head->ns, volume, &failure) < 0)
		problem_add_failure(problems, PROBLEM_VOLUME_REWOUND,
				    OBJECT_OF(head->ns, volume->name), &failure);
}

void readiness_standbys(const struct workload *workload, struct problem_list *problems)
{
	for (size_t i = 0; i < workload->n_standbys; i++)
		check_copy(workload, &workload->standbys[i], problems);
	for (size_t i = 0; i < workload->snapshot->n_heads; i++) {
		const struct head *head = workload->snapshot->heads[i].head;

		for (size_t j = 0; workload_covers(workload, head->ns) && j < head->n_volumes; j++)
			check_rewind(workload, head, &head->volumes[j], problems);
	}
}

void readiness_held_notes(const struct workload *workload, struct problem_list *notes)
{
	for (size_t i = 0; i < workload->n_standbys; i++) {
		const struct volume_copy *copy = workload->standbys[i].copy;
		const char *machine = workload->standbys[i].machine;
		_cleanup_free_ char *text = NULL, *step = NULL;

		if (!copy->capture || copy->absent ||
		    !ancestry_is_held(readiness_record(workload, copy), copy))
			continue;
		text = ancestry_held_text(copy, machine);
		step = ancestry_snapshot_step(copy, machine);
		problem_add(notes, PROBLEM_STANDBY_HELD,
			    OBJECT_OF(copy->ns, copy->volume, NUMBER_TEXT(copy->generation)),
			    next_step_new("%s", step), "%s", text);
	}
}
