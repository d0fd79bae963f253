/* `ployzctl image ls` and `prune`: list the images of all machines, and delete the unused ones. */
#include "lib/base/version.h"
#include "lib/model/rules/image-needs.h"
#include "ployzctl/report/monitor/monitor.h"

#define LIST_USEC (30 * 1000000ull)
#define DELETE_USEC (120 * 1000000ull)

struct prune_options {
	int64_t keep;
};
static const struct config_row prune_rows[] = {
	{ "keep", CONFIG_INT, offsetof(struct prune_options, keep), "3", "N",
	  "keep the images of each namespace's last N revisions, including the current one\n"
	  "Revisions that only move or scale do not count. A rollback to a revision whose image "
	  "was deleted is refused if no registry has that image.",
	  1, 1000 },
	OPTION_DRY_RUN("only list the images that would be deleted"),
	OPTION_YES(""),
	OPTION_WAIT,
	CONFIG_END,
};
const struct verb_options options_image_prune = { prune_rows, sizeof(struct prune_options), NULL };

static const char *const state_names[] = {
	[IMAGE_NEEDED] = "needed", [IMAGE_FOREIGN] = "foreign", [IMAGE_USED] = "used",
	[IMAGE_NEW] = "new",	   [IMAGE_UNUSED] = "unused",
};

struct stock {
	struct ployzctl *ctl;
	struct needs needs;
	struct answers answers;
	struct item {
		const char *machine;
		const struct stored_image *image;
		bool tried, deleted;
	} *items;
	size_t count;
	bool incomplete; /* an error was printed */
};

static void stock_clear(struct stock *stock)
{
	needs_clear(&stock->needs);
	answers_clear(&stock->answers);
	free(stock->items);
}

static enum image_state state_of(const struct stock *stock, const struct item *item)
{
	return needs_state(&stock->needs, item->image);
}

/* Untagged foreign images that are in use are left out; most are the steps of a build. */
static void add_items(struct stock *stock, const struct machine_answer *answer, bool only_unused)
{
	const struct stored_images *list = answer->value;

	for (size_t i = 0; list && i < list->n_images; i++) {
		const struct item item = { .machine = answer->machine, .image = &list->images[i] };
		enum image_state state = state_of(stock, &item);

		if (only_unused ? state == IMAGE_UNUSED
				: state != IMAGE_FOREIGN || item.image->tags || !item.image->used)
			*array_add(stock->items, stock->count) = item;
	}
}

static bool is_older(const struct snapshot *snapshot, const char *machine)
{
	const struct machine_facts *facts = snapshot_machine_facts(snapshot, machine);

	return facts && version_is_older(facts->version);
}

static int stock_read(struct stock *stock, bool only_unused)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(strv_freep) char **machines = NULL;
	bool answered = false;
	int code;

	if (snapshot_read(stock->ctl, &snapshot, &failure) < 0)
		return await_report(stock->ctl, &failure);
	if ((is_older(snapshot, stock->ctl->local) || is_older(snapshot, stock->ctl->machine)) &&
	    novelty_check_members(stock->ctl, "ask placerd which images are needed", &failure) < 0)
		return await_report(stock->ctl, &failure);
	machines = snapshot_machines(snapshot);
	if (await_machines(stock->ctl, SUBJECT_IMAGE_LIST, machines, NULL, LIST_USEC,
			   &stock->answers) < 0)
		return await_report(stock->ctl, NULL);
	code = needs_update(stock->ctl, &stock->needs);
	if (code)
		return code;
	for (size_t i = 0; i < stock->answers.count; i++) {
		add_items(stock, &stock->answers.items[i], only_unused);
		answered |= stock->answers.items[i].value != NULL;
	}
	code = usage_report(&stock->answers);
	stock->incomplete = code != 0;
	return answered ? 0 : code;
}

static void print_json(const struct stock *stock)
{
	for (size_t i = 0; i < stock->count; i++) {
		const struct item *item = &stock->items[i];
		_cleanup_(strv_freep) char **revisions =
			needs_revisions(&stock->needs, item->image);
		json_t *json = codec_encode(&stored_image_schema, item->image),
		       *list = json_array();

		for (char **name = revisions; name && *name; name++)
			json_array_append_new(list, json_string(*name));
		json_object_update_new(
			json,
			json_pack("{s:s, s:s, s:o}", "machine", item->machine, "state",
				  item->deleted ? "deleted" : state_names[state_of(stock, item)],
				  "needed_by", list));
		session_json_value(json);
	}
}

