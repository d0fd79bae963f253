/* Submits one deploy of a command that may have further steps, and follows it to its end. */
#include "ployzctl/volume/volume.h"

struct submission {
	bool done;
	struct submitted result;
};

static void on_ended(int exit_code, const struct deploy *record, void *userdata)
{
	struct submission *submission = userdata;

	submission->done = true;
	submission->result = (struct submitted){
		.code = exit_code,
		.succeeded = record && (record->phase == DEPLOY_DONE ||
					record->phase == DEPLOY_CLEANUP_PENDING),
		.sequence = record ? record->sequence : 0,
	};
}

struct submitted submit_request(struct ployzctl *ctl, enum subject_id subject,
				struct deploy_request *request, bool verbose)
{
	_cleanup_free_ char *id = request->deploy ? xstrdup(request->deploy) : id_new();
	const struct follow_options options = {
		.request = request,
		.subject = subject,
		.deploy = id,
		.ns = request->manifest ? request->manifest->ns : request->ns,
		.machine = ctl->machine,
		.verbose = verbose,
		.report = true,
	};
	struct submission submission = { 0 };
	struct follow *follow;
	int code;

	request->deploy = id;
	request->from = (char *)ctl->machine;
	if (!ctl->options.json)
		terminal_line(stderr, "deploy %s", id);
	follow = follow_new(ctl, &options, on_ended, &submission);
	code = await_flag(ctl, &submission.done);
	follow_free(follow);
	request->deploy = NULL;
	ctl->exit_code = EXIT_DONE;
	if (code)
		return (struct submitted){ .code = code };
	return submission.result;
}
