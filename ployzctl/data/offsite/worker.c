/* `ployzctl offsite task`: carries out the order that timerd has received from task.c. */
#include <pwd.h>

#include "ployzctl/data/offsite/download.h"

#define UNIT_USER "ployz-timerd"

/* Each line of the input is a request with one piece. The caller frees *ret_id. */
static struct task_order *read_order(const struct ployzctl *ctl, char **ret_id)
{
	_cleanup_(sealed_text_clear) struct sealed_text sealed = { 0 };
	_cleanup_(secret_text_freep) char *text = NULL;
	_cleanup_(strv_freep) char **lines = NULL;
	_cleanup_free_ char *input = NULL;
	struct task_order *order = NULL;

	if (fd_read(STDIN_FILENO, OFFSITE_TASK_MAX_BYTES, &input, NULL) < 0)
		return NULL;
	lines = strv_split(input, "\n");
	for (char **line = lines; line && *line; line++) {
		_cleanup_(offsite_task_freep) struct offsite_task *request = NULL;

		codec_parse(&offsite_task_schema, *line, strlen(*line), CODEC_LENIENT,
			    (void **)&request, NULL);
		if (!request || !request->order)
			return NULL;
		if (!*ret_id)
			*ret_id = xstrdup(request->id);
		codec_copy_into(&sealed_schema, array_add(sealed.pieces, sealed.count),
				request->order);
	}
	text = task_unseal(*ret_id, &sealed, ctl->context.key);
	if (text)
		codec_parse(&task_order_schema, text, strlen(text), CODEC_LENIENT, (void **)&order,
			    NULL);
	return order;
}

static bool is_complete(const struct task_order *order)
{
	const bool names_part = order->tags && order->file;

	switch (order->kind) {
	case TASK_PLAIN:
		return order->marker || (names_part && order->export);
	case TASK_OPEN:
		return true;
	case TASK_RUN:
		return order->arguments && order->arguments[0];
	case TASK_PUT_TEXT:
		return names_part && order->text;
	case TASK_PUT_VOLUME:
		return names_part && order->machine && order->export;
	case TASK_PUT_IMAGE:
		return names_part && order->machine && order->image && order->name;
	case TASK_VERIFY:
		return order->part != NULL;
	case TASK_GET_VOLUME:
		return order->part && order->machine && order->import;
	case TASK_GET_IMAGE:
		return order->part && order->machine && order->name;
	}
	return false;
}

/* Whether timerd's unit would write the repository to a directory outside /mnt. There the unit can
 * write only to its own state and to a private /tmp, where no backup is safe. */
static bool is_private_directory(const struct repository *repository)
{
	const struct passwd *user = getpwnam(UNIT_USER);
	const char *path = repository->recovery->repository;

	return repository->location.kind == LOCATION_DIRECTORY && user &&
	       user->pw_uid == geteuid() && (!str_starts(path, "/mnt/") || strstr(path, "/.."));
}

static int run(const struct repository *repository, const char *id, const struct task_order *order,
	       struct task_answer *answer, struct failure *failure)
{
	_cleanup_free_ char *output = NULL;
	int r = 0;

	if (streq(order->arguments[0], "init") && is_private_directory(repository))
		return failure_set(failure, FAILURE_INVALID, "choose a directory below /mnt",
				   "timerd cannot keep files there");
	r = restic_run(repository, (const char *const *)order->arguments, order->stall,
		       order->output_key ? &output : NULL, failure);
	if (!order->recovery->known_hosts)
		answer->known_hosts = repository_known_hosts(repository);
	if (!output || task_seal(id, output, order->output_key, &answer->output))
		return r;
	sealed_text_clear(&answer->output);
	return failure_set(failure, FAILURE_INVALID, "run `ployzctl upgrade plan`",
			   "the order has no valid key for the output");
}

static int put(const struct repository *repository, const struct task_order *order,
	       struct task_answer *answer, struct failure *failure)
{
	_cleanup_(part_freep) struct part *part = codec_new(&part_schema);
	const char *machine = order->machine ?: repository->ctl->machine;
	int r = 0;

	part->name = xstrdup(order->name);
	part->file = xstrdup(order->file);
	if (order->kind == TASK_PUT_TEXT)
		r = transfer_put_text(repository, order->tags, order->text, part, failure);
	else if (order->kind == TASK_PUT_IMAGE)
		r = transfer_put_image(repository, order->tags, machine, order->image, part,
				       failure);
	else
		r = transfer_put_volume(repository, order->tags, machine, order->export, part,
					failure);
	if (r < 0)
		return r;
	/* Sets a placeholder, because a text has no digest and the schema requires one. */
	if (!part->digest)
		part->digest = xstrdup("-");
	answer->part = steal(part);
	return 0;
}

static int get(const struct repository *repository, const struct task_order *order,
	       struct task_answer *answer, struct failure *failure)
{
	_cleanup_(transfer_clear) struct retrieval retrieval = { 0 };
	int r = 0;

	if (order->kind == TASK_GET_VOLUME)
		r = download_feed_import(repository, order, &retrieval, failure);
	else
		r = download_feed_engine(repository, order, &retrieval, failure);
	answer->fault = retrieval.fault;
	return r;
}

static int work(struct ployzctl *ctl, const char *id, const struct task_order *order,
		struct task_answer *answer, struct failure *failure)
{
	_cleanup_(repository_close) struct repository repository = { 0 };
	int r = 0;

	if (!order || !is_complete(order) || ctl->tunnel)
		return failure_set(failure, FAILURE_NOT_READY, NEXT_STATUS,
				   "ployzctl cannot read its order");
	r = repository_open(ctl, order->recovery, &repository, failure);
	if (r < 0 || order->kind == TASK_OPEN)
		return r;
	repository.uncached |= order->uncached;
	repository.may_be_absent = order->may_be_absent;
	if (order->kind == TASK_RUN)
		return run(&repository, id, order, answer, failure);
	if (order->kind == TASK_VERIFY)
		return transfer_verify(&repository, order->part, failure);
	if (order->kind == TASK_GET_VOLUME || order->kind == TASK_GET_IMAGE)
		return get(&repository, order, answer, failure);
	if (order->marker)
		return restic_run(
			&repository,
			(const char *const[]){ "cat", "--", "snapshot", order->marker, NULL },
			RESTIC_QUICK_USEC, NULL, failure);
	return put(&repository, order, answer, failure);
}

int verb_offsite_task(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(task_answer_freep) struct task_answer *answer = codec_new(&task_answer_schema);
	_cleanup_(task_order_freep) struct task_order *order = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *id = NULL;
	const int code = session_open(ctl);

	if (code)
		return code;
	order = read_order(ctl, &id);
	if (work(ctl, id, order, answer, &failure) < 0) {
		if (!failure_is_set(&failure))
			return await_report(ctl, NULL);
		/* Reports a transient failure as final, because the client would otherwise conclude
		 * that this machine has not answered. */
		if (failure_is_transient(&failure) && order && order->kind == TASK_PLAIN)
			failure.code = FAILURE_FAILED;
		answer->error = error_from_failure(&failure);
	}
	session_json(&task_answer_schema, answer);
	return EXIT_DONE;
}
