/* Kept output: stores the output of removed containers below logs/, with a directory for each. The
 * description is written last, so a directory without one is left from an interrupted saving. The
 * output is not put into the store, which every operator can read. */
#include "agentd/output/kept.h"

#include "lib/model/namespace/operations.h"

#define DESCRIPTION "log.json"
#define REMOVALS "removals"
#define JSON_MAX_BYTES (64U << 10)

/* The last removal of a namespace that this machine has seen. */
struct kept_removal {
	int64_t generation, revision;
	int64_t first_epoch; /* containers of lower epochs belong to the removed namespace */
};
static const struct codec_field kept_removal_fields[] = {
	FIELD(struct kept_removal, generation, CODEC_INT),
	FIELD(struct kept_removal, revision, CODEC_INT),
	FIELD(struct kept_removal, first_epoch, CODEC_INT),
	FIELD_END,
};
static const struct codec_schema kept_removal_schema = SCHEMA(kept_removal);

/* --- files */

char *kept_directory(const struct kept *kept, const struct kept_log *log)
{
	return xasprintf("%s/%s", kept->root, log->directory);
}

char *kept_segment_path(const struct kept *kept, const struct kept_log *log, int64_t number)
{
	return xasprintf("%s/%s/%lld", kept->root, log->directory, (long long)number);
}

char **kept_names(const char *directory)
{
	_cleanup_(closedirp) DIR *stream = opendir(directory);
	const struct dirent *entry = NULL;
	char **names = NULL;
	size_t count = 0;

	if (!stream && errno != ENOENT)
		log_errno(LOG_WARNING, -errno, "cannot read %s", directory);
	while (stream && (entry = readdir(stream)))
		if (entry->d_name[0] != '.')
			strv_add(&names, &count, xstrdup(entry->d_name));
	return names;
}

static int read_json(const char *directory, const char *name, const struct codec_schema *schema,
		     void **ret)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", directory, name), *text = NULL;
	size_t size = 0;
	int r = file_read(path, JSON_MAX_BYTES, &text, &size);

	if (r >= 0 && codec_parse(schema, text, size, CODEC_LENIENT, ret, NULL) < 0)
		r = -EBADMSG;
	if (r < 0 && r != -ENOENT)
		log_errno(LOG_WARNING, r, "cannot read %s", path);
	return r;
}

static int write_json(const char *directory, const char *name, const struct codec_schema *schema,
		      const void *object)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", directory, name);
	_cleanup_free_ char *text = codec_print(schema, object);
	int r = directory_make(directory, 0700);

	if (r >= 0)
		r = file_write_atomic(path, text, strlen(text), 0600);
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot write %s", path);
	return r;
}

/* Deletes the log's files, and frees it. */
static void discard(struct kept *kept, struct kept_log *log)
{
	_cleanup_free_ char *directory = kept_directory(kept, log);

	directory_remove(directory);
	if (map_get(&kept->logs, log->container) == log)
		map_remove(&kept->logs, log->container);
	kept_log_free(log);
}

static void load_log(struct kept *kept, const char *name)
{
	_cleanup_free_ char *directory = xasprintf("%s/%s", kept->root, name);
	struct kept_log *log = NULL, *other = NULL;
	const int r = read_json(directory, DESCRIPTION, &kept_log_schema, (void **)&log);

	if (r == -ENOENT || r == -EBADMSG)
		directory_remove(directory);
	if (r < 0)
		return;
	free(log->directory);
	log->directory = xstrdup(name);
	other = map_get(&kept->logs, log->container);
	if (kept_is_obsolete(kept, log) || (other && other->saved_usec > log->saved_usec)) {
		discard(kept, log);
		return;
	}
	if (other)
		discard(kept, other);
	map_put(&kept->logs, log->container, log);
}

struct kept *kept_new(const char *state)
{
	_cleanup_free_ char *removals = xasprintf("%s/logs/" REMOVALS, state);
	_cleanup_(strv_freep) char **namespaces = kept_names(removals), **names = NULL;
	struct kept *kept = xcalloc(1, sizeof(*kept));

	kept->root = xasprintf("%s/logs", state);
	kept->quotes = quotes_new(state);
	kept->budget = (struct kept_budget){ KEPT_NAMESPACE_BYTES, KEPT_MACHINE_BYTES };
	for (char **ns = namespaces; ns && *ns; ns++) {
		void *removal = NULL;

		if (name_valid(*ns) &&
		    read_json(removals, *ns, &kept_removal_schema, &removal) >= 0)
			map_put(&kept->removals, *ns, removal);
	}
	names = kept_names(kept->root);
	for (char **name = names; name && *name; name++)
		if (!streq(*name, REMOVALS))
			load_log(kept, *name);
	return kept;
}

void kept_free(struct kept *kept)
{
	if (!kept)
		return;
	for (struct map_item *i = NULL; (i = map_next(&kept->logs, i));)
		kept_log_free(i->value);
	map_clear(&kept->logs, NULL);
	map_clear(&kept->removals, free);
	quotes_free(kept->quotes);
	free(kept->root);
	free(kept);
}

/* --- budgets */

