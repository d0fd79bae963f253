/* `ployzctl region ls`, `set` and `rm`: manage regions and their placement roles. */
#include "ployzctl/cluster/drain.h"

/* --- ls */

static size_t machines_in(const struct snapshot *snapshot, const char *region)
{
	size_t count = 0;

	for (size_t i = 0; i < snapshot->n_members; i++)
		count += snapshot->members[i]->life_cycle != MACHINE_REMOVED &&
			 streq(snapshot->members[i]->region, region);
	return count;
}

static void on_list(const struct snapshot *snapshot, void *userdata)
{
	static const char *const heading[] = { "REGION", "ROLE", "MACHINES", "BY", "AGE", NULL };
	struct ployzctl *ctl = userdata;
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
	session_end(ctl, EXIT_DONE);
}

int verb_region_ls(struct ployzctl *ctl, int argc, char **argv)
{
	int code = session_begin(ctl, "region ls", argc, argv, 0, 0, NULL, NULL);

	if (code)
		return MAX2(code, 0);
	snapshot_read(ctl, on_list, ctl);
	return session_run(ctl);
}

/* --- set, rm */

static void on_changed(const struct failure *failure, void *answer, void *userdata)
{
	struct ployzctl *ctl = userdata;
	const struct region *region = answer;

	if (failure) {
		session_fail(ctl, failure);
		return;
	}
	if (ctl->options.json)
		session_json(&region_schema, region);
	else
		terminal_line(stdout, "region %s: %s", region->name,
			      region->removed ? "removed" : region_role_names[region->role]);
	session_end(ctl, EXIT_DONE);
}

static int region_argument(const char *word)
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

static int options_check(const struct drain_options *options, const struct region_set *request)
{
	if (request->role == REGION_DRAINING)
		return drain_options_check(options);
	if (!options->all && !options->yes && !options->no_move && !options->rate && !options->why)
		return 0;
	return session_refuse(FAILURE_INVALID, "leave them out",
			      "cannot set role %s: the options apply only to the role draining",
			      region_role_names[request->role]);
}

int verb_region_set(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	struct region_set request = { .name = NULL };
	struct drain_options options = { .all = false };
	CLEANUP_OPTIONS(drain_rows, &options);
	int code = arguments_take(ctl, "region set", drain_rows, NULL, &options, argc, argv, 2, 2,
				  &words);

	if (!code)
		code = region_argument(words[0]);
	if (!code)
		code = role_argument(words[1], &request.role);
	if (!code)
		code = options_check(&options, &request);
	if (!code)
		code = session_open(ctl);
	if (code)
		return MAX2(code, 0);
	request.name = words[0];
	if (request.role == REGION_DRAINING)
		return drain_region(ctl, &request, &options);
	bus_ask(ctl->bus, SUBJECT_REGION_SET, ctl->machine, &request, CHANGE_USEC, on_changed, ctl,
		NULL);
	return session_run(ctl);
}

int verb_region_rm(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	struct region_ref request = { .name = NULL };
	int code = session_begin(ctl, "region rm", argc, argv, 1, 1, region_argument, &words);

	if (code)
		return MAX2(code, 0);
	request.name = words[0];
	bus_ask(ctl->bus, SUBJECT_REGION_RM, ctl->machine, &request, CHANGE_USEC, on_changed, ctl,
		NULL);
	return session_run(ctl);
}
