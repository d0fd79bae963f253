/* Runs one rollout in the cluster that grants every request, and records its side effects. */
#include "tests/lib/operations/cluster.h"

#include "leased/phases/phases.h"

#define RUN_LIMIT_USEC (300 * 1000000ull)

/* A reply that the rollout gets after its poll has returned. */
struct reply {
	struct rpc *rpc; /* this field and the next two: at most one is set */
	struct store_read *read;
	struct store_write *write;
	void *answer;
	uint64_t sequence;
	struct failure failure;
};
struct session {
	struct cluster *cluster;
	struct cluster_result result;
	struct reply *replies;
	size_t n_replies;
	int nonces;
};

/* Notes that the current phase does something. */
static struct session *acts(struct rollout *r)
{
	struct session *session = r->userdata;

	session->result.ran[r->phase] = true;
	return session;
}

static struct cluster_machine *machine_of(struct cluster *cluster, const char *name)
{
	return &cluster->machines[name[1] - '1'];
}

/* --- requests */

static void ask(struct rpc *rpc, const void *request, _unused_ uint64_t timeout_usec)
{
	struct session *s = acts(rpc->rollout);
	struct reply reply = { .rpc = rpc, .failure = FAILURE_INIT };

	if (rpc->subject == SUBJECT_PLAN)
		reply.answer = placer_plan(s->cluster, request);
	else
		reply.answer = machine_answer(s->cluster, machine_of(s->cluster, rpc->machine),
					      rpc->subject, request, &reply.failure);
	rpc->handle = s;
	*array_add(s->replies, s->n_replies) = reply;
}

static void cancel(const struct rollout *r, const void *waiter)
{
	struct session *s = r->userdata;

	for (size_t i = 0; i < s->n_replies; i++) {
		struct reply *reply = &s->replies[i];

		if (reply->rpc != waiter && reply->read != waiter && reply->write != waiter)
			continue;
		if (reply->answer)
			codec_destroy(subjects[reply->rpc->subject].reply, reply->answer);
		failure_clear(&reply->failure);
		*reply = (struct reply){ .failure = FAILURE_INIT };
	}
}

static void cancel_rpc(struct rpc *rpc)
{
	cancel(rpc->rollout, rpc);
}

/* --- the store */

static const struct cluster *begin_read(struct store_read *read)
{
	struct session *s = acts(read->rollout);

	*array_add(s->replies, s->n_replies) =
		(struct reply){ .read = read, .failure = FAILURE_INIT };
	return s->cluster;
}

static void add_entry(struct store_read *read, const struct cluster *cluster, uint64_t sequence)
{
	const struct cluster_entry *entry = sequence ? &cluster->log[sequence - 1] : NULL;

	if (!entry)
		return;
	read_add(read, entry->subject, sequence, entry->text, strlen(entry->text));
	read->entries[read->n_entries - 1].time_usec = cluster->now_usec;
}

static void read_last(struct store_read *read, _unused_ const char *stream, const char *subject)
{
	const struct cluster *cluster = begin_read(read);

	add_entry(read, cluster, cluster_last(cluster, subject));
}

static void read_at(struct store_read *read, _unused_ const char *stream, uint64_t sequence)
{
	add_entry(read, begin_read(read), sequence);
}

static void read_history(struct store_read *read, const char *subject)
{
	const struct cluster *cluster = begin_read(read);

	for (size_t i = cluster->n_dropped; i < cluster->n_log; i++)
		if (streq(cluster->log[i].subject, subject))
			add_entry(read, cluster, i + 1);
}

static void read_claims(struct store_read *read)
{
	const struct cluster *cluster = begin_read(read);

	for (size_t i = 0; i < cluster->n_log; i++) {
		const struct cluster_entry *entry = &cluster->log[i];

		if ((entry->head || subject_match(SUBJECT_ROUTE, entry->subject, NULL, NULL)) &&
		    cluster_last(cluster, entry->subject) == i + 1)
			add_entry(read, cluster, i + 1);
	}
}

static void cancel_read(struct store_read *read)
{
	cancel(read->rollout, read);
}

static void append(struct store_write *write, const struct store_append *what)
{
	struct session *s = acts(write->rollout);
	struct reply reply = { .write = write, .failure = FAILURE_INIT };

	if (s->cluster->refuses_commit && write->rollout->phase == PHASE_COMMIT)
		failure_set(&reply.failure, FAILURE_FAILED, NULL, "the stream is full");
	else
		reply.sequence =
			cluster_append(s->cluster, what->stream, what->subject, what->text);
	*array_add(s->replies, s->n_replies) = reply;
}

static void cancel_write(struct store_write *write)
{
	cancel(write->rollout, write);
}

static void record(struct rollout *r, _unused_ bool final)
{
	_cleanup_free_ char *subject =
		subject_make(SUBJECT_DEPLOY_STATUS, r->ns, r->request->deploy);
	_cleanup_free_ char *text = codec_print(&deploy_schema, r->record);

	cluster_append(acts(r)->cluster, STREAM_STATUS, subject, text);
}

static void close_record(struct rollout *r, _unused_ const char *deploy,
			 _unused_ enum deploy_phase phase, _unused_ const char *note)
{
	acts(r);
}

