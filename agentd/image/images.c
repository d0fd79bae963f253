/* Images: fetches each image once per deploy, from its registry or from another machine, and
 * reports the progress. */
#include "agentd/image/image.h"
#include "agentd/agentd.h"

#define PULL_LINE_MAX (64 * 1024)
#define HUB "docker.io/"

/* A job that fetches one image for one deploy; a repeated request returns the job's progress.
 * Services that use the same image may have different `pull` settings. */
struct image_job {
	struct images *images;
	char *ns, *deploy; /* NULL: requested by an operator */
	char *image;
	int pull;
	char *wanted;	  /* required image id, or NULL */
	char *registry;	  /* the required image as NAME@DIGEST, or NULL */
	char *from;	  /* a machine that has the image, or NULL */
	char *login_name; /* name of the secret with registry credentials, or NULL */
	char *login;	  /* HTTP header with the credentials; wiped when freed */
	enum prepared_state state;
	char *digest, *reference, *reason;
	const char *fetched; /* the name or reference being pulled */
	struct engine_request *request;
	struct engine_request *pulling;
	struct timer *idle; /* fires when the pull produces no output */
	uint64_t idle_usec; /* time without output */
	struct copy *copy;
	struct pull_layers layers;
	struct strbuf line;
	uint64_t reported; /* time of the last progress report, boot-time clock */
};

struct images {
	struct agentd *agentd;
	struct map jobs; /* <ns>/<deploy>/<pull>/<image> */
};

struct pull_layer {
	int64_t done, total;
};

void pull_line(struct pull_layers *layers, const char *line, size_t size)
{
	_cleanup_json_ json_t *json = json_bounded(line, size, 0, NULL);
	const char *id = json_string_value(json_object_get(json, "id"));
	const char *error = json_string_value(json_object_get(json, "error"));
	const char *status = json_string_value(json_object_get(json, "status"));
	const json_t *detail = json_object_get(json, "progressDetail");
	int64_t total = json_integer_value(json_object_get(detail, "total"));
	int64_t done = json_integer_value(json_object_get(detail, "current"));
	struct pull_layer *layer;

	if (error) {
		free(layers->error);
		layers->error = xstrdup(error);
	}
	/* Count only the download; the engine's counter restarts at zero for unpacking. */
	if (!id || total <= 0 || done < 0 || (status && !str_starts(status, "Downloading")))
		return;
	layer = map_get(&layers->map, id);
	if (!layer) {
		layer = xcalloc(1, sizeof(*layer));
		map_put(&layers->map, id, layer);
	}
	layer->total = total;
	layer->done = MIN2(done, total);
}

void pull_sum(const struct pull_layers *layers, int64_t *ret_done, int64_t *ret_total)
{
	*ret_done = *ret_total = 0;
	for (struct map_item *i = NULL; (i = map_next(&layers->map, i));) {
		const struct pull_layer *layer = i->value;

		*ret_done += layer->done;
		*ret_total += layer->total;
	}
}

void pull_clear(struct pull_layers *layers)
{
	map_clear(&layers->map, free);
	free(steal(layers->error));
}

void images_split(const char *reference, char **ret_repository, char **ret_tag)
{
	const char *at = strchr(reference, '@'), *slash = strrchr(reference, '/');
	const char *colon = strchr(slash ? slash : reference, ':');

	if (at) {
		/* A tag is ignored if there is a digest. */
		const char *end = colon && colon < at ? colon : at;

		*ret_repository = xstrndup(reference, (size_t)(end - reference));
		*ret_tag = xstrdup(at + 1);
	} else if (colon) {
		*ret_repository = xstrndup(reference, (size_t)(colon - reference));
		*ret_tag = xstrdup(colon + 1);
	} else {
		*ret_repository = xstrdup(reference);
		*ret_tag = xstrdup("latest");
	}
}

struct images *images_new(struct agentd *agentd)
{
	struct images *images = xcalloc(1, sizeof(*images));

