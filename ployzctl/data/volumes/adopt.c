/* `ployzctl volume adopt`: records data that a machine already has as a volume. */
#include "ployzctl/data/volumes/volumes.h"

struct adopt_options {
	char *on;
	char *from;
	bool accept_hidden_data;
};
static const struct config_row rows[] = {
	{ "on", CONFIG_STRING, offsetof(struct adopt_options, on), NULL, "MACHINE",
	  "machine that has the data", 0, 0 },
	{ "from", CONFIG_STRING, offsetof(struct adopt_options, from), NULL, "ENGINE-VOLUME",
	  "copy the data from this volume of the container engine\n"
	  "The source stays unchanged. It may be a volume of Compose, a replaced copy, a snapshot "
	  "or standby of this volume, or `image-ID`. No running container may mount it. Without "
	  "the option, the machine's newest copy that is not replaced is adopted.",
	  0, 0 },
	{ "accept-hidden-data", CONFIG_BOOL, offsetof(struct adopt_options, accept_hidden_data),
	  NULL, NULL,
	  "adopt the data although the volume has a newer copy\n"
	  "A newer backup needs the option too.",
	  0, 0 },
	OPTION_DEPLOY_WHY,
	OPTION_WAIT,
	CONFIG_END,
};
const struct verb_options options_volume_adopt = { rows, sizeof(struct adopt_options), NULL };

static int check_options(const struct adopt_options *options, const char *word)
{
	if (!options->on)
		return session_refuse(FAILURE_INVALID, "specify one with --on MACHINE",
				      "cannot adopt volume %s: no machine was given", word);
	if (options->from && !volume_engine_name_valid(options->from))
		return session_refuse(
			FAILURE_INVALID,
			"run `docker volume ls` or `podman volume ls` on the machine",
			"cannot adopt '%s': not the name of a volume of the container engine",
			options->from);
	return machine_argument(options->on);
}

/* Plans and `volume ls` call the data of an image's VOLUME `image-ID`. Returns the engine's name
 * for that (borrowed), or else `name`. */
static char *engine_name(const struct inventory *inventory, const char *machine, char *name)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];

		if (item->copy && item->copy->target && item->copy->engine_name &&
		    streq(item->machine, machine) && streq(item->volume, name))
			return item->copy->engine_name;
	}
	return name;
}

/* Returns the copy that the change adopts, or NULL if its data is not a copy of this volume. */
static const struct volume_copy *adopted_copy(const struct inventory *inventory, const char *ns,
					      const struct volume_change *change)
{
	for (size_t i = 0; i < inventory->n_machines; i++) {
		const struct volume_listed *listed = inventory->machines[i].listed;

		if (!listed || !streq(inventory->machines[i].id, change->machine))
			continue;
		if (!change->source)
			return copy_ranking_default_copy(listed, ns, change->volumes[0]);
		for (size_t j = 0; j < listed->n_copies; j++)
			if (streq(listed->copies[j].engine_name, change->source) &&
			    streq(listed->copies[j].volume, change->volumes[0]))
				return &listed->copies[j];
	}
	return NULL;
}

static int check_newer(const struct inventory *inventory, const char *ns,
		       const struct volume_change *change, bool accepted)
{
	const struct volume_copy *copy = adopted_copy(inventory, ns, change);
	_cleanup_free_ char *warning =
		copy ? advice_newer(inventory, ns, change->volumes[0], copy) : NULL;

	if (!warning)
		return 0;
	terminal_line(stderr, "%s", warning);
	if (accepted)
		return 0;
	return session_refuse(FAILURE_REFUSED, "to adopt it anyway, add --accept-hidden-data",
			      "cannot adopt volume %s/%s: this data is older than another copy", ns,
			      change->volumes[0]);
}

static int adopt(struct ployzctl *ctl, const struct adopt_options *options, char *ns, char *volume)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	char *volumes[] = { volume, NULL };
	struct volume_change change = { .volumes = volumes };
	struct deploy_request request = {
		.ns = ns, .why = ctl->options.why, .plan_seq = -1, .change = &change
	};
	const struct member *member;
	int code = lookup_copies(ctl, ns, NULL, INVENTORY_STATES, &inventory);

	if (code)
		return code;
	member = snapshot_member(inventory.snapshot, options->on);
	if (!member || member->life_cycle == MACHINE_REMOVED)
		return machine_unknown(options->on);
	change.machine = member->id;
	change.source = engine_name(&inventory, member->id, options->from);
	code = check_newer(&inventory, ns, &change, options->accept_hidden_data);
	return code ?: submit_request(ctl, SUBJECT_VOLUME_ADOPT, &request, NULL).code;
}

int verb_volume_adopt(struct ployzctl *ctl, const struct command *command)
{
	const struct adopt_options *options = command->options;
	_cleanup_free_ char *ns = NULL, *volume = NULL;
	int code = lookup_argument(command->words[0], &ns, &volume);

	if (!code)
		code = check_options(options, command->words[0]);
	if (!code)
		code = session_open(ctl);
	return code ? code : adopt(ctl, options, ns, volume);
}
