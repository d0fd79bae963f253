/* Formats log entries as text for `ployzctl events` (pure). */
#include "lib/bus/head-decode.h"
#include "lib/model/cluster/alert.h"
#include "lib/model/cluster/invite.h"
#include "lib/model/gateway/pause.h"
#include "lib/model/gateway/trust.h"
#include "lib/model/manifest/policy.h"
#include "lib/model/recovery/offsite.h"
#include "ployzctl/client/copies/copies.h"
#include "ployzctl/report/inspect/inspect.h"

static void free_instances(void *instances)
{
	instances_free(instances);
}

static void free_lines(void *lines)
{
	strv_free(lines);
}

void event_memory_clear(struct event_memory *memory)
{
	map_clear(&memory->moves, free_lines);
	map_clear(&memory->facts, free_instances);
}

static void add_line(char ***lines, struct strbuf *text)
{
	strv_push(lines, strbuf_steal(text));
}

static const char *or_else(const char *text, const char *otherwise)
{
	return text && *text ? text : otherwise;
}

static size_t count_slots(const struct head *head)
{
	size_t n = 0;

	for (size_t i = 0; i < head->n_services; i++)
		n += head->services[i].n_slots;
	return n;
}

/* A head is written when a deploy opens, when it commits, and when it is closed without a commit.
 */
/* Returns whether the entry is the one in which the open deploy records its new volumes. */
static bool volume_lines(const struct head *head, char ***lines)
{
	bool found = false;

	for (size_t i = 0; head->open && i < head->n_uncommitted; i++) {
		const struct head_volume *volume = &head->uncommitted[i];
		struct strbuf text = STRBUF_INIT;

		if (!streq(volume->uncommitted, head->open->deploy))
			continue;
		strbuf_printf(&text, "deploy %s placed the new volume %s on %s",
			      volume->uncommitted, volume->name, volume->machine);
		add_line(lines, &text);
		found = true;
	}
	return found;
}

static void head_lines(const struct head *head, char ***lines)
{
	struct strbuf text = STRBUF_INIT;

	if (volume_lines(head, lines))
		return;
	if (head->open) {
		strbuf_printf(&text, "%s opened %s %s, executed by %s, epoch %lld",
			      or_else(head->open->operator_, "unknown operator"),
			      or_else(head->open->verb, "deploy"), head->open->deploy,
			      or_else(head->open->machine, "unknown machine"),
			      (long long)head->open->epoch);
	} else if (head->revision && !head->committed) {
		strbuf_printf(&text, "%s committed revision %lld in %s %s",
			      or_else(head->operator_, "unknown operator"),
			      (long long)head->revision, or_else(head->verb, "deploy"),
			      or_else(head->deploy, "-"));
		if (head->from)
			strbuf_printf(&text, " from %s", head->from);
		strbuf_printf(&text, ": %zu %s, %zu %s", head->n_services,
			      head->n_services == 1 ? "service" : "services", count_slots(head),
			      count_slots(head) == 1 ? "instance" : "instances");
		if (head->why)
			strbuf_printf(&text, ", reason: %s", terminal_literal(head->why));
	} else {
		strbuf_printf(&text, "the open deploy was closed: %s; ",
			      or_else(head->outcome, "no outcome recorded"));
		if (head->revision)
			strbuf_printf(&text, "revision %lld remains", (long long)head->revision);
		else
			strbuf_puts(&text, "nothing was ever committed");
	}
	add_line(lines, &text);
}

/* A move is recorded before its deploy commits, and takes effect only with that commit. */
static void move_lines(struct event_memory *memory, const struct volume_move *move, char ***lines)
{
	_cleanup_free_ char *subject = history_subject(move), *figures = history_figures(move);
	char **pending = map_remove(&memory->moves, move->deploy);

	strv_push(lines,
		  xasprintf("volume %s: deploy %s prepared the %s%s%s", move->volume, move->deploy,
			    subject, figures ? ": " : "", or_else(figures, "")));
	strv_push(&pending, xasprintf("volume %s: the %s took effect", move->volume, subject));
	map_put(&memory->moves, move->deploy, pending);
}

static void moved_lines(struct event_memory *memory, const struct head *head, char ***lines)
{
	_cleanup_(strv_freep) char **pending =
		head->deploy ? map_remove(&memory->moves, head->deploy) : NULL;

	for (char **line = pending; line && *line; line++)
		strv_push(lines, xstrdup(*line));
}

