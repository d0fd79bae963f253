/* Tests the commands that move a volume. One agentd is both ends: it sends generation 1 to
 * generation 6 over loopback. */
#include "tests/lib/fake-helper.h"

#define DIGEST "{'state':'done','digest':'abc','total_bytes':7,'files':2}"

struct ends {
	struct taken sender, receiver;
};
static char ticket[256]; /* the last one, as JSON */

static void receive(void)
{
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL;

	order(SUBJECT_COPY_RECEIVE, 6, "");
	json = json_loads(answer.text ? answer.text : "{}", 0, NULL);
	if (!json_object_get(json, "ticket"))
		return;
	text = json_text(json_object_get(json, "ticket"));
	snprintf(ticket, sizeof(ticket), "%s", text);
}

static void send_pass(int number, bool final)
{
	_cleanup_free_ char *more = xasprintf(",'pass':%d,'final':%s,'rate':9,'ticket':%s", number,
					      final ? "true" : "false", ticket);

	order(SUBJECT_COPY_SEND, 1, more);
}

static struct ends start_pass(int number, bool final)
{
	struct ends ends;

	receive();
	send_pass(number, final);
	ends.sender = job_take("\"send\"");
	ends.receiver = job_take("\"receive\"");
	return ends;
}

static void whole_pass(int number, bool final, const char *sent, const char *received)
{
	struct ends ends = start_pass(number, final);

	job_end(ends.sender, sent);
	job_end(ends.receiver, received);
}

/* Whether agentd has closed the job's connection. */
static bool is_ended(const struct taken *job)
{
	char byte;

	return recv(job->fd, &byte, 1, MSG_DONTWAIT) == 0;
}

static void first_pass(void)
{
	struct ends ends = start_pass(1, false);
	char text[8] = "";

	is(state_of(6), "receiving", "the new copy is stored as receiving");
	ok(strv_contains(engine.volumes, NEW), "and created");
	has_part(ends.sender.text, "\"/volumes/" OLD "\"", "the sender gets the old directory");
	has_part(ends.sender.text, "\"rate\":9", "and the rate");
	has_part(ends.receiver.text, "\"/volumes/" NEW "\"", "the receiver gets the new one");
	HOLDS(fd_write(ends.sender.stream, "data", 4) == 0);
	wait_event(ends.receiver.stream);
	HOLDS(read(ends.receiver.stream, text, sizeof(text) - 1) > 0);
	is(text, "data", "their streams are connected, without the token");
	progress_clear();
	job_report(&ends.sender, "{'state':'running','done_bytes':4}");
	send_pass(1, false);
	is_step("running", "\"done_bytes\":4", "a repeated request returns the progress");
	ok(!is_readable(helper) && !n_progress, "and starts no job");
	job_end(ends.sender, DONE);
	is_int((long long)count(progress_take(), "\"ready\""), 1, "the end is announced once");
	send_pass(1, false);
	is_step("done", NULL, "the pass is done");
	receive();
	is_step("running", NULL, "no ticket is issued while the receiver runs");
	order(SUBJECT_COPY_CONFIRM, 6, "");
	is_step("running", NULL, "and a confirmation waits");
	job_end(ends.receiver, DONE);
}