	images->agentd = agentd;
	return images;
}

static void job_free(void *p)
{
	struct image_job *job = p;

	engine_cancel(job->request);
	engine_cancel(job->pulling);
	timer_free(job->idle);
	copy_free(job->copy);
	pull_clear(&job->layers);
	strbuf_clear(&job->line);
	free(job->ns);
	free(job->deploy);
	free(job->image);
	free(job->wanted);
	free(job->registry);
	free(job->from);
	free(job->login_name);
	secret_text_free(job->login);
	free(job->digest);
	free(job->reference);
	free(job->reason);
	free(job);
}

void images_free(struct images *images)
{
	if (!images)
		return;
	map_clear(&images->jobs, job_free);
	free(images);
}

void images_forget(struct images *images, const char *ns)
{
	for (struct map_item *i = NULL; (i = map_next(&images->jobs, i));) {
		struct image_job *job = i->value;

		if (!streq(job->ns, ns))
			continue;
		_cleanup_free_ char *key = xstrdup(i->key);

		map_remove(&images->jobs, key);
		job_free(job);
	}
}

static void sum(const struct image_job *job, int64_t *ret_done, int64_t *ret_total)
{
	if (job->copy)
		copy_sum(job->copy, ret_done, ret_total);
	else
		pull_sum(&job->layers, ret_done, ret_total);
}

static void report(struct image_job *job, const char *message)
{
	static const enum progress_state states[] = {
		[PREPARED_PULLING] = PROGRESS_PULLING,
		[PREPARED_READY] = PROGRESS_READY,
		[PREPARED_FAILED] = PROGRESS_FAILED,
	};
	struct progress progress;

	job->reported = boot_now_usec();
	if (!job->deploy)
		return;
	codec_init(&progress_schema, &progress);
	progress.kind = PROGRESS_PULL;
	progress.ns = xstrdup(job->ns);
	progress.slot = -1;
	progress.state = states[job->state];
	progress.message = xstrdup(message);
	sum(job, &progress.done_bytes, &progress.total_bytes);
	progress_send(job->images->agentd, job->deploy, &progress);
	codec_clear(&progress_schema, &progress);
}

static void fail(struct image_job *job, char *reason)
{
	job->state = PREPARED_FAILED;
	job->reason = reason;
	log_warning("%s", reason);
	/* On receiving this progress report, the deploy requests the result. */
	report(job, reason);
}

static void inspect(struct image_job *job, const char *image, engine_fn fn)
{
	_cleanup_free_ char *name = http_escape(image, "/:@");
	_cleanup_free_ char *path = xasprintf("/images/%s/json", name);

	engine_ask(job->images->agentd->engine, "GET", path, NULL, ENGINE_USEC, fn, job,
		   &job->request);
}

/* Returns the repository of an image name in a form that is equal for all of its spellings, such as
 * `nginx` and `docker.io/library/nginx`. The caller frees the result. */
static char *repository_key(const char *name)
{
	_cleanup_free_ char *repository = NULL, *tag = NULL;
	const char *path;

	images_split(name, &repository, &tag);
	if (str_starts(repository, HUB))
		path = repository + strlen(HUB);
	else if (!registry_in_image(repository))
		path = repository;
	else
		return steal(repository);
	return xasprintf(HUB "%s%s", strchr(path, '/') ? "" : "library/", path);
}

static bool same_repository(const char *a, const char *b)
{
	_cleanup_free_ char *x = repository_key(a), *y = repository_key(b);

	return streq(x, y);
}

char *images_reference(const json_t *image, const char *name)
{
	const json_t *all = json_object_get(image, "RepoDigests"), *item;
	const char *first = json_string_value(json_array_get(all, 0));
	size_t i;

	json_array_foreach (all, i, item) {
		const char *reference = json_string_value(item);

		if (reference && same_repository(reference, name))
			return xstrdup(reference);
	}
	return xstrdup(first);
}

