/* Follows a deploy, and then the restarts of the services that its record names as its followers.
 * leased begins them. If it is older or has exited, the client that submitted the deploy does. */
#include "ployzctl/client/deploy/brief.h"
#include "ployzctl/client/deploy/followers.h"

struct follow_chain {
	struct ployzctl *ctl;
	follow_fn fn;
	void *userdata;
	char *machine;
	bool submitted;
	bool shared;
	bool report;
	char *const *absent;
	struct follow_commit *last;
	struct follow *first;
	const struct deploy *record; /* of `first`, which owns it */
	struct follow **restarts;
	size_t n_restarts;
	struct followers followers;
	bool restart_failed;
	int code; /* the result so far */
};

static void follow_next(struct follow_chain *chain, const struct deploy *last);

static void name_unrestarted(const char *ns, char *const *services)
{
	for (; services && *services; services++)
		terminal_line(stderr,
			      "ployzctl: service %s is not restarted yet; after that deploy, run "
			      "`ployzctl restart %s/%s`",
			      *services, ns, *services);
}

/* The old instances of a failover cannot be removed until their machine is back. */
static int code_of(const struct follow_chain *chain, int exit_code, const struct deploy *record)
{
	if (exit_code != EXIT_CLEANUP_PENDING || !record ||
	    !operation_has(chain->record->verb, TRAIT_LEAVES_LOST) ||
	    !outcome_awaits(record, chain->absent))
		return exit_code;
	return strv_count(record->unserved) ? EXIT_NO : EXIT_DONE;
}

static void on_restarted(int exit_code, const struct deploy *own, void *userdata)
{
	struct follow_chain *chain = userdata;
	const struct deploy *record = chain->record;

	followers_note_commit(chain->last, record, own);
	if (chain->ctl->signalled) {
		if (follow_is_waiting(chain->restarts[chain->n_restarts - 1]))
			name_unrestarted(record->ns, chain->followers.current);
		for (size_t i = 0; i < ARRAY_SIZE(chain->followers.unsent); i++)
			name_unrestarted(record->ns, chain->followers.unsent[i]);
		chain->fn(chain->code ?: exit_code, record, chain->userdata);
		return;
	}
	/* leased repeats a restart that has yielded to another change. */
	if (exit_code == EXIT_LEASE_HELD && own && own->next_deploy)
		exit_code = EXIT_DONE;
	/* A restart after a failover commits, and inherits the pending clean-up. */
	if (exit_code && !(own && own->changed)) {
		chain->restart_failed = true;
		for (char **service = chain->followers.current; service && *service; service++)
			terminal_line(
				stderr,
				"ployzctl: deploy %s is committed, but the restart after it has "
				"failed; correct that, then run `ployzctl restart %s/%s`",
				record->deploy, record->ns, *service);
	}
	if (code_of(chain, exit_code, own) && !chain->code)
		chain->code = EXIT_NO;
	follow_next(chain, own);
}

/* `request` is NULL if the deploy is running already. */
static void follow_restart(struct follow_chain *chain, const char *id,
			   const struct deploy_request *request)
{
	struct ployzctl *ctl = chain->ctl;
	_cleanup_free_ char *names = strv_join(chain->followers.current, ", ");
	const struct follow_options options = {
		.request = request,
		.subject = SUBJECT_MIGRATE,
		.deploy = id,
		.ns = chain->record->ns,
		.machine = chain->machine,
		.report = true,
		.begun = !request,
		.absent = outcome_awaits(chain->record, chain->absent) ? chain->absent : NULL,
		.shared = chain->shared || ctl->options.json
	};
	struct follow *follow = NULL;

	screen_result(ctl, stderr, "deploy %s restarts %s of namespace %s", id, names, options.ns);
	follow = follow_submit_or_attach(ctl, &options, on_restarted, chain);
	*array_add(chain->restarts, chain->n_restarts) = follow;
	if (!chain->shared)
		follow_take_signals(follow);
}

