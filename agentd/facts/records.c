/* Records: remembers the name and id of each container that agentd has created. Labels are not
 * sufficient, because an image committed from a container has them too. The name is saved before
 * the creation is requested, so the container is recognised even if the answer is lost. */
#include "agentd/facts/facts.h"

#define RECORDS_MAX_BYTES (16 * 1024 * 1024)
/* New ids and removals are saved after this delay. Until its id is saved, a container is identified
 * by its name and label. */
#define RECORDS_GATHER_USEC 100000ull

static const char *const flag_keys[RECORD_FLAGS] = { "resumed", "finished", "unprobed", "replaced",
						     "restarting" };

struct record {
	char *id;	/* container id; NULL: unknown */
	bool restart;	/* agentd, not the engine, starts the container after a reboot */
	bool saved;	/* the name is in the file */
	bool uncertain; /* an unanswered request may have created the container, or still may */
	bool used;	/* this process has requested the container and not removed it */
	bool flags[RECORD_FLAGS];
	char *guess; /* may be NULL */
};

struct records {
	char *path;
	struct map map;	   /* name → struct record */
	char *incarnation; /* id of this process, included in the facts that it writes */
	char *previous;	   /* incarnation of the previous process that wrote facts */
	bool writes;
	struct deferred *save; /* saves new names at once; container creation waits for this */
	struct timer *gather;  /* saves other changes after a delay */
	void (*saved)(int error, void *userdata);
	void *userdata;
};

static void record_free(void *p)
{
	struct record *record = p;

	free(record->id);
	free(record->guess);
	free(record);
}

void records_free(struct records *records)
{
	if (!records)
		return;
	deferred_free(records->save);
	timer_free(records->gather);
	map_clear(&records->map, record_free);
	free(records->path);
	free(records->incarnation);
	free(records->previous);
	free(records);
}

static json_t *encode(const struct records *records)
{
	json_t *containers = json_object(), *restart = json_array(), *guesses = json_object();
	json_t *json = json_pack("{s:s*, s:o, s:o, s:o}", "incarnation",
				 records->writes ? records->incarnation : records->previous,
				 "containers", containers, "restart", restart, "guesses", guesses);

	for (size_t flag = 0; flag < RECORD_FLAGS; flag++)
		json_object_set_new(json, flag_keys[flag], json_array());
	for (struct map_item *i = NULL; (i = map_next(&records->map, i));) {
		const struct record *record = i->value;

		json_object_set_new(containers, i->key, json_string(record->id ? record->id : ""));
		if (record->guess)
			json_object_set_new(guesses, i->key, json_string(record->guess));
		if (record->restart)
			json_array_append_new(restart, json_string(i->key));
		for (size_t flag = 0; flag < RECORD_FLAGS; flag++)
			if (record->flags[flag])
				json_array_append_new(json_object_get(json, flag_keys[flag]),
						      json_string(i->key));
	}
	return json;
}

static int save(struct records *records)
{
	_cleanup_json_ json_t *json = encode(records);
	_cleanup_free_ char *text = json_text(json);
	int r = file_write_atomic(records->path, text, strlen(text), 0600);

	timer_disarm(records->gather);
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot write %s", records->path);
	for (struct map_item *i = NULL; (i = map_next(&records->map, i));)
		((struct record *)i->value)->saved = true;
	return 0;
}

static void on_save(void *userdata)
{
	struct records *records = userdata;
	int r = save(records);

	records->saved(r, records->userdata);
}

static int load(struct records *records)
{
	_cleanup_free_ char *text = NULL;
	_cleanup_json_ json_t *json = NULL;
	const char *name;
	json_t *id, *listed;
	size_t size = 0, i;
	int r = file_read(records->path, RECORDS_MAX_BYTES, &text, &size);

	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot read %s", records->path);
	json = json_loadb(text, size, 0, NULL);
	if (!json_is_object(json_object_get(json, "containers"))) {
		log_error("cannot read %s, which records agentd's containers: it is damaged; "
			  "remove the file and restart agentd",
			  records->path);
		return -EINVAL;
	}
	records->previous = xstrdup(json_string_value(json_object_get(json, "incarnation")));
	json_object_foreach (json_object_get(json, "containers"), name, id) {
		const char *value = json_string_value(id);
		struct record *record = xcalloc(1, sizeof(*record));

		record->id = value && *value ? xstrdup(value) : NULL;
		record->guess = xstrdup(
			json_string_value(json_object_get(json_object_get(json, "guesses"), name)));
		record->saved = true;
		record->uncertain = true;
		map_put(&records->map, name, record);
	}
	json_array_foreach (json_object_get(json, "restart"), i, listed) {
		struct record *record = map_get(&records->map, json_string_value(listed));

		if (record)
			record->restart = true;
	}
	for (size_t flag = 0; flag < RECORD_FLAGS; flag++)
		json_array_foreach (json_object_get(json, flag_keys[flag]), i, listed) {
			struct record *record = map_get(&records->map, json_string_value(listed));

			if (record)
				record->flags[flag] = true;
		}
	return 0;
}

