/* The schema of a namespace's head, and its lookup functions. */
#include "lib/model/namespace/namespace.h"

#include "lib/base/str.h"
#include "lib/model/manifest/route-key.h"
#include "lib/model/namespace/deploy.h"
#include "lib/model/namespace/operations.h"
#include "lib/base/previous-release.h"

static const struct codec_field slot_fields[] = {
	FIELD(struct slot, slot, CODEC_INT, .flags = CODEC_REQUIRED,
	      .note = "replica number, starting at 0"),
	FIELD(struct slot, instance, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct slot, machine, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct slot, address, CODEC_STRING,
	      .note = "IPv4 address of the instance at the time of the commit"),
	FIELD(struct slot, deploy, CODEC_STRING, .note = "deploy that started the instance"),
	FIELD(struct slot, hash, CODEC_STRING,
	      .note = "hash of the service definition that the instance was created from"),
	FIELD(struct slot, restart_pending, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it may still use an instance that a commit has replaced"),
	FIELD_END,
};
const struct codec_schema slot_schema = { .name = "slot",
					  .size = sizeof(struct slot),
					  .fields = slot_fields };

static const struct codec_field head_checks_fields[] = {
	FIELD(struct head_checks, interval, CODEC_DURATION, .flags = CODEC_OMIT,
	      .initial = 1000000),
	FIELD(struct head_checks, timeout, CODEC_DURATION, .flags = CODEC_OMIT, .initial = 5000000),
	FIELD(struct head_checks, check_interval, CODEC_DURATION, .flags = CODEC_OMIT),
	FIELD(struct head_checks, check_retries, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct head_checks, check_from_image, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct head_checks, restart_after, CODEC_DURATION, .flags = CODEC_OMIT),
	FIELD(struct head_checks, restart_hung, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct head_checks, strict, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_END,
};
static const struct codec_schema head_checks_schema = SCHEMA(head_checks);

static const struct codec_field head_service_fields[] = {
	FIELD(struct head_service, name, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct head_service, digest, CODEC_STRING, .note = "image id"),
	FIELD(struct head_service, reference, CODEC_STRING, .note = "name@digest in a registry"),
	FIELD(struct head_service, built_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "when the image was built, since the epoch"),
	FIELD_LIST(struct head_service, ports, n_ports, CODEC_MAP, &port_schema),
	FIELD(struct head_service, stop_grace, CODEC_DURATION, .initial = 10 * 1000000),
	FIELD(struct head_service, reachable_from, CODEC_CUSTOM, .custom = &reach_custom,
	      .note = "other namespaces whose containers may connect"),
	FIELD_LIST(struct head_service, slots, n_slots, CODEC_LIST, &slot_schema),
	FIELD(struct head_service, aliases, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct head_service, compose_project, CODEC_NAME),
	FIELD(struct head_service, compose_networks, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct head_service, followed, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "in an open deploy: a replace_with names it"),
	FIELD(struct head_service, schedule, CODEC_POINTER, .schema = &job_schedule_schema,
	      .note = "absent: the service is not a job"),
	FIELD(struct head_service, checks, CODEC_POINTER, .schema = &head_checks_schema,
	      .note = "the keys of ready that apply to running instances"),
	FIELD(struct head_service, near, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "gateways and resolvers prefer the replicas of their own region"),
	FIELD(struct head_service, may_fail, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it runs once, and a rollback has accepted its failure"),
	FIELD(struct head_service, ran_epoch, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX,
	      .note = "of the last commit that has run its pre_deploy, or a process that can "
		      "finish"),
	FIELD(struct head_service, unmigrated, CODEC_STRING,
	      .note = "pre_deploy or once, if a failover has not been able to repeat that "
		      "migration"),
	FIELD(struct head_service, page_status, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "of GET / when a release last requested it"),
	FIELD(struct head_service, replaced, CODEC_STRV,
	      .note = "the instances that were last replaced or removed"),
	FIELD_END,
};
const struct codec_schema head_service_schema = {
	.name = "head_service",
	.size = sizeof(struct head_service),
	.fields = head_service_fields,
};

static const struct codec_field head_route_fields[] = {
	FIELD(struct head_route, key, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "host and path, or tcp/port"),
	FIELD(struct head_route, service, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct head_route, port, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "name of one of the service's ports"),
	FIELD(struct head_route, host, CODEC_STRING, .note = "only for http routes"),
	FIELD(struct head_route, path, CODEC_STRING, .note = "only for http routes"),
	FIELD(struct head_route, strip, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "only for http routes"),
	FIELD(struct head_route, listen, CODEC_INT, .flags = CODEC_OMIT, .max = 65535,
	      .note = "only for tcp routes"),
	FIELD(struct head_route, options, CODEC_STRUCT, .flags = CODEC_OMIT,
	      .schema = &route_options_schema),
	FIELD_END,
};
static const struct codec_schema head_route_schema = {
	.name = "head_route",
	.size = sizeof(struct head_route),
	.fields = head_route_fields,
};

static const struct codec_field gap_fields[] = {
	FIELD(struct gap, after, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX,
	      .note = "epoch of the snapshot that a failover used; absent: the data is new"),
	FIELD(struct gap, before, CODEC_INT, .flags = CODEC_REQUIRED, .max = EPOCH_MAX,
	      .note = "epoch of the deploy that gave the volume its data"),
	FIELD_END,
};
static const struct codec_schema gap_schema = SCHEMA(gap);

#define PAUSE_FIELD(type, member, note_) \
	FIELD(type, member, CODEC_DURATION, .flags = CODEC_OMIT, .max = INT64_MAX, .note = (note_))

const char *const tracking_names[] = {
	[TRACKING_UNKNOWN] = "unknown",
	[TRACKING_ON] = "on",
	[TRACKING_OLDER] = "older",
	[TRACKING_FILE_SYSTEM] = "file-system",
	[TRACKING_JOURNAL] = "journal",
	[TRACKING_MULTIPATH] = "multipath",
	[TRACKING_KERNEL] = "kernel",
	[TRACKING_CANARY] = "canary",
	[TRACKING_STOPPED] = "stopped",
	[TRACKING_MISSED] = "missed",
	NULL,
};

static const struct codec_field volume_pause_fields[] = {
	PAUSE_FIELD(struct volume_pause, took, "if it was refused: what it would have taken"),
	FIELD(struct volume_pause, at, CODEC_STRING, .max = 40, .note = "when its deploy began"),
	FIELD(struct volume_pause, overran, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the last freeze has ended at its limit"),
	FIELD(struct volume_pause, refused, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the freeze may not last that long"),
	FIELD(struct volume_pause, exceeded, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the last freeze was longer than `took`"),
	FIELD(struct volume_pause, tracking, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = tracking_names, .note = "whether only the changed blocks were read"),
	FIELD_END,
};
const struct codec_schema volume_pause_schema = SCHEMA(volume_pause);

static const struct codec_field head_volume_fields[] = {
	FIELD(struct head_volume, name, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct head_volume, machine, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "machine that stores the volume's data"),
	FIELD(struct head_volume, mode, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = volume_mode_names),
	FIELD(struct head_volume, driver, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = volume_driver_names),
	FIELD(struct head_volume, generation, CODEC_INT, .min = 1, .max = INT64_MAX, .initial = 1,
	      .note = "incremented when the data is moved or restored"),
	FIELD(struct head_volume, uncommitted, CODEC_STRING,
	      .note = "deploy that recorded the volume; absent once a commit has mounted it"),
	FIELD_LIST(struct head_volume, gaps, n_gaps, CODEC_LIST, &gap_schema, .flags = CODEC_OMIT,
		   .note = "the epochs from whose snapshots the data does not descend"),
	FIELD(struct head_volume, rewound, CODEC_POINTER, .schema = &gap_schema,
	      .note = "the epochs whose writes the last restore or failover has discarded"),
	FIELD_LIST(struct head_volume, rewinds, n_rewinds, CODEC_LIST, &gap_schema,
		   .flags = CODEC_OMIT, .note = "further epochs whose writes were discarded"),
	FIELD(struct head_volume, standbys, CODEC_STRV,
	      .note = "machines on which a deploy has last seen a standby"),
	FIELD(struct head_volume, unsaved, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the last manifest that named the volume had backup: false"),
	PAUSE_FIELD(struct head_volume, max_pause, "as in that manifest"),
	PAUSE_FIELD(struct head_volume, pause_budget, "as in that manifest"),
	FIELD(struct head_volume, standby_pause, CODEC_POINTER, .schema = &volume_pause_schema,
	      .note = "the freeze for the last refresh of its standby"),
	FIELD(struct head_volume, standby_failure, CODEC_STRING,
	      .note = "why the last of the frequent refreshes has failed"),
	FIELD(struct head_volume, backup_pause, CODEC_POINTER, .schema = &volume_pause_schema,
	      .note = "the freeze for its last backup, if that was refused"),
	FIELD_END,
};
const struct codec_schema head_volume_schema = {
	.name = "head_volume",
	.size = sizeof(struct head_volume),
	.fields = head_volume_fields,
};

static const struct codec_field open_deploy_fields[] = {
	FIELD(struct open_deploy, deploy, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct open_deploy, epoch, CODEC_INT, .flags = CODEC_REQUIRED, .max = EPOCH_MAX),
	FIELD(struct open_deploy, generation, CODEC_INT, .max = EPOCH_MAX,
	      .note = "generation of the store"),
	FIELD(struct open_deploy, machine, CODEC_STRING,
	      .note = "machine whose leased daemon executes the deploy"),
	FIELD(struct open_deploy, verb, CODEC_STRING),
	FIELD_KEY(struct open_deploy, operator_, "operator", CODEC_STRING),
	FIELD(struct open_deploy, since, CODEC_STRING),
	FIELD(struct open_deploy, sources, CODEC_STRV,
	      .note = "for a branch: its source and ancestors"),
	FIELD(struct open_deploy, internal, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it creates a branch whose containers reach only each other"),
	FIELD(struct open_deploy, yields, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it ends when another change needs the namespace"),
	FIELD(struct open_deploy, failover, CODEC_STRV,
	      .note = "volumes on whose recorded copies nothing may start"),
	FIELD_LIST(struct open_deploy, services, n_services, CODEC_LIST, &head_service_schema,
		   .flags = CODEC_OMIT,
		   .note = "aliases and kept slots that its candidates resolve"),
	FIELD_END,
};
const struct codec_schema open_deploy_schema = {
	.name = "open_deploy",
	.size = sizeof(struct open_deploy),
	.fields = open_deploy_fields,
};

static const struct codec_field head_revision_fields[] = {
	FIELD(struct head_revision, revision, CODEC_INT, .flags = CODEC_REQUIRED),
	FIELD(struct head_revision, release, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct head_revision, hash, CODEC_STRING),
	FIELD(struct head_revision, deploy, CODEC_STRING),
	FIELD(struct head_revision, verb, CODEC_STRING),
	FIELD(struct head_revision, branch, CODEC_STRING,
	      .note = "the deploy that made the branch to which the revision belongs"),
	FIELD_END,
};
const struct codec_schema head_revision_schema = SCHEMA(head_revision);

static const struct codec_field head_fields[] = {
	FIELD_KEY(struct head, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct head, revision, CODEC_INT,
	      .note = "incremented by each commit; 0 before the first commit"),
	FIELD(struct head, committed, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "sequence of the entry that committed this state; absent: this entry itself"),
	FIELD(struct head, deploy, CODEC_STRING, .note = "deploy that committed this state"),
	FIELD(struct head, verb, CODEC_STRING),
	FIELD_KEY(struct head, operator_, "operator", CODEC_STRING),
	FIELD(struct head, from, CODEC_STRING, .note = "machine on which the command was run"),
	FIELD(struct head, why, CODEC_STRING),
	FIELD(struct head, at, CODEC_STRING,
	      .note = "time of the commit or, before the first commit, time of this entry"),
	FIELD(struct head, writer, CODEC_STRING, .note = "the deploy that wrote this entry"),
	FIELD(struct head, epoch, CODEC_INT, .max = EPOCH_MAX, .note = "epoch of the writer"),
	FIELD(struct head, generation, CODEC_INT, .max = EPOCH_MAX,
	      .note = "generation of the store"),
	FIELD(struct head, nonce, CODEC_STRING, .note = "lets the writer recognise its own entry"),
	FIELD(struct head, hash, CODEC_STRING, .note = "hash of the committed manifest"),
	FIELD(struct head, release, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "sequence of the committed manifest in PLOYZ_MANIFESTS"),
	FIELD(struct head, release_number, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "release number of the committed manifest"),
	FIELD(struct head, facts, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "sequence in PLOYZ_FACTS at which the committed instances were ready"),
	FIELD_LIST(struct head, services, n_services, CODEC_LIST, &head_service_schema),
	FIELD_LIST(struct head, routes, n_routes, CODEC_LIST, &head_route_schema),
	FIELD_LIST(struct head, grants, n_grants, CODEC_LIST, &grant_schema),
	FIELD_LIST(struct head, volumes, n_volumes, CODEC_LIST, &head_volume_schema),
	FIELD_LIST(struct head, uncommitted, n_uncommitted, CODEC_LIST, &head_volume_schema,
		   .note = "volumes that deploys have placed and no commit has mounted"),
	FIELD(struct head, lineage, CODEC_POINTER, .schema = &lineage_schema,
	      .note = "absent: the namespace is not a branch"),
	FIELD(struct head, internal, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a restore has isolated it like an internal branch"),
	FIELD(struct head, copy_of, CODEC_NAME,
	      .note = "the source of a removed or failed branch that has had this name"),
	FIELD(struct head, first_revision, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "the revision that has used the name again after a removal"),
	FIELD(struct head, routine, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the entry opens or closes one of the frequent refreshes"),
	FIELD(struct head, migrated, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX,
	      .note = "epoch of the last deploy that has begun a migration"),
	FIELD(struct head, former_branch, CODEC_STRING,
	      .note = "the deploy that made a removed branch to which a rollback has returned"),
	FIELD(struct head, restored, CODEC_STRING,
	      .note = "the id of the last off-site backup that was restored"),
	FIELD(struct head, held_jobs, CODEC_STRV,
	      .note = "the jobs of a restored namespace, which begin paused"),
	FIELD(struct head, held_since, CODEC_PAIRS,
	      .note = "for each of them, the sequence before which a resumption does not count"),
	FIELD(struct head, note_hashes, CODEC_STRING,
	      .note = "hashes of the notes that ployzctl has printed about the Compose files"),
	FIELD(struct head, project, CODEC_STRING,
	      .note = "a digest by which ployzctl recognises the Compose project"),
	FIELD(struct head, project_since, CODEC_INT, .flags = CODEC_OMIT, .max = INT64_MAX,
	      .note = "the first revision with that digest"),
	FIELD(struct head, down, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it is empty, and keeps its images for a rollback"),
	FIELD_LIST(struct head, earlier, n_earlier, CODEC_LIST, &head_revision_schema,
		   .note = "10 revisions before this one, for a rollback"),
	FIELD(struct head, open, CODEC_POINTER, .schema = &open_deploy_schema,
	      .note = "the deploy in progress; absent: none"),
	FIELD(struct head, outcome, CODEC_STRING,
	      .note = "outcome of the deploy that this entry closes"),
	FIELD(struct head, hostnames, CODEC_PAIRS,
	      .note = "host name of each SERVICE.SLOT with data, unless it is the default"),
	FIELD(struct head, builds, CODEC_STRV,
	      .note = "id and =CONTENT of each build that a takeover has made the namespace's own"),
	FIELD_END,
};
const struct codec_schema head_schema = { .name = "head",
					  .after_encode = previous_add_to_head,
					  .size = sizeof(struct head),
					  .fields = head_fields };

uint64_t head_committed(const struct head *head, uint64_t sequence)
{
	if (!head->revision)
		return 0;
	return head->committed ? (uint64_t)head->committed : sequence;
}

const char *head_branch(const struct head *head)
{
	if (head->former_branch || !head->lineage)
		return head->former_branch;
	return head->lineage->deploy ?: head->ns;
}

int64_t head_revision_of(const struct head *head, const char *deploy)
{
	for (size_t i = 0; head && i < head->n_earlier; i++)
		if (streq(head->earlier[i].deploy, deploy))
			return head->earlier[i].revision;
	return head && streq(head->deploy, deploy) ? head->revision : 0;
}

struct head_revision head_own_revision(const struct head *head)
{
	return (struct head_revision){ .revision = head->revision,
				       .release = head->release,
				       .hash = head->hash,
				       .deploy = head->deploy,
				       .verb = head->verb,
				       .branch = (char *)head_branch(head) };
}

static void forget_one(struct head *head)
{
	size_t at = 0;

	while (at < head->n_earlier && !operation_has(head->earlier[at].verb, TRAIT_ROUTINE))
		at++;
	if (at == head->n_earlier)
		at = 0;
	codec_clear(&head_revision_schema, &head->earlier[at]);
	head->n_earlier--;
	memmove(head->earlier + at, head->earlier + at + 1,
		(head->n_earlier - at) * sizeof(*head->earlier));
}

static void remember(struct head *head, const struct head_revision *revision)
{
	size_t at = 0;

	while (at < head->n_earlier && head->earlier[at].revision < revision->revision)
		at++;
	if (at < head->n_earlier && head->earlier[at].revision == revision->revision) {
		codec_clear(&head_revision_schema, &head->earlier[at]);
	} else {
		array_add(head->earlier, head->n_earlier);
		memmove(head->earlier + at + 1, head->earlier + at,
			(head->n_earlier - at - 1) * sizeof(*head->earlier));
	}
	codec_copy_into(&head_revision_schema, &head->earlier[at], revision);
	if (head->n_earlier > HEAD_EARLIER_MAX)
		forget_one(head);
}

void head_remember(struct head *head, const struct head *entry)
{
	const struct head_revision own = head_own_revision(entry);

	for (size_t i = 0; i < entry->n_earlier; i++)
		remember(head, &entry->earlier[i]);
	if (entry->revision && entry->revision < head->revision)
		remember(head, &own);
}

char **head_sources(const struct head *head)
{
	if (head->open && head->open->sources)
		return strv_copy(head->open->sources);
	return head->lineage ? lineage_sources(head->lineage) : NULL;
}

bool head_is_rehearsal(const struct head *head)
{
	return head->lineage && head->lineage->rehearsal;
}

bool head_is_empty(const struct head *head)
{
	return !head->n_services && !head_volume_at(head, 0);
}

const struct head_service *head_service(const struct head *head, const char *name)
{
	for (size_t i = 0; i < head->n_services; i++)
		if (streq(head->services[i].name, name))
			return &head->services[i];
	return NULL;
}

const struct slot *head_instance(const struct head *head, const char *instance,
				 const struct head_service **ret_service)
{
	for (size_t i = 0; instance && i < head->n_services; i++)
		for (size_t j = 0; j < head->services[i].n_slots; j++)
			if (streq(head->services[i].slots[j].instance, instance)) {
				if (ret_service)
					*ret_service = &head->services[i];
				return &head->services[i].slots[j];
			}
	return NULL;
}

size_t head_instances_on(const struct head *head, const char *machine)
{
	size_t count = 0;

	for (size_t i = 0; i < head->n_services; i++)
		for (size_t j = 0; j < head->services[i].n_slots; j++)
			count += streq(head->services[i].slots[j].machine, machine);
	return count;
}

const struct port *head_service_port(const struct head_service *service, const char *name)
{
	for (size_t i = 0; i < service->n_ports; i++)
		if (streq(service->ports[i].name, name))
			return &service->ports[i];
	return NULL;
}

const struct head_volume *head_volume_at(const struct head *head, size_t index)
{
	if (index < head->n_volumes)
		return &head->volumes[index];
	index -= head->n_volumes;
	return index < head->n_uncommitted ? &head->uncommitted[index] : NULL;
}

const struct head_volume *head_volume(const struct head *head, const char *name,
				      const char *machine)
{
	const struct head_volume *volume;

	for (size_t i = 0; (volume = head_volume_at(head, i)); i++)
		if (streq(volume->name, name) && (!machine || streq(volume->machine, machine)))
			return volume;
	return NULL;
}

char *migration_command(const char *ns, const char *service, bool pre_deploy)
{
	return xasprintf("ployzctl restart %s/%s%s", ns, service,
			 pre_deploy ? " --pre-deploy" : "");
}

const struct head_route *head_route(const struct head *head, const char *key)
{
	for (size_t i = 0; i < head->n_routes; i++)
		if (streq(head->routes[i].key, key))
			return &head->routes[i];
	return NULL;
}

bool head_has_tls(const struct head *head)
{
	for (size_t i = 0; i < head->n_routes; i++)
		if (head->routes[i].options.tls.mode)
			return true;
	return false;
}

bool head_may_serve(const struct head *head, const struct watermark *applied)
{
	if (applied->generation && head->generation > applied->generation)
		return !head->facts;
	return head->generation != applied->generation || applied->facts >= head->facts;
}

static struct head_checks *checks_of(const struct service *service)
{
	struct head_checks *checks = codec_new(&head_checks_schema);
	struct ready ready;

	service_ready(service, &ready);
	checks->interval = ready.interval;
	checks->timeout = ready.timeout;
	checks->check_interval = ready.check_interval;
	checks->check_retries = ready.check_retries;
	checks->check_from_image = ready.check_from_image;
	checks->restart_after = ready.restart_after;
	checks->restart_hung = ready.restart_hung;
	checks->strict = ready.strict;
	return checks;
}

struct head_service *head_add_service(struct head *head, const struct manifest *manifest,
				      const struct service *wanted)
{
	struct head_service *service = array_add(head->services, head->n_services);

	service->name = xstrdup(wanted->name);
	service->aliases = strv_copy(wanted->aliases);
	service->compose_project = xstrdup(wanted->compose_project);
	service->compose_networks = strv_copy(wanted->compose_networks);
	service->stop_grace = wanted->stop_grace;
	service->schedule = codec_copy(&job_schedule_schema, wanted->schedule);
	service->checks = wanted->schedule ? NULL : checks_of(wanted);
	reach_copy(&service->reachable_from, manifest_reach(manifest, wanted));
	for (size_t i = 0; i < wanted->n_ports; i++)
		codec_copy_into(&port_schema, array_add(service->ports, service->n_ports),
				&wanted->ports[i]);
	return service;
}

static void take_http(struct head *head, const struct service *service,
		      const struct http_route *http)
{
	for (char **host = http->hosts; host && *host; host++) {
		struct head_route *route = array_add(head->routes, head->n_routes);

		route->host = xstrdup(route_options_host(&http->options, *host));
		route->key = route_key_http(route->host, http->path);
		route->service = xstrdup(service->name);
		route->port = xstrdup(http->port);
		route->path = xstrdup(http->path);
		route->strip = http->strip;
		codec_copy_into(&route_options_schema, &route->options, &http->options);
	}
}

static void take_tcp(struct head *head, const struct service *service, const struct tcp_route *tcp)
{
	struct head_route *route = array_add(head->routes, head->n_routes);

	route->key = route_key_tcp(tcp->listen);
	route->service = xstrdup(service->name);
	route->port = xstrdup(tcp->port);
	route->listen = tcp->listen;
	route->options.proxy_protocol = tcp->proxy_protocol;
}

void head_take_routes(struct head *head, const struct manifest *manifest)
{
	for (size_t i = 0; i < head->n_routes; i++)
		codec_clear(&head_route_schema, &head->routes[i]);
	free(steal(head->routes));
	head->n_routes = 0;
	for (size_t i = 0; i < head->n_grants; i++)
		codec_clear(&grant_schema, &head->grants[i]);
	free(steal(head->grants));
	head->n_grants = 0;
	for (size_t i = 0; i < manifest->n_services; i++) {
		const struct service *service = &manifest->services[i];

		for (size_t j = 0; j < service->n_routes; j++) {
			if (service->routes[j].http)
				take_http(head, service, service->routes[j].http);
			if (service->routes[j].tcp)
				take_tcp(head, service, service->routes[j].tcp);
		}
	}
	for (size_t i = 0; i < manifest->grants.count; i++)
		codec_copy_into(&grant_schema, array_add(head->grants, head->n_grants),
				&manifest->grants.items[i]);
}

char **head_service_gone(const struct head_service *before, const struct head_service *after)
{
	char **ids = nullptr;

	for (size_t i = 0; i < before->n_slots; i++) {
		bool stays = false;

		for (size_t j = 0; after && !stays && j < after->n_slots; j++)
			stays = streq(before->slots[i].instance, after->slots[j].instance);
		if (!stays)
			strv_push(&ids, xstrdup(before->slots[i].instance));
	}
	return ids;
}
