/* Sets the owner and mode of a container's volumes before the container is first started. */
#include "agentd/volume/volume.h"

#include "agentd/agentd.h"

/* agentd has no access to the engine's directories, and the image may have no chown program, so
 * everything is done with the engine's archive API. Podman reports the container's user as the
 * owner of every file there, so ployz-volume reads its result back. */

/* Maximum size of a directory's tar header, including extended attributes. */
#define HEADER_MAX (64 * 1024)

struct ownership {
	struct agentd *agentd;
	struct engine *engine;
	struct job *job;
	json_t *mounts; /* as reported by the engine; NULL if the host has other user ids */
	struct engine_request **request;
	char *container;
	const struct service *service;
	struct volume_set volumes;
	char *user_name; /* the container's user, as reported by the engine */
	char *passwd;
	struct file_access user;
	bool has_user;		   /* `user` is known and is not root */
	size_t next;		   /* index of the current mount */
	struct file_access wanted; /* for the current mount */
	unsigned writes;	   /* attempts to set it */
	struct strbuf header;
	ownership_fn fn;
	void *userdata;
};

void ownership_free(struct ownership *o)
{
	if (!o)
		return;
	job_cancel(o->job);
	json_decref(o->mounts);
	strbuf_clear(&o->header);
	free(o->container);
	free(o->user_name);
	free(o->passwd);
	free(o);
}

/* Returns the volume of a mount if its owner or mode may have to change, otherwise NULL. */
static const struct volume *volume_of(const struct volume_set *volumes, const struct mount *mount,
				      bool has_user)
{
	const struct volume *volume = volume_set_get(volumes, mount->volume);

	if (!volume || mount->readonly)
		return NULL;
	return volume->owner || volume->perm ||
			       (has_user && strv_contains(volumes->created, volume->name))
		       ? volume
		       : NULL;
}

static bool has_work(const struct service *service, const struct volume_set *volumes, bool has_user)
{
	for (size_t i = 0; i < service->n_mounts; i++)
		if (volume_of(volumes, &service->mounts[i], has_user))
			return true;
	return false;
}

static void fail(struct ownership *o, const struct engine_answer *answer, const char *why)
{
	_cleanup_free_ char *reason =
		xasprintf("cannot set the owner and mode of its volumes: %s", why);

	o->fn(engine_unreachable(answer) ? -EAGAIN : -EIO, reason, o->userdata);
}

/* Returns false after reporting a failed request. An `optional` file may be missing or too large.
 */
static bool answered(struct ownership *o, const struct engine_answer *answer, bool optional)
{
	*o->request = NULL;
	if (engine_ok(answer) || (optional && (answer->status == 404 || answer->error == -EFBIG)))
		return true;
	fail(o, answer, expand_hide(o->service, answer->message));
	return false;
}

static char *archive_path(const struct ownership *o, const char *path, const char *rest)
{
	_cleanup_free_ char *escaped = http_escape(path, "/");

	return xasprintf("/containers/%s/archive?path=%s%s", o->container, escaped, rest);
}

/* --- the top directory of each volume */

static void read_next(struct ownership *o);
static void ask_helper(struct ownership *o);

static void next_mount(struct ownership *o)
{
	o->next++;
	o->writes = 0;
}

static void fail_archive(struct ownership *o, const struct engine_answer *answer)
{
	bool invalid = answer->status / 100 == 2 || answer->error == -ECANCELED;
	_cleanup_free_ char *why =
		xasprintf("volume %s: %.400s", o->service->mounts[o->next].volume,
			  invalid ? "the engine's answer is invalid" : answer->message);

	fail(o, answer, why);
}

static void on_written(const struct engine_answer *answer, void *userdata)
{
	struct ownership *o = userdata;

	*o->request = NULL;
	if (answer->status / 100 != 2) {
		fail_archive(o, answer);
		return;
	}
	if (o->engine->podman)
		ask_helper(o);
	else
		read_next(o);
}

/* Returns the current mount's target without slashes at its end. The caller frees it. */
static char *target_of(const struct ownership *o)
{
	_cleanup_free_ char *second =
		o->engine->podman ? NULL : container_second_target(o->service, o->next);
	const char *target = second ?: o->service->mounts[o->next].target;
	size_t length = strlen(target);

	while (length > 1 && target[length - 1] == '/')
		length--;
	return xstrndup(target, length);
}

/* The first attempt uses an entry named `/`, which also follows a symbolic link. Docker 29.7 skips
 * that entry and reports success, so the second attempt names the directory in its parent. */
