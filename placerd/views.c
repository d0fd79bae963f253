/* Views (pure): converts a snapshot to the input of the planner. */
#include "placerd/placerd.h"

void views_clear(struct views *views)
{
	free(views->machines);
	free(views->others);
	free(views->heads);
}

static void view_namespaces(struct views *views, const struct snapshot *s, const char *own)
{
	views->others = xcalloc(s->n_namespaces + 1, sizeof(*views->others));
	views->heads = xcalloc(s->n_namespaces + 1, sizeof(*views->heads));
	for (size_t i = 0; i < s->n_namespaces; i++) {
		const struct namespace_entry *entry = &s->namespaces[i];

		views->heads[views->routes.n_heads++] = entry->head;
		if (!streq(entry->head->ns, own))
			views->others[views->n_others++] =
				(struct namespace_view){ entry->head, entry->stamp->manifest };
	}
}

void views_make(struct views *views, const struct snapshot *s, const char *own)
{
	views->machines = xcalloc(s->n_members + 1, sizeof(*views->machines));
	for (size_t i = 0; i < s->n_members; i++)
		views->machines[i] = (struct machine_view){
			.member = s->members[i].member,
			.record_error = s->members[i].error,
			.probe = s->members[i].probe,
			.probe_error = s->members[i].probe_error,
			.copies = s->members[i].copies,
			.usage = s->members[i].usage,
			.liveness = &s->members[i].liveness,
		};
	view_namespaces(views, s, own);
	views->routes.claims = s->claims;
	views->routes.n_claims = s->n_claims;
	views->routes.heads = views->heads;
	views->routes.unreadable = s->unreadable;
}
