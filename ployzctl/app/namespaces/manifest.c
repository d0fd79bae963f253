/* `ployzctl ns manifest`: prints the manifest of a revision. */
#include "ployzctl/app/namespaces/namespaces.h"
#include "ployzctl/client/deploy/deploy.h"

static int print(const struct ployzctl *ctl, const char *ns, const struct revision *revision)
{
	_cleanup_free_ char *hint = xasprintf("run `ployzctl ns history %s`", ns), *text = NULL;
	_cleanup_json_ json_t *json = NULL;

	if (!revision->content)
		return session_refuse(FAILURE_NOT_FOUND, hint,
				      "cannot print revision %lld of namespace %s: %s",
				      (long long)revision->number, ns,
				      revision->release ? "its manifest is no longer kept"
							: "it has no manifest");
	json = codec_encode(&manifest_schema, revision->content->manifest);
	if (ctl->options.json) {
		session_json_value(steal(json));
		return EXIT_DONE;
	}
	if (manifest_has_secrets(revision->content->manifest))
		terminal_line(
			stdout,
			"# A secret with a `version` keeps that value; remove the key to get the "
			"latest.");
	text = document_yaml(json);
	terminal_document(stdout, text);
	return EXIT_DONE;
}

int verb_ns_manifest(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(revisions_clear) struct revisions revisions = { 0 };
	const char *ns = command->words[0];
	int64_t wanted = REVISION_CURRENT;
	int code = command->words[1] ? revision_argument(command->words[1], &wanted) : 0;

	if (!code)
		code = session_open(ctl);
	if (code)
		return code;
	if (revisions_read(ctl, ns, &wanted, 1, &revisions, &failure) < 0)
		return await_report(ctl, &failure);
	return print(ctl, ns, &revisions.items[0]);
}
