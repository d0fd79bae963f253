/* Moves the bytes of a part between restic and the cluster.
 *
 * restic saves whatever it has read when its input ends. This process therefore keeps the pipe open
 * until the source has confirmed its end, and otherwise stops restic first. */
#include <fcntl.h>
#include <sys/wait.h>

#include "ployzctl/data/offsite/offsite.h"

#define PIPE_BYTES (1024 * 1024)
#define OFFER_POLL_USEC 200000ull
#define EXIT_USEC (2 * 1000000ull) /* for a restic that has closed its input to exit */

static int open_pipe(int ends[2], struct failure *failure)
{
	if (pipe2(ends, O_CLOEXEC) < 0)
		return failure_set(failure, FAILURE_FAILED, NEXT_REPEAT,
				   "no pipe can be created: %s", strerror(errno));
	/* Ignores a failure, because a smaller pipe is only slower. */
	fcntl(ends[0], F_SETPIPE_SZ, PIPE_BYTES);
	return 0;
}

/* --- into the repository */

struct deposit {
	struct restic restic;
	struct pump pump;
};
#define DEPOSIT_INIT { .pump = { .direction = PUMP_RECEIVE, .fd = -1 } }

static void deposit_clear(struct deposit *deposit)
{
	restic_clear(&deposit->restic);
	closep(&deposit->pump.fd);
	pump_sum_free(deposit->pump.sum);
}

static int start_backup(const struct repository *repository, char *const *tags, const char *file,
			int input, struct restic *ret, struct failure *failure)
{
	static char *const fixed[] = { "backup",  "--stdin",	  "--json", "--quiet",
				       "--force", "--host=ployz", NULL };
	_cleanup_(strv_freep) char **arguments = strv_copy(fixed);

	strv_push(&arguments, xasprintf("--stdin-filename=%s", file));
	for (; *tags; tags++)
		strv_push(&arguments, xasprintf("--tag=%s", *tags));
	return restic_start(repository, (const char *const *)arguments, input, -1, ret, failure);
}

/* Waits for restic, checks the size, and takes the snapshot's id from the summary in the last line
 * of the output. */
static int finish_backup(struct restic *restic, struct part *part, struct failure *failure)
{
	_cleanup_free_ char *output = NULL;
	const int r = restic_finish(restic, RESTIC_STALL_USEC, &output, failure);
	_cleanup_(strv_freep) char **lines = strv_split(output ?: "", "\n");
	const char *last = lines ? lines[strv_count(lines) - 1] : "";
	_cleanup_json_ json_t *summary = json_bounded(last, strlen(last), 0, NULL);
	const char *id = json_string_value(json_object_get(summary, "snapshot_id"));

	if (r < 0)
		return r;
	if (!id ||
	    json_integer_value(json_object_get(summary, "total_bytes_processed")) != part->bytes)
		return failure_set(failure, FAILURE_FAILED, NEXT_REPEAT,
				   "restic does not confirm that it has saved %lld bytes",
				   (long long)part->bytes);
	part->snapshot = xstrdup(id);
	return 0;
}

static int put_remotely(const struct repository *repository, char *const *tags,
			struct task_order *order, struct part *part, struct failure *failure)
{
	order->tags = (char **)tags;
	order->file = part->file;
	order->name = part->name;
	return task_run(repository, order, part, failure);
}

int transfer_put_text(const struct repository *repository, char *const *tags, const char *text,
		      struct part *part, struct failure *failure)
{
	_cleanup_(restic_clear) struct restic restic = { 0 };
	_cleanup_close_ int input = -1;
	struct task_order order = { .kind = TASK_PUT_TEXT, .text = (char *)text };
	int r = 0;

	if (repository->machine)
		return put_remotely(repository, tags, &order, part, failure);
	input = restic_file(text);
	r = MIN2(input, 0);
	if (r == 0 && lseek(input, 0, SEEK_SET) < 0)
		r = -errno;
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NEXT_REPEAT,
				   "no file can be created in memory: %s", strerror(-r));
	part->bytes = (int64_t)strlen(text);
	r = start_backup(repository, tags, part->file, input, &restic, failure);
	return r < 0 ? r : finish_backup(&restic, part, failure);
}

static int deposit_start(struct deposit *deposit, const struct repository *repository,
			 char *const *tags, const char *file, struct failure *failure)
{
	int ends[2] = { -1, -1 };
	int r = open_pipe(ends, failure);

	deposit->pump.fd = ends[1];
	deposit->pump.sum = pump_sum_new();
	if (r == 0)
		r = start_backup(repository, tags, file, ends[0], &deposit->restic, failure);
	deposit->pump.peer = deposit->restic.pid;
	closep(&ends[0]);
	return r;
}

/* Completes the part if `r`, the result of the source, is no error. If both the source and restic
 * have failed, reports restic's failure, which is the cause. */
static int deposit_finish(struct deposit *deposit, int r, struct part *part,
			  struct failure *failure)
{
	if (r < 0 && r != -EINTR && restic_await(&deposit->restic, EXIT_USEC))
		restic_finish(&deposit->restic, 0, NULL, failure);
	if (r < 0)
		return r;
	close(fd_steal(&deposit->pump.fd));
	part->bytes = deposit->pump.sum->bytes;
	part->digest = xstrdup(deposit->pump.sum->digest);
	return finish_backup(&deposit->restic, part, failure);
}

