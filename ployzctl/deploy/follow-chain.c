/* Follows a deploy, and then restarts the services that its record names as its followers. */
#include "ployzctl/deploy/deploy.h"

struct follow_chain {
	struct ployzctl *ctl;
	follow_fn fn;
	void *userdata;
	char *machine;
	bool submitted;
	bool shared;
	struct follow *first;
	const struct deploy *record; /* of `first`, which owns it */
	struct follow *restarts[2];  /* of the record's `followers` and `unready_followers` */
	int code;		     /* the result so far */
};

static void restart_followers(struct follow_chain *chain);

static void name_unrestarted(const char *ns, char *const *services)
{
	for (; services && *services; services++)
		terminal_line(stderr,
			      "ployzctl: service %s is not restarted yet; after that deploy, run "
			      "`ployzctl restart %s/%s`",
			      *services, ns, *services);
}

static void on_restarted(int exit_code, _unused_ const struct deploy *own, void *userdata)
{
	struct follow_chain *chain = userdata;
	const struct deploy *record = chain->record;

	if (chain->ctl->signalled) {
		char **const groups[] = { record->followers, record->unready_followers };

		for (size_t i = 0; i < ARRAY_SIZE(groups); i++)
			if (!chain->restarts[i] || follow_is_waiting(chain->restarts[i]))
				name_unrestarted(record->ns, groups[i]);
		chain->fn(chain->code ?: exit_code, record, chain->userdata);
		return;
	}
	if (exit_code) {
		terminal_line(stderr,
			      "ployzctl: deploy %s is committed, but the restart after it has "
			      "failed; correct that, then run `ployzctl restart %s/SERVICE`",
			      record->deploy, record->ns);
		chain->code = chain->code ?: EXIT_NO;
	}
	restart_followers(chain);
}

static struct follow *restart(struct follow_chain *chain, char **services)
{
	struct ployzctl *ctl = chain->ctl;
	_cleanup_free_ char *id = id_new(), *names = strv_join(services, ", ");
	_cleanup_free_ char *why = xasprintf("follows deploy %s", chain->record->deploy);
	struct relocation relocation = { .slot = -1, .restart = services };
	const struct deploy_request request = { .deploy = id,
						.ns = chain->record->ns,
						.verb = (char *)"restart",
						.from = (char *)ctl->machine,
						.why = why,
						.plan_seq = -1,
						.relocation = &relocation };
	const struct follow_options options = { .request = &request,
						.subject = SUBJECT_MIGRATE,
						.deploy = id,
						.ns = request.ns,
						.machine = chain->machine,
						.report = true,
						.shared = chain->shared || ctl->options.json };
	struct follow *follow = NULL;

	terminal_line(stderr, "deploy %s restarts %s of namespace %s", id, names, request.ns);
	follow = follow_new(ctl, &options, on_restarted, chain);
	if (!chain->shared)
		follow_take_signals(follow);
	return follow;
}

/* Those that were not ready come last and apart, because their failure must not undo the others. */
static void restart_followers(struct follow_chain *chain)
{
	char **const groups[] = { chain->record->followers, chain->record->unready_followers };

	for (size_t i = 0; i < ARRAY_SIZE(groups); i++)
		if (groups[i] && !chain->restarts[i]) {
			chain->restarts[i] = restart(chain, groups[i]);
			return;
		}
	chain->fn(chain->code, chain->record, chain->userdata);
}

static void on_ended(int exit_code, const struct deploy *record, void *userdata)
{
	struct follow_chain *chain = userdata;

	chain->record = record;
	chain->code = exit_code;
	if (chain->submitted && record && !follow_failure(chain->first))
		restart_followers(chain);
	else
		chain->fn(exit_code, record, chain->userdata);
}

struct follow_chain *follow_chain_new(struct ployzctl *ctl, const struct follow_options *options,
				      follow_fn fn, void *userdata)
{
	struct follow_chain *chain = xmalloc(sizeof(*chain));

	*chain = (struct follow_chain){ .ctl = ctl,
					.fn = fn,
					.userdata = userdata,
					.machine = xstrdup(options->machine),
					.submitted = options->request != NULL,
					.shared = options->shared };
	chain->first = follow_new(ctl, options, on_ended, chain);
	return chain;
}

const struct follow *follow_chain_first(const struct follow_chain *chain)
{
	return chain->first;
}

void follow_chain_free(struct follow_chain *chain)
{
	if (!chain)
		return;
	for (size_t i = 0; i < ARRAY_SIZE(chain->restarts); i++)
		follow_free(chain->restarts[i]);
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

int follow_run(struct ployzctl *ctl, const struct follow_options *options,
	       struct deploy **ret_record)
{
	struct result result = { .done = false };
	struct follow_chain *chain = NULL;

	if (ctl->ended)
		return ctl->exit_code;
	chain = follow_chain_new(ctl, options, on_result, &result);
	if (await_flag(ctl, &result.done) < 0)
		result.code = ctl->exit_code;
	else if (ret_record)
		*ret_record = chain->record ? codec_copy(&deploy_schema, chain->record) : NULL;
	follow_chain_free(chain);
	return result.code;
}
