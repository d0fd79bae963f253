/* `ployzctl image push`: copies an image from a machine that has it to those that lack it. */
#include "ployzctl/daily/daily.h"

#define COPY_POLL_USEC 200000ull /* poll interval for the progress of a copy */

struct push_options {
	char **to;
};
static const struct config_row rows[] = {
	{ "to", CONFIG_STRV, offsetof(struct push_options, to), NULL, "MACHINE",
	  "copy to this machine; may be repeated; by default, copy to all active machines", 0, 0 },
	CONFIG_END,
};

struct push {
	struct ployzctl *ctl;
	const struct push_options *options;
	char *image;
	struct agent_list list; /* request for the image's digest on each machine */
	const struct snapshot *snapshot;
	char **machines;	 /* machines that have the image */
	struct image_seen *seen; /* the image on each of `machines` */
	size_t n_seen;
	struct pairs archs; /* machine → architecture */
	struct image_seen *source;
	char *from;
	struct copying *copies;
	size_t left;
	int code;
};
/* State of the copy to one machine. */
struct copying {
	struct push *push;
	const char *machine;
	struct timer *poll;
	uint64_t begun_usec;
	struct live_throttle throttle;
};

static void end_one(struct push *push)
{
	assert(push->left > 0);
	if (--push->left == 0)
		session_end(push->ctl, push->code);
}

static void show_end(const struct copying *c, const struct agent_prepared *answer)
{
	_cleanup_free_ char *size = size_human((uint64_t)answer->done_bytes);
	_cleanup_free_ char *took = duration_human(boot_now_usec() - c->begun_usec);

	if (c->push->ctl->options.json)
		session_json_from(c->machine, &agent_prepared_schema, answer);
	else if (answer->total_bytes)
		terminal_line(stdout, "machine %s: copied from machine %s, %s in %s", c->machine,
			      c->push->from, size, took);
	else
		terminal_line(stdout, "machine %s: already has the image", c->machine);
}

static void show_progress(struct copying *c, const struct agent_prepared *answer)
{
	_cleanup_free_ char *done = size_human((uint64_t)answer->done_bytes);
	_cleanup_free_ char *total = size_human((uint64_t)answer->total_bytes);

	if (live_throttle_due(&c->throttle, boot_now_usec()))
		terminal_line(stderr, "machine %s: %s of %s", c->machine, done, total);
}

static void on_copying(const struct failure *failure, void *object, void *userdata)
{
	const struct agent_prepared *answer = object;
	struct copying *c = userdata;

	if (failure || answer->state == PREPARED_FAILED) {
		c->push->code = session_refuse(
			failure ? (enum failure_code)failure->code : FAILURE_NOT_READY,
			failure && failure->hint ? failure->hint : "fix the cause and retry",
			"cannot push image %s to machine %s: %s", c->push->image, c->machine,
			failure		 ? failure->message
			: answer->reason ? answer->reason
					 : "no reason given");
		end_one(c->push);
	} else if (answer->state == PREPARED_READY) {
		show_end(c, answer);
		end_one(c->push);
	} else {
		show_progress(c, answer);
		timer_arm(c->poll, COPY_POLL_USEC);
	}
}

/* The first request starts the copy; repeating the request returns its progress. */
static void ask(void *userdata)
{
	struct copying *c = userdata;
	const struct image_copy request = {
		.image = c->push->image,
		.digest = c->push->source->digest,
		.source = c->push->source,
		.from = c->push->from,
	};

	bus_ask(c->push->ctl->bus, SUBJECT_IMAGE_COPY, c->machine, &request, REQUEST_USEC,
		on_copying, c, NULL);
}

/* The targets are the machines named with --to, or else all active machines. The source is always
 * excluded. */
static bool is_target(const struct push *push, const struct member *member)
{
	if (streq(member->id, push->from))
		return false;
	if (push->options->to)
		return strv_contains(push->options->to, member->id) ||
		       strv_contains(push->options->to, member->name);
	return member->life_cycle == MACHINE_ACTIVE;
}

static bool has_newer(const struct push *push, const char *machine)
{
	for (size_t i = 0; i < push->n_seen; i++)
		if (streq(push->machines[i], machine))
			return push->source->built_ms &&
			       push->seen[i].built_ms > push->source->built_ms;
	return false;
}

/* A machine that --to names is not passed over; its agentd refuses another architecture. */
static bool is_passed_over(const struct push *push, const struct member *member)
{
	const char *arch = pairs_get(&push->archs, member->id);
	bool newer = has_newer(push, member->id), runs = arch_runs(arch, push->source->arch);

	if (!runs && !push->options->to)
		terminal_line(stderr,
			      "machine %s: left out: it is %s, and the image is built for %s",
			      member->id, arch_name(arch), push->source->arch);
	else if (runs && newer && !push->options->to)
		terminal_line(stderr,
			      "machine %s: left out: it has a newer build; name it with --to "
			      "to replace that",
			      member->id);
	else if (runs && newer)
		terminal_line(stderr, "machine %s: taking the name from a newer build", member->id);
	return !push->options->to && (newer || !runs);
}

