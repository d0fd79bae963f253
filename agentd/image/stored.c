/* Stored images: lists the engine's images, and deletes one on request. An empty file in
 * used-images/ marks each image that agentd has fetched, copied or started. A second one, whose
 * name ends with BROUGHT, permits agentd to delete the image by itself. It lists the names that
 * Ployz has used for the image, because an image with any other name is also its user's. */
#include "agentd/image/image.h"
#include "agentd/agentd.h"
#include "lib/model/rules/image-needs.h"

#include <fcntl.h>
#include <sys/stat.h>

#define LIST_USEC (12 * 1000000ull) /* for each of two requests; the client waits for 30 s */
#define FULL_RETRIES 16		    /* for each tag, and for the digests of an image */
#define BROUGHT ".brought"
#define NAMES_MAX_BYTES ((size_t)64 << 10)

struct stored_survey {
	struct agentd *agentd;
	char *to_delete; /* the id of the image to delete, or NULL */
	stored_fn fn;
	void *userdata;
	struct engine_request *request;
	struct stored_images list;
	const struct stored_image *target; /* the image that is being deleted */
	size_t untagged;		   /* number of its tags that are deleted */
	unsigned retries;		   /* of the current request, on a full disk */
};

struct stored_flush {
	const char *image;
	struct flush *running;
	struct timer *limit;
	flush_fn fn;
	void *userdata;
};

static char *mark_path(const struct agentd *agentd, const char *id, const char *suffix)
{
	return xasprintf("%s/used-images/%s%s", agentd->config->daemon.state, id, suffix);
}

static void on_flushed(int error, void *userdata)
{
	struct stored_flush *flush = userdata;

	flush_free(steal(flush->running));
	timer_disarm(flush->limit);
	flush->fn(error, flush->userdata);
}

/* The flush may be waiting for an unrelated file system that hangs. */
static void on_flush_limit(void *userdata)
{
	struct stored_flush *flush = userdata;

	log_warning("cannot write image %s to the disk within %llu s; continuing without waiting",
		    flush->image, STORED_FLUSH_USEC / 1000000);
	on_flushed(0, flush);
}

/* Docker syncs its list of images, but not their files. After a power cut, it would have an image
 * that cannot run and that nothing loads again. agentd cannot open the engine's directory, so it
 * flushes every file system unless its own directory is on the same one. */
int stored_flush(const struct agentd *agentd, const char *image, flush_fn fn, void *userdata,
		 struct stored_flush **ret)
{
	const struct engine *engine = agentd->engine;
	const char *own = agentd->config->daemon.state;
	struct stat ours, theirs;
	const bool shared = engine->root && !engine->containerd && stat(own, &ours) == 0 &&
			    stat(engine->root, &theirs) == 0 && ours.st_dev == theirs.st_dev;
	sd_event *loop = agentd->daemon->loop;
	struct stored_flush *flush = xmalloc(sizeof(*flush));
	int r = 0;

	*flush = (struct stored_flush){ .image = image, .fn = fn, .userdata = userdata };
	r = flush_start(loop, shared ? own : NULL, on_flushed, flush, &flush->running);
	if (r < 0) {
		free(flush);
		return r;
	}
	flush->limit = timer_new(loop, on_flush_limit, flush);
	timer_arm(flush->limit, STORED_FLUSH_USEC);
	*ret = flush;
	return 0;
}

void stored_flush_free(struct stored_flush *flush)
{
	if (!flush)
		return;
	flush_free(flush->running);
	timer_free(flush->limit);
	free(flush);
}

/* --- marks */

static void write_mark(const struct agentd *agentd, const char *id, const char *suffix)
{
	_cleanup_free_ char *directory = mark_path(agentd, "", ""), *path = NULL;
	_cleanup_close_ int fd = -1;
	int r;

	if (!id || !layers_digest_valid(id))
		return;
	path = mark_path(agentd, id, suffix);
	r = directory_make(directory, 0700);
	if (r >= 0)
		fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (fd < 0)
		log_errno(LOG_WARNING, r < 0 ? r : -errno, "cannot write %s", path);
}

static bool has_mark(const struct agentd *agentd, const char *id, const char *suffix)
{
	_cleanup_free_ char *path = mark_path(agentd, id, suffix);

	return access(path, F_OK) == 0;
}

static void remove_mark(const struct agentd *agentd, const char *id, const char *suffix)
{
	_cleanup_free_ char *path = mark_path(agentd, id, suffix);

	if (unlink(path) < 0 && errno != ENOENT)
		log_errno(LOG_WARNING, -errno, "cannot remove %s", path);
}

void stored_mark(const struct agentd *agentd, const char *ns, const char *id)
{
	write_mark(agentd, image_ids_local(&agentd->image_ids, ns, id), "");
}