static void submit_restart(struct follow_chain *chain)
{
	_cleanup_free_ char *id = id_new();
	_cleanup_free_ char *why = xasprintf("follows deploy %s", chain->record->deploy);
	struct relocation relocation = { .slot = -1, .restart = chain->followers.current };
	const struct deploy_request request = { .deploy = id,
						.ns = chain->record->ns,
						.verb = (char *)VERB_RESTART,
						.from = (char *)chain->ctl->machine,
						.why = why,
						.plan_seq = -1,
						.relocation = &relocation };

	follow_restart(chain, id, &request);
}

/* `last` is the record of the deploy that has just ended, or NULL. */
static void follow_next(struct follow_chain *chain, const struct deploy *last)
{
	switch (followers_next(&chain->followers, last)) {
	case FOLLOWERS_ATTACH:
		assert(last);
		follow_restart(chain, last->next_deploy, NULL);
		break;
	case FOLLOWERS_SUBMIT:
		submit_restart(chain);
		break;
	case FOLLOWERS_END:
		chain->fn(chain->code, chain->record, chain->userdata);
		break;
	}
}

static void on_ended(int exit_code, const struct deploy *record, void *userdata)
{
	struct follow_chain *chain = userdata;

	chain->record = record;
	chain->code = code_of(chain, exit_code, record);
	followers_note_commit(chain->last, record, record);
	if (!record || !chain->report || follow_failure(chain->first) || chain->ctl->signalled) {
		chain->fn(exit_code, record, chain->userdata);
		return;
	}
	chain->followers = followers_of(record, chain->submitted);
	follow_next(chain, record);
}

struct follow_chain *follow_chain_submit_or_attach(struct ployzctl *ctl,
						   const struct follow_options *options,
						   follow_fn fn, void *userdata)
{
	struct follow_chain *chain = xmalloc(sizeof(*chain));

	*chain = (struct follow_chain){ .ctl = ctl,
					.fn = fn,
					.userdata = userdata,
					.machine = xstrdup(options->machine),
					.submitted = options->request != NULL,
					.shared = options->shared,
					.report = options->report,
					.absent = options->absent,
					.last = options->last };
	chain->first = follow_submit_or_attach(ctl, options, on_ended, chain);
	return chain;
}

const struct follow *follow_chain_first(const struct follow_chain *chain)
{
	return chain->first;
}

bool follow_chain_restart_failed(const struct follow_chain *chain)
{
	return chain->restart_failed;
}

void follow_chain_free(struct follow_chain *chain)
{
	if (!chain)
		return;
	for (size_t i = 0; i < chain->n_restarts; i++)
		follow_free(chain->restarts[i]);
	free(chain->restarts);
	follow_free(chain->first);
	free(chain->machine);
	free(chain);
}

/* --- the blocking call */

struct result {
	bool done;
	int code;
};

static void on_result(int exit_code, _unused_ const struct deploy *record, void *userdata)
{
	*(struct result *)userdata = (struct result){ true, exit_code };
}

static int await_chain(struct ployzctl *ctl, const struct follow_options *options,
		       struct deploy **ret_record)
{
	struct result result = { .done = false };
	struct follow_chain *chain = NULL;

	if (ctl->ended)
		return ctl->exit_code;
	chain = follow_chain_submit_or_attach(ctl, options, on_result, &result);
	while (options->meanwhile && !result.done && !ctl->ended)
		options->meanwhile(options->userdata);
	if (await_flag(ctl, &result.done) < 0)
		result.code = ctl->exit_code;
	else if (ret_record)
		*ret_record = chain->record ? codec_copy(&deploy_schema, chain->record) : NULL;
	follow_chain_free(chain);
	return result.code;
}

int follow_submit(struct ployzctl *ctl, const struct follow_options *options,
		  struct deploy **ret_record)
{
	struct follow_options limited = *options;
	struct deploy_request request;

	assert(options->request);
	if (!ctl->options.max_pause)
		return await_chain(ctl, options, ret_record);
	request = *options->request;
	request.max_pause = ctl->options.max_pause;
	limited.request = &request;
	return await_chain(ctl, &limited, ret_record);
}

int follow_attach(struct ployzctl *ctl, const struct follow_options *options,
		  struct deploy **ret_record)
{
	assert(!options->request);
	return await_chain(ctl, options, ret_record);
}
