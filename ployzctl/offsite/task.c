/* Has restic run on another machine: its timerd starts `ployzctl offsite task` with a sealed order.
 * Both sides are in this file. */
#include "ployzctl/offsite/offsite.h"

#define TASK_POLL_USEC 100000ull

static const struct codec_field task_order_fields[] = {
	FIELD(struct task_order, recovery, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &recovery_schema),
	FIELD(struct task_order, marker, CODEC_STRING),
	FIELD(struct task_order, tags, CODEC_STRV),
	FIELD(struct task_order, file, CODEC_STRING),
	FIELD(struct task_order, export, CODEC_POINTER, .schema = &volume_archive_schema),
	FIELD_END,
};
DEFINE_MODEL(task_order);
const struct codec_schema task_order_schema = SCHEMA(task_order);

struct task_answer {
	struct part *part;
	struct error *error; /* NULL: the task has succeeded */
};
static const struct codec_field task_answer_fields[] = {
	FIELD(struct task_answer, part, CODEC_POINTER, .schema = &part_schema),
	FIELD(struct task_answer, error, CODEC_POINTER, .schema = &error_schema),
	FIELD_END,
};
DEFINE_MODEL(task_answer);
const struct codec_schema task_answer_schema = SCHEMA(task_answer);

static struct secret_about about_of(const char *id)
{
	return (struct secret_about){ "_offsite", id, 1 };
}

/* --- the side that orders */

int task_start(struct ployzctl *ctl, const struct snapshot *snapshot,
	       const struct task_order *order, struct remote_task *task, struct failure *failure)
{
	const struct machine_facts *facts = snapshot_machine_facts(snapshot, task->machine);
	_cleanup_(secret_text_freep) char *text = codec_print(&task_order_schema, order);
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	_cleanup_(offsite_progress_freep) struct offsite_progress *progress = NULL;
	_cleanup_free_ char *value = NULL, *wrapped = NULL;
	struct secret_about about;
	int r = 0;

	task->id = id_new();
	about = about_of(task->id);
	value = secret_seal(&about, text, strlen(text), &key);
	wrapped = facts && facts->operator_key ? secret_wrap(&key, facts->operator_key) : NULL;
	if (!value || !wrapped)
		return failure_set(failure, FAILURE_NOT_READY, NEXT_STATUS,
				   "machine %s has not published the key of its operator",
				   task->machine);
	r = await_machine(
		ctl, SUBJECT_OFFSITE_TASK, task->machine,
		&(struct offsite_task){ task->id, &(struct sealed){ task->id, 1, value, wrapped } },
		REQUEST_USEC, &progress, failure);
	if (r == 0)
		task->host = xstrdup(progress->host ?: "");
	return r;
}

int task_poll(struct ployzctl *ctl, const struct remote_task *task, struct part *ret,
	      struct failure *failure)
{
	_cleanup_(offsite_progress_freep) struct offsite_progress *progress = NULL;
	_cleanup_(task_answer_freep) struct task_answer *answer = NULL;
	const int r = await_machine(ctl, SUBJECT_OFFSITE_TASK, task->machine,
				    &(struct offsite_task){ .id = task->id }, REQUEST_USEC,
				    &progress, failure);

	if (r < 0)
		return r;
	if (!progress->answer)
		return 1;
	codec_parse(&task_answer_schema, progress->answer, strlen(progress->answer), CODEC_LENIENT,
		    (void **)&answer, NULL);
	if (answer && answer->error)
		return failure_set(failure, (enum failure_code)answer->error->code,
				   answer->error->hint, "on machine %s, %s", task->machine,
				   answer->error->message);
	if (!answer || (ret && !answer->part))
		return failure_set(failure, FAILURE_FAILED, "run `ployzctl upgrade plan`",
				   "the answer of machine %s is not valid", task->machine);
	if (ret) {
		codec_clear(&part_schema, ret);
		codec_copy_into(&part_schema, ret, answer->part);
	}
	return 0;
}

/* The task outlasts a short silence of its machine. */
int task_await(struct ployzctl *ctl, const struct remote_task *task, struct part *ret,
	       struct failure *failure)
{
	uint64_t answered_usec = boot_now_usec();

	while (await_pause(ctl, TASK_POLL_USEC) == 0) {
		const int r = task_poll(ctl, task, ret, failure);

		if (r > 0)
			answered_usec = boot_now_usec();
		else if (!failure_is_transient(failure))
			return r;
		else if (boot_now_usec() > answered_usec + OFFSITE_TASK_IDLE_USEC)
			return failure_set(failure, FAILURE_UNREACHABLE, NEXT_STATUS,
					   "machine %s, or its timerd, has stopped answering",
					   task->machine);
		failure_clear(failure);
	}
	return -EINTR;
}

void task_clear(struct remote_task *task)
{
	free(task->id);
	free(task->host);
}

/* --- the side that works */

static struct task_order *read_order(const struct ployzctl *ctl)
{
	_cleanup_(offsite_task_freep) struct offsite_task *request = NULL;
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	_cleanup_(secret_text_freep) char *text = NULL;
	_cleanup_free_ char *input = NULL;
	struct task_order *order = NULL;
	struct secret_about about;
	size_t size = 0;

	if (fd_read(STDIN_FILENO, (size_t)2 * SECRET_VALUE_MAX, &input, &size) == 0)
		codec_parse(&offsite_task_schema, input, size, CODEC_LENIENT, (void **)&request,
			    NULL);
	if (!request || !request->order || !ctl->context.key)
		return NULL;
	about = about_of(request->id);
	if (secret_unwrap(request->order->key, ctl->context.key, &key) == 0 &&
	    secret_open(&about, request->order->value, &key, &text, &size) == 0)
		codec_parse(&task_order_schema, text, size, CODEC_LENIENT, (void **)&order, NULL);
	return order;
}

static int work(struct ployzctl *ctl, const struct task_order *order, struct part **ret,
		struct failure *failure)
{
	_cleanup_(repository_close) struct repository repository = { 0 };
	_cleanup_(part_freep) struct part *part = codec_new(&part_schema);
	int r = 0;

	if (!order || !(order->marker || (order->export && order->tags && order->file)))
		return failure_set(failure, FAILURE_NOT_READY, NEXT_STATUS,
				   "ployzctl cannot read its order");
	r = repository_open(ctl, order->recovery, &repository, failure);
	if (r < 0)
		return r;
	if (order->marker)
		return restic_run(
			&repository,
			(const char *const[]){ "cat", "--", "snapshot", order->marker, NULL },
			RESTIC_QUICK_USEC, NULL, failure);
	part->file = xstrdup(order->file);
	r = transfer_put_volume(&repository, order->tags, ctl->machine, order->export, part,
				failure);
	if (r == 0)
		*ret = steal(part);
	return r;
}

int verb_offsite_task(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(task_answer_freep) struct task_answer *answer = codec_new(&task_answer_schema);
	_cleanup_(task_order_freep) struct task_order *order = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const int code = session_open(ctl);

	if (code)
		return code;
	order = read_order(ctl);
	if (work(ctl, order, &answer->part, &failure) < 0) {
		if (!failure_is_set(&failure))
			return await_report(ctl, NULL);
		/* The client would take these for a silence of this machine. */
		if (failure_is_transient(&failure))
			failure.code = FAILURE_FAILED;
		answer->error = error_from_failure(&failure);
	}
	session_json(&task_answer_schema, answer);
	return EXIT_DONE;
}
