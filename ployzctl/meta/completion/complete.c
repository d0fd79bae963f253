/* `ployzctl complete`: lists the words that may end a command line. */
#include "ployzctl/meta/completion/completion.h"

struct completion {
	struct ployzctl *ctl;
	const struct verb *verb; /* NULL: the line has no whole verb yet */
	char **words;		 /* the words before the cursor's, with the verb first */
	char *current;		 /* the word at the cursor */
	const char *prefix;	 /* its part that is completed: all, or what follows `--key=` */
	struct map offered;
};

static void offer(struct completion *c, const char *word, const char *suffix, const char *note)
{
	_cleanup_free_ char *text =
		xasprintf("%.*s%s%s", (int)(c->prefix - c->current), c->current, word, suffix);

	if (str_starts(text, c->current) && !map_put(&c->offered, text, c))
		terminal_verbatim(stdout, "%s%s%.*s", text, note ? "\t" : "",
				  note ? (int)strcspn(note, "\n") : 0, note ?: "");
}

/* Offers the second words of a family, or without one all first words. */
static void offer_verbs(struct completion *c, const char *family)
{
	for (const struct verb *verb = NULL; (verb = verb_next(verb));) {
		_cleanup_free_ char *first = xstrndup(verb->name, strcspn(verb->name, " "));
		const struct verb *whole = verb_find(first);

		if (!family)
			offer(c, first, "", whole ? whole->summary : NULL);
		else if (is_of_family(verb, family))
			offer(c, verb->name + strlen(family) + 1, "", verb->summary);
	}
}

static void offer_options(struct completion *c, const struct config_row *rows)
{
	for (; rows && rows->key; rows++)
		if (rows->note)
			offer(c, "--", rows->key, rows->note);
}

static void offer_all(struct completion *c, char *const *words, const char *suffix)
{
	for (; words && *words; words++)
		offer(c, *words, suffix, NULL);
}

static void offer_values(struct completion *c, const char *verb, const char *placeholder)
{
	struct complete_kind kind = complete_kind(verb, placeholder);
	_cleanup_(strv_freep) char **words = NULL;
	bool is_path = strspn(c->prefix, "./~") > 0;

	/* Slots are offered only after the second slash, so that a service completes in one step.
	 */
	if (strchr(c->prefix, '/') == strrchr(c->prefix, '/'))
		kind.names &= ~(unsigned)COMPLETE_SLOT;
	if (kind.names & COMPLETE_LIVE && !is_path)
		words = complete_names(c->ctl, kind.names);
	else if (kind.names & COMPLETE_CONTEXT)
		words = complete_contexts();
	else if (!placeholder[strspn(placeholder, "abcdefghijklmnopqrstuvwxyz|")])
		words = strv_split(placeholder, "|");
	offer_all(c, words, kind.suffix);
	if (kind.names & COMPLETE_FILE)
		terminal_line(stdout, ":files");
	if (kind.names & COMPLETE_DIRECTORY)
		terminal_line(stdout, ":directories");
}

/* `plain` has the earlier words that are not options, including those of the verb. */
static void offer_argument(struct completion *c, char *const *plain)
{
	size_t count = strv_count(plain), help = plain && streq(plain[0], "help");
	_cleanup_free_ char *placeholder = NULL;

	if (count - help < 2)
		offer_verbs(c, plain ? plain[help] : NULL);
	if (!c->verb)
		return;
	placeholder = complete_placeholder(c->verb->arguments,
					   count - (strchr(c->verb->name, ' ') ? 2 : 1));
	if (placeholder)
		offer_values(c, c->verb->name, placeholder);
}

/* Applies a global option, because it may select the cluster. The shell has not expanded `~`. */
static void take_option(struct completion *c, const struct config_row *row, const char *value)
{
	const char *home = getenv("HOME");
	_cleanup_free_ char *text = home && str_starts(value, "~/")
					    ? xasprintf("%s%s", home, value + 1)
					    : xstrdup(value);

	for (const struct config_row *global = global_rows; global->key; global++)
		if (global == row && row->type == CONFIG_STRING)
			config_set(global_rows, &c->ctl->options, row->key, text, NULL);
}

static void complete(struct completion *c)
{
	const struct verb_options *options = c->verb ? c->verb->options : NULL;
	_cleanup_(strv_freep) char **plain = NULL;
	const struct config_row *row = NULL; /* the option whose value comes next */
	const char *value = NULL;

	for (char **word = c->words; *word; word++) {
		if (row)
			value = *word;
		else if (streq(*word, "--"))
			return;
		else if (**word == '-' && (*word)[1])
			row = arguments_option(options, *word, &value);
		else
			strv_push(&plain, xstrdup(*word));
		if (row && value)
			take_option(c, row, value);
		if (row && (value || row->type == CONFIG_BOOL))
			row = NULL;
	}
	if (!row && strchr(c->current, '='))
		row = arguments_option(options, c->current, &c->prefix);
	if (row) {
		offer_values(c, "", row->argument ? row->argument : "");
	} else if (*c->current == '-') {
		offer_options(c, options ? options->rows : NULL);
		if (!c->verb || !(c->verb->flags & VERB_RAW))
			offer_options(c, global_rows);
	} else {
		offer_argument(c, plain);
	}
}

int verb_complete(struct ployzctl *ctl, const struct command *command)
{
	const int argc = command->argc;
	char **argv = command->argv;
	struct completion c = { .ctl = ctl, .current = argv[argc - 1], .prefix = argv[argc - 1] };
	_cleanup_free_ char **words = NULL;
	int count = argc - 3, used;

	if (count < 0 || !streq(argv[1], "--"))
		return session_refuse(FAILURE_INVALID, "see COMPLETION in ployzctl(1)",
				      "cannot complete a command line: its words must follow `--`");
	fit_enable(false);
	words = xmemdup(argv + 2, (size_t)(count + 1) * sizeof(*argv));
	words[count] = NULL;
	arguments_verb_first(count, words);
	c.words = words;
	c.verb = verb_match(count, words, &used);
	if (!c.verb || !(c.verb->flags & VERB_HIDDEN))
		complete(&c);
	map_clear(&c.offered, NULL);
	return EXIT_DONE;
}