static void instance_line(const char *machine, const struct instance *before,
			  const struct instance *now, char ***lines)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%s/%lld ", now->service, (long long)now->slot);
	if (before && before->state != now->state)
		strbuf_printf(&text, "%s, then ", instance_label(before));
	strbuf_printf(&text, "%s on %s", instance_label(now), machine);
	if (now->address && now->state != INSTANCE_GONE)
		strbuf_printf(&text, " at %s", now->address);
	if (now->restarts && (!before || before->restarts != now->restarts))
		strbuf_printf(&text, ", restart %lld", (long long)now->restarts);
	strbuf_printf(&text, " (%s)", now->id);
	if (now->reason)
		strbuf_printf(&text, ": %s", now->reason);
	add_line(lines, &text);
}

static bool same(const struct instance *a, const struct instance *b)
{
	return a->state == b->state && a->restarts == b->restarts &&
	       streq(a->address, b->address) && streq(a->reason, b->reason);
}

static void instances_lines(struct event_memory *memory, const char *subject,
			    const struct instances *now, char ***lines)
{
	struct instances *before = map_get(&memory->facts, subject);

	for (size_t i = 0; i < now->n_instances; i++) {
		const struct instance *old =
			before ? instances_find(before, now->instances[i].id) : NULL;

		if (!old || !same(old, &now->instances[i]))
			instance_line(now->machine, old, &now->instances[i], lines);
	}
	for (size_t i = 0; before && i < before->n_instances; i++)
		if (!instances_find(now, before->instances[i].id)) {
			struct strbuf text = STRBUF_INIT;

			strbuf_printf(&text, "%s is no longer listed on %s",
				      before->instances[i].id, now->machine);
			add_line(lines, &text);
		}
	instances_free(before);
	map_put(&memory->facts, subject, codec_copy(&instances_schema, now));
}

static void member_lines(const struct member *member, char ***lines)
{
	struct strbuf text = STRBUF_INIT;

	if (member->operator_)
		strbuf_printf(&text, "%s changed ", member->operator_);
	strbuf_printf(&text, "%s%s%s", names_word(member), member->operator_ ? ": " : " is ",
		      life_cycle_names[member->life_cycle]);
	if (member->region)
		strbuf_printf(&text, ", region %s", member->region);
	if (member->subnet)
		strbuf_printf(&text, ", containers in %s", member->subnet);
	if (member->seat)
		strbuf_puts(&text, ", runs a store");
	if (member->why)
		strbuf_printf(&text, ", reason: %s", terminal_literal(member->why));
	add_line(lines, &text);
}

static void machine_facts_lines(const struct machine_facts *facts, char ***lines)
{
	_cleanup_free_ char *memory = size_human(facts->memory);
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%s reports version %s, %s, %lld CPUs, %s of memory, generation %lld",
		      facts->machine, or_else(facts->version, "unknown"),
		      or_else(facts->arch, "unknown architecture"), (long long)facts->cpus, memory,
		      (long long)facts->generation);
	if (facts->stopping)
		strbuf_puts(&text, "; it shuts down");
	add_line(lines, &text);
}

static void route_lines(const struct route_claim *claim, char ***lines)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "deploy %s claimed route %s, epoch %lld", claim->deploy, claim->key,
		      (long long)claim->epoch);
	add_line(lines, &text);
}

static void policy_lines(const struct policy *policy, char ***lines)
{
	_cleanup_free_ char *memory = size_human(policy->memory), *log = size_human(policy->log);
	_cleanup_free_ char *secrets = size_human(policy->secrets), *ports = policy_ports(policy);
	_cleanup_free_ char *privileges = policy_privileges(policy);
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%s set the policy: ", or_else(policy->operator_, "unknown operator"));
	if (policy->instances)
		strbuf_printf(&text, "%lld instances, ", (long long)policy->instances);
	if (policy->memory)
		strbuf_printf(&text, "%s of memory, ", memory);
	if (policy->cpus > 0)
		strbuf_printf(&text, "%g CPUs, ", policy->cpus);
	if (policy->log)
		strbuf_printf(&text, "%s of output, ", log);
	if (policy->secrets)
		strbuf_printf(&text, "%s of secrets, ", secrets);
	strbuf_printf(&text, "ports %s%s%s", ports, *privileges ? "," : "", privileges);
	if (policy->why)
		strbuf_printf(&text, ", reason: %s", terminal_literal(policy->why));
	add_line(lines, &text);
}

static void trust_lines(const struct route_trust *trust, char ***lines)
{
	_cleanup_free_ char *networks = strv_join(trust->networks, " ");
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%s set the trusted proxies: %s%s",
		      or_else(trust->operator_, "unknown operator"),
		      strv_count(trust->networks) ? networks : "none",
		      trust->proxy_protocol ? ", with the PROXY protocol" : "");
	add_line(lines, &text);
}

