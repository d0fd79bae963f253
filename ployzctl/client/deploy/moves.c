/* Measures the volumes that a plan copies, checks that they can be copied, and describes that. */
#include "lib/model/rules/move-check.h"
#include "ployzctl/client/deploy/brief.h"

#define MEASURE_POLL_USEC 250000ull

/* The answer of one machine about one namespace. */
struct listing {
	const char *machine, *ns;
	char **volumes;		      /* those that are read there */
	bool has_partial;	      /* it has a partial copy, whose size counts as room */
	struct volume_listed *listed; /* NULL until it is complete */
};

struct moves {
	const struct plan *plan;
	struct takeover *takeover; /* may be NULL */
	struct map listings;	   /* machine and namespace → struct listing */
	struct move_survey *surveys;
	size_t count;
};

static struct listing *listing_of(struct moves *moves, const char *machine, const char *ns)
{
	_cleanup_free_ char *key = xasprintf("%s %s", machine, ns);
	struct listing *listing = map_get(&moves->listings, key);

	if (listing)
		return listing;
	listing = xcalloc(1, sizeof(*listing));
	*listing = (struct listing){ .machine = machine, .ns = ns };
	map_put(&moves->listings, key, listing);
	return listing;
}

/* Asks for the listings that are not complete. Returns how many of them are still being measured.
 */
static int ask_listings(struct ployzctl *ctl, const struct moves *moves, struct failure *failure)
{
	_cleanup_(answers_clear) struct answers answers = { 0 };
	struct machine_answer *answer;
	int measuring = 0;

	for (struct map_item *i = NULL; (i = map_next(&moves->listings, i));) {
		const struct listing *listing = i->value;
		const struct volume_list list = { .ns = (char *)listing->ns,
						  .volumes = listing->volumes,
						  .measure =
							  listing->volumes || listing->has_partial,
						  .takeover = moves->takeover };

		if (!listing->listed)
			answers_ask(ctl, &answers, SUBJECT_COPY_LIST, listing->machine, &list,
				    REQUEST_USEC);
	}
	if (await_answers(ctl, &answers) < 0)
		return -EINTR;
	answer = answers.items;
	for (struct map_item *i = NULL; (i = map_next(&moves->listings, i));) {
		struct listing *listing = i->value;

		if (listing->listed)
			continue;
		if (!answer->value) {
			failure_move(failure, &answer->failure);
			return -EREMOTEIO;
		}
		if (!listing->has_partial && move_partial(answer->value, listing->ns, NULL))
			listing->has_partial = true;
		else if (!((const struct volume_listed *)answer->value)->measuring)
			listing->listed = steal(answer->value);
		measuring += !listing->listed;
		answer++;
	}
	return measuring;
}

/* A source that does not answer only makes the estimate of the pause too short. */
static int ask_distances(struct ployzctl *ctl, struct moves *moves)
{
	_cleanup_(answers_clear) struct answers answers = { 0 };
	_cleanup_(strv_freep) char **sources = NULL;

	for (size_t i = 0; i < moves->count; i++) {
		const struct move_survey *survey = &moves->surveys[i];

		if (survey->role != ROLE_RESTORE &&
		    (!streq(survey->from, survey->to) || !streq(survey->from, ctl->machine)))
			strv_push_unique(&sources, xstrdup(survey->from));
	}
	if (!sources)
		return 0;
	answers_ask_each(ctl, &answers, SUBJECT_PEERS, sources,
			 &(struct peers_request){ .machine = NULL }, REQUEST_USEC);
	if (await_answers(ctl, &answers) < 0)
		return -EINTR;
	for (size_t i = 0; i < moves->count; i++)
		for (size_t j = 0; j < answers.count; j++)
			if (streq(answers.items[j].machine, moves->surveys[i].from))
				move_take_peers(&moves->surveys[i], answers.items[j].value,
						ctl->machine);
	return 0;
}

