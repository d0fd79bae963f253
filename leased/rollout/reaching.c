/* Uses meshd's peer lists to find the gateways that are unreachable from both the lease holder and
 * the machines that run the replaced instances. */
#include "leased/rollout/rollout.h"

struct view {
	char *machine;
	struct rpc rpc;
	/* Machines that the last answer reports as unreachable for at least OMIT_USEC. */
	char **unreached;
};
struct reaching {
	struct rollout *rollout;
	struct view *views;
	size_t n_views;
};

static struct view *find(const struct reaching *reaching, const char *machine)
{
	for (size_t i = 0; i < reaching->n_views; i++)
		if (streq(reaching->views[i].machine, machine))
			return &reaching->views[i];
	return NULL;
}

static void add(struct reaching *reaching, const char *machine)
{
	if (!find(reaching, machine))
		array_add(reaching->views, reaching->n_views)->machine = xstrdup(machine);
}

struct reaching *reaching_new(struct rollout *r)
{
	struct reaching *reaching = xcalloc(1, sizeof(*reaching));
	size_t n;
	_cleanup_free_ struct cleaning_target *targets = cleaning_targets(r, &n);

	reaching->rollout = r;
	add(reaching, r->self);
	for (size_t i = 0; i < n; i++)
		add(reaching, targets[i].machine);
	return reaching;
}

void reaching_free(struct reaching *reaching)
{
	if (!reaching)
		return;
	for (size_t i = 0; i < reaching->n_views; i++) {
		rpc_clear(&reaching->views[i].rpc);
		free(reaching->views[i].machine);
		strv_free(reaching->views[i].unreached);
	}
	free(reaching->views);
	free(reaching);
}

static void take(struct view *view)
{
	const struct peer_list *list = view->rpc.state == RPC_ANSWERED ? view->rpc.answer : NULL;

	strv_free(steal(view->unreached));
	for (size_t i = 0; list && i < list->n_peers; i++)
		if (!list->peers[i].reachable && list->peers[i].silent_usec >= (int64_t)OMIT_USEC)
			strv_push(&view->unreached, xstrdup(list->peers[i].machine));
}

void reaching_poll(struct reaching *reaching)
{
	struct rollout *r = reaching->rollout;

	for (size_t i = 0; i < reaching->n_views; i++) {
		struct view *view = &reaching->views[i];

		if (view->rpc.state == RPC_ANSWERED || view->rpc.state == RPC_FAILED)
			take(view);
		if (rpc_is_due(&view->rpc, r->now_usec, false))
			rpc_ask(r, &view->rpc, SUBJECT_PEERS, view->machine,
				&(struct peers_request){ .machine = NULL }, APPLIED_USEC);
	}
}

static bool lacks(const struct reaching *reaching, const char *from, const char *to)
{
	const struct view *view = find(reaching, from);

	return view && strv_contains(view->unreached, to);
}

bool reaching_may_omit(const struct reaching *reaching, const char *machine,
		       char *const *unresponsive)
{
	if (!lacks(reaching, reaching->rollout->self, machine))
		return false;
	for (size_t i = 0; i < reaching->n_views; i++) {
		const char *from = reaching->views[i].machine;

		if (!strv_contains(unresponsive, from) && !lacks(reaching, from, machine))
			return false;
	}
	return true;
}
