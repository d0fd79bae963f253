/* Converts the entries of a store of format 1 to the current format (pure). */
#include "ployzctl/dev/migration.h"

#define OLD_MACHINE SUBJECT_PREFIX "intent.machine."
#define OLD_INSTANCES SUBJECT_PREFIX "intent.instances."

/* The state of a namespace after the entries converted so far. */
struct latest {
	struct head *head;
	size_t index;	    /* of the head's entry in the new log */
	char *release_hash; /* of the last release */
};
struct conversion {
	struct migration *migration;
	struct map namespaces; /* name → struct latest */
};

static void latest_free(void *p)
{
	struct latest *latest = p;

	head_free(latest->head);
	free(latest->release_hash);
	free(latest);
}

static void conversion_clear(struct conversion *conversion)
{
	map_clear(&conversion->namespaces, latest_free);
}

int64_t migration_end(const struct migration_stream *stream)
{
	return stream->count ? stream->entries[stream->count - 1].sequence : 0;
}

void migration_add(struct migration_stream *stream, int64_t sequence, const char *subject,
		   json_t *value)
{
	int64_t next = migration_end(stream) + 1;

	*array_add(stream->entries, stream->count) =
		(struct migration_entry){ sequence ? sequence : next, xstrdup(subject), value };
}

void migration_store_clear(struct migration_store *store)
{
	for (size_t id = 0; id < STREAMS_COUNT; id++) {
		struct migration_stream *stream = &store->streams[id];

		for (size_t i = 0; i < stream->count; i++) {
			free(stream->entries[i].subject);
			json_decref(stream->entries[i].value);
		}
		free(steal(stream->entries));
		stream->count = 0;
	}
}

void migration_clear(struct migration *migration)
{
	migration_store_clear(&migration->store);
	strv_free(steal(migration->namespaces));
	strv_free(steal(migration->volumes));
	strv_free(steal(migration->instances));
}

static void rename_key(json_t *object, const char *from, const char *to)
{
	if (json_object_set(object, to, json_object_get(object, from)) == 0)
		json_object_del(object, from);
}

/* --- heads */

static int decode_manifest(const json_t *old, struct manifest **ret, struct failure *failure)
{
	return codec_decode_new(&manifest_schema, old, CODEC_LENIENT, (void **)ret, failure);
}

static void add_volumes(struct head *head, const struct manifest *manifest,
			const struct service *service, const char *machine)
{
	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct volume *volume = manifest_volume(manifest, service->mounts[i].volume);
		struct head_volume *record;

		if (!volume)
			continue;
		record = (struct head_volume *)head_volume(head, volume->name, machine);
		if (!record) {
			record = array_add(head->volumes, head->n_volumes);
			*record = (struct head_volume){ .name = xstrdup(volume->name),
							.machine = xstrdup(machine),
							.driver = VOLUME_DIR,
							.generation = 1 };
		}
		record->mode = volume->mode;
	}
}

/* The hashes are computed again, because an instance with another hash would be replaced. Format 1
 * did not isolate namespaces, so its revisions are reachable from all of them. */
static int complete_services(struct head *head, const struct manifest *manifest,
			     struct failure *failure)
{
	for (size_t i = 0; i < head->n_services; i++) {
		struct head_service *service = &head->services[i];
		const struct service *spec = manifest_service(manifest, service->name);

		if (!spec)
			return failure_set(failure, FAILURE_INVALID, NULL,
					   "its manifest lacks service %s", service->name);
		service->stop_grace = spec->stop_grace;
		service->reachable_from.set = service->reachable_from.all = true;
		for (size_t j = 0; j < spec->n_ports; j++)
			codec_copy_into(&port_schema, array_add(service->ports, service->n_ports),
					&spec->ports[j]);
		for (size_t j = 0; j < service->n_slots; j++) {
			free(service->slots[j].hash);
			service->slots[j].hash = service_hash(spec, service->digest);
			add_volumes(head, manifest, spec, service->slots[j].machine);
		}
	}
	free(head->hash);
	head->hash = manifest_hash(manifest);
	head_take_routes(head, manifest);
	return 0;
}

/* Appends the head's release, unless it equals the namespace's last one. */
static void add_release(struct migration *migration, struct latest *latest, struct head *head,
			struct manifest *manifest)
{
	struct migration_stream *releases = &migration->store.streams[STREAMS_MANIFESTS];
	_cleanup_free_ char *subject = subject_make(SUBJECT_MANIFEST, head->ns, NULL);
	_cleanup_(pairs_free) struct pairs digests = { NULL, 0 };
	_cleanup_free_ char *hash = NULL;
	struct release release = { .ns = head->ns,
				   .revision = head->revision,
				   .deploy = head->deploy,
				   .manifest = manifest,
				   .at = head->at,
				   .nonce = head->nonce };

