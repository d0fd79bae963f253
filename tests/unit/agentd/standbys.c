/* Tests what agentd does with superseded standbys (standbys.c), their listings (listings.c) and
 * their earlier states (timelines.c, undo-jobs.c). One agentd is both ends: refresh N sends
 * generation 1 to generation N over loopback. */
#include "tests/lib/fake-helper.h"

#define HOUR (3600 * SECOND)
#define RESUMABLE ",'resumable':true,'fits':true"
#define MADE "{'state':'done','total_bytes':300}"
#define RENEWAL(stamp)                                                       \
	"{'namespace':'shop','volume':'data','generation':2,'stamp':'" stamp \
	"','stamped':'1970-01-01T00:00:01Z'}"
#define SOURCE ",'origin':'shop'"
#define STANDBY \
	",'capture':{'kind':'standby','name':'standby','source':1,'taken':'2026-01-01T00:00:00Z'}"

/* The input of the jobs of the last refresh, and how it has ended. */
static struct {
	char swap[512], sent[80], received[80]; /* the last two are listings */
	bool continues;
} last;
static struct strbuf forgotten; /* the jobs that have removed listings */
static char deploy_id[8];
static const char *made; /* the result of a job that makes an undo file */
static char tidied[512]; /* the last job that has removed undo files */

/* Ends the jobs for listings and undo files, and returns the next other one, or none if `part` is
 * NULL. */
static struct taken next_job(const char *part)
{
	for (settle(); part || is_readable(helper);) {
		const struct taken job = job_take("");

		if (strstr(job.text, "\"undo-tidy\""))
			memcpy(tidied, job.text, sizeof(tidied));
		if (strstr(job.text, "\"undo-")) {
			job_end(job, strstr(job.text, "\"undo-make\"") ? made : DONE);
			continue;
		}
		if (!strstr(job.text, "\"forget\"")) {
			if (!part || !strstr(job.text, part))
				printf("Bail out! unexpected job %s\n", job.text);
			HOLDS(part && strstr(job.text, part));
			return job;
		}
		strbuf_puts(&forgotten, job.text);
		job_end(job, DONE);
	}
	return (struct taken){ .fd = -1 };
}

static void copy_listing(char to[80], const struct taken *job)
{
	_cleanup_json_ json_t *json = json_loads(job->text, 0, NULL);

	snprintf(to, 80, "%s", json_string_value(json_object_get(json, "listing")));
}

static void deploy_begin(int number)
{
	snprintf(deploy_id, sizeof(deploy_id), "d%d", number);
	d1 = (struct deploy_of){ deploy_id, 10 + number, 0 };
	open_deploy(&d1, NULL, "");
	take_lock(&d1);
}

static void deploy_end(void)
{
	write_head(&d1, false, NULL, "");
	ask_unlock(&d1);
	pass(SECOND);
	next_job(NULL);
}

/* `swapped` is the helper's answer if the refresh takes over a partial copy. */
static void final_pass(int number, const char *more, const char *swapped)
{
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *ticket = NULL, *send = NULL;
	struct taken sender, receiver;

	order(SUBJECT_COPY_RECEIVE, number, more);
	last.swap[0] = '\0';
	if (strstr(answer.text, "running")) {
		const struct taken swap = next_job("\"swap\"");

		memcpy(last.swap, swap.text, sizeof(last.swap));
		job_end(swap, swapped);
		next_job(NULL);
		order(SUBJECT_COPY_RECEIVE, number, more);
	}
	json = json_loads(answer.text, 0, NULL);
	/* The sender must not take the listings of the receiver for its own. */
	if (strstr(more, STANDBY))
		json_object_set_new(json_object_get(json, "ticket"), "standby", json_string("m2"));
	ticket = json_text(json_object_get(json, "ticket"));
	send = xasprintf(SOURCE ",'pass':1,'final':true,'ticket':%s", ticket);
	order(SUBJECT_COPY_FREEZE, 1, SOURCE);
	order(SUBJECT_COPY_SEND, 1, send);
	sender = next_job("\"send\"");
	receiver = next_job("\"receive\"");
	copy_listing(last.sent, &sender);
	copy_listing(last.received, &receiver);
	last.continues = strstr(sender.text, "\"continues\":true");
	job_end(sender, DONE);
	job_end(receiver, DONE);
}