static int measure(struct ployzctl *ctl, struct moves *moves, const char *origin,
		   enum room_claim claim, struct failure *failure)
{
	const struct plan *plan = moves->plan;
	int r;

	for (size_t i = 0; i < plan->n_volumes; i++)
		move_add(plan, &plan->volumes[i], origin, NULL, &moves->surveys, &moves->count);
	for (size_t i = 0; i < moves->count; i++) {
		const struct move_survey *survey = &moves->surveys[i];

		strv_push_unique(&listing_of(moves, survey->from, survey->ns)->volumes,
				 xstrdup(survey->volume));
		listing_of(moves, survey->to, plan->ns);
	}
	while ((r = ask_listings(ctl, moves, failure)) > 0)
		if (await_pause(ctl, MEASURE_POLL_USEC) < 0)
			return -EINTR;
	if (r < 0)
		return r;
	for (size_t i = 0; i < moves->count; i++) {
		struct move_survey *survey = &moves->surveys[i];

		survey->source = listing_of(moves, survey->from, survey->ns)->listed;
		survey->target = listing_of(moves, survey->to, plan->ns)->listed;
		if (claim != CLAIM_ORDINARY)
			survey->claim = claim;
	}
	return move_check(moves->surveys, moves->count, failure) ?: ask_distances(ctl, moves);
}

int moves_measure(struct ployzctl *ctl, const struct plan *plan, const char *origin,
		  enum room_claim claim, struct moves **ret, struct failure *failure)
{
	_cleanup_(moves_freep) struct moves *moves = xcalloc(1, sizeof(*moves));
	int r;

	moves->plan = plan;
	r = measure(ctl, moves, origin, claim, failure);
	if (r == 0)
		*ret = steal(moves);
	return r;
}

int moves_measure_takeover(struct ployzctl *ctl, struct plan *plan, struct takeover *takeover,
			   struct moves **ret, struct failure *failure)
{
	_cleanup_(moves_freep) struct moves *moves = xcalloc(1, sizeof(*moves));
	int r;

	*moves = (struct moves){ .plan = plan, .takeover = takeover };
	r = measure(ctl, moves, NULL, CLAIM_ORDINARY, failure);
	if (r == 0)
		*ret = steal(moves);
	if (r == 0 || failure->code != FAILURE_REFUSED)
		return r;
	/* A key without the right to take over still gets the rest of the plan. */
	if (failure->cause == CAUSE_UNAUTHORISED)
		terminal_line(stderr, "warning: the room for the takeover is not checked: %s",
			      failure->message);
	else
		*array_add(plan->refusals, plan->n_refusals) =
			(struct plan_refusal){ .message = xstrdup(failure->message),
					       .hint = xstrdup(failure->hint),
					       .complete = true };
	failure_clear(failure);
	return 0;
}

static void listing_free(void *value)
{
	struct listing *listing = value;

	volume_listed_free(listing->listed);
	strv_free(listing->volumes);
	free(listing);
}

void moves_free(struct moves *moves)
{
	if (!moves)
		return;
	map_clear(&moves->listings, listing_free);
	free(moves->surveys);
	free(moves);
}

/* --- the description */

size_t moves_count(const struct moves *moves)
{
	return moves->count;
}

void moves_set_limit(struct moves *moves, const struct manifest *manifest, uint64_t max_pause)
{
	uint64_t longest = 0;

	for (size_t i = 0; manifest && i < moves->count; i++) {
		const struct volume *spec = manifest_volume(manifest, moves->surveys[i].volume);

		if (spec)
			longest = MAX2(longest, spec->max_pause);
	}
	for (size_t i = 0; i < moves->count; i++)
		moves->surveys[i].max_pause = max_pause ?: longest;
}

const struct move_survey *moves_surveys(const struct moves *moves)
{
	return moves->surveys;
}

static uint64_t known(int64_t count)
{
	return count > 0 ? (uint64_t)count : 0;
}