/* Returns the names in the mark BROUGHT, which the caller owns, or NULL without that mark. */
static char **read_names(const struct agentd *agentd, const char *id)
{
	_cleanup_free_ char *path = mark_path(agentd, id, BROUGHT), *text = NULL;

	if (file_read(path, NAMES_MAX_BYTES, &text, NULL) < 0)
		return NULL;
	return strv_split(text, "\n") ?: xcalloc(1, sizeof(char *));
}

static void add_name(const struct agentd *agentd, const char *id, const char *name)
{
	_cleanup_(strv_freep) char **names = read_names(agentd, id);
	_cleanup_free_ char *path = mark_path(agentd, id, BROUGHT), *line = xasprintf("%s\n", name);
	_cleanup_close_ int fd = -1;
	int r = 0;

	if (!names || strv_contains(names, name))
		return;
	fd = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
	r = fd < 0 ? -errno : fd_write(fd, line, strlen(line));
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot write %s", path);
}

static bool is_brought(const struct agentd *agentd, const struct stored_image *image)
{
	_cleanup_(strv_freep) char **names = read_names(agentd, image->id);

	return names && image->idle_s != USAGE_UNKNOWN && image_has_only_names(image, names);
}

/* An image that has only the first mark is from an earlier release, or was found here. */
void stored_mark_needed(const struct agentd *agentd, const char *id, const char *name, bool brought)
{
	const bool marked = layers_digest_valid(id) && has_mark(agentd, id, "");

	if (!marked && !brought)
		return;
	if (!marked)
		write_mark(agentd, id, BROUGHT);
	write_mark(agentd, id, "");
	if (layers_digest_valid(id))
		add_name(agentd, id, name);
}

/* --- a survey */

void stored_survey_free(struct stored_survey *survey)
{
	if (!survey)
		return;
	engine_cancel(survey->request);
	codec_clear(&stored_images_schema, &survey->list);
	free(survey->to_delete);
	free(survey);
}

static void end(struct stored_survey *survey, const struct failure *failure)
{
	survey->fn(failure, &survey->list, survey->userdata);
	stored_survey_free(survey);
}

static void fail(struct stored_survey *survey, enum failure_code code, const char *hint,
		 const char *why)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	failure_set(&failure, code, hint, "cannot %s%.19s on machine %s: %s",
		    survey->target ? "delete image " : "list the images",
		    survey->target ? survey->target->id : "",
		    survey->agentd->config->daemon.machine, why);
	end(survey, &failure);
}

