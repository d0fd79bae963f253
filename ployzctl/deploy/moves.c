/* Measures the volumes that a plan moves, checks that they can be moved, and describes the moves.
 */
#include "ployzctl/deploy/deploy.h"

#define MEASURE_POLL_USEC 250000ull
/* The estimate of the pause: stopping and starting the instances, three walks of the tree, and
 * for a busy database a final pass over every file, at the rate of `make bench-migrate`. */
#define PAUSE_FIXED_USEC (2 * 1000000ull)
#define PAUSE_FILE_USEC 30ull
#define PAUSE_BYTES_PER_USEC 50ull

/* The answer of one machine. */
struct listing {
	struct moves *moves;
	const char *machine;
	char **volumes; /* those that leave the machine */
	struct bus_request *request;
	struct volume_listed *listed; /* NULL until it is complete */
};

struct moves {
	struct ployzctl *ctl;
	struct plan *plan;
	struct map listings; /* machine → struct listing */
	struct move_survey *surveys;
	size_t count;
	struct timer *timer;
	moves_fn fn; /* NULL once it has been called */
	void *userdata;
};

static void finish(struct moves *moves, const struct failure *failure)
{
	moves_fn fn = steal(moves->fn);

	if (fn)
		fn(failure, moves, moves->userdata);
}

static void check(struct moves *moves)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < moves->count; i++) {
		struct move_survey *survey = &moves->surveys[i];
		const struct listing *source = map_get(&moves->listings, survey->volume->from);
		const struct listing *target = map_get(&moves->listings, survey->volume->machine);

		survey->source = source->listed;
		survey->target = target->listed;
		if (!survey->source || !survey->target)
			return;
	}
	finish(moves, move_check(moves->plan->ns, moves->surveys, moves->count, &failure) < 0
			      ? &failure
			      : NULL);
}

static void on_listed(const struct failure *failure, void *answer, void *userdata)
{
	struct listing *listing = userdata;
	const struct volume_listed *listed = answer;

	listing->request = NULL;
	if (failure) {
		finish(listing->moves, failure);
	} else if (listed->measuring) {
		timer_arm_within(listing->moves->timer, MEASURE_POLL_USEC);
	} else {
		listing->listed = codec_copy(&volume_listed_schema, listed);
		check(listing->moves);
	}
}

static void ask(void *userdata)
{
	struct moves *moves = userdata;

	for (struct map_item *i = NULL; moves->fn && (i = map_next(&moves->listings, i));) {
		struct listing *listing = i->value;
		const struct volume_list list = { moves->plan->ns, listing->volumes,
						  listing->volumes != NULL };

		if (!listing->listed && !listing->request)
			bus_ask(moves->ctl->bus, SUBJECT_COPY_LIST, listing->machine, &list,
				REQUEST_USEC, on_listed, listing, &listing->request);
	}
	if (!moves->count)
		check(moves);
}

static struct listing *listing_of(struct moves *moves, const char *machine)
{
	struct listing *listing = map_get(&moves->listings, machine);

	if (listing)
		return listing;
	listing = xcalloc(1, sizeof(*listing));
	listing->moves = moves;
	listing->machine = machine;
	map_put(&moves->listings, machine, listing);
	return listing;
}

struct moves *moves_measure(struct ployzctl *ctl, const struct plan *plan, moves_fn fn,
			    void *userdata)
{
	struct moves *moves = xcalloc(1, sizeof(*moves));

	*moves = (struct moves){ .ctl = ctl,
				 .plan = codec_copy(&plan_schema, plan),
				 .timer = timer_new(ctl->loop, ask, moves),
				 .fn = fn,
				 .userdata = userdata };
	for (size_t i = 0; i < plan->n_volumes; i++) {
		const struct plan_volume *volume = &moves->plan->volumes[i];

		if (!volume->from)
			continue;
		array_add(moves->surveys, moves->count)->volume = volume;
		strv_push(&listing_of(moves, volume->from)->volumes, xstrdup(volume->name));
		listing_of(moves, volume->machine);
	}
	timer_arm(moves->timer, 0);
	return moves;
}

static void listing_free(void *value)
{
	struct listing *listing = value;

	bus_request_cancelp(&listing->request);
	volume_listed_free(listing->listed);
	strv_free(listing->volumes);
	free(listing);
}

void moves_free(struct moves *moves)
{
	if (!moves)
		return;
	map_clear(&moves->listings, listing_free);
	timer_free(moves->timer);
	plan_free(moves->plan);
	free(moves->surveys);
	free(moves);
}

/* --- the description */

const struct plan *moves_plan(const struct moves *moves)
{
	return moves->plan;
}

size_t moves_count(const struct moves *moves)
{
	return moves->count;
}

static uint64_t known(int64_t count)
{
	return count > 0 ? (uint64_t)count : 0;
}

static uint64_t pause_usec(const struct moves *moves, bool busy)
{
	uint64_t usec = PAUSE_FIXED_USEC;

	for (size_t i = 0; i < moves->count; i++) {
		const struct volume_copy *copy = move_source(moves->plan->ns, &moves->surveys[i]);

		usec += known(copy->files) * PAUSE_FILE_USEC +
			(busy ? known(copy->bytes) / PAUSE_BYTES_PER_USEC : 0);
	}
	return usec;
}

void moves_print(const struct moves *moves, FILE *to)
{
	_cleanup_free_ char *pause = duration_human(pause_usec(moves, false));
	_cleanup_free_ char *busy = duration_human(pause_usec(moves, true));
	bool differ = !streq(pause, busy);

	for (size_t i = 0; i < moves->count; i++) {
		const struct move_survey *survey = &moves->surveys[i];
		const struct volume_copy *copy = move_source(moves->plan->ns, survey);
		int64_t available = survey->target->free_bytes;
		_cleanup_free_ char *size = size_human(known(copy->bytes));
		_cleanup_free_ char *space =
			available < 0 ? xstrdup("unknown") : size_human((uint64_t)available);

		terminal_line(to,
			      "volume %s/%s moves from machine %s to %s: %s in %llu file%s; free "
			      "space there: %s",
			      moves->plan->ns, survey->volume->name, survey->volume->from,
			      survey->volume->machine, size, (unsigned long long)known(copy->files),
			      copy->files == 1 ? "" : "s", space);
	}
	if (moves->count)
		terminal_line(
			to,
			"estimated pause: %s%s%s%s, plus the time that the services need to stop "
			"and to become ready",
			pause, differ ? " (" : "", differ ? busy : "",
			differ ? " if every file is being written)" : "");
}

json_t *moves_json(const struct moves *moves)
{
	json_t *volumes = json_array();

	for (size_t i = 0; i < moves->count; i++) {
		const struct move_survey *survey = &moves->surveys[i];
		const struct volume_copy *copy = move_source(moves->plan->ns, survey);

		json_array_append_new(volumes,
				      json_pack("{s:s, s:s, s:s, s:I, s:I, s:I}", "volume",
						survey->volume->name, "from", survey->volume->from,
						"to", survey->volume->machine, "bytes",
						(json_int_t)copy->bytes, "files",
						(json_int_t)copy->files, "free_bytes",
						(json_int_t)survey->target->free_bytes));
	}
	return json_pack("{s:o, s:I, s:I}", "volumes", volumes, "pause_ms",
			 (json_int_t)(moves->count ? pause_usec(moves, false) / 1000 : 0),
			 "busy_pause_ms",
			 (json_int_t)(moves->count ? pause_usec(moves, true) / 1000 : 0));
}
