/* `ployzctl offsite ls`, and the line that reports a new backup. */
#include "ployzctl/data/offsite/save.h"

struct ls_options {
	struct source_options source;
};
static const struct config_row rows[] = {
	OPTIONS_SOURCE(struct ls_options),
	CONFIG_END,
};
const struct verb_options options_offsite_ls = { rows, sizeof(struct ls_options), NULL };

static size_t count_of(char *const *parts, const char *ns)
{
	size_t count = 0;

	for (; parts && *parts; parts++)
		count += str_starts(*parts, ns) && (*parts)[strlen(ns)] == '/';
	return count;
}

static char *contents_of(const struct listed_backup *backup)
{
	struct strbuf text = STRBUF_INIT;

	for (char **ns = backup->saved; ns && *ns; ns++) {
		const size_t volumes = count_of(backup->volumes, *ns);
		const size_t images = count_of(backup->images, *ns);

		strbuf_printf(&text, "%s%s%s", text.size ? ", " : "", *ns,
			      volumes || images ? " (" : "");
		if (volumes)
			strbuf_printf(&text, "%zu volume%s%s", volumes, volumes == 1 ? "" : "s",
				      images ? ", " : ")");
		if (images)
			strbuf_printf(&text, "%zu image%s)", images, images == 1 ? "" : "s");
	}
	if (!text.size)
		strbuf_puts(&text, "no namespace");
	return strbuf_steal(&text);
}

static json_t *names_json(char *const *names)
{
	json_t *list = json_array();

	for (; names && *names; names++)
		json_array_append_new(list, json_utf8(*names));
	return list;
}

static void print_json(const struct listed_backup *backup)
{
	_cleanup_free_ char *time = offsite_time(backup->began_s);
	json_t *json = json_pack(
		"{s:I, s:s, s:o, s:s, s:I, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "backup",
		(json_int_t)backup->number, "time", time, "cluster", json_utf8(backup->cluster),
		"state", save_state_name(backup), "bytes", (json_int_t)backup->bytes, "namespaces",
		names_json(backup->saved), "failed", names_json(backup->failed), "flawed",
		names_json(backup->flawed), "lost", names_json(backup->lost), "skipped",
		names_json(backup->skipped), "volumes", names_json(backup->volumes), "images",
		names_json(backup->images), "catalogue", json_utf8(backup->snapshot));

	if (backup->link.previous)
		json_object_set_new(json, "id", json_utf8(backup->id));
	if (backup->outside)
		json_object_set_new(json, "outside", names_json(backup->outside));
	if (backup->foreign)
		json_object_set_new(json, "foreign", json_true());
	session_json_value(json);
}

void listing_print_new(const struct ployzctl *ctl, const struct listed_backup *backup)
{
	_cleanup_free_ char *time = offsite_time(backup->began_s), *contents = contents_of(backup);
	_cleanup_free_ char *size = size_human((uint64_t)backup->bytes);

	if (ctl->options.json)
		print_json(backup);
	else
		terminal_line(stdout, "backup %lld of %s has %s; %s", (long long)backup->number,
			      time, contents, size);
}

static void add_lacking(struct strbuf *text, const char *what, char *const *names)
{
	_cleanup_free_ char *list = strv_join(names, ", ");

	if (names)
		strbuf_printf(text, ", lacks %s%s", what, list);
}

static char *state_text(const struct listed_backup *backup)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, save_state_name(backup));
	add_lacking(&text, "", backup->failed);
	add_lacking(&text, strv_count(backup->lost) == 1 ? "volume " : "volumes ", backup->lost);
	add_lacking(&text, "a secret or an image of ", backup->flawed);
	add_lacking(&text, "data outside the saved volumes of ", backup->outside);
	return strbuf_steal(&text);
}

static char *side_of(const struct backup_list *list, const struct listed_backup *backup)
{
	const char *writer = backup->foreign ? "another writer" : "own";

	if (list->undecided)
		writer = backup->foreign ? "second writer" : "first writer";
	return backup->link.previous ? xasprintf("%s (%s)", backup->id, writer) : xstrdup(writer);
}

static bool has_sides(const struct backup_list *list)
{
	for (size_t i = 0; i < list->count; i++)
		if (list->backups[i].foreign && list->backups[i].link.previous)
			return true;
	return false;
}

static void warn_of_rival(const struct backup_source *source)
{
	const struct listed_backup *rival = chain_rival(&source->list);
	_cleanup_free_ char *step = rival ? offsite_fork_step(rival->id) : NULL;

	if (rival && source->origin)
		terminal_line(
			stderr,
			"warning: another writer has made backup %lld, so no backup expires; %s",
			(long long)rival->number, step);
}

static void add_row(struct table *table, const struct backup_list *list,
		    const struct listed_backup *backup)
{
	_cleanup_free_ char *number = xasprintf("%lld", (long long)backup->number);
	_cleanup_free_ char *time = offsite_time(backup->began_s), *contents = contents_of(backup);
	_cleanup_free_ char *size = size_human((uint64_t)backup->bytes);
	_cleanup_free_ char *state = state_text(backup), *side = side_of(list, backup);

	table_row(table, number, time, backup->cluster, size, state, contents, side);
}

int verb_offsite_ls(struct ployzctl *ctl, const struct command *command)
{
	const char *heading[] = { "BACKUP", "TIME",	"CLUSTER", "SIZE",
				  "STATE",  "CONTENTS", "SIDE",	   NULL };
	const struct ls_options *options = command->options;
	_cleanup_(source_clear) struct backup_source source = { 0 };
	_cleanup_(table_clear) struct table table = { 0 };
	const int code = source_connect(ctl, options->source.from)
				 ?: source_open(ctl, &options->source, &source);

	if (code)
		return code;
	if (!has_sides(&source.list))
		heading[ARRAY_SIZE(heading) - 2] = NULL;
	table_init(&table, heading);
	table.optional = "CLUSTER,SIZE";
	for (size_t i = source.list.count; i-- > 0;)
		if (ctl->options.json)
			print_json(&source.list.backups[i]);
		else
			add_row(&table, &source.list, &source.list.backups[i]);
	if (!ctl->options.json)
		table_print(&table);
	warn_of_rival(&source);
	return EXIT_DONE;
}