static void ready(struct image_job *job, const json_t *image)
{
	job->digest = xstrdup(json_string_value(json_object_get(image, "Id")));
	job->reference = images_reference(image, job->image);
	job->state = PREPARED_READY;
	report(job, NULL);
}

/* --- tagging an image that was pulled by digest or copied */

static void on_named(const struct engine_answer *answer, void *userdata)
{
	struct image_job *job = userdata;

	job->request = NULL;
	if (engine_ok(answer)) {
		job->state = PREPARED_READY;
		report(job, NULL);
	} else {
		fail(job, xasprintf("cannot tag image %s as %s: %s", job->digest, job->image,
				    answer->message));
	}
}

/* Containers are created from the image id. The tag prevents the engine from pruning the image, and
 * makes the name refer to the same image on all machines. */
static void name_it(struct image_job *job, const json_t *image)
{
	_cleanup_free_ char *repository = NULL, *tag = NULL, *repo = NULL, *escaped = NULL,
			    *path = NULL;

	if (strchr(job->image, '@') || str_starts(job->image, "sha256:")) {
		ready(job, image);
		return;
	}
	job->digest = xstrdup(json_string_value(json_object_get(image, "Id")));
	job->reference = images_reference(image, job->image);
	images_split(job->image, &repository, &tag);
	repo = http_escape(repository, NULL);
	escaped = http_escape(tag, NULL);
	path = xasprintf("/images/%s/tag?repo=%s&tag=%s", job->digest, repo, escaped);
	engine_ask(job->images->agentd->engine, "POST", path, NULL, ENGINE_USEC, on_named, job,
		   &job->request);
}

/* --- from another machine */

static void on_copied_seen(const struct engine_answer *answer, void *userdata)
{
	struct image_job *job = userdata;

	job->request = NULL;
	if (engine_ok(answer))
		name_it(job, answer->json);
	else
		fail(job, xasprintf("cannot use image %s after it was copied from machine %s: %s",
				    job->image, job->from, answer->message));
}

static void on_copied(const char *error, void *userdata)
{
	struct image_job *job = userdata;

	if (error)
		fail(job, xasprintf("cannot copy image %s from machine %s: %s", job->image,
				    job->from, error));
	else
		inspect(job, job->wanted, on_copied_seen);
}

static void on_copying(void *userdata)
{
	struct image_job *job = userdata;
	_cleanup_free_ char *message = NULL;

	if (boot_now_usec() - job->reported < PULL_EVENT_USEC)
		return;
	message = xasprintf("copying %s from machine %s", job->image, job->from);
	report(job, message);
}

static void copy(struct image_job *job)
{
	job->copy =
		copy_new(job->images->agentd, job->wanted, job->from, on_copying, on_copied, job);
	job->reported = 0;
	on_copying(job);
}

/* --- from a registry */

static void not_pulled(struct image_job *job, const char *why)
{
	char *reason;

	if (job->from) {
		log_info("cannot fetch image %s: %s; copying it from machine %s", job->fetched, why,
			 job->from);
		copy(job);
		return;
	}
	reason = xasprintf("cannot fetch image %s: %s", job->fetched, why);
	/* A pull reports a full disk in its output stream, not in the HTTP status. */
	if (job->layers.error)
		reason = engine_disk_message(job->images->agentd->engine, reason);
	fail(job, reason);
}

/* On a different architecture, the same digest resolves to a different image id. Such an image is
 * accepted only from the repository that the manifest names: any namespace can add a reference to
 * an image by pulling it from its own registry, and controls the other architectures there. */
static void take_by_digest(struct image_job *job, const json_t *image, const char *id)
{
	_cleanup_free_ char *why = NULL;

	if (streq(id, job->wanted) || same_repository(job->fetched, job->image)) {
		name_it(job, image);
		return;
	}
	why = xasprintf("its id is %s, and its repository is not that of %s", id, job->image);
	not_pulled(job, why);
}

