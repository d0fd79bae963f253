/* Follow: reads the store, and passes its entries to the network, policy and packet filter code. */
#include "agentd/agentd.h"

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

static void on_filter_entry(const char *subject, uint64_t sequence, const char *data, size_t size,
			    void *userdata)
{
	const struct agentd *agentd = userdata;
	const char *ns = strrchr(subject, '.') + 1;
	_cleanup_free_ char *head = subject_make(SUBJECT_NAMESPACE, ns, NULL);

	filter_take(agentd->filter, subject, sequence, data, size);
	/* A machine that was cut off learns here that its copy of a volume is outdated. */
	if (streq(subject, head))
		settle_refresh(agentd->settle, ns);
}

static void on_filter_settled(const struct watermark *applied, void *userdata)
{
	struct agentd *agentd = userdata;

	filter_settled(agentd->filter);
	applied_poll(agentd, applied);
}

static void follow_cluster(struct agentd *agentd)
{
	static const struct projection_ops ops = { .entry = on_filter_entry,
						   .settled = on_filter_settled };
	_cleanup_free_ char *heads = subject_filter(SUBJECT_NAMESPACE);
	_cleanup_free_ char *members = subject_filter(SUBJECT_MEMBER);
	_cleanup_free_ char *instances = subject_filter(SUBJECT_INSTANCES);
	const char *const intent[] = { heads, members, NULL }, *const facts[] = { instances, NULL };
	const struct projection_options options = { .machine = agentd->config->daemon.machine,
						    .intent = intent,
						    .facts = facts };

	agentd->projection = projection_new(agentd->daemon->bus, &options, &ops, agentd);
}

void follow_start(struct agentd *agentd)
{
	follow_machine(agentd);
	if (agentd->filter)
		follow_cluster(agentd);
}

void follow_stop(struct agentd *agentd)
{
	stream_follow_free(steal(agentd->follow));
	projection_free(steal(agentd->projection));
}
