/* Reads a manifest from a file or from standard input, and gives it another namespace. */
#include <errno.h>
#include <unistd.h>

#include "ployzctl/deploy/deploy.h"

void manifest_source_clear(struct manifest_source *source)
{
	document_free(source->document);
	free(source->name);
	*source = (struct manifest_source){ .name = NULL };
}

int manifest_file_read(const char *file, struct manifest **ret, struct manifest_source *ret_source)
{
	_cleanup_(strv_freep) char **errors = NULL;
	_cleanup_free_ char *text = NULL;
	bool standard = streq(file, "-");
	const char *name = standard ? "stdin" : file;
	size_t size = 0;
	int r = standard ? fd_read(STDIN_FILENO, MANIFEST_MAX_BYTES, &text, &size)
			 : file_read(file, MANIFEST_MAX_BYTES, &text, &size);

	if (r == -EFBIG)
		return session_refuse(FAILURE_TOO_LARGE,
				      "reduce the size of its `files` and `env` entries",
				      "cannot read manifest %s: larger than the limit of %d bytes",
				      name, MANIFEST_MAX_BYTES);
	if (r < 0)
		return session_refuse(FAILURE_INVALID,
				      "check the path, or use `-f -` to read standard input",
				      "cannot read manifest %s: %s", name, strerror(-r));
	r = manifest_parse(name, text, size, ret, &errors);
	if (r >= 0)
		r = document_parse(name, text, size, &ret_source->document, NULL);
	if (r >= 0) {
		ret_source->name = xstrdup(name);
		return 0;
	}
	for (char **error = errors; error && *error; error++)
		terminal_line(stderr, "%s", *error);
	return session_refuse(FAILURE_INVALID, "correct the errors above (see ployz-manifest(5))",
			      "cannot use manifest %s: it is invalid, so no request was sent",
			      name);
}

/* The firewall refuses such a connection, unless the source admits the branch by name. */
static void warn_of_source(const struct service *service, const char *source)
{
	_cleanup_free_ char *domain = xasprintf(".%s.ployz.internal", source);

	for (size_t i = 0; i < service->env.count; i++)
		if (service->env.items[i].text && strstr(service->env.items[i].text, domain))
			terminal_line(
				stderr,
				"warning: variable %s of service %s names a service of %s, which "
				"a branch cannot reach; use its short name",
				service->env.items[i].key, service->name, source);
}

int manifest_file_adapt(struct manifest *manifest, const char *ns, const struct lineage *lineage)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **omitted =
		lineage ? lineage_apply(lineage, ns, manifest) : NULL;

	free(manifest->ns);
	manifest->ns = xstrdup(ns);
	for (char **line = omitted; line && *line; line++)
		terminal_line(stderr, "left out of the branch: %s", *line);
	for (size_t i = 0; lineage && i < manifest->n_services; i++)
		warn_of_source(&manifest->services[i], lineage->source);
	return manifest_recheck(manifest, &failure) < 0 ? session_report(&failure) : 0;
}

int manifest_file_redirect(struct ployzctl *ctl, struct manifest *manifest, const char *ns)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, NULL);
	_cleanup_(head_freep) struct head *head = NULL;

	if (await_entry(ctl, STREAM_INTENT, subject, 0, &head_schema, &head, &failure) < 0)
		return await_report(ctl, &failure);
	return manifest_file_adapt(manifest, ns,
				   head && !head_is_empty(head) ? head->lineage : NULL);
}