static void copy_all(struct push *push)
{
	const struct snapshot *snapshot = push->snapshot;

	push->copies = xcalloc(snapshot->n_members + 1, sizeof(*push->copies));
	for (size_t i = 0; i < snapshot->n_members; i++) {
		struct copying *c = &push->copies[push->left];

		if (snapshot->members[i]->life_cycle == MACHINE_REMOVED ||
		    !is_target(push, snapshot->members[i]) ||
		    is_passed_over(push, snapshot->members[i]))
			continue;
		push->left++;
		c->push = push;
		c->machine = snapshot->members[i]->id;
		c->begun_usec = boot_now_usec();
		live_throttle_due(&c->throttle, c->begun_usec);
		c->poll = timer_new(push->ctl->loop, ask, c);
		ask(c);
	}
	if (push->left)
		return;
	if (!push->ctl->options.json)
		terminal_line(stdout, "machine %s: %s the image", push->from,
			      push->ctl->tunnel ? "has" : "already has");
	session_end(push->ctl, EXIT_DONE);
}

/* The operator chooses the build by the session's machine. If that lacks the image, the newest
 * build is the source. */
static void choose_source(struct push *push)
{
	size_t chosen = 0;

	for (size_t i = 0; i < push->n_seen; i++)
		if (push->seen[i].built_ms > push->seen[chosen].built_ms)
			chosen = i;
	for (size_t i = 0; i < push->n_seen; i++)
		if (streq(push->machines[i], push->ctl->machine))
			chosen = i;
	if (!push->machines) {
		session_end(push->ctl,
			    session_refuse(FAILURE_NOT_FOUND,
					   "build or load the image on one machine first",
					   "cannot push image %s: no machine has it", push->image));
		return;
	}
	push->from = push->machines[chosen];
	push->source = &push->seen[chosen];
	copy_all(push);
}

static void on_listed(const char *machine, const struct failure *failure, void *answer,
		      void *userdata)
{
	const struct agent_listed *listed = answer;
	struct push *push = userdata;

	if (!machine) {
		choose_source(push);
		return;
	}
	/* Ignore a failed query; an error is reported later if the copy to that machine also
	 * fails. */
	if (failure)
		return;
	if (listed->arch)
		pairs_add(&push->archs, machine, listed->arch);
	if (!listed->n_images || !listed->images[0].digest)
		return;
	strv_push(&push->machines, xstrdup(machine));
	codec_copy_into(&image_seen_schema, array_add(push->seen, push->n_seen),
			&listed->images[0]);
}

static bool is_member(const struct snapshot *snapshot, const char *machine)
{
	for (size_t i = 0; i < snapshot->n_members; i++)
		if (snapshot->members[i]->life_cycle != MACHINE_REMOVED &&
		    (streq(snapshot->members[i]->id, machine) ||
		     streq(snapshot->members[i]->name, machine)))
			return true;
	return false;
}

static void on_snapshot(const struct snapshot *snapshot, void *userdata)
{
	struct push *push = userdata;
	_cleanup_(strv_freep) char **machines = snapshot_machines(snapshot);

	push->snapshot = snapshot;
	for (char **to = push->options->to; to && *to; to++)
		if (!is_member(snapshot, *to)) {
			session_end(push->ctl,
				    session_refuse(FAILURE_NOT_FOUND, "run `ployzctl machine ls`",
						   "cannot push image %s to machine %s: no machine "
						   "has this name or id",
						   push->image, *to));
			return;
		}
	bus_scatter(push->ctl->bus, SUBJECT_AGENT_LIST, machines, &push->list, REQUEST_USEC,
		    on_listed, push, NULL);
}

static void push_clear(struct push *push)
{
	for (size_t i = 0; push->copies && push->copies[i].push; i++)
		timer_free(push->copies[i].poll);
	free(push->copies);
	strv_free(push->machines);
	for (size_t i = 0; i < push->n_seen; i++)
		codec_clear(&image_seen_schema, &push->seen[i]);
	free(push->seen);
	pairs_free(&push->archs);
}

static int push_image(struct ployzctl *ctl, const struct push_options *options, char *image)
{
	char *images[] = { image, NULL };
	_cleanup_(push_clear) struct push push = {
		.ctl = ctl, .options = options, .image = image, .list.images = images
	};
	int code = session_open(ctl);

	if (!code && ctl->tunnel)
		code = image_upload(ctl, image);
	if (code)
		return code;
	snapshot_read(ctl, on_snapshot, &push);
	return session_run(ctl);
}

int verb_image_push(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	struct push_options options;
	CLEANUP_OPTIONS(rows, &options);
	int code =
		arguments_take(ctl, "image push", rows, NULL, &options, argc, argv, 1, 1, &words);

	if (!code)
		code = push_image(ctl, &options, words[0]);
	return MAX2(code, 0);
}