static void print_table(const struct stock *stock)
{
	static const char *const heading[] = { "MACHINE", "IMAGE", "ID",	"SIZE",
					       "AGE",	  "STATE", "NEEDED BY", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "AGE,NEEDED BY";
	for (size_t i = 0; i < stock->count; i++) {
		const struct stored_image *image = stock->items[i].image;
		const char *colon = strchr(image->id, ':');
		_cleanup_(strv_freep) char **revisions = needs_revisions(&stock->needs, image);
		_cleanup_free_ char *tags = strv_join(image->tags, ", "),
				    *by = strv_join(revisions, ", ");
		_cleanup_free_ char *id = xstrndup(colon ? colon + 1 : image->id, 12);
		_cleanup_free_ char *size = size_human((uint64_t)image->bytes);
		_cleanup_free_ char *built =
			image->built_s ? time_format((uint64_t)image->built_s * 1000000) : NULL;
		_cleanup_free_ char *age = age_of(built, time_now_usec());

		table_row(&table, stock->items[i].machine, tags, id, size, age,
			  state_names[state_of(stock, &stock->items[i])], by);
	}
	table_print(&table);
	fflush(stdout);
}

int verb_image_ls(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(stock_clear) struct stock stock = { .ctl = ctl,
						      .needs.keep = IMAGE_KEEP_REVISIONS };
	int code = session_open(ctl);

	if (!code)
		code = stock_read(&stock, false);
	if (code)
		return code;
	if (ctl->options.json)
		print_json(&stock);
	else
		print_table(&stock);
	return stock.incomplete ? EXIT_NO : EXIT_DONE;
}

/* --- prune */

/* Deletes one image from all machines that have it, unless a new revision needs it by now. agentd
 * keeps the images that an open deploy has asked for. */
static int delete_image(struct stock *stock, char *id)
{
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_(map_clear_borrowed) struct map items = MAP_INIT;
	_cleanup_(answers_clear) struct answers answers = { 0 };
	int code = needs_update(stock->ctl, &stock->needs);

	if (code)
		return code;
	for (size_t i = 0; i < stock->count; i++) {
		struct item *item = &stock->items[i];

		if (!streq(item->image->id, id))
			continue;
		item->tried = true;
		if (state_of(stock, item) == IMAGE_UNUSED && !map_put(&items, item->machine, item))
			strv_push(&machines, xstrdup(item->machine));
	}
	if (await_machines(stock->ctl, SUBJECT_IMAGE_REMOVE, machines,
			   &(struct image_ref){ .id = id }, DELETE_USEC, &answers) < 0)
		code = await_report(stock->ctl, NULL);
	for (size_t i = 0; i < answers.count; i++)
		((struct item *)map_get(&items, answers.items[i].machine))->deleted =
			answers.items[i].value != NULL;
	stock->incomplete |= !code && usage_report(&answers);
	return code;
}

static void print_total(const struct stock *stock, bool dry_run)
{
	_cleanup_free_ char *size = NULL;
	uint64_t bytes = 0;
	size_t count = 0;

	for (size_t i = 0; i < stock->count; i++)
		if (dry_run || stock->items[i].deleted) {
			count++;
			bytes += (uint64_t)stock->items[i].image->bytes;
		}
	size = size_human(bytes);
	if (stock->count)
		terminal_line(stdout, "%s %zu image%s, up to %s",
			      dry_run ? "would delete" : "deleted", count, count == 1 ? "" : "s",
			      size);
	else
		terminal_line(stdout, "nothing to prune");
}

int verb_image_prune(struct ployzctl *ctl, const struct command *command)
{
	const struct prune_options *options = command->options;
	_cleanup_(stock_clear) struct stock stock = { .ctl = ctl, .needs.keep = options->keep };
	int code = session_open(ctl);

	if (!code)
		code = stock_read(&stock, true);
	if (code)
		return code;
	if (stock.count && !ctl->options.json)
		print_table(&stock);
	if (!session_confirm(ctl->options.yes || ctl->options.dry_run || !stock.count,
			     "Delete the unused images?", "prune images", &code))
		return code;
	for (size_t i = 0; !code && !ctl->options.dry_run && i < stock.count; i++)
		if (!stock.items[i].tried)
			code = delete_image(&stock, stock.items[i].image->id);
	if (ctl->options.json)
		print_json(&stock);
	else
		print_total(&stock, ctl->options.dry_run);
	return !code && stock.incomplete ? EXIT_NO : code;
}
