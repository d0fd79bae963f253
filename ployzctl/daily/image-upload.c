/* Sends an image from the engine of a workstation to a machine. The user's own docker or podman
 * reads it, so their contexts and rootless stores apply. */
#include "ployzctl/daily/daily.h"

#define IDS_MAX_BYTES 65536

/* A listing, unlike an inspection, succeeds for a missing image. */
int image_find_in(const char *engine, const char *image, char **ret_id, struct failure *failure)
{
	const char *const argv[] = { engine, "images", "--quiet", "--no-trunc", "--", image, NULL };
	_cleanup_(tool_clear) struct tool tool = { 0 };
	_cleanup_free_ char *path = programs_find(engine), *ids = NULL;
	int r = path ? tool_start(&tool, argv, STDOUT_FILENO, failure) : 0;

	if (!path || r < 0)
		return r;
	r = fd_read(tool.fd, IDS_MAX_BYTES, &ids, NULL);
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NEXT_REPEAT,
				   "cannot read the output of %s: %s", engine, strerror(-r));
	r = tool_finish(&tool, failure);
	if (r == 0 && *ids)
		*ret_id = xstrndup(ids, strcspn(ids, "\n"));
	return r;
}

/* Without the scope for the cluster, an operator may send only the builds of its namespaces. */
static int open_stream(struct ployzctl *ctl, char *image, struct failure *failure)
{
	const char *built = str_starts(image, IMAGE_BUILT) ? image + strlen(IMAGE_BUILT) : NULL;
	_cleanup_(operator_record_freep) struct operator_record *own = NULL;
	_cleanup_free_ char *subject = NULL, *ns = NULL;
	int r = 0;

	if (built && ctl->context.operator_) {
		ns = xstrndup(built, strcspn(built, "/"));
		subject = subject_make(SUBJECT_OPERATOR, ctl->context.operator_, NULL);
		r = await_entry(ctl, STREAM_INTENT, subject, 0, &operator_record_schema,
				(void *)&own, failure);
	}
	if (r < 0)
		return r;
	if (own && !own->cluster)
		return features_check(ctl, FEATURE_REVOCATION, "send an image with this key",
				      failure)
			       ?: replica_open_on(
					  ctl, ctl->machine, SUBJECT_IMAGE_UPLOAD,
					  &(struct image_upload){ .ns = ns, .image = image }, NULL,
					  failure);
	return features_check(ctl, FEATURE_DAILY, "send an image from this host", failure)
		       ?: replica_open_on(ctl, ctl->machine, SUBJECT_IMAGE_LOAD,
					  &(struct image_load){ .image = image }, NULL, failure);
}

int image_send(struct ployzctl *ctl, const char *engine, char *image, const char *id,
	       struct failure *failure)
{
	const char *const argv[] = { engine, "save", "--", image, NULL };
	const struct agent_list list = { .images = (char *[]){ image, NULL } };
	_cleanup_(agent_listed_freep) struct agent_listed *listed = NULL;
	_cleanup_(tool_clear) struct tool tool = { 0 };
	_cleanup_close_ int stream = -1;
	struct channel_options options = { .output = STDOUT_FILENO, .producer = &tool };
	int r = await_answer(ctl, SUBJECT_AGENT_LIST, &list, CHANGE_USEC, &listed, failure);

	if (r < 0 || (listed->n_images && listed->images[0].digest &&
		      (!id || streq(listed->images[0].digest, id))))
		return r;
	stream = open_stream(ctl, image, failure);
	r = stream < 0 ? stream : tool_start(&tool, argv, STDOUT_FILENO, failure);
	if (r < 0)
		return r;
	terminal_line(stderr, "sending image %s from this host's %s to machine %s", image, engine,
		      ctl->machine);
	options.input = tool.fd;
	return channel_run(stream, &options, failure);
}

char *image_tagged(const char *image)
{
	return xasprintf("%s%s", image, strchr(basename(image), ':') ? "" : ":latest");
}

/* An engine that fails may have a newer build than the cluster, so its failure is an error unless
 * the other engine has the image. */
int image_upload(struct ployzctl *ctl, const char *image)
{
	static const char *const engines[] = { "docker", "podman" };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	/* Without a tag, both commands would take every tag of the repository. */
	_cleanup_free_ char *name = image_tagged(image);

	for (size_t i = 0; i < ARRAY_SIZE(engines); i++) {
		_cleanup_free_ char *id = NULL;
		int r;

		if (image_find_in(engines[i], name, &id, &failure) < 0 || !id)
			continue;
		failure_clear(&failure);
		r = image_send(ctl, engines[i], name, id, &failure);
		return r < 0 ? await_report(ctl, &failure) : r;
	}
	if (failure_is_set(&failure))
		return session_report(&failure);
	terminal_line(stderr, "this host has no image %s; copying it between the machines", name);
	return 0;
}
