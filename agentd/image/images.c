/* Images: fetches each image once per deploy, from its registry or from another machine, and
 * reports the progress. */
#include "agentd/image/image.h"
#include "agentd/agentd.h"
#include "agentd/engine/image-store.h"
#include "lib/model/rules/image-needs.h"

#define PULL_LINE_MAX (64 * 1024)
/* The first request waits this long for an image that is here, which saves a second request. */
#define FIRST_ANSWER_USEC 200000ULL
#define FRESH_MS (3600 * 1000LL) /* an image that is younger was built for its deploy */
/* An unlock ends the jobs of a deploy, but a machine that only keeps spares is never locked. */
#define ENDED_JOB_USEC (3600 * 1000000ULL)
#define PULL_NOISE_BYTES (16LL << 20) /* what others may write while a pull brings nothing */
#define UNPACKED_FACTOR 4 /* the room that a pull takes, as a multiple of its download */
#define ROOM_RETRIES_MAX 3

/* A job that fetches one image for one deploy; a repeated request returns the job's progress.
 * Services that use the same image may have different `pull` settings. */
struct image_job {
	struct images *images;
	char *ns;     /* NULL: for all namespaces */
	char *deploy; /* NULL: requested by an operator */
	char *image;
	char *name;    /* the service's image; differs from `image` if that is an id */
	bool resolved; /* leased has resolved the name, and has not described the source */
	int pull;
	struct image_seen *source; /* the required image as `from` has it, or NULL */
	char *committed;	   /* as in struct agent_prepare */
	char *wanted;		   /* required image id, or NULL */
	char *registry;		   /* the required image as NAME@DIGEST, or NULL */
	char *from;		   /* a machine that has the image, or NULL */
	char *login_name;	   /* name of the secret with registry credentials, or NULL */
	char *login;		   /* HTTP header with the credentials; wiped when freed */
	enum room_claim claim;
	struct timer *room;   /* watches the disk during a pull, or waits for room */
	int64_t room_before;  /* when the pull began */
	int64_t lacked_bytes; /* what the last attempt has lacked; 0: none has */
	int room_retries;
	uint64_t room_pass; /* see old_images_make_room() */
	char *warning;	    /* as in struct agent_prepared */
	enum prepared_state state;
	char *digest, *reference, *reason;
	const char *fetched; /* the name or reference being pulled */
	char *before;	     /* the id that `image` meant here when the job began, or NULL */
	char *not_pulled;    /* why it is copied instead, or NULL */
	struct image_seen *seen;
	char **places; /* the names and ids under which the engine may already have the image */
	size_t place;
	struct image_lookup *lookup;
	struct origin_check *check;
	struct engine_request *request;
	struct engine_request *pulling;
	struct timer *idle;    /* fires when the pull produces no output */
	uint64_t idle_usec;    /* time without output */
	struct bus_call *call; /* the first request, until it is answered */
	struct timer *answer;
	struct copy *copy;
	struct pull_layers layers;
	struct strbuf line;
	uint64_t reported; /* time of the last progress report, boot-time clock */
};

struct images {
	struct agentd *agentd;
	struct map jobs;     /* <ns>/<deploy>/<pull>/<image> */
	uint64_t asked_usec; /* when the last request ended that may have moved a tag; wall clock */
};

static void sum(const struct image_job *job, int64_t *ret_done, int64_t *ret_total)
{
	if (job->copy)
		copy_sum(job->copy, ret_done, ret_total);
	else
		pull_sum(&job->layers, ret_done, ret_total);
}

static void answer_job(const struct image_job *job, struct agent_prepared *ret)
{
	codec_init(&agent_prepared_schema, ret);
	ret->state = job->state;
	ret->digest = xstrdup(job->digest);
	ret->reference = xstrdup(job->reference);
	ret->reason = xstrdup(job->reason);
	ret->hint = xstrdup(engine_disk_hint(job->reason));
	ret->seen = codec_copy(&image_seen_schema, job->seen);
	ret->warning = xstrdup(job->warning);
	sum(job, &ret->done_bytes, &ret->total_bytes);
}

static void answer_call(void *userdata)
{
	struct image_job *job = userdata;
	struct agent_prepared answer;

	if (!job->call)
		return;
	answer_job(job, &answer);
	bus_call_ok(steal(job->call), &answer);
	codec_clear(&agent_prepared_schema, &answer);
}