int records_new(sd_event *loop, const char *directory, void (*saved)(int error, void *userdata),
		void *userdata, struct records **ret)
{
	_cleanup_(records_freep) struct records *records = xcalloc(1, sizeof(*records));
	int r;

	records->path = xasprintf("%s/containers.json", directory);
	records->saved = saved;
	records->userdata = userdata;
	records->save = deferred_new(loop, on_save, records);
	records->gather = timer_new(loop, on_save, records);
	records->incarnation = id_new();
	r = load(records);
	if (r < 0)
		return r;
	*ret = steal(records);
	return 0;
}

const char *records_incarnation(const struct records *records)
{
	return records->incarnation;
}

const char *records_previous(const struct records *records)
{
	return records->previous;
}

void records_write_facts(struct records *records)
{
	records->writes = true;
	/* Unless the incarnation is saved, the next process would attribute a delayed write to
	 * another machine. */
	if (save(records) < 0)
		deferred_schedule(records->save);
}

static struct record *record_add(struct records *records, const char *name)
{
	struct record *record = map_get(&records->map, name);

	if (!record) {
		record = xcalloc(1, sizeof(*record));
		map_put(&records->map, name, record);
	}
	record->used = true;
	return record;
}

bool records_expect(struct records *records, const char *name)
{
	const struct record *record = record_add(records, name);

	if (!record->saved)
		deferred_schedule(records->save);
	return record->saved;
}

void records_set_uncertain(struct records *records, const char *name)
{
	struct record *record = map_get(&records->map, name);

	if (record)
		record->uncertain = true;
}

void records_created(struct records *records, const char *name, const char *id)
{
	struct record *record = record_add(records, name);

	if (streq(record->id, id))
		return;
	free(record->id);
	record->id = xstrdup(id);
	timer_arm_within(records->gather, RECORDS_GATHER_USEC);
}

/* The engine executes a request even after its connection was closed, so a container that is
 * created late must still be recognised. */
void records_remove(struct records *records, const char *name)
{
	struct record *record = map_get(&records->map, name);

	if (!record)
		return;
	if (record->uncertain && !record->id) {
		record->used = false;
		return;
	}
	record_free(map_remove(&records->map, name));
	timer_arm_within(records->gather, RECORDS_GATHER_USEC);
}

bool records_awaits(const struct records *records, const char *name)
{
	const struct record *record = map_get(&records->map, name);

	return record && record->uncertain && !record->id;
}

void records_forget(struct records *records, const char *ns)
{
	_cleanup_free_ char *prefix = xasprintf("%s.", ns);

	for (struct map_item *i = NULL; (i = map_next(&records->map, i));) {
		struct record *record = i->value;

		if (record->used || record->id || !str_starts(i->key, prefix))
			continue;
		map_remove(&records->map, i->key);
		record_free(record);
		timer_arm_within(records->gather, RECORDS_GATHER_USEC);
	}
}

void records_set_restart(struct records *records, const char *name, bool restart)
{
	struct record *record = map_get(&records->map, name);

	if (!record || record->restart == restart)
		return;
	record->restart = restart;
	timer_arm_within(records->gather, RECORDS_GATHER_USEC);
}

bool records_restart(const struct records *records, const char *name)
{
	const struct record *record = map_get(&records->map, name);

	return record && record->restart;
}

void records_set_flag(struct records *records, const char *name, enum record_flag flag, bool value)
{
	struct record *record = map_get(&records->map, name);

	if (!record || record->flags[flag] == value)
		return;
	record->flags[flag] = value;
	if (save(records) < 0)
		deferred_schedule(records->save);
}

bool records_flag(const struct records *records, const char *name, enum record_flag flag)
{
	const struct record *record = map_get(&records->map, name);

	return record && record->flags[flag];
}

void records_set_guess(struct records *records, const char *name, const char *guess)
{
	struct record *record = map_get(&records->map, name);

	if (!record || streq(record->guess, guess))
		return;
	free(record->guess);
	record->guess = xstrdup(guess);
	timer_arm_within(records->gather, RECORDS_GATHER_USEC);
}

const char *records_guess(const struct records *records, const char *name)
{
	const struct record *record = map_get(&records->map, name);

	return record ? record->guess : NULL;
}

const char *records_id(const struct records *records, const char *name)
{
	const struct record *record = map_get(&records->map, name);

	return record ? record->id : NULL;
}

bool records_owner(const struct records *records, const struct container_seen *seen,
		   const char *machine)
{
	const char *name = seen->run ? seen->run : seen->instance ? seen->instance->id : NULL;
	const struct record *record = name ? map_get(&records->map, name) : NULL;

	if (!record || !seen->id || !streq(seen->machine, machine))
		return false;
	if (record->id)
		return streq(record->id, seen->id);
	return record->uncertain && streq(seen->name, name);
}
