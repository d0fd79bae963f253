/* Submits one deploy of a command that may have further steps, and follows it to its end. */
#include "ployzctl/client/copies/copies.h"
#include "ployzctl/client/deploy/brief.h"

static struct submitted submit(struct ployzctl *ctl, enum subject_id subject,
			       struct deploy_request *request, struct waiting *replan, bool shared)
{
	_cleanup_free_ char *id = request->deploy ? xstrdup(request->deploy) : id_new();
	const struct follow_options options = {
		.request = request,
		.subject = subject,
		.deploy = id,
		.ns = request->manifest ? request->manifest->ns : request->ns,
		.machine = ctl->machine,
		.verbose = ctl->options.verbose,
		.report = true,
		.replan = replan,
		.shared = shared,
	};
	_cleanup_(deploy_freep) struct deploy *record = NULL;
	int code;

	request->deploy = id;
	request->from = (char *)ctl->machine;
	if (!ctl->options.json)
		screen_result(ctl, stderr, "%s %s",
			      outcome_noun(stderr, subject == SUBJECT_VOLUME_SNAPSHOT
							   ? VERB_SNAPSHOT
							   : NULL),
			      id);
	code = follow_submit(ctl, &options, &record);
	request->deploy = NULL;
	return (struct submitted){
		.code = code,
		.succeeded = record && (record->phase == DEPLOY_DONE ||
					record->phase == DEPLOY_CLEANUP_PENDING),
		.sequence = record ? record->sequence : 0,
	};
}

struct submitted submit_request(struct ployzctl *ctl, enum subject_id subject,
				struct deploy_request *request, struct waiting *replan)
{
	return submit(ctl, subject, request, replan, false);
}

struct submitted submit_step(struct ployzctl *ctl, enum subject_id subject,
			     struct deploy_request *request)
{
	return submit(ctl, subject, request, NULL, ctl->options.json);
}