/* Makes a standby of this size, and leaves its deploy open. */
static void capture(int number, int bytes, const char *more, const char *swapped)
{
	_cleanup_free_ char *digest =
		xasprintf("{'state':'done','digest':'abc','disk_bytes':%d}", bytes);

	deploy_begin(number);
	final_pass(number, more, swapped);
	order(SUBJECT_COPY_CONFIRM, 1, SOURCE);
	job_end(next_job("\"digest\""), digest);
	order(SUBJECT_COPY_THAW, 1, SOURCE);
	order(SUBJECT_COPY_CONFIRM, number, more);
	job_end(next_job("\"digest\""), digest);
	order(SUBJECT_COPY_KEEP, number, more);
	HOLDS(streq(state_of(number), "kept"));
}

static void trim(int number, const char *more)
{
	for (int i = 0; i == 0 || (i < 15 && strstr(answer.text, "running")); i++) {
		pass(i < 5 ? 1 : SECOND);
		next_job(NULL);
		order(SUBJECT_COPY_TRIM, number, more);
	}
}

static void refresh_with(int number, int bytes, const char *more, const char *swapped)
{
	capture(number, bytes, more, swapped);
	trim(number, more);
	HOLDS(strstr(answer.text, "\"done\""));
	deploy_end();
}

static void refresh(int number, int bytes)
{
	refresh_with(number, bytes, STANDBY RESUMABLE, DONE);
}

/* Jumps over the time, and then lets the periodic check run. */
static void wait_for(uint64_t usec)
{
	fake_now += usec;
	pass(SECOND);
	next_job(NULL);
}

/* Checks the copies beside the volume, and that the engine has exactly these. */
static void copies_are(const char *expected, const char *name)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	for (int i = 2; i < 10; i++) {
		const struct volume_copy *copy = copies_get(agentd->copies, "shop", "data", i);
		_cleanup_free_ char *volume = xasprintf(OLD ".%d", i);
		const char *state = NULL;

		if (!copy != !strv_contains(engine.volumes, volume))
			state = "inconsistent";
		else if (!copy)
			continue;
		else if (copy->capture)
			state = copy->capture->held ? "held" : "standby";
		else
			state = copy->superseded_bytes ? "superseded" : "incomplete";
		strbuf_printf(&text, "%s%d:%s", text.size ? " " : "", i, state);
	}
	is(text.text ?: "", expected, name);
}

static bool is_forgotten(const char *listing)
{
	return forgotten.text && strstr(forgotten.text, listing);
}

static void begin(void)
{
	config_.history_budget = (char *)"1K";
	made = MADE;
	machine_begin();
	deploy_end();
}

static void end(void)
{
	strbuf_clear(&forgotten);
	machine_end();
}

/* --- listings */

static void turns(void)
{
	typeof(last) first;

	begin();
	refresh(2, 100);
	first = last;
	ok(!is_forgotten(first.sent) && !is_forgotten(first.received), "both listings are kept");
	refresh(3, 100);
	copies_are("2:superseded 3:standby", "the superseded standby stays as a partial copy");
	ok(!last.swap[0] && !last.continues, "the only standby was not taken over");
	is_int(copies_superseded_bytes(agentd->copies), 100, "its size is known");
	ask(SUBJECT_COPY_LIST, "{}");
	job_end(next_job("\"check\""), "{'state':'done','total_bytes':77}");
	has_part(answer.text, "\"free_bytes\":177", "and counts as free space");
	refresh(4, 100);
	copies_are("3:superseded 4:standby", "two copies take turns");
	has_part(last.swap, "\"source\":\"" OLD ".2\"", "the third refresh takes the oldest files");
	has_part(last.swap, first.received, "which the helper checks against their listing");
	has_part(last.swap, "\"compared\":", "and the end of their refresh");
	is(last.received, first.received, "the receiver continues with its listing");
	is(last.sent, first.sent, "so does the sender");
	ok(last.continues, "which sends only the changes");

	agentd_restart();
	refresh(5, 100);
	ok(last.swap[0] && !strstr(last.swap, "listing") && !last.continues,
	   "after a restart, the files are taken over, but all are compared");
	end();
}