static const char *text_of(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

/* Podman omits the prefix of some ids. */
static struct stored_image *find(const struct stored_survey *survey, const char *id)
{
	for (size_t i = 0; i < survey->list.n_images; i++) {
		struct stored_image *image = &survey->list.images[i];

		if (streq(image->id, id) || streq(image->id + strlen("sha256:"), id))
			return image;
	}
	return NULL;
}

static bool is_in_use(const struct agentd *agentd, const struct stored_image *image)
{
	return agentd->uses_image(agentd->images, image);
}

/* --- deletion */

static void delete_next(struct stored_survey *survey);

static void end_deletion(struct stored_survey *survey)
{
	remove_mark(survey->agentd, survey->target->id, BROUGHT);
	remove_mark(survey->agentd, survey->target->id, "");
	end(survey, NULL);
}

/* Docker forgets a name even if it cannot save its list of names, so each attempt gets further. The
 * deletion of the layers needs no room. */
static void on_disk_full(struct stored_survey *survey)
{
	if (survey->retries++ < FULL_RETRIES)
		delete_next(survey);
	else
		fail(survey, FAILURE_ENGINE,
		     "delete any file of 1 MiB on that disk, and repeat the command",
		     "the disk of the container engine has no room to record the deletion");
}

static void on_deleted(const struct engine_answer *answer, void *userdata)
{
	struct stored_survey *survey = userdata;
	/* Podman reports errors with status 200. */
	const char *error =
		json_string_value(json_array_get(json_object_get(answer->json, "Errors"), 0));

	survey->request = NULL;
	if (!error && !engine_ok(answer) && answer->status != 404)
		error = answer->message;
	if (error && strstr(error, "no space left on device")) {
		on_disk_full(survey);
		return;
	}
	survey->retries = 0;
	if (error)
		fail(survey, FAILURE_ENGINE, "run `ployzctl image ls`", error);
	else if (survey->untagged++ < strv_count(survey->target->tags))
		delete_next(survey);
	else
		end_deletion(survey);
}

/* An image with several tags can be deleted at once only with `force`, which also overrides the
 * protection of containers. `noprune` keeps its untagged parents, which a revision may need. */
static void delete_next(struct stored_survey *survey)
{
	const struct stored_image *image = survey->target;
	struct engine *engine = survey->agentd->engine;
	_cleanup_free_ char *name = http_escape(survey->untagged < strv_count(image->tags)
							? image->tags[survey->untagged]
							: image->id,
						"/:@");
	_cleanup_free_ char *path =
		engine->podman
			? xasprintf("/libpod/images/remove?images=%s&noprune=true&ignore=true",
				    name)
			: xasprintf("/images/%s?noprune=1", name);

	if (image->used || is_in_use(survey->agentd, image))
		fail(survey, FAILURE_REFUSED, "run `ployzctl image ls`",
		     "a container, a deploy or another image uses it");
	else
		engine_ask(engine, "DELETE", path, NULL, ENGINE_USEC, on_deleted, survey,
			   &survey->request);
}

/* --- the list */

static void mark_used(const struct stored_survey *survey, const json_t *users, const char *key)
{
	for (size_t i = 0; i < json_array_size(users); i++) {
		struct stored_image *image = find(survey, text_of(json_array_get(users, i), key));

		if (image)
			image->used = true;
	}
}

static bool is_list(struct stored_survey *survey, const struct engine_answer *answer)
{
	survey->request = NULL;
	if (engine_ok(answer) && json_is_array(answer->json))
		return true;
	fail(survey, FAILURE_ENGINE, "run `ployzctl doctor`", answer->message);
	return false;
}

static void on_containers(const struct engine_answer *answer, void *userdata)
{
	struct stored_survey *survey = userdata;

	if (!is_list(survey, answer))
		return;
	mark_used(survey, answer->json, "ImageID");
	if (survey->to_delete)
		survey->target = find(survey, survey->to_delete);
	if (survey->target)
		delete_next(survey);
	else
		end(survey, NULL);
}

static void add_image(struct stored_survey *survey, const char *id, const json_t *item)
{
	struct stored_image *image = array_add(survey->list.images, survey->list.n_images);
	_cleanup_free_ char *path = mark_path(survey->agentd, id, "");
	const json_t *tag;
	struct stat mark;
	size_t index;

	image->id = xstrdup(id);
	image->bytes = MAX2(json_integer_value(json_object_get(item, "Size")), 0);
	image->built_s = MAX2(json_integer_value(json_object_get(item, "Created")), 0);
	image->idle_s = stat(path, &mark) < 0
				? USAGE_UNKNOWN
				: MAX2((int64_t)(time_now_usec() / 1000000) - mark.st_mtime, 0);
	json_array_foreach (json_object_get(item, "RepoTags"), index, tag)
		if (json_is_string(tag) && !strstr(json_string_value(tag), "<none>"))
			strv_push(&image->tags, xstrdup(json_string_value(tag)));
	image->aliases = image_ids_aliases(&survey->agentd->image_ids, id);
	image->brought = is_brought(survey->agentd, image);
	image->used = is_in_use(survey->agentd, image);
}

static void on_images(const struct engine_answer *answer, void *userdata)
{
	struct stored_survey *survey = userdata;
	const json_t *item;
	size_t i;

	if (!is_list(survey, answer))
		return;
	json_array_foreach (answer->json, i, item) {
		const char *id = text_of(item, "Id");

		if (id && layers_digest_valid(id) && !find(survey, id))
			add_image(survey, id, item);
	}
	mark_used(survey, answer->json, "ParentId");
	engine_ask(survey->agentd->engine, "GET", "/containers/json?all=1", NULL, LIST_USEC,
		   on_containers, survey, &survey->request);
}

struct stored_survey *stored_survey_new(struct agentd *agentd, const char *to_delete, stored_fn fn,
					void *userdata)
{
	struct stored_survey *survey = xmalloc(sizeof(*survey));

	*survey = (struct stored_survey){
		.agentd = agentd, .to_delete = xstrdup(to_delete), .fn = fn, .userdata = userdata
	};
	engine_ask(agentd->engine, "GET", "/images/json?all=1", NULL, LIST_USEC, on_images, survey,
		   &survey->request);
	return survey;
}

/* If a user pulled such an image later, its old mark would permit its deletion. A recent mark
 * stays, because its image may have arrived after the list was made. */
void stored_drop_stale_marks(const struct agentd *agentd, const struct stored_images *list)
{
	_cleanup_free_ char *directory = mark_path(agentd, "", "");
	_cleanup_(closedirp) DIR *entries = opendir(directory);
	const time_t recent = (time_t)((time_now_usec() - 4 * LIST_USEC) / 1000000);
	const struct dirent *entry = NULL;

	while (entries && (entry = readdir(entries))) {
		struct stat mark;
		bool stale = layers_digest_valid(entry->d_name) &&
			     fstatat(dirfd(entries), entry->d_name, &mark, 0) == 0 &&
			     mark.st_mtime < recent;

		for (size_t i = 0; stale && i < list->n_images; i++)
			stale = !streq(list->images[i].id, entry->d_name);
		if (!stale)
			continue;
		remove_mark(agentd, entry->d_name, BROUGHT);
		remove_mark(agentd, entry->d_name, "");
	}
}
