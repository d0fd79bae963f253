/* Runs the tasks that change certd's entries, each with a current view and by compare-and-set. */
#include "certd/certd.h"

#define TASKS_MAX 256

static void on_timer(void *userdata)
{
	struct task *task = userdata;
	const struct certd *certd = task->certd;
	const char *stale = projection_stale_reason(certd->projection);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	deferred_schedule(certd->advance);
	/* A write has a time limit of its own. */
	if (!task->call || task->cas)
		return;
	if (!stale && failure_is_set(&certd->locked))
		failure_copy(&failure, &certd->locked);
	else
		failure_set(&failure, FAILURE_NO_QUORUM, NEXT_STATUS,
			    "cannot read the certificates from the store: %s",
			    stale ? stale : "it does not answer");
	task_fail(task, &failure);
}

struct task *task_new(struct certd *certd, struct bus_call *call, void (*advance)(struct task *))
{
	struct task *task = NULL;
	size_t count = 0;

	LIST_FOREACH (task, &certd->tasks, entry)
		count++;
	if (count >= TASKS_MAX) {
		bus_call_failf(call, FAILURE_REFUSED, NEXT_REPEAT,
			       "cannot serve the request: certd has %d others", TASKS_MAX);
		return NULL;
	}
	task = xcalloc(1, sizeof(*task));
	*task = (struct task){ .certd = certd,
			       .call = call,
			       .advance = advance,
			       .fresh_usec = call ? boot_now_usec() : 1,
			       .deadline_usec = boot_now_usec() + REQUEST_USEC,
			       .begun_s = now_s(),
			       .timer = timer_new(certd->loop, on_timer, task) };
	LIST_INSERT_HEAD(&certd->tasks, task, entry);
	if (call)
		timer_arm(task->timer, REQUEST_USEC);
	deferred_schedule(certd->advance);
	return task;
}

void task_free(struct task *task)
{
	LIST_REMOVE(task, entry);
	if (task->call)
		bus_call_drop(task->call);
	cas_free(task->cas);
	store_reading_free(task->reading);
	keyring_clear(&task->keyring);
	timer_free(task->timer);
	free(task->subject);
	free(task->text);
	free(task);
}

void task_ok(struct task *task, const void *answer)
{
	bus_call_ok(steal(task->call), answer);
	task_free(task);
}

void task_fail(struct task *task, const struct failure *failure)
{
	if (task->call) {
		bus_call_fail(steal(task->call), failure);
		task_free(task);
		return;
	}
	log_warning("%s; retrying in 2 s", failure->message);
	task->fresh_usec = boot_now_usec() + RETRY_USEC;
	timer_arm(task->timer, RETRY_USEC);
}

void tasks_advance(void *userdata)
{
	struct certd *certd = userdata;

	for (struct task *task = LIST_FIRST(&certd->tasks), *next = NULL; task; task = next) {
		next = LIST_NEXT(task, entry);
		if (task->cas || task->reading || certd->hosts_outdated)
			continue;
		if (task->fresh_usec > boot_now_usec())
			timer_arm_within(task->timer, task->fresh_usec - boot_now_usec());
		else if (projection_checked(certd->projection) >= task->fresh_usec)
			task->advance(task);
		else if (task->call || projection_is_live(certd->projection))
			projection_check(certd->projection);
	}
}

/* --- writes */

static void on_written(enum cas_outcome outcome, uint64_t sequence, const struct failure *failure,
		       void *userdata)
{
	struct task *task = userdata;
	struct certd *certd = task->certd;
	_cleanup_(failure_clear) struct failure copy = FAILURE_INIT;
	const bool stored = outcome == CAS_DONE || outcome == CAS_SUPERSEDED;

	if (!stored)
		failure_copy(&copy, failure);
	cas_free(steal(task->cas));
	deferred_schedule(certd->advance);
	task->written |= stored && task->last;
	task->has_keyring = false;
	/* The task continues when its own entry, or the one that has won, is in the view. */
	if (vault_sequence(&certd->vault, task->subject) < sequence || !stored)
		task->fresh_usec = boot_now_usec();
	if (task->call)
		timer_arm(task->timer, REQUEST_USEC);
	if (!stored &&
	    (outcome != CAS_CONFLICT || (task->call && boot_now_usec() > task->deadline_usec)))
		task_fail(task, &copy);
}

/* Takes ownership of `subject` and `text`. */
static void append(struct task *task, char *subject, char *text, const char *nonce, bool last)
{
	const struct cas_options options = { .stream = STREAM_SECRETS,
					     .key = subject,
					     .text = text,
					     .nonce = nonce,
					     .expected =
						     vault_sequence(&task->certd->vault, subject),
					     .deadline_usec = boot_now_usec() + REQUEST_USEC };

	free(task->subject);
	free(task->text);
	task->subject = subject;
	task->text = text;
	task->last = last;
	task->cas = cas_append(task->certd->daemon->bus, &options, on_written, NULL, task);
}

void task_write(struct task *task, struct tls_entry *entry, bool last)
{
	free(entry->nonce);
	entry->nonce = id_new();
	append(task, vault_subject(entry->name), codec_print(&tls_entry_schema, entry),
	       entry->nonce, last);
}

void task_write_key(struct task *task, struct secret *gateway, bool last)
{
	append(task, subject_make(SUBJECT_TLS_KEY, TLS_KEY, NULL),
	       codec_print(&secret_schema, gateway), gateway->nonce, last);
}

/* --- members */

static void on_keyring(const struct failure *failure, void *userdata)
{
	struct task *task = userdata;

	store_reading_free(steal(task->reading));
	deferred_schedule(task->certd->advance);
	task->has_keyring = !failure;
	if (failure)
		task_fail(task, failure);
}

bool task_has_keyring(struct task *task)
{
	if (task->has_keyring)
		return true;
	keyring_clear(&task->keyring);
	task->reading = keyring_read(task->certd->daemon->bus, KEYRING_MACHINES, &task->keyring,
				     on_keyring, task);
	return false;
}