static void on_inspected_after(const struct engine_answer *answer, void *userdata)
{
	struct image_job *job = userdata;
	const char *id = json_string_value(json_object_get(answer->json, "Id"));

	job->request = NULL;
	if (!engine_ok(answer) || !id)
		not_pulled(job, job->layers.error ? job->layers.error : answer->message);
	else if (job->fetched != job->image)
		take_by_digest(job, answer->json, id);
	else if (job->wanted && !streq(id, job->wanted))
		fail(job, xasprintf("cannot use image %s: its id is now %s, not %s", job->image, id,
				    job->wanted));
	else
		ready(job, answer->json);
}

static enum http_flow on_pull(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct image_job *job = userdata;
	_cleanup_free_ char *message = NULL;
	size_t begin = 0;

	job->idle_usec = 0;
	timer_arm(job->idle, PULL_IDLE_USEC);
	strbuf_add(&job->line, data, size);
	for (size_t i = 0; i < job->line.size; i++) {
		if (job->line.text[i] != '\n')
			continue;
		pull_line(&job->layers, job->line.text + begin, i - begin);
		begin = i + 1;
	}
	strbuf_consume(&job->line, begin);
	if (job->line.size > PULL_LINE_MAX)
		return HTTP_END;
	if (boot_now_usec() - job->reported < PULL_EVENT_USEC)
		return HTTP_GO_ON;
	message = xasprintf("fetching %s", job->image);
	report(job, message);
	return HTTP_GO_ON;
}

static void on_pulled(const struct http_answer *answer, void *userdata)
{
	struct image_job *job = userdata;
	_cleanup_json_ json_t *json = json_bounded(answer->body, answer->size, 0, NULL);
	const char *message = json_string_value(json_object_get(json, "message"));

	job->pulling = NULL;
	timer_disarm(job->idle);
	if (job->line.size)
		pull_line(&job->layers, job->line.text, job->line.size);
	strbuf_clear(&job->line);
	if (answer->error < 0)
		not_pulled(job, answer->text);
	else if (answer->status >= 300 || job->layers.error)
		not_pulled(job, job->layers.error ? job->layers.error
				: message	  ? message
						  : "the engine refused the pull");
	else
		inspect(job, job->fetched, on_inspected_after);
}

static void on_pull_idle(void *userdata)
{
	struct image_job *job = userdata;
	_cleanup_free_ char *why = NULL, *message = NULL;

	job->idle_usec += PULL_IDLE_USEC;
	why = xasprintf("no progress for %llu s", (unsigned long long)job->idle_usec / 1000000);
	if (job->idle_usec < PULL_STALL_USEC) {
		message = xasprintf("fetching %s: %s", job->image, why);
		report(job, message);
		timer_arm(job->idle, PULL_IDLE_USEC);
		return;
	}
	engine_cancel(steal(job->pulling));
	message = xasprintf("%s; check this machine's connection to the registry", why);
	not_pulled(job, message);
}

/* `what` is the job's image name or its NAME@DIGEST reference. */
static void pull(struct image_job *job, const char *what)
{
	_cleanup_free_ char *repository = NULL, *tag = NULL, *from = NULL, *escaped = NULL,
			    *path = NULL;
	_cleanup_free_ char *message = xasprintf("fetching %s", job->image);
	/* A reference may name another registry, which must not get the credentials. */
	_cleanup_free_ char *secret = registry_secret_of_image(what);
	const char *const headers[] = { streq(secret, job->login_name) ? job->login : NULL, NULL };
	const struct http_options options = { .method = "POST",
					      .headers = headers,
					      .on_body = on_pull,
					      .done = on_pulled,
					      .userdata = job };

	assert(!job->idle);
	job->idle = timer_new(job->images->agentd->daemon->loop, on_pull_idle, job);
	timer_arm(job->idle, PULL_IDLE_USEC);
	job->fetched = what;
	images_split(what, &repository, &tag);
	from = http_escape(repository, NULL);
	escaped = http_escape(tag, NULL);
	path = xasprintf("/images/create?fromImage=%s&tag=%s", from, escaped);
	report(job, message);
	engine_http(job->images->agentd->engine, path, &options, NULL, &job->pulling);
}