static void move(void)
{
	struct taken old, new;

	machine_begin();
	first_pass();
	order(SUBJECT_COPY_CONFIRM, 1, "");
	is_step("failed", "no final pass", "the source does not confirm an early pass");
	receive();
	send_pass(2, true);
	is_step("failed", "not sealed", "a final pass needs the seal");
	send_pass(1, false);
	is_step("failed", "later pass", "a delayed request does not start a pass");
	state_set("d1", 1, COPY_SEALED);
	order(SUBJECT_COPY_CONFIRM, 1, "");
	is_step("failed", "no final pass", "the seal alone is not confirmed");
	whole_pass(3, true, DONE, DONE);
	order(SUBJECT_COPY_CONFIRM, 1, "");
	old = job_take(OLD "\"");
	order(SUBJECT_COPY_CONFIRM, 6, "");
	new = job_take(NEW);
	is(state_of(6), "receiving", "the copy is not confirmed before its digest");
	job_end(old, DIGEST);
	job_end(new, DIGEST);
	order(SUBJECT_COPY_CONFIRM, 1, "");
	is_step("done", "\"abc\"", "the source confirms");
	order(SUBJECT_COPY_CONFIRM, 6, "");
	is_step("done", "\"abc\"", "the target confirms");
	is(state_of(1), "sealed", "the old copy stays sealed");
	is(state_of(6), "confirmed", "the new copy is confirmed");
	receive();
	is_step("failed", "no more passes", "and takes no more data");
	order(SUBJECT_COPY_ABORT, 6, "");
	is_step("done", NULL, "the target aborts");
	ok(!strv_contains(engine.volumes, NEW) && streq(state_of(6), "none"), "without its copy");
	order(SUBJECT_COPY_ABORT, 1, "");
	ok(strv_contains(engine.volumes, OLD) && streq(state_of(1), "none"), "the source is live");
	job_end(job_take("\"forget\""), DONE);
	machine_end();
}

static void early_end(void)
{
	const char *early = "{'state':'done','ended_early':true}";

	machine_begin();
	whole_pass(1, false, early, early);
	send_pass(1, false);
	is_step("done", "ended_early", "the source reports a pass that has ended early");
	receive();
	is_step("done", "ended_early", "so does the target");
	order(SUBJECT_COPY_CONFIRM, 6, "");
	is_step("failed", "no final pass", "which does not confirm it");
	machine_end();
}

static void failed_passes(void)
{
	machine_begin();
	whole_pass(1, false, NULL, FULL);
	send_pass(1, false);
	is_step("failed", "without a result", "a helper that is killed fails the pass");
	order(SUBJECT_COPY_CONFIRM, 6, "");
	is_step("failed", "disk is full", "a failed receiver is not confirmed");
	receive();
	is_step("failed", "shop/data on machine m1: the disk is full", "its failure is reported");
	has_part(answer.text, "free up space", "with the hint");
	order(SUBJECT_COPY_CONFIRM, 6, "");
	is_step("failed", NULL, "it is not confirmed after the report either");
	whole_pass(2, false, DONE, FULL);
	receive();
	receive();
	is_step("done", "token", "a failure is reported once");
	send_pass(3, false);
	is_step("failed", "not stored an earlier pass", "a pass that only the source completed");
	machine_end();

	machine_begin();
	whole_pass(1, false, "{'state':'done','ended_early':true}", FULL);
	receive();
	is_step("failed", NULL, "the target fails in a pass that the source has ended early");
	whole_pass(2, false, DONE, FULL);
	send_pass(2, false);
	is_step("done", NULL, "the source sends the next pass");
	receive();
	receive();
	send_pass(3, false);
	is_step("failed", "not stored an earlier pass", "but the target must store that one");
	machine_end();

	machine_begin();
	state_set("d1", 1, COPY_SEALED);
	whole_pass(1, true, DONE, DONE);
	order(SUBJECT_COPY_CONFIRM, 6, "");
	job_end(job_take("\"digest\""), FULL);
	is(state_of(6), "receiving", "a failed digest confirms nothing");
	machine_end();
}

static void refusals(void)
{
	machine_begin();
	strv_push(&engine.volumes, xstrdup(NEW));
	receive();
	is_step("failed", "already has", "an existing volume is not overwritten");
	order(SUBJECT_COPY_ABORT, 6, "");
	ok(strv_contains(engine.volumes, NEW), "nor deleted by the abort");
	machine_end();

	machine_begin();
	receive();
	agentd_restart();
	receive();
	is_step("failed", "restarted", "a restart invalidates a receiving copy");
	send_pass(1, false);
	while (strstr(answer.text, "running")) {
		wait_event(-1);
		send_pass(1, false);
	}
	is_step("failed", "cannot connect", "a closed listener fails the pass");
	snprintf(ticket, sizeof(ticket), "{'address':'[fd00::1]:1','token':'x'}");
	send_pass(2, false);
	is_step("failed", strerror(EADDRNOTAVAIL), "without a mesh, only loopback is used");
	state_set("d1", 1, COPY_REPLACED);
	send_pass(3, false);
	is_step("failed", "is replaced", "a replaced copy is not sent");
	machine_end();

	machine_begin();
	receive();
	strv_free(steal(engine.volumes));
	send_pass(1, false);
	is_step("failed", "no volume " OLD, "a missing volume is not sent");
	machine_end();
}