int transfer_put_volume(const struct repository *repository, char *const *tags, const char *machine,
			const struct volume_archive *export, struct part *part,
			struct failure *failure)
{
	_cleanup_(deposit_clear) struct deposit deposit = DEPOSIT_INIT;
	struct task_order order = { .kind = TASK_PUT_VOLUME,
				    .machine = (char *)machine,
				    .export = (struct volume_archive *)export };
	int r = 0;

	if (repository->machine)
		return put_remotely(repository, tags, &order, part, failure);
	r = deposit_start(&deposit, repository, tags, part->file, failure);
	if (r < 0)
		return r;
	r = archive_receive(repository->ctl, machine, export, &deposit.pump, failure);
	return deposit_finish(&deposit, r, part, failure);
}

char *transfer_image_name(const char *id)
{
	return xasprintf(IMAGE_BUILT "offsite:%.12s", strchr(id, ':') ? strchr(id, ':') + 1 : id);
}

static int await_offer(struct ployzctl *ctl, const char *machine, const char *id,
		       struct image_offered **ret, struct failure *failure)
{
	const struct image_offer request = { .digest = (char *)id };

	for (;;) {
		_cleanup_(image_offered_freep) struct image_offered *offer = NULL;
		const int r = await_machine(ctl, SUBJECT_IMAGE_SAVE, machine, &request, CHANGE_USEC,
					    &offer, failure);

		if (r < 0)
			return r;
		if (offer->state == OFFERED_FAILED)
			return failure_set(failure, FAILURE_FAILED, NEXT_STATUS,
					   "on machine %s, %s", machine,
					   offer->reason ?: "the export has failed");
		if (offer->state == OFFERED_READY) {
			*ret = steal(offer);
			return 0;
		}
		if (await_pause(ctl, OFFER_POLL_USEC) < 0)
			return -EINTR;
	}
}

int transfer_put_image(const struct repository *repository, char *const *tags, const char *machine,
		       const char *id, struct part *part, struct failure *failure)
{
	_cleanup_(image_offered_freep) struct image_offered *offer = NULL;
	_cleanup_(deposit_clear) struct deposit deposit = DEPOSIT_INIT;
	_cleanup_free_ char *name = transfer_image_name(part->name);
	struct task_order order = { .kind = TASK_PUT_IMAGE,
				    .machine = (char *)machine,
				    .image = (char *)id };
	int r = 0;

	if (repository->machine)
		return put_remotely(repository, tags, &order, part, failure);
	r = await_offer(repository->ctl, machine, id, &offer, failure)
		    ?: deposit_start(&deposit, repository, tags, part->file, failure);
	if (r < 0)
		return r;
	assert(offer);
	deposit.pump.direction = PUMP_RECEIVE_IMAGE;
	deposit.pump.image = offer;
	deposit.pump.image_name = name;
	r = pump_run(
		repository->ctl,
		&(struct ticket){ .address = offer->address ?: "", .token = offer->token ?: "" },
		&deposit.pump, failure);
	if (r < 0 && failure->code == FAILURE_FAILED)
		failure_set(failure, FAILURE_FAILED, NEXT_STATUS,
			    "machine %s has not sent all of it", machine);
	return deposit_finish(&deposit, r, part, failure);
}

/* --- out of the repository */

int transfer_get(const struct repository *repository, const struct part *part,
		 enum pump_direction direction, struct retrieval *ret, struct failure *failure)
{
	_cleanup_free_ char *path = xasprintf("/%s", part->file);
	const char *const arguments[] = { "dump", "--no-lock", "--", part->snapshot, path, NULL };
	int ends[2] = { -1, -1 };
	int r = open_pipe(ends, failure);

	*ret = (struct retrieval){ .part = part,
				   .pump = { .direction = direction,
					     .fd = ends[0],
					     .sum = pump_sum_new(),
					     .expected = part->digest } };
	if (r == 0)
		r = restic_start(repository, arguments, -1, ends[1], &ret->restic, failure);
	ret->pump.peer = ret->restic.pid;
	closep(&ends[1]);
	return r;
}

int transfer_check(struct retrieval *retrieval, struct failure *failure)
{
	const int r = restic_finish(&retrieval->restic, RESTIC_QUICK_USEC, NULL, failure);

	if (r == -EINTR || (r == 0 && streq(retrieval->pump.sum->digest, retrieval->part->digest)))
		return r;
	retrieval->fault =
		WIFSIGNALED(retrieval->restic.status) ? PART_RESTIC_KILLED : PART_UNREADABLE;
	if (r < 0)
		return r;
	return failure_set(failure, FAILURE_FAILED, NULL,
			   "its digest differs from the one that was taken for the backup");
}

int transfer_verify(const struct repository *repository, const struct part *part,
		    struct failure *failure)
{
	_cleanup_(transfer_clear) struct retrieval retrieval = { 0 };
	const struct task_order order = { .kind = TASK_VERIFY, .part = (struct part *)part };
	int r = 0;

	if (repository->machine)
		return task_run(repository, &order, NULL, failure);
	r = transfer_get(repository, part, PUMP_MEASURE, &retrieval, failure);
	if (r == 0)
		r = pump_run(repository->ctl, NULL, &retrieval.pump, failure);
	return *retrieval.pump.sum->digest ? transfer_check(&retrieval, failure) : r;
}

void transfer_clear(struct retrieval *retrieval)
{
	if (!retrieval->part)
		return;
	closep(&retrieval->pump.fd);
	restic_clear(&retrieval->restic);
	pump_sum_free(retrieval->pump.sum);
	retrieval->part = NULL;
}