void kept_shorten(const struct kept *kept, struct kept_log *log)
{
	_cleanup_free_ char *path = NULL;

	kept_log_lose(log, LOSS_EVICTED, log->n_segments ? log->segments[0].last_usec : 0);
	if (!log->n_segments)
		return;
	path = kept_segment_path(kept, log, log->segments[0].number);
	if (unlink(path) < 0 && errno != ENOENT)
		log_errno(LOG_WARNING, -errno, "cannot delete %s", path);
	log->n_segments--;
	memmove(log->segments, log->segments + 1, log->n_segments * sizeof(*log->segments));
}

/* One marker stands for all evicted containers of a service. */
static void absorb_markers(struct kept *kept, struct kept_log *log)
{
	for (struct map_item *i = NULL; (i = map_next(&kept->logs, i));) {
		struct kept_log *other = i->value;

		if (other == log || !kept_log_is_marker(other) || !streq(other->ns, log->ns) ||
		    !streq(other->service, log->service))
			continue;
		log->lost_from_usec = MIN2(log->lost_from_usec, other->lost_from_usec);
		log->lost_until_usec = MAX2(log->lost_until_usec, other->lost_until_usec);
		if (other->kind == KEPT_REPLACED || other->kind == KEPT_FAILED)
			log->kind = KEPT_REPLACED;
		discard(kept, other);
	}
}

void kept_settle(struct kept *kept)
{
	struct kept_log *log = NULL;

	while ((log = kept_log_victim(&kept->logs, &kept->budget))) {
		if (kept_log_is_marker(log)) {
			discard(kept, log);
			continue;
		}
		kept_shorten(kept, log);
		log->unsaved = true;
		if (!log->n_segments)
			absorb_markers(kept, log);
	}
	for (struct map_item *i = NULL; (i = map_next(&kept->logs, i));) {
		_cleanup_free_ char *directory = NULL;

		log = i->value;
		if (!log->unsaved)
			continue;
		directory = kept_directory(kept, log);
		if (write_json(directory, DESCRIPTION, &kept_log_schema, log) < 0)
			return;
		log->unsaved = false;
	}
}

/* If the new description cannot be written, the old one shows the loss after a restart. */
void kept_add(struct kept *kept, struct kept_log *log)
{
	_cleanup_free_ char *directory = kept_directory(kept, log);
	struct kept_log *old = NULL;

	if (kept_is_obsolete(kept, log)) {
		discard(kept, log);
		return;
	}
	log->unsaved = write_json(directory, DESCRIPTION, &kept_log_schema, log) < 0;
	old = map_put(&kept->logs, log->container, log);
	if (old && old->kind == KEPT_LIVE && log->unsaved)
		kept_log_free(old);
	else if (old)
		discard(kept, old);
	kept_settle(kept);
}

/* --- removed namespaces */

bool kept_knows(const struct kept *kept, const char *ns)
{
	if (map_get(&kept->removals, ns))
		return true;
	for (struct map_item *i = NULL; (i = map_next(&kept->logs, i));)
		if (streq(((const struct kept_log *)i->value)->ns, ns))
			return true;
	return false;
}

bool kept_is_obsolete(const struct kept *kept, const struct kept_log *log)
{
	const struct kept_removal *removal = map_get(&kept->removals, log->ns);

	return removal && log->epoch < removal->first_epoch;
}

bool kept_is_behind(const struct kept *kept, const struct agent_logs *request)
{
	const struct kept_removal *removal = map_get(&kept->removals, request->ns);

	return removal && request->removal > removal->revision;
}

/* The removal of a namespace that has only failed deploys commits nothing. */
static bool is_new_removal(const struct kept_removal *last, const struct head *head)
{
	return agent_logs_removal(head) > last->revision ||
	       (!head->n_services && !head_is_rehearsal(head) && head->open &&
		operation_has(head->open->verb, TRAIT_REMOVES) &&
		head->open->epoch > last->first_epoch);
}

/* A machine that learns of a removal late has started nothing since, so all its containers of
 * earlier deploys are obsolete. A recovered store may reuse revisions and epochs. */
void kept_take_head(struct kept *kept, const struct head *head, const char *machine)
{
	_cleanup_free_ char *directory = xasprintf("%s/" REMOVALS, kept->root);
	struct kept_removal *removal = map_get(&kept->removals, head->ns);
	const int64_t revision = agent_logs_removal(head);

	if (!removal) {
		removal = xcalloc(1, sizeof(*removal));
		removal->revision = head->n_services ? revision : 0;
		map_put(&kept->removals, head->ns, removal);
	} else if (head->generation < removal->generation ||
		   (head->generation == removal->generation && !is_new_removal(removal, head))) {
		return;
	}
	if (is_new_removal(removal, head))
		removal->first_epoch = head->open ? head->open->epoch : head->epoch + 1;
	else
		removal->first_epoch = 0;
	removal->generation = head->generation;
	removal->revision = revision;
	for (struct map_item *i = NULL; (i = map_next(&kept->logs, i));)
		if (kept_is_obsolete(kept, i->value))
			discard(kept, i->value);
	quotes_forget(kept->quotes, head->ns, removal->first_epoch);
	/* An earlier version of agentd has already started the new namespace. */
	if (head_instances_on(head, machine))
		removal->first_epoch = 0;
	write_json(directory, head->ns, &kept_removal_schema, removal);
}
