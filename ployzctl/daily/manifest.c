/* `ployzctl ns manifest`: prints the manifest of a revision. */
#include "ployzctl/daily/daily.h"

struct printing {
	struct ployzctl *ctl;
	const char *ns;
};

static bool has_secrets(const struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		if (service_any_secret(&manifest->services[i], NULL))
			return true;
	return false;
}

static int print(const struct printing *printing, const struct revision *revision)
{
	_cleanup_free_ char *hint = xasprintf("run `ployzctl ns history %s`", printing->ns),
			    *text = NULL;
	_cleanup_json_ json_t *json = NULL;

	if (!revision->content)
		return session_refuse(FAILURE_NOT_FOUND, hint,
				      "cannot print revision %lld of namespace %s: %s",
				      (long long)revision->number, printing->ns,
				      revision->release ? "its manifest is no longer kept"
							: "it has no manifest");
	json = codec_encode(&manifest_schema, revision->content->manifest);
	if (printing->ctl->options.json) {
		session_json_value(steal(json));
		return EXIT_DONE;
	}
	if (has_secrets(revision->content->manifest))
		puts("# A secret with a `version` keeps that value; remove the key to get the "
		     "latest.");
	text = document_yaml(json);
	terminal_raw(stdout, text, strlen(text));
	return EXIT_DONE;
}

static void on_revisions(struct revision *revisions, _unused_ size_t count, void *userdata)
{
	const struct printing *printing = userdata;

	session_end(printing->ctl, print(printing, revisions));
}

int verb_ns_manifest(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	struct printing printing = { .ctl = ctl };
	int64_t wanted = REVISION_CURRENT;
	int code = arguments_take(ctl, "ns manifest", NULL, NULL, NULL, argc, argv, 1, 2, &words);

	if (!code)
		code = namespace_argument(words[0]);
	if (!code && words[1])
		code = revision_argument(words[1], &wanted);
	if (!code)
		code = session_open(ctl);
	if (code)
		return MAX2(code, 0);
	printing.ns = words[0];
	revisions_read(ctl, printing.ns, &wanted, 1, on_revisions, &printing);
	return session_run(ctl);
}
