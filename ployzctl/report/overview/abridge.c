/* Reduces an overview to its size limit, and records what is left out (pure). */
#include "ployzctl/report/overview/overview.h"

#define ITEMS_MAX 400 /* more items never fit */
#define NAMES_MAX 10  /* in one list of machines */
#define ELLIPSIS "…"

static const struct {
	const char *command; /* shows all of the part */
	bool takes_ns;
	size_t turns; /* items that the part gets in each round */
	size_t most;  /* items, unless more are urgent; 0: no limit */
} parts[PART_COUNT] = {
	[PART_UNKNOWN] = { "status -v", false, 8, 0 },
	[PART_PROBLEMS] = { "doctor", false, 4, 0 },
	[PART_OPERATIONS] = { "status -v", false, 1, 0 },
	[PART_FAILURES] = { "--json deploy ls", true, 1, 3 },
	[PART_MACHINES] = { "status -v", false, 2, 0 },
	[PART_NAMESPACES] = { "ns ls", false, 2, 0 },
	[PART_SERVICES] = { "ps", true, 1, 0 },
	[PART_ROUTES] = { "route ls", false, 1, 0 },
	[PART_PORTS] = { "route ls", false, 1, 0 },
	[PART_VOLUMES] = { "volume ls", true, 1, 0 },
	[PART_SCHEDULES] = { "schedule ls", false, 1, 0 },
	[PART_CHANGES] = { "events", true, 1, 8 },
};

struct cut {
	struct overview *overview;
	enum overview_format format;
	size_t totals[PART_COUNT];
	size_t whole[PART_COUNT];	     /* leading items in which nothing is shortened */
	enum overview_part order[ITEMS_MAX]; /* each entry admits the next item of that part */
	size_t n_order;
};

size_t overview_size(const struct overview *overview, enum overview_format format)
{
	_cleanup_(strv_freep) char **lines = NULL;
	size_t size = 0;

	if (format == OVERVIEW_JSON) {
		_cleanup_free_ char *json = codec_print(&overview_schema, overview);

		strv_push(&lines, terminal_escape(json));
	} else {
		lines = overview_lines(overview);
	}
	for (char **line = lines; *line; line++)
		size += strlen(*line) + 1;
	return size;
}

/* --- long texts and lists */

static size_t escaped_size(const char *text)
{
	_cleanup_free_ char *escaped = terminal_escape(text);

	return strlen(escaped);
}

/* Returns whether the text was too long. A part of a next step could be a harmful command, so such
 * a text is dropped whole. */
static bool shorten_text(char **text, const struct codec_field *field, const char *command)
{
	const size_t max = (size_t)field->max;
	_cleanup_free_ char *valid = NULL;

	if (!*text || escaped_size(*text) <= max)
		return false;
	valid = str_valid(*text, strlen(*text));
	free(steal(*text));
	if (streq(field->key, "next")) {
		*text = xasprintf("run `ployzctl %s`, which shows the long next step", command);
		return true;
	}
	for (size_t bytes = max - strlen(ELLIPSIS); !*text; bytes = bytes * 3 / 4) {
		_cleanup_free_ char *start = str_cut(valid, bytes);

		if (escaped_size(start) + strlen(ELLIPSIS) <= max)
			*text = xasprintf("%s" ELLIPSIS, start);
	}
	return true;
}

static bool shorten_list(char **list)
{
	const size_t count = strv_count(list);

	for (size_t i = NAMES_MAX; i < count; i++)
		free(steal(list[i]));
	return count > NAMES_MAX;
}

/* Returns whether it has shortened anything. `command` shows the whole object. */
static bool shorten(const struct codec_schema *schema, void *object, const char *command)
{
	bool shortened = false;

	for (const struct codec_field *field = schema->fields; field->key; field++) {
		void *member = (char *)object + field->offset;

		if (field->type == CODEC_STRING)
			shortened |= shorten_text(member, field, command);
		else if (field->type == CODEC_STRV)
			shortened |= shorten_list(*(char ***)member);
		else if (field->type == CODEC_STRUCT)
			shortened |= shorten(field->schema, member, command);
	}
	return shortened;
}

/* --- the order in which items are admitted */