	for (size_t i = 0; i < head->n_services; i++)
		if (head->services[i].digest)
			pairs_add(&digests, head->services[i].name, head->services[i].digest);
	release.digests = digests;
	release.hash = hash = release_hash(manifest, &digests);
	if (streq(hash, latest->release_hash))
		return;
	release.number = ++head->release_number;
	migration_add(releases, 0, subject, codec_encode(&release_schema, &release));
	head->release = (int64_t)releases->count;
	migration->releases_max = MAX2(migration->releases_max, release.number);
	free(latest->release_hash);
	latest->release_hash = steal(hash);
}

/* A volume stays in the head after the service that mounted it is removed. */
static void inherit(struct head *head, const struct head *before)
{
	head->release = before->release;
	head->release_number = before->release_number;
	for (size_t i = 0; i < before->n_volumes; i++)
		codec_copy_into(&head_volume_schema, array_add(head->volumes, head->n_volumes),
				&before->volumes[i]);
}

static int convert_head(struct conversion *conversion, const struct migration_entry *entry,
			struct failure *failure)
{
	struct migration *migration = conversion->migration;
	struct migration_stream *log = &migration->store.streams[STREAMS_INTENT];
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_(head_freep) struct head *head = NULL;
	struct latest *latest;

	if (codec_decode_new(&head_schema, entry->value, CODEC_LENIENT, (void **)&head, failure) <
	    0)
		return -EINVAL;
	latest = map_get(&conversion->namespaces, head->ns);
	if (latest) {
		inherit(head, latest->head);
	} else {
		latest = xcalloc(1, sizeof(*latest));
		map_put(&conversion->namespaces, head->ns, latest);
		strv_push(&migration->namespaces, xstrdup(head->ns));
	}
	if (head->revision) {
		if (decode_manifest(json_object_get(entry->value, "manifest"), &manifest, failure) <
			    0 ||
		    complete_services(head, manifest, failure) < 0)
			return -EINVAL;
		add_release(migration, latest, head, manifest);
		migration->revisions += !latest->head || latest->head->revision != head->revision;
	}
	for (size_t i = 0; i < head->n_volumes; i++)
		strv_push_unique(&migration->volumes,
				 xasprintf("%s.%s", head->ns, head->volumes[i].name));
	head->generation = MIGRATION_GENERATION;
	if (head->open)
		head->open->generation = MIGRATION_GENERATION;
	head->writer = xstrdup(head->open ? head->open->deploy : head->deploy);
	latest->index = log->count;
	migration_add(log, entry->sequence, entry->subject, codec_encode(&head_schema, head));
	head_free(latest->head);
	latest->head = steal(head);
	return 0;
}

/* --- routes, which had neither claims nor grants in format 1 */

static void grant(struct head *owner, const char *host, const char *ns)
{
	struct grant *found = NULL;

	for (size_t i = 0; i < owner->n_grants; i++)
		if (streq(owner->grants[i].host, host))
			found = &owner->grants[i];
	if (!found) {
		found = array_add(owner->grants, owner->n_grants);
		found->host = xstrdup(host);
	}
	strv_push_unique(&found->namespaces, xstrdup(ns));
}

/* Grants `other` each host that it shares with `owner`, so that its routes are still served. */
static void grant_shared_hosts(struct head *owner, const struct head *other)
{
	for (size_t i = 0; i < owner->n_routes; i++)
		for (size_t j = 0; owner->routes[i].host && j < other->n_routes; j++)
			if (other->routes[j].host &&
			    route_host_covers(owner->routes[i].host, other->routes[j].host))
				grant(owner, other->routes[j].host, other->ns);
}

/* A host belongs to the namespace that routes its path `/`, or else to the first that uses it. */
static void choose_owners(const struct head *head, struct map *owners)
{
	_cleanup_(strv_freep) char **keys = route_claim_keys(head);

	for (char **key = keys; key && *key; key++) {
		_cleanup_free_ char *root = xasprintf("%s/", *key);

		if (!map_get(owners, *key) || head_route(head, root))
			map_put(owners, *key, (void *)head);
	}
}