/* --- the lease; it is renewed only after a slow pass, because that sends requests in any phase */

static void lease_take(struct rollout *r)
{
	rollout_lease(r, HELD_HELD, ++acts(r)->cluster->epoch, INT64_MAX, NULL);
}

static void lease_raise(struct rollout *r, int64_t floor)
{
	acts(r)->cluster->epoch = floor;
	lease_take(r);
}

static void lease_release(struct rollout *r)
{
	rollout_lease(r, HELD_RELEASED, acts(r)->cluster->epoch, UINT64_MAX, NULL);
}

static bool ask_to_yield(_unused_ struct rollout *r, _unused_ const char *ns)
{
	return false;
}

/* --- the other ops */

static int checking(_unused_ struct rollout *r, _unused_ uint64_t since_usec,
		    _unused_ struct failure *failure)
{
	return 0;
}

static bool members(struct rollout *r, char ***ret)
{
	const struct session *s = r->userdata;

	r->generation = 1;
	*ret = NULL;
	for (size_t i = 0; i < CLUSTER_MACHINES; i++)
		strv_push(ret, xstrdup(s->cluster->machines[i].name));
	return true;
}

static bool reaches(struct rollout *r, const char *machine)
{
	const struct session *s = r->userdata;

	return !machine_of(s->cluster, machine)->lost;
}

static bool stopped(struct rollout *r, _unused_ const char *point)
{
	const struct session *s = r->userdata;

	return s->cluster->exits && r->phase == PHASE_COMMIT;
}

static void progress(_unused_ struct rollout *r, _unused_ struct progress *event)
{
}

static char *nonce(struct rollout *r)
{
	struct session *s = r->userdata;

	return xasprintf("%s-%d", r->request->deploy, ++s->nonces);
}

static char *now_text(_unused_ struct rollout *r)
{
	return xstrdup("2026-01-01T00:00:00.000Z");
}

static void schedule(_unused_ struct rollout *r)
{
}

static const struct rollout_ops ops = {
	.ask = ask,
	.cancel_rpc = cancel_rpc,
	.read_last = read_last,
	.read_at = read_at,
	.read_history = read_history,
	.read_claims = read_claims,
	.cancel_read = cancel_read,
	.append = append,
	.cancel_write = cancel_write,
	.lease_take = lease_take,
	.lease_raise = lease_raise,
	.lease_release = lease_release,
	.ask_to_yield = ask_to_yield,
	.checking = checking,
	.members = members,
	.reaches = reaches,
	.stopped = stopped,
	.progress = progress,
	.record = record,
	.close_record = close_record,
	.nonce = nonce,
	.now_text = now_text,
	.schedule = schedule,
};

/* --- the run */

static void deliver(struct session *s)
{
	for (size_t i = 0; i < s->n_replies; i++) {
		struct reply *reply = &s->replies[i];
		const struct failure *failure =
			failure_is_set(&reply->failure) ? &reply->failure : NULL;

		if (reply->rpc)
			rpc_answer(reply->rpc, failure, reply->answer);
		else if (reply->read)
			read_done(reply->read, NULL);
		else if (reply->write)
			write_done(reply->write, failure ? WRITE_REFUSED : WRITE_DONE,
				   reply->sequence, failure);
		failure_clear(&reply->failure);
	}
	free(steal(s->replies));
	s->n_replies = 0;
}

/* The rollout has no `ahead`, so every request is sent by the phase that needs its answer. */
struct cluster_result cluster_run(struct cluster *cluster, const struct deploy_request *request)
{
	struct session session = { .cluster = cluster };
	struct rollout *r = rollout_new(&ops, &session, CLUSTER_SELF, request);

	for (uint64_t now = TICK_USEC; now < RUN_LIMIT_USEC && !r->ended && !r->stopped;) {
		rollout_poll(r, now);
		acts(r); /* the phase waits */
		now += session.n_replies ? 1000 : TICK_USEC;
		now += cluster->passes.busy_usec;
		if (cluster->passes.busy_usec)
			rollout_lease(r, HELD_HELD, cluster->epoch, r->lease.deadline_usec + 1,
				      NULL);
		cluster->passes.busy_usec = 0;
		deliver(&session);
	}
	session.result.record = codec_copy(&deploy_schema, r->record);
	rollout_free(r);
	return session.result;
}

void cluster_init(struct cluster *cluster)
{
	*cluster = (struct cluster){ .log = NULL };
	for (size_t i = 0; i < CLUSTER_MACHINES; i++) {
		cluster->machines[i].name = xasprintf("m%zu", i + 1);
		cluster->machines[i].state = codec_new(&agent_listed_schema);
		cluster->machines[i].state->engine = true;
	}
}

void cluster_clear(struct cluster *cluster)
{
	for (size_t i = 0; i < cluster->n_log; i++) {
		free(cluster->log[i].subject);
		free(cluster->log[i].text);
		head_free(cluster->log[i].head);
	}
	free(cluster->log);
	for (size_t i = 0; i < CLUSTER_MACHINES; i++) {
		free(cluster->machines[i].name);
		agent_listed_free(cluster->machines[i].state);
	}
}
