/* Has restic run on a machine: its timerd starts `ployzctl offsite task` with a sealed order. The
 * other side is in worker.c. */
#include "ployzctl/data/offsite/offsite.h"

/* Between these limits, the interval is a fraction of the task's age. */
#define POLL_MIN_USEC 100000ull
#define POLL_MAX_USEC 1000000ull
#define POLL_FRACTION 30
#define STOP_USEC (2 * 1000000ull)
#define SEAL_NAMESPACE "_offsite"

static const char *const kind_names[] = { "plain",	"open",	     "run",    "put-text",
					  "put-volume", "put-image", "verify", "get-volume",
					  "get-image",	NULL };
static const struct codec_field task_order_fields[] = {
	FIELD(struct task_order, kind, CODEC_ENUM, .flags = CODEC_OMIT, .names = kind_names),
	FIELD(struct task_order, recovery, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &recovery_schema),
	FIELD(struct task_order, uncached, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct task_order, may_be_absent, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct task_order, arguments, CODEC_STRV),
	FIELD(struct task_order, stall, CODEC_DURATION, .flags = CODEC_OMIT),
	FIELD(struct task_order, output_key, CODEC_STRING),
	FIELD(struct task_order, marker, CODEC_STRING),
	FIELD(struct task_order, tags, CODEC_STRV),
	FIELD(struct task_order, file, CODEC_STRING),
	FIELD(struct task_order, text, CODEC_STRING),
	FIELD(struct task_order, machine, CODEC_NAME),
	FIELD(struct task_order, image, CODEC_STRING),
	FIELD(struct task_order, name, CODEC_STRING),
	FIELD(struct task_order, export, CODEC_POINTER, .schema = &volume_archive_schema),
	FIELD(struct task_order, import, CODEC_POINTER, .schema = &volume_archive_schema),
	FIELD(struct task_order, part, CODEC_POINTER, .schema = &part_schema),
	FIELD_END,
};
const struct codec_schema task_order_schema = SCHEMA(task_order);