static void job_free(void *p)
{
	struct image_job *job = p;

	answer_call(job);
	if (job->request || job->pulling)
		job->images->asked_usec = time_now_usec();
	free(job->before);
	timer_free(job->answer);
	image_lookup_cancel(job->lookup);
	origin_check_free(job->check);
	engine_cancel(job->request);
	engine_cancel(job->pulling);
	timer_free(job->idle);
	timer_free(job->room);
	free(job->warning);
	copy_free(job->copy);
	pull_clear(&job->layers);
	strbuf_clear(&job->line);
	free(job->ns);
	free(job->deploy);
	free(job->image);
	free(job->name);
	image_seen_free(job->source);
	image_seen_free(job->seen);
	strv_free(job->places);
	free(job->committed);
	free(job->not_pulled);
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

/* The copy of a spare continues after its deploy. */
static bool is_copying_by_id(const struct image_job *job)
{
	return job->state == PREPARED_PULLING && job->copy && streq(job->image, job->wanted);
}

static bool is_deploying(const struct image_job *job)
{
	const struct lock *lock = job->ns ? locks_get(&job->images->agentd->locks, job->ns) : NULL;

	return lock && lock->held && streq(lock->deploy, job->deploy);
}

static bool is_forgotten(const struct image_job *job)
{
	return job->state != PREPARED_PULLING && !is_deploying(job) &&
	       boot_now_usec() - job->reported > ENDED_JOB_USEC;
}

/* Ends the namespace's jobs, except those of the deploy `kept`, which may be NULL. */
static void forget_jobs(struct images *images, const char *ns, const char *kept)
{
	for (struct map_item *i = NULL; (i = map_next(&images->jobs, i));) {
		const struct image_job *job = i->value;

		if (is_forgotten(job) ||
		    (streq(job->ns, ns) && !(kept && streq(job->deploy, kept)) &&
		     !is_copying_by_id(job)))
			job_free(map_remove(&images->jobs, i->key));
	}
}

/* Whether an open deploy has asked for the image, or it is being copied to or from here. */
static bool uses_image(const struct images *images, const struct stored_image *image)
{
	const struct exports *exports = images->agentd->exports;

	for (struct map_item *i = NULL; (i = map_next(&images->jobs, i));) {
		const struct image_job *job = i->value;

		if (job->state != PREPARED_PULLING && !is_deploying(job))
			continue;
		if (job->seen ? streq(job->seen->digest, image->id)
			      : image_has_name(image, job->wanted ?: job->image))
			return true;
	}
	for (char **alias = image->aliases; alias && *alias; alias++)
		if (exports_have(exports, *alias))
			return true;
	return exports_have(exports, image->id);
}

struct images *images_new(struct agentd *agentd)
{
	struct images *images = xcalloc(1, sizeof(*images));

	images->agentd = agentd;
	images->asked_usec = time_now_usec();
	agentd->uses_image = uses_image;
	return images;
}

void images_forget(struct images *images, const char *ns)
{
	forget_jobs(images, ns, NULL);
}

/* The events of agentd's own requests may arrive late, so their time is compared. Docker has the
 * name of a pulled image in place of its id. */
void images_take_event(struct images *images, const json_t *event)
{
	const char *action = NULL, *id = NULL, *name = NULL;
	json_int_t time_nsec = 0;

	if (json_unpack((json_t *)event, "{s:s, s:I, s:{s:s, s:{s:s}}}", "Action", &action,
			"timeNano", &time_nsec, "Actor", "ID", &id, "Attributes", "name",
			&name) < 0 ||
	    !(streq(action, "pull") || streq(action, "tag")) ||
	    time_nsec / 1000 <= (json_int_t)images->asked_usec)
		return;
	for (struct map_item *i = NULL; (i = map_next(&images->jobs, i));) {
		const struct image_job *job = i->value;

		if (job->request || job->pulling)
			return;
	}
	naming_note_move(&images->agentd->image_ids, NULL, !*id || image_may_be_id(id) ? name : id,
			 NULL);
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
	answer_call(job);
}

static void fail(struct image_job *job, char *reason)
{
	job->state = PREPARED_FAILED;
	job->reason = reason;
	log_warning("%s", reason);
	/* On receiving this progress report, the deploy requests the result. */
	report(job, reason);
}

static void inspect(struct image_job *job, const char *image, image_lookup_fn fn)
{
	job->lookup = image_lookup(job->images->agentd, job->ns, image, ENGINE_USEC, fn, job);
}

/* --- the image that was found */

static bool runs_here(const struct image_job *job, const struct image_seen *seen)
{
	return !seen || arch_runs(job->images->agentd->engine->arch, seen->arch);
}

/* Whether `seen` is the image that the cluster knows by `id`. */
static bool is_image(const struct image_job *job, const struct image_seen *seen, const char *id)
{
	const struct image_seen known = { .digest = (char *)id, .reference = job->registry };

	return streq(seen->digest, image_ids_local(&job->images->agentd->image_ids, job->ns, id)) ||
	       image_same(seen, &known, job->name) ||
	       (job->source && image_same(seen, job->source, job->name));
}

static void ready(struct image_job *job)
{
	job->state = PREPARED_READY;
	report(job, NULL);
}

static void ready_named(struct image_job *job)
{
	struct image_ids *ids = &job->images->agentd->image_ids;

	naming_note_use(ids, job->ns, job->name, job->seen->digest);
	if (!job->ns)
		naming_note_move(ids, NULL, job->name, NULL);
	ready(job);
}

static void on_named(const struct engine_answer *answer, void *userdata)
{
	struct image_job *job = userdata;

	job->request = NULL;
	job->images->asked_usec = time_now_usec();
	if (engine_ok(answer))
		ready_named(job);
	else
		fail(job, xasprintf("cannot tag image %s as %s: %s", job->digest, job->name,
				    answer->message));
}

/* The request of a deploy can pair any name with any id. `image push` may do that, and a leased of
 * format 2 resolves the name itself. */
static bool may_name(const struct image_job *job)
{
	return !job->ns || job->resolved ||
	       naming_is_source(&job->images->agentd->image_ids, job->seen, job->source, job->name);
}

/* Containers are created from the image id. The tag prevents the engine from pruning the image, and
 * makes the name refer to the same image on all machines. */
static void name_it(struct image_job *job)
{
	struct engine *engine = job->images->agentd->engine;
	_cleanup_free_ char *path = naming_tag_path(engine, job->seen->digest, job->name);

	naming_note_move(&job->images->agentd->image_ids, job->ns, job->name, job->seen->digest);
	engine_ask(engine, "POST", path, NULL, ENGINE_USEC, on_named, job, &job->request);
}

/* An image that is requested by its id takes the name from an older build, because placerd would
 * otherwise conclude that a user has given the name back to that build on purpose. It also takes a
 * name that is free, which another deploy could give to an older build. */
static void on_name(const struct engine_answer *answer, const struct image_seen *named,
		    void *userdata)
{
	struct image_job *job = userdata;
	struct image_ids *ids = &job->images->agentd->image_ids;
	const bool wanted = named ? naming_is_older(ids, named, job->seen) : answer->status == 404;

	job->lookup = NULL;
	if (wanted && may_name(job)) {
		name_it(job);
		return;
	}
	if (wanted && named)
		naming_note_passed_over(ids, job->ns, named);
	ready(job);
}

static const char *cluster_id(const struct image_job *job, const struct image_seen *seen)
{
	if (job->wanted)
		return job->wanted;
	return job->committed && is_image(job, seen, job->committed) ? job->committed
								     : seen->digest;
}

static const char *reference_of(const struct image_job *job, const struct image_seen *seen)
{
	const char *printed = job->layers.digest
				      ? image_read_reference(seen, job->name, job->layers.digest)
				      : NULL;

	if (job->wanted && job->registry)
		return job->registry;
	if (printed || seen->reference)
		return printed ? printed : seen->reference;
	return job->fetched && !job->copy ? image_read_reference(seen, job->name, NULL) : NULL;
}

/* The id of the image that is copied. */
static const char *source_id(const struct image_job *job)
{
	return job->source && job->source->digest ? job->source->digest : job->wanted;
}

/* Only a copy proves that two ids are the same image, and so holds for all namespaces. */
static int record_ids(const struct image_job *job)
{
	struct image_ids *ids = &job->images->agentd->image_ids;
	int r = job->copy ? image_ids_set(ids, NULL, source_id(job), job->seen->digest) : 0;

	return r < 0 ? r : image_ids_set(ids, job->ns, job->digest, job->seen->digest);
}

/* An image that a user has had on a machine for some time stays the user's. `seen` may be NULL. */
static bool is_built_for_deploy(const struct image_job *job, const struct image_seen *seen)
{
	const int64_t now_ms = (int64_t)(time_now_usec() / 1000);

	return str_starts(job->name, IMAGE_BUILT) ||
	       (job->deploy && seen && now_ms - seen->built_ms < FRESH_MS);
}

static void note_arrival(struct image_job *job, const struct image_seen *seen)
{
	const struct agentd *agentd = job->images->agentd;
	const bool arrived = job->copy || (job->fetched && !job->layers.unchanged);

	old_images_note_needed(agentd->old_images, seen->digest, job->name,
			       arrived || is_built_for_deploy(job, seen));
	if (job->fetched)
		stored_mark(agentd, NULL, seen->digest);
	if (job->claim == CLAIM_SPARE)
		old_images_note_committed(agentd->old_images, seen->digest);
	else if (job->deploy)
		old_images_keep(agentd->old_images, seen->digest);
}

static char *warn_of_room(const struct agentd *agentd)
{
	struct disk disk = { 0 };

	if (!agentd->engine->root || disk_read(image_store_path(agentd->engine), &disk) < 0)
		return NULL;
	return room_warning(agentd->config->daemon.machine,
			    (int64_t)disk.free_bytes + old_images_totals(agentd->old_images)->bytes,
			    disk_size(&disk));
}

/* `named` states whether the image was found under the name in the request. */
static void take(struct image_job *job, const struct image_seen *seen, bool named)
{
	struct agentd *agentd = job->images->agentd;
	const bool is_tag = naming_is_tag(job->name);
	int r;

	note_arrival(job, seen);
	job->warning = warn_of_room(agentd);
	if (!runs_here(job, seen)) {
		fail(job,
		     xasprintf("cannot use image %s: it is built for %s, and this machine is %s",
			       job->name, seen->arch, arch_name(agentd->engine->arch)));
		return;
	}
	if (seen->inherits_env && agentd->engine->podman) {
		fail(job,
		     xasprintf("cannot use image %s: it declares a variable without a value, which "
			       "Podman would take from its own environment; build it with `ENV "
			       "NAME=VALUE`",
			       job->name));
		return;
	}
	job->digest = xstrdup(cluster_id(job, seen));
	job->reference = xstrdup(reference_of(job, seen));
	job->seen = codec_copy(&image_seen_schema, seen);
	r = record_ids(job);
	if (r < 0)
		fail(job, xasprintf("cannot use image %s: cannot write %s: %s", job->name,
				    agentd->image_ids.path, strerror(-r)));
	else if (is_tag && (!streq(job->name, job->image) || (!named && !may_name(job))))
		inspect(job, job->name, on_name);
	else if (is_tag && !named)
		name_it(job);
	else if (is_tag)
		ready_named(job);
	else
		ready(job);
}

/* --- room */

/* While the machine has old images, the pull of a recovery stops at the ordinary reserve. It is
 * repeated without a reserve when they are being deleted. */
static enum room_claim claim_of(const struct image_job *job)
{
	const struct old_totals *old = old_images_totals(job->images->agentd->old_images);

	return job->claim == CLAIM_RECOVERY && !job->lacked_bytes && old->count ? CLAIM_ORDINARY
										: job->claim;
}

static void arm_room(struct image_job *job, loop_fn fn)
{
	timer_free(job->room);
	job->room = timer_new(job->images->agentd->daemon->loop, fn, job);
	timer_arm(job->room, ROOM_POLL_USEC);
}

static void copy(struct image_job *job);
static void ask_engine(struct image_job *job);

static void await_room(void *userdata)
{
	struct image_job *job = userdata;

	if (old_images_make_room(job->images->agentd->old_images, job->lacked_bytes, job->claim,
				 &job->room_pass)) {
		arm_room(job, await_room);
	} else if (job->copy) {
		copy_free(steal(job->copy));
		copy(job);
	} else {
		pull_clear(&job->layers);
		ask_engine(job);
	}
}

/* Returns true if the job is tried once more, after old images have been deleted for `bytes`. That
 * is an estimate, so further attempts ask for more while the machine has old images. */
static bool retries_with_room(struct image_job *job, int64_t bytes)
{
	const struct old_totals *old = old_images_totals(job->images->agentd->old_images);

	if (!bytes || job->room_retries >= (old->count ? ROOM_RETRIES_MAX : 1))
		return false;
	job->room_retries++;
	job->room_pass = 0;
	job->lacked_bytes = MAX2(bytes, UNPACKED_FACTOR * job->lacked_bytes);
	arm_room(job, await_room);
	return true;
}

static void fail_for_room(struct image_job *job)
{
	const struct agentd *agentd = job->images->agentd;
	struct disk disk = { 0 };
	_cleanup_free_ char *reserve = NULL;

	if (agentd->engine->root && disk_read(image_store_path(agentd->engine), &disk) < 0)
		disk = (struct disk){ 0 };
	reserve = disk_inode_room(&disk, job->claim) < 0
			  ? xstrdup("the last inodes")
			  : size_human((uint64_t)room_reserve(job->claim, disk_size(&disk)));
	fail(job, xasprintf("cannot fetch image %s: %s: %s of the disk must stay free; "
			    "`ployzctl doctor` shows what takes the room",
			    job->name, strerror(ENOSPC), reserve));
}

/* --- from another machine */

static void on_copied_seen(const struct engine_answer *answer, const struct image_seen *seen,
			   void *userdata)
{
	struct image_job *job = userdata;

	job->lookup = NULL;
	if (seen)
		take(job, seen, false);
	else
		fail(job, xasprintf("cannot use image %s after it was copied from machine %s: %s",
				    job->image, job->from, answer->message));
}

static void on_copied(const char *error, void *userdata)
{
	struct image_job *job = userdata;

	if (error && retries_with_room(job, copy_lacked_bytes(job->copy)))
		return;
	if (error && copy_lacked_bytes(job->copy) && job->claim != CLAIM_RECOVERY)
		fail_for_room(job);
	else if (error)
		fail(job,
		     xasprintf("cannot copy image %s from machine %s: %s%s%s", job->image,
			       job->from, error, job->not_pulled ? "; the pull failed too: " : "",
			       job->not_pulled ? job->not_pulled : ""));
	else
		inspect(job, copy_loaded(job->copy), on_copied_seen);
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
	const struct image_offer offer = {
		.digest = (char *)source_id(job),
		.claim = (int)job->claim,
		.built = is_built_for_deploy(job, job->source) ? job->name : NULL,
	};

	if (!runs_here(job, job->source)) {
		fail(job, xasprintf("cannot copy image %s from machine %s: it is built for %s, and "
				    "this machine is %s",
				    job->name, job->from, job->source->arch,
				    arch_name(job->images->agentd->engine->arch)));
		return;
	}
	job->copy = copy_new(job->images->agentd, &offer, job->from, on_copying, on_copied, job);
	job->reported = 0;
	on_copying(job);
}

/* --- from a registry */

/* A job that wants a certain image has not asked for another one that its tag may bring. */
static void note_result(const struct image_job *job, const struct image_seen *seen)
{
	if (naming_is_tag(job->fetched))
		naming_note_result(&job->images->agentd->image_ids, job->wanted ? NULL : job->ns,
				   job->fetched, job->before, seen ? seen->digest : NULL);
}

static void not_pulled(struct image_job *job, const char *why)
{
	char *reason;

	if (job->from && job->wanted && runs_here(job, job->source)) {
		job->not_pulled = xstrdup(why);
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

/* On a different architecture, the same digest resolves to a different image. is_image() accepts it
 * only from the repository that the manifest names. */
static void on_inspected_after(const struct engine_answer *answer, const struct image_seen *seen,
			       void *userdata)
{
	struct image_job *job = userdata;
	bool by_name = job->fetched == job->image;
	_cleanup_free_ char *why = NULL;

	job->lookup = NULL;
	if (seen)
		note_result(job, seen);
	if (!seen) {
		not_pulled(job, job->layers.error ? job->layers.error : answer->message);
	} else if ((job->wanted ? is_image(job, seen, job->wanted) : by_name) ||
		   (!by_name && image_same_repository(job->fetched, job->name))) {
		take(job, seen, by_name);
	} else if (by_name) {
		fail(job, xasprintf("cannot use image %s: its id is now %s, not %s", job->image,
				    seen->digest, job->wanted));
	} else {
		why = xasprintf("its id is %s, and its repository is not that of %s", seen->digest,
				job->name);
		not_pulled(job, why);
	}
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
	job->images->asked_usec = time_now_usec();
	timer_disarm(job->idle);
	timer_disarm(job->room);
	if (job->line.size)
		pull_line(&job->layers, job->line.text, job->line.size);
	strbuf_clear(&job->line);
	if (answer->error >= 0 && (answer->status >= 300 || job->layers.error))
		note_result(job, NULL);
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
	timer_disarm(job->room);
	message = xasprintf("%s; check this machine's connection to the registry", why);
	not_pulled(job, message);
}

/* The size of an image is not known before its pull, so the disk is watched. A pull that only
 * finds the image unchanged needs no room. */
static void watch_room(void *userdata)
{
	struct image_job *job = userdata;
	const int64_t room =
		disk_room_at(image_store_path(job->images->agentd->engine), claim_of(job));
	int64_t done = 0, total = 0;

	if (room >= 0 ||
	    !(job->layers.brings_layer || job->room_before - room > PULL_NOISE_BYTES)) {
		timer_arm(job->room, ROOM_POLL_USEC);
		return;
	}
	engine_cancel(steal(job->pulling));
	timer_disarm(job->idle);
	strbuf_clear(&job->line);
	pull_sum(&job->layers, &done, &total);
	if (!retries_with_room(job, MAX2(UNPACKED_FACTOR * total, job->room_before - room + 1)))
		fail_for_room(job);
}

/* A reference may name another registry, which must not get the credentials. */
static const char *login_for(const struct image_job *job)
{
	_cleanup_free_ char *secret = registry_secret_of_image(job->fetched);

	return streq(secret, job->login_name) ? job->login : NULL;
}

static void ask_engine(struct image_job *job)
{
	struct agentd *agentd = job->images->agentd;
	_cleanup_free_ char *path = naming_pull_path(agentd->engine, job->fetched);
	const char *const headers[] = { login_for(job), NULL };
	const struct http_options options = { .method = "POST",
					      .headers = headers,
					      .on_body = on_pull,
					      .done = on_pulled,
					      .userdata = job };

	if (!job->idle)
		job->idle = timer_new(agentd->daemon->loop, on_pull_idle, job);
	job->room_before = disk_room_at(image_store_path(agentd->engine), claim_of(job));
	arm_room(job, watch_room);
	timer_arm(job->idle, PULL_IDLE_USEC);
	if (naming_is_tag(job->fetched))
		naming_note_pull(&agentd->image_ids, job->fetched, job->before);
	engine_http(agentd->engine, path, &options, NULL, &job->pulling);
}

static void on_origin(const char *refusal, void *userdata)
{
	struct image_job *job = userdata;

	origin_check_free(steal(job->check));
	if (refusal)
		not_pulled(job, refusal);
	else
		ask_engine(job);
}

/* `what` is the job's image name or its NAME@DIGEST reference. A pull by digest moves no name, so
 * any server may answer it, unless that would get credentials. */
static void pull(struct image_job *job, const char *what)
{
	_cleanup_free_ char *message = xasprintf("fetching %s", job->image);
	int r = 0;

	job->fetched = what;
	report(job, message);
	if (!naming_is_pullable(what))
		not_pulled(job, "`@` must be followed by a digest; write a tag after `:`");
	else if (registry_in_image(what) && (naming_is_tag(what) || login_for(job)))
		r = origin_check_new(job->images->agentd, what, on_origin, job, &job->check);
	else
		ask_engine(job);
	if (r < 0) {
		_cleanup_free_ char *why =
			xasprintf("cannot resolve its registry: %s", strerror(-r));

		not_pulled(job, why);
	}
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
	else if (job->from && job->wanted)
		copy(job);
	else
		pull(job, job->image);
}

static void on_local(const struct engine_answer *answer, const struct image_seen *seen,
		     void *userdata)
{
	struct image_job *job = userdata;
	const char *asked = job->places[job->place++];

	job->lookup = NULL;
	if (seen && job->place == 1)
		job->before = xstrdup(seen->digest);
	if (job->pull == PULL_ALWAYS && !job->wanted)
		pull(job, job->image);
	else if (seen && runs_here(job, seen) && (!job->wanted || is_image(job, seen, job->wanted)))
		take(job, seen, job->place == 1);
	else if (!seen && answer->status != 404)
		fail(job, xasprintf("cannot inspect image %s: %s", asked, answer->message));
	else if (job->places[job->place])
		inspect(job, job->places[job->place], on_local);
	else
		fetch(job);
}

static void start(struct image_job *job)
{
	job->state = PREPARED_PULLING;
	strv_push(&job->places, xstrdup(job->image));
	if (job->wanted)
		strv_push_unique(&job->places, xstrdup(job->wanted));
	if (job->wanted && job->registry)
		strv_push_unique(&job->places, xstrdup(job->registry));
	if (job->wanted)
		strv_push_unique(&job->places, xstrdup(source_id(job)));
	/* A container is created from `wanted`, and a name could mean an image that was not
	 * checked. */
	if (job->wanted && !image_is_id(job->wanted))
		fail(job, xasprintf("cannot use image %s: '%.80s' is not an image id", job->name,
				    job->wanted));
	else
		inspect(job, job->image, on_local);
}

/* Returns the job with this key, or NULL. A copy of the same image that an earlier command has
 * begun gets the key, so that it does not begin again. */
static struct image_job *find_job(struct images *images, const char *key,
				  const struct agent_prepare *order)
{
	struct image_job *found = map_get(&images->jobs, key);

	for (struct map_item *i = NULL; !found && (i = map_next(&images->jobs, i));) {
		struct image_job *job = i->value;

		if (!is_copying_by_id(job) || !streq(job->ns, order->command.ns) ||
		    !streq(job->image, order->image) || !streq(job->wanted, order->digest) ||
		    !streq(job->from, order->from))
			continue;
		found = map_remove(&images->jobs, i->key);
		free(job->deploy);
		job->deploy = xstrdup(order->command.deploy);
		job->claim = (enum room_claim)order->claim;
		map_put(&images->jobs, key, job);
	}
	return found;
}

void images_prepare(struct images *images, const struct agent_prepare *order, struct bus_call *call)
{
	_cleanup_free_ char *key = xasprintf("%s/%s/%d/%s", order->command.ns,
					     order->command.deploy, order->pull, order->image);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct image_job *job = find_job(images, key, order);

	if (!job) {
		/* A machine that only keeps spares is never locked. */
		forget_jobs(images, order->command.ns, order->command.deploy);
		job = xcalloc(1, sizeof(*job));
		job->images = images;
		job->ns = xstrdup(order->command.ns);
		job->deploy = xstrdup(order->command.deploy);
		job->image = xstrdup(order->image);
		job->name = xstrdup(order->name ? order->name : order->image);
		job->resolved = !order->name && !order->source;
		job->source = codec_copy(&image_seen_schema, order->source);
		job->committed = xstrdup(order->committed);
		job->pull = order->pull;
		job->claim = (enum room_claim)order->claim;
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
	answer_call(job);
	job->call = call;
	if (job->answer || job->reported) {
		answer_call(job);
		return;
	}
	job->answer = timer_new(images->agentd->daemon->loop, answer_call, job);
	timer_arm(job->answer, FIRST_ANSWER_USEC);
}

void images_copy(struct images *images, const struct image_copy *order, struct agent_prepared *ret)
{
	_cleanup_free_ char *key =
		xasprintf("%s/%s/%s", order->digest, order->ns ?: "", order->image);
	const struct agent_prepare same = { .command.ns = order->ns,
					    .image = order->image,
					    .digest = order->digest,
					    .from = order->from };
	struct image_job *job = find_job(images, key, &same);

	if (!job) {
		job = xcalloc(1, sizeof(*job));
		job->images = images;
		job->image = xstrdup(order->image);
		job->ns = xstrdup(order->ns);
		job->name = xstrdup(order->name ?: order->image);
		job->source = codec_copy(&image_seen_schema, order->source);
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