static void write_directory(struct ownership *o)
{
	_cleanup_free_ char *target = target_of(o);
	const char *name = strrchr(target, '/') + 1;
	bool named = o->writes++ > 0;
	_cleanup_free_ char *into =
		xstrndup(target, named ? (size_t)(name - target) : strlen(target));
	/* Podman would otherwise replace the ids with those of the container's user. */
	_cleanup_free_ char *path = archive_path(
		o, into,
		named ? "&copyUIDGID=false&noOverwriteDirNonDir=true" : "&copyUIDGID=false");
	unsigned char archive[3 * TAR_BLOCK] = { 0 };
	const struct http_options options = {
		.method = "PUT",
		.type = "application/x-tar",
		.body = archive,
		.size = sizeof(archive),
		.timeout_usec = ENGINE_USEC,
		.userdata = o,
	};

	tar_directory(named ? name : "/", &o->wanted, archive);
	engine_http(o->engine, path, &options, on_written, o->request);
}

/* Only the header is needed; the rest of the archive is the volume's content. */
static enum http_flow on_header(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct ownership *o = userdata;
	struct file_access access;

	strbuf_add(&o->header, data, size);
	return tar_read_directory(o->header.text, o->header.size, &access) == -EAGAIN &&
			       o->header.size < HEADER_MAX
		       ? HTTP_GO_ON
		       : HTTP_END;
}

static bool may_write(const struct ownership *o)
{
	_cleanup_free_ char *target = target_of(o);
	size_t length = strlen(strrchr(target, '/') + 1);

	return o->writes == 0 || (o->writes == 1 && length > 0 && length <= TAR_NAME_MAX);
}

static void fail_unchanged(struct ownership *o, const struct file_access *current)
{
	_cleanup_free_ char *reason =
		xasprintf("cannot set the owner and mode of its volumes: volume %s: the engine "
			  "reported success, "
			  "but left %lld:%lld with mode %04llo; mount the volume at a short path "
			  "that is not a "
			  "symbolic link in the image",
			  o->service->mounts[o->next].volume, (long long)current->uid,
			  (long long)current->gid, (unsigned long long)current->mode);

	o->fn(-EIO, reason, o->userdata);
}

static void compare(struct ownership *o, const struct file_access *current)
{
	if (o->wanted.uid == current->uid && o->wanted.gid == current->gid &&
	    o->wanted.mode == current->mode) {
		next_mount(o);
		read_next(o);
	} else if (may_write(o)) {
		write_directory(o);
	} else {
		fail_unchanged(o, current);
	}
}

/* Containers also start on a machine where ployz-volume cannot run. */
static void skip_check(struct ownership *o, const char *why)
{
	log_warning("cannot check the owner and mode of volume %s of service %s: %s; continuing "
		    "without the check",
		    o->service->mounts[o->next].volume, o->service->name, why);
	next_mount(o);
	read_next(o);
}

static void on_checked(const struct volume_step *step, void *userdata)
{
	struct ownership *o = userdata;
	_cleanup_(strv_freep) char **words = strv_split(step->digest ?: "", " ");
	struct file_access current;

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	o->job = NULL;
	if (!words || !words[0] || !words[1] ||
	    owner_parse(words[0], &current.uid, &current.gid) < 0) {
		skip_check(o, step->reason ?: "ployz-volume does not report them");
		return;
	}
	current.mode = strtol(words[1], NULL, 8);
	compare(o, &current);
}

/* Returns the current mount's directory on the host, or NULL. The caller frees it. */
static char *directory_of(const struct ownership *o)
{
	const char *pool = o->agentd->config->btrfs_pool;
	_cleanup_free_ char *target = target_of(o);

	for (size_t i = 0; i < json_array_size(o->mounts); i++) {
		const char *destination, *name, *source;

		if (json_unpack(json_array_get(o->mounts, i), "{s:s, s:s, s:s}", "Destination",
				&destination, "Name", &name, "Source", &source) == 0 &&
		    streq(destination, target))
			return pool && marks_has(o->agentd, MARK_POOL, name)
				       ? xasprintf("%s/%s", pool, name)
				       : xstrdup(source);
	}
	return NULL;
}

static void ask_helper(struct ownership *o)
{
	_cleanup_free_ char *path = directory_of(o);
	const struct volume_job job = { .kind = JOB_CHECK, .path = path };

	if (path)
		o->job = job_start(o->agentd, &job, -1, on_checked, o);
	else
		skip_check(o, "the engine maps user ids, or does not report the directory");
}