static void distrust(const char *swapped, const char *name)
{
	typeof(last) first;

	begin();
	refresh(2, 100);
	first = last;
	refresh(3, 100);
	refresh_with(4, 100, STANDBY RESUMABLE, swapped);
	ok(!last.continues && !streq(last.sent, first.sent) &&
		   !streq(last.received, first.received),
	   "%s: both sides begin new listings", name);
	ok(is_forgotten(first.sent) && is_forgotten(first.received), "  and remove the old ones");
	end();
}

static void full_reads(void)
{
	begin();
	refresh(2, 100);
	refresh(3, 100);
	wait_for(23 * HOUR - 60 * SECOND);
	refresh(4, 100);
	ok(last.continues, "a listing is trusted for 23 hours");
	wait_for(60 * SECOND);
	refresh(5, 100);
	ok(last.swap[0] && !last.continues, "and no longer");
	refresh(6, 100);
	ok(last.swap[0] && !last.continues, "that time counts from the last full read");
	refresh(7, 100);
	ok(last.continues, "and then begins anew");
	end();
}

static void other_copies(void)
{
	begin();
	refresh(2, 100);
	refresh(3, 100);
	deploy_begin(4);
	final_pass(4, RESUMABLE, DONE);
	ok(last.swap[0] && !last.continues, "a copy that is no standby is compared in full");
	end();

	begin();
	refresh(2, 100);
	refresh(3, 100);
	refresh_with(4, 100, STANDBY ",'fits':true", DONE);
	copies_are("4:standby", "a volume that has become small keeps no partial copy");
	ok(is_forgotten(last.sent) && is_forgotten(last.received), "and no listing");
	end();
}

/* --- the end of a superseded standby */

static void superseded(void)
{
	begin();
	refresh(2, 100);
	refresh(3, 100);
	wait_for(8 * 24 * HOUR - HOUR);
	copies_are("2:superseded 3:standby", "a superseded standby outlasts a week");
	wait_for(HOUR);
	copies_are("3:standby", "but not eight days");

	refresh(4, 100);
	ask(SUBJECT_COPY_REMOVE, "{'namespace':'shop','volume':'data','generation':4}");
	pass(SECOND);
	copies_are("", "it goes with the standby of its volume");

	refresh(5, 100);
	refresh(6, 100);
	deploy_begin(7);
	order(SUBJECT_COPY_RECEIVE, 7, ",'fits':true");
	copies_are("5:superseded 6:standby 7:incomplete", "it stays beside a copy that fits");
	engine.hold = "/volumes/" OLD ".5";
	order(SUBJECT_COPY_RECEIVE, 8, "");
	ok(!strv_contains(engine.volumes, OLD ".8"), "another copy waits for its room");
	engine.hold = NULL;
	pass(3 * SECOND);
	copies_are("6:standby 7:incomplete 8:incomplete", "and is created after its removal");
	end();
}

static void exported(void)
{
	begin();
	refresh_with(2, 100, STANDBY RESUMABLE ",'exported':true", DONE);
	refresh(3, 100);
	copies_are("2:standby 3:standby", "a standby that a backup is about to read stays");
	pass(50 * SECOND);
	ask(SUBJECT_COPY_EXPORT, "{'namespace':'shop','volume':'data','generation':2,'id':'e'}");
	pass(30 * SECOND);
	refresh(4, 100);
	copies_are("2:standby 3:superseded 4:standby", "so does one that is being exported");
	pass(60 * SECOND);
	refresh(5, 100);
	copies_are("4:superseded 5:standby", "afterwards, only the newest one is reused");

	refresh_with(6, 100, STANDBY RESUMABLE ",'exported':true", DONE);
	pass(60 * SECOND);
	refresh(7, 100);
	copies_are("6:superseded 7:standby", "an export that does not come holds nothing");
	end();
}

/* --- an emptied volume */

static void held(void)
{
	begin();
	refresh(2, 1000);
	capture(3, 499, STANDBY RESUMABLE, DONE);
	trim(3, STANDBY RESUMABLE);
	is_step("done", "has lost more than half of its data", "the trim reports a held standby");
	has_part(answer.text, "--generation 2", "with its command");
	deploy_end();
	agentd_restart();
	refresh(4, 499);
	copies_are("2:held 3:superseded 4:standby", "later refreshes leave it");
	wait_for(23 * HOUR);
	copies_are("2:held 3:superseded 4:standby", "for a day");
	wait_for(HOUR);
	copies_are("3:superseded 4:standby", "and then it expires");
	end();
}