static const char *const fault_names[] = { "none", "restic-killed", "unreadable", NULL };
static const struct codec_field task_answer_fields[] = {
	FIELD(struct task_answer, part, CODEC_POINTER, .schema = &part_schema),
	FIELD(struct task_answer, error, CODEC_POINTER, .schema = &error_schema),
	FIELD(struct task_answer, fault, CODEC_ENUM, .flags = CODEC_OMIT, .names = fault_names),
	FIELD_KEY(struct task_answer, output.pieces, "output", CODEC_LIST, .schema = &sealed_schema,
		  .count_offset = offsetof(struct task_answer, output.count)),
	FIELD(struct task_answer, known_hosts, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema task_answer_schema = SCHEMA(task_answer);

/* --- sealed texts */

bool task_seal(const char *id, const char *text, const char *public_key, struct sealed_text *ret)
{
	const size_t size = strlen(text), step = (size_t)SECRET_VALUE_MAX;

	for (size_t at = 0; at < size; at += step) {
		_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
		const struct secret_about about = { SEAL_NAMESPACE, id, (int64_t)ret->count + 1 };
		char *value = secret_seal(&about, text + at, MIN2(size - at, step), &key);
		char *wrapped = secret_wrap(&key, public_key);

		*array_add(ret->pieces, ret->count) =
			(struct sealed){ xstrdup(id), about.version, value, wrapped };
		if (!wrapped)
			return false;
	}
	return true;
}

char *task_unseal(const char *id, const struct sealed_text *sealed, const char *private_key)
{
	_cleanup_(strbuf_clear) struct strbuf text = { .secret = true };

	for (size_t i = 0; i < sealed->count; i++) {
		_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
		_cleanup_(secret_text_freep) char *piece = NULL;
		const struct secret_about about = { SEAL_NAMESPACE, id, (int64_t)i + 1 };
		size_t size = 0;

		if (secret_unwrap(sealed->pieces[i].key, private_key, &key) < 0 ||
		    secret_open(&about, sealed->pieces[i].value, &key, &piece, &size) < 0)
			return NULL;
		strbuf_add(&text, piece, size);
	}
	return text.size ? strbuf_steal(&text) : xstrdup("");
}

void sealed_text_clear(struct sealed_text *sealed)
{
	while (sealed->count)
		codec_clear(&sealed_schema, &sealed->pieces[--sealed->count]);
	free(steal(sealed->pieces));
}

/* --- starting */

int task_start(struct ployzctl *ctl, const struct snapshot *snapshot,
	       const struct task_order *order, struct remote_task *task, struct failure *failure)
{
	const struct machine_facts *facts = snapshot_machine_facts(snapshot, task->machine);
	_cleanup_(secret_text_freep) char *text = codec_print(&task_order_schema, order);
	_cleanup_(sealed_text_clear) struct sealed_text sealed = { 0 };

	task->ctl = ctl;
	task->id = id_new();
	if (!facts || !task_seal(task->id, text, facts->operator_key, &sealed))
		return failure_set(failure, FAILURE_NOT_READY, NEXT_STATUS,
				   "machine %s has not published the key of its operator",
				   task->machine);
	for (size_t i = 0; i < sealed.count; i++) {
		_cleanup_(offsite_progress_freep) struct offsite_progress *progress = NULL;
		const struct offsite_task request = { .id = task->id,
						      .order = &sealed.pieces[i],
						      .more = i + 1 < sealed.count };
		const int r = await_machine(ctl, SUBJECT_OFFSITE_TASK, task->machine, &request,
					    REQUEST_USEC, &progress, failure);

		if (r < 0)
			return r;
		if (!request.more)
			task->host = xstrdup(progress->host ?: "");
	}
	task->running = true;
	return 0;
}

int task_delegate(const struct repository *repository, const struct task_order *order,
		  struct remote_task *ret, struct failure *failure)
{
	struct recovery access = *repository->recovery;
	struct task_order whole = *order;

	/* Withholds the log's key, because no task opens the secrets of a catalogue. */
	access.log_key = "-";
	whole.recovery = &access;
	whole.uncached = repository->uncached;
	whole.may_be_absent = repository->may_be_absent;
	ret->machine = repository->machine;
	return task_start(repository->ctl, repository->workers->snapshot, &whole, ret, failure);
}

/* --- the result */

/* Returns 1 while the task runs. */
static int fetch_answer(struct ployzctl *ctl, struct remote_task *task, struct failure *failure)
{
	_cleanup_(strbuf_clear) struct strbuf text = { 0 };

	for (bool more = true; more;) {
		_cleanup_(offsite_progress_freep) struct offsite_progress *progress = NULL;
		const struct offsite_task request = { .id = task->id,
						      .offset = (int64_t)text.size };
		const int r = await_machine(ctl, SUBJECT_OFFSITE_TASK, task->machine, &request,
					    REQUEST_USEC, &progress, failure);

		if (r < 0)
			return r;
		if (!progress->answer)
			return 1;
		strbuf_puts(&text, progress->answer);
		more = progress->more && *progress->answer && text.size < OFFSITE_TASK_MAX_BYTES;
	}
	task->running = false;
	codec_parse(&task_answer_schema, text.text ?: "", text.size, CODEC_LENIENT,
		    (void **)&task->answer, NULL);
	return 0;
}

int task_poll(struct ployzctl *ctl, struct remote_task *task, struct part *ret,
	      struct failure *failure)
{
	const int r = task->answer ? 0 : fetch_answer(ctl, task, failure);
	const struct task_answer *answer = task->answer;

	if (r != 0)
		return r;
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

static uint64_t poll_interval(uint64_t begun_usec)
{
	const uint64_t usec = MIN2((boot_now_usec() - begun_usec) / POLL_FRACTION, POLL_MAX_USEC);

	return MAX2(usec, POLL_MIN_USEC);
}

/* Retries transient failures for OFFSITE_TASK_IDLE_USEC, because the task keeps running during a
 * short silence of its machine. */
int task_await(struct ployzctl *ctl, struct remote_task *task, struct part *ret,
	       struct failure *failure)
{
	const uint64_t begun_usec = boot_now_usec();
	uint64_t answered_usec = begun_usec;

	while (await_pause(ctl, poll_interval(begun_usec)) == 0) {
		_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
		const int r = task_poll(ctl, task, ret, &why);

		if (r > 0) {
			answered_usec = boot_now_usec();
		} else if (task->answer || !failure_is_transient(&why)) {
			failure_move(failure, &why);
			return r;
		} else if (boot_now_usec() > answered_usec + OFFSITE_TASK_IDLE_USEC) {
			task->running = false;
			return failure_set(failure, FAILURE_UNREACHABLE, NEXT_STATUS,
					   "machine %s, or its timerd, has stopped answering",
					   task->machine);
		}
	}
	return -EINTR;
}

int task_run(const struct repository *repository, const struct task_order *order, struct part *ret,
	     struct failure *failure)
{
	_cleanup_(task_clear) struct remote_task task = { 0 };

	return task_delegate(repository, order, &task, failure)
		       ?: task_await(repository->ctl, &task, ret, failure);
}

/* --- ending */

/* A session that a signal has ended still has its connection, and is reopened for this request. If
 * the request is lost, timerd kills the task when nobody asks for it. */
void task_stop(struct remote_task *task)
{
	struct ployzctl *ctl = task->ctl;
	bool ended = false;

	if (!task->running || (ctl->ended && !ctl->signalled))
		return;
	task->running = false;
	ended = ctl->ended;
	ctl->ended = false;
	await_machine(ctl, SUBJECT_OFFSITE_TASK, task->machine,
		      &(struct offsite_task){ .id = task->id, .stop = true }, STOP_USEC, NULL,
		      NULL);
	ctl->ended |= ended;
}

void task_clear(struct remote_task *task)
{
	task_stop(task);
	task_answer_free(steal(task->answer));
	free(steal(task->id));
	free(steal(task->host));
}

static const struct codec_field part_fields[] = {
	FIELD(struct part, name, CODEC_STRING),
	FIELD(struct part, snapshot, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct part, file, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct part, bytes, CODEC_INT),
	FIELD_KEY(struct part, digest, "xxh128", CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct part, arch, CODEC_STRING),
	FIELD(struct part, marked, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct part, rewound, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct part, epoch, CODEC_INT, .max = EPOCH_MAX, .flags = CODEC_OMIT),
	FIELD(struct part, inodes, CODEC_INT, .max = EPOCH_MAX, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema part_schema = SCHEMA(part);
