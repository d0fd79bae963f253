/* Tests in which order a takeover stops the containers of a Compose project and starts them again.
 *
 * A container is its one-letter name and its stage, followed by `!` if its restart policy is
 * `always`, by `?` if it is `on-failure`, and by `-` if it did not run. Its policy is on the disk
 * already, unless the row's first container has a `*`. An event is `NAME:STATUS` for an answer of
 * the engine (0: none came), `check`, or `return`. The trace has the requests that are due at the
 * beginning and after each event, between bars, and then the answers to an order to stop and to
 * start. */
#include "agentd/deploy/takeover.h"

#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"
#include "tests/lib/parsed.h"
#include "tests/tap.h"

#define SERVICES "'services':[{'name':'web'}]"
#define EARLIER "'earlier':[{'revision':1,'verb':'takeover'}]"

static const struct row {
	const char *name, *containers, *events, *trace;
	const char *error; /* NULL: none */
} rows[] = {
	{ "a project without containers is stopped", "", "", "= done running", NULL },
	{ "a stop is not done before its answer", "a0", "", "stop a = running running", NULL },
	{ "it is done afterwards", "a0", "a:204", "stop a | = done running", NULL },
	{ "a container may have stopped already", "a0-", "a:304", "stop a | = done running", NULL },
	{ "the containers of one stage stop together", "a0 b0", "b:204",
	  "stop a stop b | = running running", NULL },
	{ "each stops before its dependencies", "a0 b2 c1", "b:204 c:204 a:204",
	  "stop b | stop c | stop a | = done running", NULL },
	{ "a stage waits for all containers above it", "a1 b1 c0", "b:204 a:204",
	  "stop a stop b | | stop c = running running", NULL },
	{ "the policy `always` is cleared before the stop", "a1! b0", "a:200 a:204",
	  "update a no | stop a | stop b = running running", NULL },
	{ "also that of a stopped container", "a0!-", "a:200 a:304",
	  "update a no | stop a | = done running", NULL },
	{ "after a failure, nothing else is stopped", "a1 b0", "a:500", "stop a | = failed running",
	  "cannot stop container a: why" },
	{ "a policy that stays is a failure", "a0!", "a:500", "update a no | = failed running",
	  "cannot stop container a: why" },
	{ "silence is no stop", "a0 b0", "b:0", "stop a stop b | = failed running",
	  "cannot stop container b: why" },
	{ "a missing container may have a successor that runs", "a0", "a:404",
	  "stop a | = failed running", "cannot stop container a: why" },

	{ "every policy is cleared and restored", "a0?", "a:200 a:204 return a:200 a:204",
	  "update a no | stop a | | update a on-failure | start a | = returned", NULL },
	{ "an old Podman cannot clear one that does not start at boot", "a0?", "a:404 a:204",
	  "update a no | stop a | = done running", NULL },
	{ "but `always` must be cleared", "a0!", "a:404", "update a no | = failed running",
	  "cannot stop container a: why" },
	{ "all policies are read and saved before the first change", "a1* b0", "a:200 b:200 a:200",
	  "json a json b | | save update a no | stop a = running running", NULL },
	{ "nothing is changed if one cannot be read", "a0* b0", "a:500 b:200",
	  "json a json b | | = failed running", "cannot stop container a: why" },

	{ "the check stops each once more, and leaves its policy", "a0! b0-",
	  "a:200 a:204 b:304 check a:304 b:304",
	  "update a no stop b | stop a | | | stop a stop b | | = done running", NULL },
	{ "a repeated order does not repeat the check", "a0", "a:204 check a:304 check",
	  "stop a | | stop a | | = done running", NULL },
	{ "the check fails if it has stopped one", "a0 b0", "a:204 b:204 check a:304 b:204 check",
	  "stop a stop b | | | stop a stop b | | | = failed running",
	  "another program has started container b again, so the copy may lack its writes" },
	{ "and if the engine is silent", "a0", "a:204 check a:0",
	  "stop a | | stop a | = failed running", "cannot stop container a: why" },

	{ "each starts after its dependencies", "a1 b0", "a:204 b:204 return b:204 a:204",
	  "stop a | stop b | | start b | start a | = returned", NULL },
	{ "the return is not over before the last answer", "a0 b0", "a:204 b:204 return a:204",
	  "stop a stop b | | | start a start b | = running running", NULL },
	{ "the policy is restored", "a0!", "a:200 a:204 return a:200 a:204",
	  "update a no | stop a | | update a always | start a | = returned", NULL },
	{ "one that did not run gets only its policy", "a0!-", "a:200 a:304 return a:200",
	  "update a no | stop a | | update a always | = returned", NULL },
	{ "and delays no other", "a1 b0-", "a:204 b:304 return",
	  "stop a | stop b | | start a = running running", NULL },
	{ "the return waits for a stop, and prevents the next", "a1 b0",
	  "return a:204 return b:304 a:204", "stop a | | | start b | start a | = returned", NULL },
	{ "it follows a failed stop", "a0", "a:500 return a:304", "stop a | | start a | = returned",
	  "cannot stop container a: why" },
	{ "a start after the check is no failure", "a0", "a:204 check a:304 return a:204",
	  "stop a | | stop a | | start a | = returned", NULL },
	{ "a container that was removed is left out", "a0", "a:204 return a:404",
	  "stop a | | start a | = returned", NULL },
	{ "the others start after a failure", "a1 b0", "a:204 b:204 return b:500 a:204",
	  "stop a | stop b | | start b | start a | = done failed",
	  "cannot start container b: why" },
	{ "a failed return is repeated", "a0", "a:204 return a:0 return a:204",
	  "stop a | | start a | | start a | = returned", "cannot start container a: why" },
	{ "a repeated order does not disturb it", "a0", "a:204 return return a:204",
	  "stop a | | start a | | = returned", NULL },
};

