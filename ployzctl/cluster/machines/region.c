/* `ployzctl region ls`, `set` and `rm`: manage regions and their placement roles. */
#include "ployzctl/cluster/machines/drain.h"

/* --- ls */

static size_t machines_in(const struct snapshot *snapshot, const char *region)
{
	size_t count = 0;

	for (size_t i = 0; i < snapshot->n_members; i++)
		count += snapshot->members[i]->life_cycle != MACHINE_REMOVED &&
			 streq(snapshot->members[i]->region, region);
	return count;
}

static void print_list(const struct ployzctl *ctl, const struct snapshot *snapshot)
{
	static const char *const heading[] = { "REGION", "ROLE", "MACHINES", "BY", "AGE", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "BY,AGE";
	for (size_t i = 0; i < snapshot->n_regions; i++) {
		const struct region *region = snapshot->regions[i];
		_cleanup_free_ char *machines =
			xasprintf("%zu", machines_in(snapshot, region->name));
		_cleanup_free_ char *age = age_of(region->since, time_now_usec());

		if (ctl->options.json)
			session_json(&region_schema, region);
		else
			table_row(&table, region->name, region_role_names[region->role], machines,
				  region->who, age);
	}
	if (!ctl->options.json)
		table_print(&table);
}

int verb_region_ls(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	int code = session_open(ctl);

	if (code)
		return code;
	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	print_list(ctl, snapshot);
	return EXIT_DONE;
}

/* --- set, rm */

static int change(struct ployzctl *ctl, enum subject_id subject, const void *request)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(region_freep) struct region *region = NULL;

	if (await_answer(ctl, subject, request, CHANGE_USEC, &region, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		session_json(&region_schema, region);
	else
		terminal_line(stdout, "region %s: %s", region->name,
			      region->removed ? "removed" : region_role_names[region->role]);
	return EXIT_DONE;
}

int region_argument(const char *word)
{
	return name_valid(word) ? 0
				: session_refuse(FAILURE_INVALID,
						 "use 1 to 63 characters from a-z, 0-9 and '-', "
						 "starting with a letter",
						 "cannot use region '%s': not a valid name", word);
}

static int role_argument(const char *word, int *ret)
{
	_cleanup_free_ char *roles = strv_join((char *const *)region_role_names, ", ");
	_cleanup_free_ char *hint = xasprintf("use one of: %s", roles);

	for (int i = 0; region_role_names[i]; i++)
		if (streq(region_role_names[i], word)) {
			*ret = i;
			return 0;
		}
	return session_refuse(FAILURE_INVALID, hint, "cannot use role '%s': unknown role", word);
}

static int options_check(const struct ployzctl *ctl, const struct drain_options *options,
			 const struct region_set *request)
{
	if (request->role == REGION_DRAINING)
		return drain_options_check(options);
	if (!options->all && !ctl->options.yes && !options->no_move && !options->rate &&
	    !ctl->options.why)
		return 0;
	return session_refuse(FAILURE_INVALID, "leave them out",
			      "cannot set role %s: the options apply only to the role draining",
			      region_role_names[request->role]);
}

int verb_region_set(struct ployzctl *ctl, const struct command *command)
{
	struct region_set request = { .name = command->words[0] };
	int code = role_argument(command->words[1], &request.role);

	if (!code)
		code = options_check(ctl, command->options, &request);
	if (!code)
		code = session_open(ctl);
	if (code)
		return code;
	if (request.role == REGION_DRAINING)
		return drain_region(ctl, &request, command->options);
	return change(ctl, SUBJECT_REGION_SET, &request);
}

int verb_region_rm(struct ployzctl *ctl, const struct command *command)
{
	const struct region_ref request = { .name = command->words[0] };

	return session_open(ctl) ?: change(ctl, SUBJECT_REGION_RM, &request);
}