static void on_read(const struct engine_answer *answer, void *userdata)
{
	struct ownership *o = userdata;
	const struct volume *volume =
		volume_set_get(&o->volumes, o->service->mounts[o->next].volume);
	bool for_user = o->has_user && strv_contains(o->volumes.created, volume->name);
	struct file_access current;

	*o->request = NULL;
	if (tar_read_directory(o->header.text, o->header.size, &current) < 0) {
		fail_archive(o, answer);
		return;
	}
	if (!o->writes)
		o->wanted = user_volume(volume, for_user ? &o->user : NULL, current);
	if (o->engine->podman)
		write_directory(o);
	else
		compare(o, &current);
}

static void read_next(struct ownership *o)
{
	const struct http_options options = { .timeout_usec = ENGINE_USEC,
					      .on_body = on_header,
					      .userdata = o };
	const struct mount *mounts = o->service->mounts;
	_cleanup_free_ char *path = NULL;

	while (o->next < o->service->n_mounts &&
	       !volume_of(&o->volumes, &mounts[o->next], o->has_user))
		o->next++;
	if (o->next == o->service->n_mounts) {
		o->fn(0, NULL, o->userdata);
		return;
	}
	strbuf_clear(&o->header);
	/* Docker follows a symbolic link only if the path ends in "/.". With that suffix, Podman
	 * omits the directory itself. */
	path = archive_path(o, mounts[o->next].target, o->engine->podman ? "" : "/.");
	engine_http(o->engine, path, &options, on_read, o->request);
}

static void on_initialized(const struct engine_answer *answer, void *userdata)
{
	if (answered(userdata, answer, false))
		read_next(userdata);
}

/* Podman sets the owner of a new volume when it initializes the container, which would undo an
 * earlier change. */
static void begin_volumes(struct ownership *o)
{
	_cleanup_free_ char *path = xasprintf("/libpod/containers/%s/init", o->container);

	if (o->engine->podman && has_work(o->service, &o->volumes, o->has_user))
		engine_ask(o->engine, "POST", path, NULL, ENGINE_USEC, on_initialized, o,
			   o->request);
	else
		read_next(o);
}

/* --- the container's user */

static void read_file(struct ownership *o, const char *file, engine_fn fn)
{
	_cleanup_free_ char *path = archive_path(o, file, "");
	const struct http_options options = { .timeout_usec = ENGINE_USEC,
					      .max = HEADER_MAX + TAR_TEXT_MAX,
					      .userdata = o };

	engine_http(o->engine, path, &options, fn, o->request);
}

static void on_group(const struct engine_answer *answer, void *userdata)
{
	struct ownership *o = userdata;
	_cleanup_free_ char *group = NULL;

	if (!answered(o, answer, true))
		return;
	group = tar_text(answer->body, answer->size);
	o->has_user = user_resolve(o->user_name, o->passwd, group, &o->user) == 0;
	if (o->has_user)
		o->has_user = o->user.uid != 0;
	else
		log_warning("cannot make the new volumes of service %s writable for its user: the "
			    "user or group is not in the image's /etc/passwd or /etc/group; set "
			    "`owner` for these volumes",
			    o->service->name);
	begin_volumes(o);
}

static void on_passwd(const struct engine_answer *answer, void *userdata)
{
	struct ownership *o = userdata;

	if (!answered(o, answer, true))
		return;
	o->passwd = tar_text(answer->body, answer->size);
	read_file(o, "/etc/group", on_group);
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct ownership *o = userdata;
	const json_t *config = json_object_get(answer->json, "Config");
	const json_t *host = json_object_get(answer->json, "HostConfig");

	if (!answered(o, answer, false))
		return;
	if (!streq(json_string_value(json_object_get(host, "UsernsMode")), "private"))
		o->mounts = json_incref(json_object_get(answer->json, "Mounts"));
	o->user_name = xstrdup(json_string_value(json_object_get(config, "User")));
	if (o->user_name && *o->user_name)
		read_file(o, "/etc/passwd", on_passwd);
	else
		begin_volumes(o);
}

struct ownership *ownership_new(struct agentd *agentd, const char *container,
				const struct service *service, const struct volume_set *volumes,
				struct engine_request **request, ownership_fn fn, void *userdata)
{
	_cleanup_free_ char *path = xasprintf("/containers/%s/json", container);
	struct ownership *o;

	if (!has_work(service, volumes, true))
		return NULL;
	o = xmalloc(sizeof(*o));
	*o = (struct ownership){ .agentd = agentd,
				 .engine = agentd->engine,
				 .request = request,
				 .container = xstrdup(container),
				 .service = service,
				 .volumes = *volumes,
				 .fn = fn,
				 .userdata = userdata };
	engine_ask(o->engine, "GET", path, NULL, ENGINE_USEC, on_inspected, o, request);
	return o;
}
