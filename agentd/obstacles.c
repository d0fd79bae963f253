/* Obstacles: the conditions under which agentd would refuse a start, so that placerd plans none. */
#include "agentd/agentd.h"
#include "agentd/engine/devices.h"

#define NEXT_SPACE "free up space on that disk"

/* Takes ownership of `reason`. */
static void add(struct agent_listed *listed, enum obstacle_scope scope, const char *hint,
		char *reason)
{
	*array_add(listed->obstacles, listed->n_obstacles) =
		(struct obstacle){ .scope = (int)scope, .reason = reason, .hint = xstrdup(hint) };
}

static void add_disks(const struct agentd *agentd, struct agent_listed *listed)
{
	const char *root = agentd->engine->root, *state = agentd->config->daemon.state;
	const char *images = agentd->engine->images;
	const char *full = root ? check_disk_full(root) : NULL;

	if (full)
		add(listed, OBSTACLE_ALL, NEXT_SPACE,
		    xasprintf("the disk of its container engine %s (%s)", full, root));
	full = images ? check_disk_full(images) : nullptr;
	if (full)
		add(listed, OBSTACLE_ALL, NEXT_SPACE,
		    xasprintf("the disk of its images %s (%s)", full, images));
	full = check_disk_full(state);
	if (full)
		add(listed, OBSTACLE_ALL, NEXT_SPACE,
		    xasprintf("the disk of its agentd %s (%s)", full, state));
	else if (access(state, W_OK | X_OK) < 0)
		add(listed, OBSTACLE_ALL, NEXT_STATUS,
		    xasprintf("its agentd cannot write to %s: %s", state, strerror(errno)));
}

/* Until the network has been checked, its error only states that agentd is starting. */
static void add_network(const struct agentd *agentd, struct agent_listed *listed)
{
	const struct network *network = &agentd->network;
	const char *error = network->error && network->checked ? network->error
							       : filter_problem(agentd->filter);

	if (error)
		add(listed, OBSTACLE_ALL, NEXT_STATUS,
		    xasprintf("it cannot start containers: %s", error));
}

static void add_secrets(const struct agentd *agentd, struct agent_listed *listed)
{
	const char *unsafe = secrets_unsafe(agentd);

	if (!agentd->key)
		add(listed, OBSTACLE_SECRETS, "run `meshd --prepare` there, and restart its agentd",
		    xstrdup("its agentd has no key to decrypt secrets"));
	if (unsafe)
		add(listed, OBSTACLE_SECRET_FILES, NEXT_SECRETS,
		    xasprintf("it cannot store decrypted secrets in %s: %s",
			      agentd->config->secrets, unsafe));
}

void obstacles_list(const struct agentd *agentd, struct agent_listed *listed)
{
	const struct failure *refused = facts_refused(agentd->facts, NULL);

	if (refused)
		add(listed, OBSTACLE_ALL, NEXT_STATUS,
		    xasprintf("it cannot report its instances: %s", refused->message));
	add_disks(agentd, listed);
	add_network(agentd, listed);
	add_secrets(agentd, listed);
	listed->unenforced = strv_copy(agentd->engine->unenforced);
	listed->devices = devices_list(agentd->engine->cdi_directories);
}