/* --- local images */

static void fetch(struct image_job *job)
{
	if (job->pull == PULL_NEVER)
		fail(job, xasprintf("cannot use image %s: it is not on this machine, and `pull` is "
				    "`never`",
				    job->wanted ? job->wanted : job->image));
	else if (job->registry)
		pull(job, job->registry);
	else if (job->from)
		copy(job);
	else
		pull(job, job->image);
}

static void on_wanted(const struct engine_answer *answer, void *userdata)
{
	struct image_job *job = userdata;

	job->request = NULL;
	if (engine_ok(answer))
		name_it(job, answer->json);
	else if (answer->status == 404)
		fetch(job);
	else
		fail(job, xasprintf("cannot inspect image %s: %s", job->wanted, answer->message));
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct image_job *job = userdata;
	const char *id = json_string_value(json_object_get(answer->json, "Id"));

	job->request = NULL;
	if (engine_ok(answer) && id && (!job->wanted || streq(id, job->wanted)))
		ready(job, answer->json);
	else if ((engine_ok(answer) || answer->status == 404) && job->wanted &&
		 !streq(job->wanted, job->image))
		inspect(job, job->wanted, on_wanted);
	else if (answer->status == 404)
		fetch(job);
	else
		fail(job, xasprintf("cannot inspect image %s: %s", job->image, answer->message));
}

static void start(struct image_job *job)
{
	job->state = PREPARED_PULLING;
	if (job->pull == PULL_ALWAYS && !job->wanted)
		pull(job, job->image);
	else
		inspect(job, job->image, on_inspected);
}

static void answer_job(const struct image_job *job, struct agent_prepared *ret)
{
	codec_init(&agent_prepared_schema, ret);
	ret->state = job->state;
	ret->digest = xstrdup(job->digest);
	ret->reference = xstrdup(job->reference);
	ret->reason = xstrdup(job->reason);
	sum(job, &ret->done_bytes, &ret->total_bytes);
}

void images_prepare(struct images *images, const struct agent_prepare *order,
		    struct agent_prepared *ret)
{
	_cleanup_free_ char *key = xasprintf("%s/%s/%d/%s", order->command.ns,
					     order->command.deploy, order->pull, order->image);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct image_job *job = map_get(&images->jobs, key);

	if (!job) {
		job = xcalloc(1, sizeof(*job));
		job->images = images;
		job->ns = xstrdup(order->command.ns);
		job->deploy = xstrdup(order->command.deploy);
		job->image = xstrdup(order->image);
		job->pull = order->pull;
		job->wanted = xstrdup(order->digest);
		job->registry = xstrdup(order->reference);
		job->from = xstrdup(order->from);
		job->login_name = xstrdup(order->login ? order->login->name : NULL);
		map_put(&images->jobs, key, job);
		if (secrets_open_login(images->agentd, order, &job->login, &failure) < 0)
			fail(job, steal(failure.message));
		else
			start(job);
	}
	answer_job(job, ret);
}

void images_copy(struct images *images, const struct image_copy *order, struct agent_prepared *ret)
{
	_cleanup_free_ char *key = xasprintf("%s/%s", order->digest, order->image);
	struct image_job *job = map_get(&images->jobs, key);

	if (!job) {
		job = xcalloc(1, sizeof(*job));
		job->images = images;
		job->image = xstrdup(order->image);
		job->wanted = xstrdup(order->digest);
		job->from = xstrdup(order->from);
		map_put(&images->jobs, key, job);
		start(job);
	}
	answer_job(job, ret);
	/* A later request starts a new job. */
	if (job->state != PREPARED_PULLING) {
		map_remove(&images->jobs, key);
		job_free(job);
	}
}