static void add_claim(struct migration_stream *log, char *key, const struct head *head)
{
	_cleanup_free_ char *token = route_token(key);
	_cleanup_free_ char *subject = subject_make(SUBJECT_ROUTE, token, NULL);
	const struct route_claim claim = { .key = key,
					   .ns = head->ns,
					   .deploy = head->deploy,
					   .epoch = head->epoch,
					   .generation = MIGRATION_GENERATION,
					   .at = head->at,
					   .writes = 1 };

	migration_add(log, 0, subject, codec_encode(&route_claim_schema, &claim));
}

static void claim_routes(const struct conversion *conversion)
{
	struct migration_stream *log = &conversion->migration->store.streams[STREAMS_INTENT];
	_cleanup_(map_clear_borrowed) struct map owners = MAP_INIT;

	for (const struct map_item *i = NULL; (i = map_next(&conversion->namespaces, i));) {
		const struct latest *latest = i->value;

		for (const struct map_item *j = NULL; (j = map_next(&conversion->namespaces, j));)
			if (j != i)
				grant_shared_hosts(latest->head, ((struct latest *)j->value)->head);
		json_decref(log->entries[latest->index].value);
		log->entries[latest->index].value = codec_encode(&head_schema, latest->head);
		choose_owners(latest->head, &owners);
	}
	for (const struct map_item *i = NULL; (i = map_next(&owners, i));)
		add_claim(log, i->key, i->value);
}

/* --- the other entries */

static int convert_machine(struct migration *migration, const struct migration_entry *entry,
			   struct failure *failure)
{
	_cleanup_(member_freep) struct member *member = NULL;
	_cleanup_free_ char *subject = NULL;

	if (codec_decode_new(&member_schema, entry->value, CODEC_LENIENT, (void **)&member,
			     failure) < 0)
		return -EINVAL;
	member->seat = true; /* the only machine has the store */
	subject = subject_make(SUBJECT_MEMBER, member->id, NULL);
	migration_add(&migration->store.streams[STREAMS_INTENT], entry->sequence, subject,
		      codec_encode(&member_schema, member));
	return 0;
}

static int convert_instances(struct migration *migration, const struct migration_entry *entry,
			     struct failure *failure)
{
	_cleanup_(instances_freep) struct instances *list = NULL;
	_cleanup_free_ char *subject = NULL;

	if (codec_decode_new(&instances_schema, entry->value, CODEC_LENIENT, (void **)&list,
			     failure) < 0)
		return -EINVAL;
	for (size_t i = 0; i < list->n_instances; i++)
		if (list->instances[i].state != INSTANCE_GONE)
			strv_push_unique(&migration->instances, xstrdup(list->instances[i].id));
	subject = subject_make(SUBJECT_INSTANCES, list->machine, list->ns);
	migration_add(&migration->store.streams[STREAMS_FACTS], 0, subject,
		      json_incref(entry->value));
	return 0;
}

static int convert_entry(struct conversion *conversion, enum streams_id id,
			 const struct migration_entry *entry, struct failure *failure)
{
	json_t *value;

	if (!json_is_object(entry->value))
		return failure_set(failure, FAILURE_INVALID, NULL, "it is not a JSON object");
	if (subject_match(SUBJECT_NAMESPACE, entry->subject, NULL, NULL))
		return convert_head(conversion, entry, failure);
	if (str_starts(entry->subject, OLD_MACHINE))
		return convert_machine(conversion->migration, entry, failure);
	if (str_starts(entry->subject, OLD_INSTANCES))
		return convert_instances(conversion->migration, entry, failure);
	value = json_deep_copy(entry->value);
	if (id == STREAMS_LEASES)
		rename_key(value, "life", "incarnation");
	migration_add(&conversion->migration->store.streams[id], entry->sequence, entry->subject,
		      value);
	return 0;
}

int migration_convert(const struct migration_store *old, struct migration *migration,
		      struct failure *failure)
{
	_cleanup_(conversion_clear) struct conversion conversion = { migration, MAP_INIT };
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	for (size_t id = 0; id < STREAMS_COUNT; id++)
		for (size_t i = 0; i < old->streams[id].count; i++) {
			const struct migration_entry *entry = &old->streams[id].entries[i];

			if (convert_entry(&conversion, (enum streams_id)id, entry, &why) < 0)
				return failure_set(failure, FAILURE_INVALID, NULL,
						   "entry %lld on %s is invalid: %s%s%s",
						   (long long)entry->sequence, entry->subject,
						   why.path ? why.path : "", why.path ? " " : "",
						   why.message);
		}
	claim_routes(&conversion);
	return 0;
}
