/* Unconfirmed: records the machines that have not confirmed the address of a new container.
 *
 * The packet filter of such a machine may still attribute the address to the namespace that had it
 * before. This machine's filter therefore checks the connections to that machine's containers
 * itself. The machines are saved, one id a line, because their filters outlive this process. */
#include "agentd/network/network.h"
#include "agentd/agentd.h"

#define FILE_MAX_BYTES ((size_t)1 << 20)

static char *file_of(const struct agentd *agentd)
{
	return xasprintf("%s/unconfirmed", agentd->config->daemon.state);
}

/* Records that only announcement number `round` or a later one can confirm the machine. */
static void require(struct agentd *agentd, const char *machine, uint64_t round)
{
	free(map_put(&agentd->unconfirmed, machine, xmemdup(&round, sizeof(round))));
}

int unconfirmed_load(struct agentd *agentd)
{
	_cleanup_free_ char *path = file_of(agentd), *text = NULL;
	_cleanup_(strv_freep) char **machines = NULL;
	int r = file_read(path, FILE_MAX_BYTES, &text, NULL);

	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot read %s", path);
	machines = strv_split(text, "\n");
	for (char **machine = machines; machine && *machine; machine++)
		if (**machine)
			require(agentd, *machine, 0);
	return 0;
}

static void save(const struct agentd *agentd)
{
	_cleanup_free_ char *path = file_of(agentd);
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	int r;

	for (struct map_item *i = NULL; (i = map_next(&agentd->unconfirmed, i));)
		strbuf_printf(&text, "%s\n", i->key);
	r = file_write_atomic(path, text.size ? text.text : "", text.size, 0600);
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot write %s; retrying after the next change", path);
}

void unconfirmed_set(struct agentd *agentd, const char *machine, uint64_t round, bool confirmed)
{
	const uint64_t *required = map_get(&agentd->unconfirmed, machine);
	bool was_confirmed = !required;

	if (required && round < *required)
		return;
	if (confirmed)
		free(map_remove(&agentd->unconfirmed, machine));
	else
		require(agentd, machine, round);
	if (confirmed == was_confirmed)
		return;
	if (!confirmed)
		log_info("machine %s has not confirmed a new address; checking connections to its "
			 "containers on this machine too",
			 machine);
	save(agentd);
	filter_touch(agentd->filter);
}