static void pause_lines(const struct route_pause *pause, char ***lines)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%s %s the routes", or_else(pause->operator_, "unknown operator"),
		      pause->paused ? "paused" : "resumed");
	if (pause->message)
		strbuf_printf(&text, ": %s", terminal_literal(pause->message));
	add_line(lines, &text);
}

static void schedule_lines(const struct schedule_record *record, char ***lines)
{
	static const char *const done[] = { [SCHEDULE_ADD] = "added",
					    [SCHEDULE_PAUSE] = "paused",
					    [SCHEDULE_RESUME] = "resumed",
					    [SCHEDULE_REMOVE] = "removed" };
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%s %s schedule %s", or_else(record->operator_, "unknown operator"),
		      done[record->action], record->name);
	if (record->action == SCHEDULE_ADD && record->times && record->command) {
		_cleanup_free_ char *times = times_text(record->times);
		_cleanup_free_ char *command = strv_join(record->command, " ");

		strbuf_printf(&text, " (%s): %s", times, command);
	}
	add_line(lines, &text);
}

static void alert_lines(const struct alert *alert, char ***lines)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%s %s alert %s", or_else(alert->operator_, "unknown operator"),
		      alert->removed ? "removed" : "added", alert->name);
	if (alert->webhook)
		strbuf_printf(&text, ", with a webhook at %s", alert->webhook);
	if (alert->heartbeat)
		strbuf_printf(&text, ", with a heartbeat at %s", alert->heartbeat);
	add_line(lines, &text);
}

static void offsite_lines(const struct offsite_state *state, char ***lines)
{
	strv_push(lines, xasprintf("recorded the off-site backups of %zu namespace%s in %s",
				   state->n_saved, state->n_saved == 1 ? "" : "s",
				   or_else(state->repository, "-")));
}

static void release_lines(const struct release *release, char ***lines)
{
	const struct manifest *manifest = release->manifest;
	size_t n = manifest ? manifest->n_services : 0;
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "deploy %s stored the manifest for revision %lld: %zu %s",
		      or_else(release->deploy, "-"), (long long)release->revision, n,
		      n == 1 ? "service" : "services");
	add_line(lines, &text);
}

static void region_lines(const struct region *region, char ***lines)
{
	struct strbuf text = STRBUF_INIT;

	if (region->removed)
		strbuf_printf(&text, "%s removed region %s",
			      or_else(region->who, "unknown operator"), region->name);
	else
		strbuf_printf(&text, "%s set region %s to %s",
			      or_else(region->who, "unknown operator"), region->name,
			      region_role_names[region->role]);
	add_line(lines, &text);
}

static void operator_lines(const struct operator_record *record, char ***lines)
{
	const char *by = or_else(record->operator_, "init");
	_cleanup_free_ char *scopes = scope_text(record);
	struct strbuf text = STRBUF_INIT;

	if (operator_key(record))
		strbuf_printf(&text, "%s gave operator %s the scopes %s", by, record->name, scopes);
	else
		strbuf_printf(&text, "%s removed operator %s", by, record->name);
	add_line(lines, &text);
}

static void password_lines(const struct password_change *change, char ***lines)
{
	strv_push(lines, xasprintf("%s replaced the passwords of the buses",
				   or_else(change->operator_, "unknown operator")));
}

static void subnet_lines(const char *subnet, const struct machine_claim *claim, char ***lines)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%s claimed ", claim->machine);
	for (const char *p = subnet; *p; p++)
		strbuf_printf(&text, "%c", *p == '-' ? '.' : *p);
	strbuf_puts(&text, ".0/24 for its containers");
	add_line(lines, &text);
}

static void name_lines(const char *name, const struct machine_claim *claim, char ***lines)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%s claimed the name %s", claim->machine, name);
	add_line(lines, &text);
}

static void invite_lines(const struct invite *invite, char ***lines)
{
	struct strbuf text = STRBUF_INIT;

	if (invite->state == INVITE_USED)
		strbuf_printf(&text, "%s used invite %s", or_else(invite->machine, "?"),
			      invite->id);
	else if (invite->state == INVITE_ISSUED)
		strbuf_printf(&text, "%s issued invite %s on %s",
			      or_else(invite->operator_, "unknown operator"), invite->id,
			      invite->issuer);
	else if (invite->revoked_by)
		strbuf_printf(&text, "%s revoked invite %s", invite->revoked_by, invite->id);
	else
		strbuf_printf(&text, "invite %s expired", invite->id);
	add_line(lines, &text);
}