static void creation(bool podman)
{
	engine.podman = podman;
	machine_begin();
	engine.hold = "/volumes/create";
	receive();
	is(state_of(6), "receiving", "the state is stored before the volume is created");
	ok(podman == (strstr(awaited("/volumes/create")->body, "uid=0") != NULL),
	   "only Podman gets an owner for the volume");
	answer_held("/volumes/create", 500, "{'message':'no space left on device'}");
	receive();
	is_step("failed", "free up space", "a full disk has a next step");
	machine_end();
}

/* A client that sends data in the same segment as its token. */
static void tokens(void)
{
	_cleanup_(ticket_freep) struct ticket *first = NULL, *second = NULL;
	struct taken receiver;
	char text[8] = "";
	int fds[2];

	machine_begin();
	receive();
	HOLDS(codec_parse(&ticket_schema, ticket, strlen(ticket), 0, (void **)&first, NULL) == 0);
	receive();
	HOLDS(codec_parse(&ticket_schema, ticket, strlen(ticket), 0, (void **)&second, NULL) == 0);
	for (size_t i = 0; i < ARRAY_SIZE(fds); i++) {
		fds[i] = dial_socket(agentd, second->address);
		HOLDS(poll(&(struct pollfd){ fds[i], POLLOUT, 0 }, 1, EVENT_MS) == 1);
		dprintf(fds[i], "%s\n%s", i ? second->token : first->token, i ? "new" : "old");
	}
	receiver = job_take("\"receive\"");
	HOLDS(read(receiver.stream, text, sizeof(text) - 1) > 0);
	is(text, "new", "the bytes behind the token stay in the stream");
	while (!is_readable(fds[0]))
		wait_event(fds[0]);
	ok(read(fds[0], text, 1) <= 0 && !is_readable(helper), "a new ticket revokes the former");
	job_end(receiver, NULL);
	close(fds[0]);
	close(fds[1]);
	machine_end();
}

static void endings(void)
{
	struct ends ends;

	machine_begin();
	ends = start_pass(1, false);
	pass(LOCK_TERM_USEC + SECOND);
	ok(is_ended(&ends.sender) && is_ended(&ends.receiver), "jobs end with the deploy's lock");
	job_end(ends.sender, NULL);
	job_end(ends.receiver, NULL);
	job_end(job_take("\"forget\""), DONE);
	write_head(&d1, false, NULL, "");
	pass(3 * SECOND);
	ok(!strv_contains(engine.volumes, NEW), "the copy is discarded once the deploy is closed");
	is(state_of(6), "none", "with its state");
	machine_end();

	machine_begin();
	order(SUBJECT_COPY_ABORT, 6, "");
	receive();
	is_step("failed", "given up", "a receive after the abort is refused");
	ok(!strv_contains(engine.volumes, NEW), "and creates nothing");
	machine_end();

	machine_begin();
	engine.hold = "/volumes/create";
	receive();
	order(SUBJECT_COPY_ABORT, 6, "");
	is(state_of(6), "receiving", "an abort waits for the creation");
	engine.hold = NULL;
	pass(SECOND);
	is_step("done", NULL, "and ends after it");
	ok(!strv_contains(engine.volumes, NEW) && streq(state_of(6), "none"), "without a copy");
	machine_end();
}

int main(void)
{
	move();
	early_end();
	failed_passes();
	refusals();
	creation(false);
	creation(true);
	tokens();
	endings();
	return surroundings_done();
}