/* Returns the policies; the caller owns them. */
static json_t *read_containers(struct takeover *project, const char *text)
{
	_cleanup_(strv_freep) char **words = strv_split(text, " ");
	json_t *policies = NULL;

	for (char **word = words; word && *word; word++)
		*array_add(project->containers, project->n_containers) =
			(struct original){ .id = xstrndup(*word, 1),
					   .name = xstrndup(*word, 1),
					   .stage = (*word)[1] - '0',
					   .starts_at_boot = strchr(*word, '!'),
					   .running = !strchr(*word, '-') };
	policies = originals_older_policies(project);
	for (size_t i = 0; words && words[i]; i++)
		if (strchr(words[i], '?'))
			json_object_set_new(policies, project->containers[i].id,
					    json_pack("{s:s}", "Name", "on-failure"));
	return policies;
}

static void trace_requests(struct originals *originals, struct strbuf *trace)
{
	if (json_object_size(originals->policies) && originals_need_saving(originals)) {
		originals->is_saved = true;
		strbuf_puts(trace, "save ");
	}
	for (struct original_request next; trace->size < 500 && originals_next(originals, &next);) {
		_cleanup_json_ json_t *body = next.body;
		const json_t *policy = json_object_get(body, "RestartPolicy");

		strbuf_printf(trace, "%s %s ", next.action,
			      originals->project->containers[next.index].name);
		if (policy)
			strbuf_printf(trace, "%s ",
				      json_string_value(json_object_get(policy, "Name")));
	}
}

static void apply(struct originals *originals, const char *event)
{
	const int status = (int)strtol(event + 2, NULL, 10);
	_cleanup_json_ json_t *inspection =
		json_pack("{s:{s:{s:s}}}", "HostConfig", "RestartPolicy", "Name", "unless-stopped");
	const struct engine_answer answer = { .error = status ? 0 : -ETIMEDOUT,
					      .status = status,
					      .json = inspection,
					      .message = "why" };

	if (streq(event, "check"))
		originals_check(originals);
	else if (!streq(event, "return"))
		originals_take_answer(originals, (size_t)(*event - 'a'), &answer);
	else if (originals_end_stop(originals))
		originals_return(originals);
}

static void try_row(const struct row *row)
{
	static const char *const states[] = { [VOLUME_STEP_RUNNING] = "running",
					      [VOLUME_STEP_DONE] = "done",
					      [VOLUME_STEP_FAILED] = "failed" };
	_cleanup_(takeover_freep) struct takeover *project = codec_new(&takeover_schema);
	_cleanup_(strv_freep) char **events = strv_split(row->events, " ");
	_cleanup_(strbuf_clear) struct strbuf trace = STRBUF_INIT;
	_cleanup_json_ json_t *policies = read_containers(project, row->containers);
	struct originals originals;

	originals_init(&originals, project, strchr(row->containers, '*') ? NULL : policies);
	trace_requests(&originals, &trace);
	for (char **event = events; event && *event; event++) {
		apply(&originals, *event);
		strbuf_puts(&trace, "| ");
		trace_requests(&originals, &trace);
	}
	if (originals_have_returned(&originals))
		strbuf_puts(&trace, "= returned");
	else
		strbuf_printf(&trace, "= %s %s", states[originals_state(&originals, false)],
			      states[originals_state(&originals, true)]);
	is(trace.text, row->trace, row->name);
	is(originals.error, row->error, "its last error");
	originals_clear(&originals);
}

static void orders(void)
{
	static const struct {
		const char *name, *deploy;
		bool stops, returns, expected;
	} cases[] = {
		{ "a deploy may repeat its order to stop", "d1", true, false, true },
		{ "and undo it", "d1", false, false, true },
		{ "also twice", "d1", false, true, true },
		{ "but a late order does not stop what returns", "d1", true, true, false },
		{ "another deploy may not stop the project", "d2", true, false, false },
		{ "nor start it", "d2", false, false, false },
	};
	struct takeover project = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		const struct originals originals = { .returns = cases[i].returns };
		const struct takeover_order order = { .command.deploy = (char *)cases[i].deploy,
						      .project = cases[i].stops ? &project : NULL };

		is_int(originals_accept(&originals, "d1", &order), cases[i].expected,
		       cases[i].name);
	}
}

static void heads(void)
{
	static const struct {
		const char *name, *head;
		bool expected;
	} cases[] = {
		{ "a takeover has replaced the originals",
		  "'revision':1,'verb':'takeover'," SERVICES, true },
		{ "an ordinary deploy has not", "'revision':1,'verb':'deploy'," SERVICES, false },
		{ "a later deploy changes nothing",
		  "'revision':2,'verb':'deploy'," EARLIER "," SERVICES, true },
		{ "the removal of the services does", "'revision':2,'verb':'remove'," EARLIER,
		  false },
		{ "also if the name is used again",
		  "'revision':3,'first_revision':3,'verb':'deploy'," EARLIER "," SERVICES, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		_cleanup_(head_freep) struct head *head =
			parsed(&head_schema, "{'namespace':'shop',%s}", cases[i].head);

		is_int(originals_were_replaced(head), cases[i].expected, cases[i].name);
	}
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i]);
	orders();
	heads();
	return tap_done();
}
