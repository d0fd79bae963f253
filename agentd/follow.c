/* Follow: reads the store, and passes its entries to the network, policy, filter and probe code. */
#include "agentd/agentd.h"
#include "agentd/deploy/takeover.h"
#include "agentd/output/kept.h"
#include "lib/bus/head-decode.h"

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct agentd *agentd = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(member_freep) struct member *member = NULL;

	if (policies_take(&agentd->policies, entry))
		return;
	if (codec_parse(&member_schema, entry->data, entry->size, CODEC_LENIENT, (void **)&member,
			&failure) < 0) {
		log_warning("cannot decode entry %llu on %s: %s%s%s; keeping the current subnet",
			    (unsigned long long)entry->sequence, entry->subject,
			    failure.path ? failure.path : "", failure.path ? ": " : "",
			    failure.message);
		return;
	}
	network_set_member(&agentd->network, member);
	/* The tables depend on the subnet, which can be the last of their inputs to arrive. */
	filter_touch(agentd->filter);
}

/* The network is started only now, so that no container starts before the policies are known. */
static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct agentd *agentd = userdata;

	policies_reloaded(&agentd->policies);
	network_start(&agentd->network);
	facts_generation(agentd->facts, stream_follow_seen(agentd->follow)->generation);
	settle_refresh(agentd->settle, NULL);
}

static void on_restart(void *userdata)
{
	struct agentd *agentd = userdata;

	policies_reload(&agentd->policies);
}

/* One consumer reads both the member record and the policies, because each consumer adds load to
 * the store. */
static void follow_machine(struct agentd *agentd)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .restart = on_restart };
	_cleanup_free_ char *member =
		subject_make(SUBJECT_MEMBER, agentd->config->daemon.machine, NULL);
	_cleanup_free_ char *policies = subject_filter(SUBJECT_POLICY);
	const char *const filters[] = { member, policies, NULL };
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = STREAM_INTENT,
		.filters = filters,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
	};

	agentd->follow = stream_follow_new(agentd->daemon->bus, &options, &ops, agentd);
}

static void apply_checks(const struct agentd *agentd, const struct head *head)
{
	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];

		for (size_t j = 0; service->checks && j < service->n_slots; j++) {
			struct control *control = control_get(agentd, service->slots[j].instance);

			if (control && streq(control->fact->ns, head->ns))
				control_take_checks(control, service->checks);
		}
	}
}

static void drop_head(void *head)
{
	head_free(head);
}

void follow_apply_checks(struct agentd *agentd)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->early_heads, i));)
		apply_checks(agentd, i->value);
	map_clear(&agentd->early_heads, drop_head);
}

static void take_head(struct agentd *agentd, const char *subject, const char *ns, const char *data,
		      size_t size)
{
	const char *machine = agentd->config->daemon.machine;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(head_freep) struct head *head = NULL;

	map_remove(&agentd->removed, ns);
	if (!data)
		strays_take_head(agentd, ns, NULL);
	/* In a large cluster, most heads have no slot on this machine. */
	if (!data || (!memmem(data, size, machine, strlen(machine)) &&
		      !kept_knows(agentd->kept, ns) && !locks_get(&agentd->locks, ns)))
		return;
	if (head_decode(subject, data, size, &head, &failure) < 0) {
		log_warning(
			"cannot decode the head of namespace %s: %s; keeping the probe settings",
			ns, failure.message);
		return;
	}
	if (head->revision && head_is_empty(head) && !head->open)
		map_put(&agentd->removed, ns, agentd);
	kept_take_head(agentd->kept, head, machine);
	strays_take_head(agentd, ns, head);
	for (size_t i = 0; i < head->n_services; i++)
		if (head->services[i].digest)
			old_images_note_committed(
				agentd->old_images,
				image_ids_local(&agentd->image_ids, ns, head->services[i].digest));
	if (agentd->adopted)
		apply_checks(agentd, head);
	else
		head_free(map_put(&agentd->early_heads, ns, steal(head)));
}

static void on_cluster_entry(const char *subject, uint64_t sequence, const char *data, size_t size,
			     void *userdata)
{
	struct agentd *agentd = userdata;
	const char *ns = strrchr(subject, '.') + 1;
	_cleanup_free_ char *head = subject_make(SUBJECT_NAMESPACE, ns, NULL);

	if (agentd->filter)
		filter_take(agentd->filter, subject, sequence, data, size);
	if (!streq(subject, head))
		return;
	/* A machine that was cut off learns here that its copy of a volume is outdated. */
	settle_refresh(agentd->settle, ns);
	take_head(agentd, subject, ns, data, size);
}

static void on_cluster_settled(const struct watermark *applied, void *userdata)
{
	struct agentd *agentd = userdata;

	if (agentd->filter)
		filter_settled(agentd->filter);
	applied_poll(agentd, applied);
}

static void follow_cluster(struct agentd *agentd)
{
	static const struct projection_ops ops = { .entry = on_cluster_entry,
						   .settled = on_cluster_settled };
	_cleanup_free_ char *heads = subject_filter(SUBJECT_NAMESPACE);
	_cleanup_free_ char *members = subject_filter(SUBJECT_MEMBER);
	_cleanup_free_ char *instances = subject_filter(SUBJECT_INSTANCES);
	const char *const intent[] = { heads, members, NULL }, *const facts[] = { instances, NULL };
	const struct projection_options options = { .machine = agentd->config->daemon.machine,
						    .intent = intent,
						    .facts = agentd->filter ? facts : NULL };

	agentd->projection = projection_new(agentd->daemon->bus, &options, &ops, agentd);
}

void follow_start(struct agentd *agentd)
{
	follow_machine(agentd);
	follow_cluster(agentd);
}

void follow_stop(struct agentd *agentd)
{
	stream_follow_free(steal(agentd->follow));
	projection_free(steal(agentd->projection));
	map_clear(&agentd->removed, NULL);
	map_clear(&agentd->early_heads, drop_head);
}
