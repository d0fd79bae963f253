/* Strays: finds the containers of a Compose project that run after a namespace has taken that
 * project over. A head shows only its last revisions, so a mark remembers the takeover. */
#include "agentd/agentd.h"
#include "agentd/deploy/takeover.h"

#define LIST_USEC (2 * 1000000ULL)
#define FILTER "{\"label\":[\"com.docker.compose.project\"]}"

struct taken_project {
	bool has_services; /* in the namespace's last head */
	char **running;	   /* the names of its containers */
};

static void taken_free(void *value)
{
	struct taken_project *taken = value;

	if (taken)
		strv_free(taken->running);
	free(taken);
}

void strays_clear(struct strays *strays)
{
	engine_cancel(steal(strays->request));
	map_clear(&strays->projects, taken_free);
}

void strays_take_head(struct agentd *agentd, const char *ns, const struct head *head)
{
	struct strays *strays = &agentd->takeovers->strays;
	struct taken_project *taken = map_get(&strays->projects, ns);
	const bool shown = head && originals_were_replaced(head);
	const int r = shown ? marks_set(agentd, MARK_TAKEN_OVER, ns) : 0;

	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot record the takeover of Compose project %s", ns);
	if (!taken && !shown && !marks_has(agentd, MARK_TAKEN_OVER, ns))
		return;
	if (!taken) {
		taken = xcalloc(1, sizeof(*taken));
		map_put(&strays->projects, ns, taken);
	}
	/* The last list may be from before the takeover has stopped the containers. */
	if (taken->has_services != (head && head->n_services)) {
		strv_free(steal(taken->running));
		engine_cancel(steal(strays->request));
		strays->next_usec = 0;
	}
	taken->has_services = head && head->n_services;
	strays_poll(agentd);
}

static char **running_of(const json_t *list, const char *ns)
{
	const json_t *item = NULL;
	char **names = NULL;
	size_t i = 0;

	json_array_foreach (list, i, item) {
		_cleanup_(container_clear) struct container_seen seen = { 0 };

		if (labels_role(item, ns) == PROJECT_UNRELATED)
			continue;
		container_read(item, "", &seen);
		if (seen.name && (seen.running || seen.restarting || seen.paused))
			strv_push(&names, xstrdup(seen.name));
	}
	return names;
}

/* A project that runs after the removal of the namespace's services has gone back to Compose. */
static void on_listed(const struct engine_answer *answer, void *userdata)
{
	struct agentd *agentd = userdata;
	struct strays *strays = &agentd->takeovers->strays;

	strays->request = NULL;
	for (struct map_item *i = NULL;
	     engine_ok(answer) && (i = map_next(&strays->projects, i));) {
		struct taken_project *taken = i->value;

		strv_free(taken->running);
		taken->running = running_of(answer->json, i->key);
		if (taken->running && !taken->has_services &&
		    marks_remove(agentd, MARK_TAKEN_OVER, i->key) == 0)
			taken_free(map_remove(&strays->projects, i->key));
	}
}

void strays_poll(struct agentd *agentd)
{
	struct strays *strays = &agentd->takeovers->strays;
	_cleanup_free_ char *filter = NULL, *path = NULL;

	if (!strays->projects.count || !agentd->engine->up || strays->request ||
	    boot_now_usec() < strays->next_usec)
		return;
	strays->next_usec = boot_now_usec() + LIST_USEC;
	filter = http_escape(FILTER, NULL);
	path = xasprintf("/containers/json?filters=%s", filter);
	engine_ask(agentd->engine, "GET", path, NULL, ENGINE_USEC, on_listed, agentd,
		   &strays->request);
}

void strays_check(const struct agentd *agentd, struct problem_list *list)
{
	const char *program = steps_program(agentd);

	for (struct map_item *i = NULL; (i = map_next(&agentd->takeovers->strays.projects, i));) {
		const struct taken_project *taken = i->value;

		for (char **name = taken->running; taken->has_services && name && *name; name++)
			problem_raise(
				list, PROBLEM_ORIGINAL_RUNS, OBJECT_OF(i->key, *name),
				next_local("run `%s stop %s`, and then `%s rm %s`", program, *name,
					   program, *name),
				"container %s of Compose runs, although namespace %s has taken "
				"its project over: its writes do not reach the namespace, "
				"and damage any host path that both share",
				*name, i->key);
	}
}