/* The kinds of log entry, and the category under which `events` lists each kind. */
static const struct kind {
	enum subject_id subject;
	const char *about; /* category; NULL: use the namespace (the last subject token) */
} kinds[] = {
	{ SUBJECT_NAMESPACE, NULL },	      { SUBJECT_INSTANCES, NULL },
	{ SUBJECT_MANIFEST, NULL },	      { SUBJECT_MEMBER, "machine" },
	{ SUBJECT_MACHINE_FACTS, "machine" }, { SUBJECT_REGION, "region" },
	{ SUBJECT_SUBNET, "subnet" },	      { SUBJECT_MACHINE_NAME, "machine" },
	{ SUBJECT_ROUTE, "route" },	      { SUBJECT_POLICY, NULL },
	{ SUBJECT_OPERATOR, "operator" },     { SUBJECT_INVITE_RECORD, "machine" },
	{ SUBJECT_VOLUME_MOVE, NULL },	      { SUBJECT_PAUSE, NULL },
	{ SUBJECT_SCHEDULE, "schedule" },     { SUBJECT_ALERT, "alert" },
	{ SUBJECT_OFFSITE_SAVED, "offsite" }, { SUBJECT_PASSWORD, "operator" },
	{ SUBJECT_TRUST, "route" },
};

static void object_lines(struct event_memory *memory, enum subject_id kind, const char *subject,
			 const char *a, const void *object, char ***lines)
{
	switch (kind) {
	case SUBJECT_NAMESPACE:
		head_lines(object, lines);
		moved_lines(memory, object, lines);
		return;
	case SUBJECT_VOLUME_MOVE:
		move_lines(memory, object, lines);
		return;
	case SUBJECT_INSTANCES:
		instances_lines(memory, subject, object, lines);
		return;
	case SUBJECT_MANIFEST:
		release_lines(object, lines);
		return;
	case SUBJECT_MEMBER:
		member_lines(object, lines);
		return;
	case SUBJECT_MACHINE_FACTS:
		machine_facts_lines(object, lines);
		return;
	case SUBJECT_REGION:
		region_lines(object, lines);
		return;
	case SUBJECT_ROUTE:
		route_lines(object, lines);
		return;
	case SUBJECT_TRUST:
		trust_lines(object, lines);
		return;
	case SUBJECT_PAUSE:
		pause_lines(object, lines);
		return;
	case SUBJECT_OFFSITE_SAVED:
		offsite_lines(object, lines);
		return;
	case SUBJECT_ALERT:
		alert_lines(object, lines);
		return;
	case SUBJECT_SCHEDULE:
		schedule_lines(object, lines);
		return;
	case SUBJECT_POLICY:
		policy_lines(object, lines);
		return;
	case SUBJECT_OPERATOR:
		operator_lines(object, lines);
		return;
	case SUBJECT_PASSWORD:
		password_lines(object, lines);
		return;
	case SUBJECT_INVITE_RECORD:
		invite_lines(object, lines);
		return;
	case SUBJECT_MACHINE_NAME:
		name_lines(a, object, lines);
		return;
	default:
		subnet_lines(a, object, lines);
		return;
	}
}

static char *about_of(const struct kind *kind, const void *object, const char *a, const char *b)
{
	if (kind->subject == SUBJECT_ROUTE && object)
		return xstrdup(((const struct route_claim *)object)->ns);
	if (kind->subject == SUBJECT_VOLUME_MOVE)
		return xstrdup(a);
	return xstrdup(kind->about ? kind->about : b ? b : a);
}

bool event_lines(struct event_memory *memory, const struct stream_entry *entry, char **ret_about,
		 char ***ret_lines)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	*ret_lines = NULL;
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
		const struct kind *kind = &kinds[i];
		const struct codec_schema *schema = subjects[kind->subject].request;
		_cleanup_free_ char *a = NULL, *b = NULL;
		void *object = NULL;
		bool is_routine = false;

		if (!subject_match(kind->subject, entry->subject, &a, &b))
			continue;
		if (head_decode_or_parse(schema, entry->subject, entry->data, entry->size, &object,
					 &failure) < 0)
			strv_push(ret_lines, xasprintf("cannot decode the entry: %s%s%s",
						       failure.path ? failure.path : "",
						       failure.path ? " " : "", failure.message));
		else
			object_lines(memory, kind->subject, entry->subject, a, object, ret_lines);
		*ret_about = about_of(kind, object, a, b);
		is_routine = object && schema == &head_schema && ((struct head *)object)->routine;
		codec_destroy(schema, object);
		return !is_routine;
	}
	*ret_about = xstrdup("-");
	strv_push(ret_lines, xasprintf("%s: unknown subject", entry->subject));
	return true;
}