static void admit(struct cut *cut, enum overview_part part, size_t index)
{
	const bool shortened =
		shorten(overview_item_schema(part), overview_item(cut->overview, part, index),
			parts[part].command);

	if (!shortened && cut->whole[part] == index)
		cut->whole[part]++;
	cut->order[cut->n_order++] = part;
}

static int compare_positions(const void *a, const void *b)
{
	const struct overview_problem *x = a, *y = b;

	return (x->position > y->position) - (x->position < y->position);
}

/* The kinds take turns, so that many problems of one kind cannot displace another kind. */
static int compare_turns(const void *a, const void *b)
{
	const struct overview_problem *x = a, *y = b;

	if (x->is_folded != y->is_folded)
		return x->is_folded ? 1 : -1;
	if (x->turn != y->turn)
		return x->turn < y->turn ? -1 : 1;
	return compare_positions(a, b);
}

static void sort_problems(struct overview *overview, int (*compare)(const void *, const void *))
{
	if (overview->problems)
		qsort(overview->problems, overview->counts[PART_PROBLEMS],
		      sizeof(*overview->problems), compare);
}

/* The parts take turns until each has its `goal`, so that a long one cannot displace the others. */
static void admit_in_turns(struct cut *cut, size_t *admitted, const size_t *goal)
{
	for (size_t before = SIZE_MAX; before != cut->n_order;) {
		before = cut->n_order;
		for (enum overview_part part = 0; part < PART_COUNT; part++)
			for (size_t turn = 0;
			     turn < parts[part].turns && admitted[part] < goal[part] &&
			     cut->n_order < ITEMS_MAX;
			     turn++)
				admit(cut, part, admitted[part]++);
	}
}

static void make_order(struct cut *cut)
{
	size_t admitted[PART_COUNT] = { 0 }, goal[PART_COUNT];

	for (enum overview_part part = 0; part < PART_COUNT; part++)
		goal[part] = MIN2(cut->totals[part], parts[part].most ?: SIZE_MAX);
	admit_in_turns(cut, admitted, cut->overview->urgent);
	admit_in_turns(cut, admitted, goal);
}

/* --- the cut */

static void add_omission(const struct cut *cut, enum overview_part part)
{
	struct overview *overview = cut->overview;
	const size_t shown = overview->counts[part], urgent = overview->urgent[part];
	const char *ns = parts[part].takes_ns ? overview->ns : NULL;

	*array_add(overview->left_out, overview->n_left_out) = (struct overview_omission){
		.part = part,
		.count = (int64_t)(cut->totals[part] - shown),
		.urgent = (int64_t)(urgent - MIN2(urgent, shown)),
		.shortened = cut->whole[part] < shown,
		.command =
			xasprintf("ployzctl %s%s%s", parts[part].command, ns ? " " : "", ns ?: ""),
	};
}

/* Makes the overview show the first `count` items of the order. Returns whether they fit. */
static bool show(const struct cut *cut, size_t count)
{
	struct overview *overview = cut->overview;

	while (overview->n_left_out)
		codec_clear(&overview_omission_schema, &overview->left_out[--overview->n_left_out]);
	free(steal(overview->left_out));
	memset(overview->counts, 0, sizeof(overview->counts));
	for (size_t i = 0; i < count; i++)
		overview->counts[cut->order[i]]++;
	for (enum overview_part part = 0; part < PART_COUNT; part++)
		if (MIN2(overview->counts[part], cut->whole[part]) < cut->totals[part])
			add_omission(cut, part);
	return overview_size(overview, cut->format) <= OVERVIEW_BYTES_MAX;
}

void overview_abridge(struct overview *overview, enum overview_format format)
{
	struct cut cut = { .overview = overview, .format = format };
	size_t fitting = 0, excessive = 0;

	memcpy(cut.totals, overview->counts, sizeof(cut.totals));
	shorten(&overview_schema, overview, NULL);
	sort_problems(overview, compare_turns);
	make_order(&cut);
	excessive = cut.n_order + 1;
	for (size_t count = cut.n_order; fitting + 1 < excessive; count = (fitting + excessive) / 2)
		if (show(&cut, count))
			fitting = count;
		else
			excessive = count;
	show(&cut, fitting);
	for (enum overview_part part = 0; part < PART_COUNT; part++)
		for (size_t i = overview->counts[part]; i < cut.totals[part]; i++)
			codec_clear(overview_item_schema(part), overview_item(overview, part, i));
	sort_problems(overview, compare_positions);
}
