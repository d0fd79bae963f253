/* `ployzctl image push`: copies an image from a machine that has it to those that lack it. */
#include "ployzctl/app/images/images.h"
#include "ployzctl/client/deploy/deploy.h"

#define COPY_POLL_USEC 200000ull /* poll interval for the progress of a copy */

struct push_options {
	char **to;
};
static const struct config_row rows[] = {
	{ "to", CONFIG_STRV, offsetof(struct push_options, to), NULL, "MACHINE",
	  "copy to this machine; may be repeated; by default, copy to all active machines\n"
	  "A machine with a newer build gets the image only if this option names it.",
	  0, 0 },
	CONFIG_END,
};
const struct verb_options options_image_push = { rows, sizeof(struct push_options), NULL };

/* The copy to one machine. */
struct copying {
	const char *machine;
	uint64_t begun_usec;
	struct live_throttle throttle;
};
struct push {
	struct ployzctl *ctl;
	const struct push_options *options;
	char *image;
	struct snapshot *snapshot;
	char **machines;	 /* machines that have the image */
	struct image_seen *seen; /* the image on each of `machines` */
	size_t n_seen;
	struct pairs archs; /* machine → architecture */
	struct image_seen *source;
	char *from;
	struct copying *copies; /* those that have not ended */
	size_t n_copies;
	int code;
};

static void push_clear(struct push *push)
{
	free(push->copies);
	strv_free(push->machines);
	for (size_t i = 0; i < push->n_seen; i++)
		codec_clear(&image_seen_schema, &push->seen[i]);
	free(push->seen);
	pairs_free(&push->archs);
	snapshot_free(push->snapshot);
}

/* --- copying */

static void show_end(const struct push *push, const struct copying *c,
		     const struct agent_prepared *answer)
{
	_cleanup_free_ char *size = size_human((uint64_t)answer->done_bytes);
	_cleanup_free_ char *took = duration_human(boot_now_usec() - c->begun_usec);

	if (push->ctl->options.json)
		session_json_from(c->machine, &agent_prepared_schema, answer);
	else if (answer->total_bytes)
		terminal_line(stdout, "machine %s: copied from machine %s, %s in %s", c->machine,
			      push->from, size, took);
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

/* Returns whether the copy continues. */
static bool take_answer(struct push *push, struct copying *c, const struct machine_answer *answer)
{
	const struct agent_prepared *prepared = answer->value;
	const struct failure *failure = &answer->failure;
	const char *reason = failure->message;

	if (prepared && prepared->state == PREPARED_READY) {
		show_end(push, c, prepared);
		return false;
	}
	if (prepared && prepared->state != PREPARED_FAILED) {
		show_progress(c, prepared);
		return true;
	}
	if (prepared)
		reason = prepared->reason ? prepared->reason : "no reason given";
	push->code = session_refuse(prepared ? FAILURE_NOT_READY : (enum failure_code)failure->code,
				    failure->hint ? failure->hint : "fix the cause and retry",
				    "cannot push image %s to machine %s: %s", push->image,
				    c->machine, reason);
	return false;
}

/* The first request starts a copy; repeating the request returns its progress. */
static int poll_copies(struct push *push)
{
	const struct image_copy request = {
		.image = push->image,
		.digest = push->source->digest,
		.source = push->source,
		.from = push->from,
	};
	_cleanup_(answers_clear) struct answers answers = { 0 };

	for (size_t i = 0; i < push->n_copies; i++)
		answers_ask(push->ctl, &answers, SUBJECT_IMAGE_COPY, push->copies[i].machine,
			    &request, REQUEST_USEC);
	if (await_answers(push->ctl, &answers) < 0)
		return -EINTR;
	push->n_copies = 0;
	for (size_t i = 0; i < answers.count; i++)
		if (take_answer(push, &push->copies[i], &answers.items[i]))
			push->copies[push->n_copies++] = push->copies[i];
	return 0;
}

/* --- the source and the targets */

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

static void choose_targets(struct push *push)
{
	for (size_t i = 0; i < push->snapshot->n_members; i++) {
		const struct member *member = push->snapshot->members[i];
		struct copying *c;

		if (member->life_cycle == MACHINE_REMOVED || !is_target(push, member) ||
		    is_passed_over(push, member))
			continue;
		c = array_add(push->copies, push->n_copies);
		c->machine = member->id;
		c->begun_usec = boot_now_usec();
		live_throttle_due(&c->throttle, c->begun_usec);
	}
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
	push->from = push->machines[chosen];
	push->source = &push->seen[chosen];
}

/* A failed query is ignored; an error is reported later if the copy to that machine also fails. */
static int find_image(struct push *push)
{
	char *images[] = { push->image, NULL };
	const struct agent_list request = { .images = images };
	_cleanup_(strv_freep) char **machines = snapshot_machines(push->snapshot);
	_cleanup_(answers_clear) struct answers answers = { 0 };
	const int r = await_machines(push->ctl, SUBJECT_AGENT_LIST, machines, &request,
				     REQUEST_USEC, &answers);

	for (size_t i = 0; r == 0 && i < answers.count; i++) {
		const struct agent_listed *listed = answers.items[i].value;

		if (listed && listed->arch)
			pairs_add(&push->archs, answers.items[i].machine, listed->arch);
		if (!listed || !listed->n_images || !listed->images[0].digest)
			continue;
		strv_push(&push->machines, xstrdup(answers.items[i].machine));
		codec_copy_into(&image_seen_schema, array_add(push->seen, push->n_seen),
				&listed->images[0]);
	}
	return r;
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

/* --- the verb */

static int push_image(struct push *push)
{
	struct ployzctl *ctl = push->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (snapshot_read(ctl, &push->snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	for (char **to = push->options->to; to && *to; to++)
		if (!is_member(push->snapshot, *to))
			return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl machine ls`",
					      "cannot push image %s to machine %s: no machine has "
					      "this name or id",
					      push->image, *to);
	if (find_image(push) < 0)
		return await_report(ctl, NULL);
	if (!push->machines)
		return session_refuse(FAILURE_NOT_FOUND,
				      "build or load the image on one machine first",
				      "cannot push image %s: no machine has it", push->image);
	choose_source(push);
	choose_targets(push);
	if (!push->n_copies && !ctl->options.json)
		terminal_line(stdout, "machine %s: %s the image", push->from,
			      ctl->tunnel ? "has" : "already has");
	while (push->n_copies)
		if (poll_copies(push) < 0 ||
		    (push->n_copies && await_pause(ctl, COPY_POLL_USEC) < 0))
			return await_report(ctl, NULL);
	return push->code;
}

int verb_image_push(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(push_clear) struct push push = { .ctl = ctl,
						   .options = command->options,
						   .image = command->words[0] };
	int code = session_open(ctl);

	if (!code && ctl->tunnel)
		code = image_upload(ctl, push.image);
	return code ? code : push_image(&push);
}