static void held_alone(void)
{
	begin();
	refresh(2, 1000);
	refresh(3, 1);
	ask(SUBJECT_COPY_REMOVE, "{'namespace':'shop','volume':'data','generation':3}");
	wait_for(25 * HOUR);
	copies_are("2:held", "the last standby does not expire");
	end();

	begin();
	refresh(2, 100);
	refresh(3, 30);
	refresh(4, 10);
	refresh(5, 1000);
	refresh(6, 3);
	copies_are("2:held 3:held 5:held 6:standby", "three standbys are held");
	refresh(7, 500);
	refresh(8, 1);
	copies_are("2:held 5:held 7:held 8:standby", "a larger one displaces the smallest");
	end();
}

/* --- earlier states */

static void moments_are(const char *expected, const char *name)
{
	const struct kept_timeline *kept = timelines_get(agentd, "shop", "data");
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; kept && i < kept->timeline->n_moments; i++)
		strbuf_printf(&text, "%s%lld", i ? " " : "",
			      (long long)kept->timeline->moments[i].generation);
	strbuf_puts(&text, kept && kept->timeline->ended ? " lost" : "");
	is(text.text ?: "", expected, name);
}

static void budget(void)
{
	begin();
	for (int number = 2; number <= 5; number++)
		refresh(number, 100);
	agentd_restart();
	moments_are("2 3 4 5", "each standby adds a moment, which outlasts a restart");
	refresh(6, 100);
	moments_are("3 4 5 6", "the oldest goes for the budget, which is no problem");
	ok(strstr(tidied, "3-4") && !strstr(tidied, "2-3"), "and so does its undo file");
	ask(SUBJECT_COPY_REMOVE, "{'namespace':'shop','volume':'data','generation':6}");
	wait_for(10 * SECOND);
	moments_are("", "the others go with the standby");
	end();
}

static void failed_jobs(void)
{
	begin();
	refresh(2, 100);
	refresh(3, 100);
	made = "{'state':'failed','reason':'killed'}";
	refresh(4, 100);
	copies_are("3:standby 4:standby", "a standby stays while its undo file is missing");
	made = MADE;
	wait_for(10 * SECOND);
	wait_for(10 * SECOND);
	moments_are("2 3 4", "a job that has failed is repeated");
	copies_are("3:superseded 4:standby", "and that standby is then reused");
	made = "{'state':'failed','reason':'killed'}";
	refresh(5, 100);
	wait_for(120 * SECOND);
	moments_are("5 lost", "after two minutes, the earlier states are reported as lost");
	end();

	begin();
	refresh(2, 100);
	made = "{'state':'failed','reason':'too large','damaged':'2-3'}";
	refresh(3, 100);
	moments_are("3 lost", "so they are at once if the file has no room");
	end();
}

static void renewals(void)
{
	begin();
	refresh_with(2, 100, ",'capture':{'kind':'standby','name':'standby','stamp':'a'}", DONE);
	ask(SUBJECT_COPY_RENEW, RENEWAL("b"));
	ok(!copies_get(agentd->copies, "shop", "data", 2)->capture->taken,
	   "another stamp does not renew a standby");
	ask(SUBJECT_COPY_RENEW, RENEWAL("a"));
	agentd_restart();
	is(copies_get(agentd->copies, "shop", "data", 2)->capture->taken,
	   "1970-01-01T00:00:01.000Z", "its own does");
	end();
}

static void refusal(void)
{
	begin();
	refresh(2, 100);
	deploy_begin(3);
	trim(3, STANDBY RESUMABLE);
	is_step("failed", "the new one is gone", "a trim needs the new standby");
	copies_are("2:standby", "and otherwise changes nothing");
	end();
}

int main(void)
{
	turns();
	distrust("{'state':'done','suspect':'./a has changed'}", "a touched partial copy");
	distrust(FULL, "a failed swap");
	full_reads();
	other_copies();
	superseded();
	exported();
	held();
	held_alone();
	budget();
	failed_jobs();
	renewals();
	refusal();
	return surroundings_done();
}
