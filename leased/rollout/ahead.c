/* Keeps the requests that were sent early until a phase takes their answers. */
#include "leased/rollout/rollout.h"

/* Either `rpc` or `read` is used. */
struct early {
	struct ahead_use use;
	struct rpc rpc, *rpc_taker;
	struct store_read read, *read_taker;
	uint64_t answered_usec; /* 0: no poll has seen the answer */
};

static void early_free(void *value)
{
	struct early *early = value;

	if (!early)
		return;
	rpc_clear(&early->rpc);
	read_clear(&early->read);
	free(early);
}

void ahead_free(struct ahead *ahead)
{
	if (ahead)
		map_clear(&ahead->requests, early_free);
	free(ahead);
}

static char *rpc_key(enum subject_id subject, const char *machine, const void *request)
{
	_cleanup_free_ char *text =
		request ? codec_print(subjects[subject].request, request) : NULL;

	return xasprintf("%d %s %s", (int)subject, machine, text ? text : "");
}

static char *read_key(const char *stream, const char *subject)
{
	return xasprintf("%s %s", stream, subject ? subject : "");
}

static bool is_taken(const struct early *early)
{
	return early->rpc_taker || early->read_taker;
}

/* --- sending */

/* Returns NULL if the request is not to be sent. */
static struct early *add(struct rollout *r, struct ahead_use use, const char *key)
{
	struct early *early = NULL;

	if (!r->ahead || map_get(&r->ahead->requests, key))
		return NULL;
	early = xcalloc(1, sizeof(*early));
	early->use = use;
	early->read.rollout = r;
	map_put(&r->ahead->requests, key, early);
	return early;
}

void ahead_ask(struct rollout *r, struct ahead_use use, const struct ahead_request *request)
{
	_cleanup_free_ char *key = rpc_key(request->subject, request->machine, request->request);
	struct early *early = add(r, use, key);

	if (early)
		rpc_ask(r, &early->rpc, request->subject, request->machine, request->request,
			request->timeout_usec);
}

void ahead_read(struct rollout *r, struct ahead_use use, const char *stream, const char *subject)
{
	_cleanup_free_ char *key = read_key(stream, subject);
	struct early *early = add(r, use, key);

	if (early)
		read_begin(&early->read, stream, subject);
}

uint64_t ahead_waited_usec(const struct rollout *r, enum subject_id subject)
{
	for (struct map_item *i = NULL; r->ahead && (i = map_next(&r->ahead->requests, i));) {
		const struct early *early = i->value;

		if (early->rpc.state == RPC_WAITING && early->rpc.subject == subject)
			return r->now_usec - early->rpc.sent_usec;
	}
	return 0;
}

void ahead_drop(struct rollout *r, enum phase phase)
{
	for (struct map_item *i = NULL; r->ahead && (i = map_next(&r->ahead->requests, i));) {
		const struct early *early = i->value;

		if (early->use.phase == phase && !is_taken(early))
			early_free(map_remove(&r->ahead->requests, i->key));
	}
}

/* --- taking */

static struct early *find(const struct rollout *r, const char *key)
{
	struct early *early = r->ahead ? map_get(&r->ahead->requests, key) : NULL;

	return early && early->use.phase == r->phase && !is_taken(early) ? early : NULL;
}

static bool serve_rpc(struct rpc *rpc, const void *request)
{
	struct rollout *r = rpc->rollout;
	_cleanup_free_ char *key = NULL;
	struct early *early = NULL;

	if (!r->ahead || !r->ahead->requests.count)
		return false;
	key = rpc_key(rpc->subject, rpc->machine, request);
	early = find(r, key);
	if (!early || rpc == &early->rpc)
		return false;
	early->rpc_taker = rpc;
	r->ops->schedule(r);
	return true;
}

static bool serve_read(struct store_read *read, const char *stream, const char *subject)
{
	_cleanup_free_ char *key = read_key(stream, subject);
	struct early *early = find(read->rollout, key);

	if (!early || read == &early->read)
		return false;
	early->read_taker = read;
	read->rollout->ops->schedule(read->rollout);
	return true;
}

static bool cancel(struct rollout *r, const void *taker)
{
	for (struct map_item *i = NULL; r->ahead && (i = map_next(&r->ahead->requests, i));) {
		const struct early *early = i->value;

		if (early->rpc_taker == taker || early->read_taker == taker) {
			early_free(map_remove(&r->ahead->requests, i->key));
			return true;
		}
	}
	return false;
}

static void deliver(struct early *early, const struct failure *failure)
{
	if (early->rpc_taker)
		rpc_answer(early->rpc_taker, failure, steal(early->rpc.answer));
	if (!early->read_taker)
		return;
	early->read_taker->entries = steal(early->read.entries);
	early->read_taker->n_entries = early->read.n_entries;
	early->read.n_entries = 0;
	read_done(early->read_taker, failure);
}

/* Returns whether the request is still of use. One that fails before it is taken is sent again. */
static bool poll_one(const struct rollout *r, struct early *early)
{
	const struct failure *failure =
		early->rpc.machine ? &early->rpc.failure : &early->read.failure;

	if (early->rpc.state == RPC_WAITING || early->read.state == RPC_WAITING)
		return true;
	if (is_taken(early)) {
		deliver(early, failure_is_set(failure) ? failure : NULL);
		return false;
	}
	if (!early->answered_usec)
		early->answered_usec = r->now_usec;
	return !failure_is_set(failure) &&
	       r->now_usec - early->answered_usec <= early->use.age_usec;
}

void ahead_poll(struct rollout *r)
{
	for (struct map_item *i = NULL; r->ahead && (i = map_next(&r->ahead->requests, i));)
		if (!poll_one(r, i->value))
			early_free(map_remove(&r->ahead->requests, i->key));
}

struct ahead *ahead_new(void)
{
	struct ahead *ahead = xcalloc(1, sizeof(*ahead));

	ahead->serve_rpc = serve_rpc;
	ahead->serve_read = serve_read;
	ahead->cancel = cancel;
	return ahead;
}