static void print_copy(const struct move_survey *survey, FILE *to)
{
	static const char *const actions[] = {
		[ROLE_MOVE] = "moves",
		[ROLE_RESTORE] = "is restored",
		[ROLE_BRANCH] = "is copied",
		[ROLE_SNAPSHOT] = "gets a snapshot",
	};
	const struct volume_copy *copy = move_source(survey);
	bool here = streq(survey->from, survey->to);
	_cleanup_free_ char *size = size_human(known(copy->bytes));
	_cleanup_free_ char *space = move_room(survey) < 0
					     ? xstrdup("unknown")
					     : size_human((uint64_t)move_room(survey));

	/* An earlier state need not have the size of its standby. */
	if ((survey->original && copy->bytes < 0) || (survey->fill && survey->fill->temporary &&
						      streq(survey->fill->snapshot, STANDBY_NAME)))
		return;
	terminal_line(
		to, "volume %s/%s %s %s machine %s%s%s: %s in %llu file%s; free space there: %s",
		survey->ns, survey->volume, actions[survey->original ? ROLE_BRANCH : survey->role],
		here ? "on" : "from", survey->from, here ? "" : " to ", here ? "" : survey->to,
		size, (unsigned long long)known(copy->files), copy->files == 1 ? "" : "s", space);
}

static void print_caveats(const struct moves *moves, size_t index, FILE *to)
{
	_cleanup_(strv_freep) char **notes = move_notes(&moves->surveys[index]);
	_cleanup_free_ char *little_room = move_room_warning(moves->surveys, moves->count, index);

	for (char **note = notes; note && *note; note++)
		terminal_line(to, "%s", *note);
	if (little_room)
		terminal_line(to, "warning: %s", little_room);
}

void moves_print(const struct moves *moves, FILE *to)
{
	_cleanup_free_ char *pause = move_pause_text(moves->surveys, moves->count);

	for (size_t i = 0; i < moves->count; i++) {
		print_copy(&moves->surveys[i], to);
		print_caveats(moves, i, to);
	}
	if (pause)
		terminal_line(to, "%s", pause);
}

void moves_warn(const struct moves *moves, FILE *to)
{
	_cleanup_free_ char *pause = move_pause_text(moves->surveys, moves->count);

	for (size_t i = 0; i < moves->count; i++)
		print_caveats(moves, i, to);
	if (pause)
		terminal_line(to, "%s", pause);
}

json_t *moves_json(const struct moves *moves)
{
	json_t *volumes = json_array();

	for (size_t i = 0; i < moves->count; i++) {
		const struct move_survey *survey = &moves->surveys[i];
		const struct volume_copy *copy = move_source(survey);
		json_t *row =
			json_pack("{s:s, s:s, s:s, s:I, s:I, s:I, s:b}", "volume", survey->volume,
				  "from", survey->from, "to", survey->to, "bytes",
				  (json_int_t)copy->bytes, "files", (json_int_t)copy->files,
				  "free_bytes", (json_int_t)move_room(survey), "verified", true);

		if (survey->in_place)
			json_object_set_new(row, "in_place", json_true());
		if (copy->capture && copy->capture->written)
			json_object_set_new(row, "written", json_true());
		json_array_append_new(volumes, row);
	}
	return json_pack("{s:o, s:I, s:I}", "volumes", volumes, "pause_ms",
			 (json_int_t)(move_pause_usec(moves->surveys, moves->count, false) / 1000),
			 "busy_pause_ms",
			 (json_int_t)(move_pause_usec(moves->surveys, moves->count, true) / 1000));
}

void moves_show(const struct ployzctl *ctl, const struct moves *moves)
{
	json_t *json;

	if (!ctl->options.json) {
		moves_print(moves, stdout);
		return;
	}
	json = codec_encode(&plan_schema, moves->plan);
	json_object_set_new(json, "moves", moves_json(moves));
	session_json_value(json);
}
