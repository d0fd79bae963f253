/* Parsing of the command line: the verb, its arguments and options, and the global options. */
#include "ployzctl/core/core.h"

/* These letters apply wherever their option exists. */
static const struct short_option global_shorts[] = {
	{ 'h', "help" }, { 'o', "output" }, { 'v', "verbose" }, { 'y', "yes" }, { 0, NULL }
};
static const struct config_row shared_rows[] = {
	OPTION_YES(""), OPTION_WHY(""),	  OPTION_DRY_RUN(""), OPTION_VERBOSE(""),
	OPTION_WAIT,	OPTION_MAX_PAUSE, CONFIG_END,
};
static const struct config_row yes_rows[] = { OPTION_YES(""), CONFIG_END };

const struct verb *verb_match(int argc, char **argv, int *ret_used)
{
	for (int words = MIN2(argc, 2); words > 0; words--) {
		_cleanup_free_ char *name =
			words == 2 ? xasprintf("%s %s", argv[0], synonyms_action(argv[1]))
				   : xstrdup(argv[0]);
		const struct verb *verb = verb_find(name);

		if (verb) {
			*ret_used = words;
			return verb;
		}
	}
	if (argc && streq(synonyms_action(argv[0]), "ls") && (argc == 1 || argv[1][0] == '-')) {
		*ret_used = 1;
		return verb_find("ns ls");
	}
	return NULL;
}

static const struct config_row *row_find(const struct config_row *rows, const char *key)
{
	size_t length = strcspn(key, "=");

	for (; rows && rows->key; rows++)
		if (strlen(rows->key) == length && strncmp(rows->key, key, length) == 0)
			return rows;
	return NULL;
}

static const char *short_key(const struct short_option *shorts, char letter)
{
	for (; shorts && shorts->letter; shorts++)
		if (shorts->letter == letter)
			return shorts->key;
	return NULL;
}

bool arguments_is_shared(const struct config_row *row)
{
	return row_find(shared_rows, row->key);
}

bool arguments_has(const struct verb *verb, const char *key)
{
	return verb->options && row_find(verb->options->rows, key);
}

const void *arguments_value(const struct command *command, const char *key)
{
	const struct config_row *row = row_find(command->rows, key);
	const void *at = row ? (const char *)command->options + row->offset : NULL;

	if (!row)
		return NULL;
	if (row->type == CONFIG_BOOL)
		return *(const bool *)at ? at : NULL;
	if (row->type == CONFIG_STRING || row->type == CONFIG_STRV)
		return *(void *const *)at ? at : NULL;
	return *(const uint64_t *)at ? at : NULL;
}

/* --- options */

struct given {
	const struct config_row *row;
	const char *value; /* NULL for a flag or a missing value */
	int words;	   /* number of command-line words consumed: 1 or 2 */
};

static bool is_option(const char *word)
{
	return word[0] == '-' && word[1];
}

/* Reads an option written as `--file X`, `--file=X`, `-f X`, `-fX` or `-f=X`. Returns false if
 * argv[0] is not an option of `rows`. */
static bool option_read(const struct config_row *rows, const struct short_option *shorts, int argc,
			char *const *argv, struct given *ret)
{
	const char *word = argv[0], *key, *value;
	const struct config_row *row;

	if (!is_option(word))
		return false;
	key = word[1] == '-' ? word + 2 : short_key(shorts, word[1]);
	if (!key)
		key = short_key(global_shorts, word[1]);
	value = word[1] == '-' ? word + strcspn(word, "=") : word + 2;
	row = key ? row_find(rows, key) : NULL;
	if (!row || (row->type == CONFIG_BOOL && *value && *value != '='))
		return false;
	if (*value)
		*ret = (struct given){ row, value + (*value == '='), 1 };
	else if (row->type != CONFIG_BOOL && argc > 1)
		*ret = (struct given){ row, argv[1], 2 };
	else
		*ret = (struct given){ row, NULL, 1 };
	return true;
}

const struct config_row *arguments_option(const struct verb_options *options, char *word,
					  const char **ret_value)
{
	char *const argv[] = { word, NULL };
	struct given option;

	if (!(options && option_read(options->rows, options->shorts, 1, argv, &option)) &&
	    !option_read(global_rows, NULL, 1, argv, &option))
		return NULL;
	*ret_value = option.value;
	return option.row;
}

bool arguments_is_yes(char *word)
{
	struct given option;

	return option_read(yes_rows, NULL, 1, &word, &option);
}

static char *option_text(const struct given *option)
{
	return option->value ? xasprintf("--%s=%s", option->row->key, option->value)
			     : xasprintf("--%s", option->row->key);
}

void arguments_verb_first(int argc, char **argv)
{
	for (int i = 0, words = 0; i < argc && words < 2;) {
		char *word = argv[i];
		struct given option;

		if (option_read(global_rows, NULL, argc - i, argv + i, &option) ||
		    option_read(yes_rows, NULL, argc - i, argv + i, &option)) {
			i += option.words;
			continue;
		}
		if (is_option(word))
			return;
		memmove(argv + words + 1, argv + words, (size_t)(i - words) * sizeof(*argv));
		argv[words++] = word;
		i++;
	}
}

/* A boolean flag may be repeated with the same value, because the repetition has no effect. */
int arguments_once(const struct config_row *rows, int argc, char **argv, struct failure *failure)
{
	_cleanup_(pairs_free) struct pairs seen = { NULL, 0 };
	struct given option;

	for (int i = 1; i < argc && option_read(rows, NULL, argc - i, argv + i, &option);
	     i += option.words) {
		const struct config_row *row = option.row;
		const char *value = option.value ? option.value : "yes";
		const char *first = pairs_get(&seen, row->key);

		if (first &&
		    !(row->type == CONFIG_BOOL && boolean_parse(first) == boolean_parse(value)))
			return failure_set(
				failure, FAILURE_INVALID, "specify it only once",
				"cannot use option --%s: it is given twice, as '%s' and '%s'",
				row->key, first, value);
		if (row->type != CONFIG_STRV)
			pairs_add(&seen, row->key, value);
	}
	return 0;
}

static int unknown_option(const struct config_row *rows, const char *word, struct failure *failure)
{
	const struct config_row *const both[] = { rows, global_rows };
	_cleanup_free_ char *name = xstrndup(word, strcspn(word, "=")), *hint = NULL;
	_cleanup_(strv_freep) char **keys = NULL;
	const char *nearest;

	for (size_t i = 0; i < ARRAY_SIZE(both); i++)
		for (const struct config_row *row = both[i]; row && row->key; row++)
			strv_push(&keys, xstrdup(row->key));
	nearest = str_nearest(name + strspn(name, "-"), (const char *const *)keys);
	if (nearest)
		hint = xasprintf("did you mean --%s?", nearest);
	return failure_set(failure, FAILURE_INVALID, hint, "cannot use option '%s': unknown option",
			   name);
}

/* Compose has a flag of this name, which takes no value. */
static bool is_bare_wait(const struct given *option)
{
	return streq(option->row->key, "wait") && (!option->value || is_option(option->value));
}

static int apply(const struct config_row *rows, void *config, char **options,
		 struct failure *failure)
{
	int count = (int)strv_count(options), rest;
	int r = config_arguments(rows, config, count, options, &rest, failure);

	return r < 0 ? r : arguments_once(rows, count, options, failure);
}

static int choose_output(struct global_options *global, struct failure *failure)
{
	if (streq(global->output, "json"))
		global->json = true;
	else if (global->output && !streq(global->output, "wide"))
		return failure_set(failure, FAILURE_INVALID, "use `-o wide` or `-o json`",
				   "cannot use output format '%s': unknown format", global->output);
	else if (global->output && global->json)
		return failure_set(failure, FAILURE_INVALID, "specify only one of them",
				   "cannot use output format 'wide': it conflicts with --json");
	return 0;
}

int arguments_parse(struct global_options *global, const struct config_row *rows,
		    const struct short_option *shorts, void *config, int argc, char **argv,
		    char ***ret_words, struct failure *failure)
{
	_cleanup_(strv_freep) char **own = NULL, **shared = NULL, **common = NULL, **words = NULL;
	int i = 1, r;

	strv_push(&own, xstrdup(""));
	strv_push(&shared, xstrdup(""));
	strv_push(&common, xstrdup(""));
	while (i < argc && !streq(argv[i], "--")) {
		struct given option = { .words = 1 };

		if (option_read(rows, shorts, argc - i, argv + i, &option))
			strv_push(arguments_is_shared(option.row) ? &shared : &own,
				  option_text(&option));
		else if (option_read(global_rows, NULL, argc - i, argv + i, &option))
			strv_push(&common, option_text(&option));
		else if (!is_option(argv[i]))
			strv_push(&words, xstrdup(argv[i]));
		else if (!arguments_is_yes(argv[i])) /* A verb that asks nothing ignores it. */
			return unknown_option(rows, argv[i], failure);
		if (option.row && is_bare_wait(&option))
			return failure_set(
				failure, FAILURE_INVALID,
				"write --wait 10m to wait for another deploy's lease, or leave "
				"it out: a deploy always waits until its services are ready",
				"cannot use option --wait: it needs a duration");
		i += option.words;
	}
	while (++i < argc)
		strv_push(&words, xstrdup(argv[i]));
	r = rows ? apply(rows, config, own, failure) : 0;
	if (r >= 0)
		r = apply(shared_rows, global, shared, failure);
	if (r >= 0)
		r = apply(global_rows, global, common, failure);
	if (r >= 0)
		r = choose_output(global, failure);
	if (r >= 0)
		*ret_words = steal(words);
	return r;
}

/* --- positional arguments */

static char *usage_hint(const struct verb *verb)
{
	return xasprintf("use `ployzctl %s%s%s`", verb->name, *verb->arguments ? " " : "",
			 verb->arguments);
}

static int refuse_missing(const struct verb *verb)
{
	_cleanup_free_ char *hint = usage_hint(verb);

	return session_refuse(FAILURE_INVALID, hint, "cannot run `%s`: an argument is missing",
			      verb->name);
}

/* If `first` is set, the word directly follows the verb and may be a misspelt verb or a manifest
 * path given without -f. The error quotes only that word, because a later word may be the value of
 * a secret. */
/* In `[--pull] [SERVICE]...`, the arguments need that option. */
static bool lacks_option_for_words(const struct verb *verb, const struct command *command)
{
	for (const struct config_row *row = command->rows; row && row->key; row++) {
		_cleanup_free_ char *form = xasprintf("[--%s] [SERVICE]", row->key);

		if (row->type == CONFIG_BOOL && strstr(verb->arguments, form))
			return !*(const bool *)((const char *)command->options + row->offset);
	}
	return false;
}

static int refuse_surplus(const struct verb *verb, const char *word, bool first)
{
	const struct verb *nearest = first ? verbs_nearest(verb->name, word) : NULL;
	_cleanup_free_ char *hint = NULL, *quoted = str_quote(word);
	const bool takes_file = first && !nearest &&
				(str_starts(verb->arguments, "-f FILE") ||
				 str_starts(verb->arguments, "[-f FILE]"));

	if (takes_file && name_valid(word) && access(word, F_OK) < 0)
		hint = xasprintf("run `ployzctl %s` without it; it takes the whole project",
				 verb->name);
	else if (takes_file)
		hint = xasprintf("use `ployzctl %s -f %s`", verb->name, quoted);
	else
		hint = usage_hint(nearest ? nearest : verb);
	if (!first)
		return session_refuse(FAILURE_INVALID, hint, "cannot run `%s`: too many arguments",
				      verb->name);
	return session_refuse(FAILURE_INVALID, hint, "cannot run `%s`: unexpected argument '%s'",
			      verb->name, word);
}

/* Handles the global options. Returns the same values as arguments_take. */
static int take_global(const struct ployzctl *ctl, const struct verb *verb)
{
	const struct global_options *options = &ctl->options;

	if (options->help) {
		verbs_usage(verb, false);
		return -1;
	}
	fit_enable(!options->json && !options->output && !(verb->flags & VERB_LOG));
	if (options->version) {
		verbs_version(ctl);
		return -1;
	}
	if (options->machine && verb->flags & VERB_LOCAL)
		return session_refuse(
			FAILURE_INVALID, "omit --machine",
			"cannot run `%s` on machine %s: the verb acts only on this host",
			verb->name, options->machine);
	return options->machine ? machine_argument(options->machine) : 0;
}

/* Returns the arguments with `-it` as two options, and with `--` before the command, so that none
 * of its options passes for one of ployzctl. */
static char **separate_command(const struct verb_options *options, char *const *argv)
{
	size_t words = 0; /* the verb, the service and the program */
	char **line = NULL;

	for (; *argv && !streq(*argv, "--"); argv++) {
		const bool both =
			strv_contains((char *[]){ "-it", "-ti", "-iT", "-Ti", NULL }, *argv);
		const char *value = NULL;
		const struct config_row *row = arguments_option(options, *argv, &value);

		if (**argv != '-' && ++words == 3) {
			strv_push(&line, xstrdup("--"));
			break;
		}
		strv_push(&line, xstrdup(both ? "-i" : *argv));
		if (both)
			strv_push(&line, xstrdup(strchr(*argv, 'T') ? "-T" : "-t"));
		else if (row && row->type != CONFIG_BOOL && !value && argv[1])
			strv_push(&line, xstrdup(*++argv));
	}
	for (; *argv; argv++)
		strv_push(&line, xstrdup(*argv));
	return line;
}

/* Creates the struct for the verb's own options, with their defaults. */
static void create_options(const struct verb_options *options, struct command *command)
{
	size_t count = 0;

	for (const struct config_row *row = options->rows; row->key; row++)
		if (!arguments_is_shared(row))
			*array_add(command->rows, count) = *row;
	*array_add(command->rows, count) = (struct config_row)CONFIG_END;
	command->options = xcalloc(1, MAX2(options->size, (size_t)1));
	config_init(command->rows, command->options);
}

static int parse_line(struct ployzctl *ctl, struct command *command, struct failure *failure)
{
	const struct verb_options *options = ctl->verb->options;
	_cleanup_(strv_freep) char **separated = NULL;
	char **line = command->argv;

	if (!options)
		return arguments_parse(&ctl->options, NULL, NULL, NULL, command->argc, line,
				       &command->words, failure);
	if (ctl->verb->flags & VERB_COMMAND)
		line = separated = separate_command(options, line);
	create_options(options, command);
	return arguments_parse(&ctl->options, options->rows, options->shorts, command->options,
			       (int)strv_count(line), line, &command->words, failure);
}

/* Returns the first row of new_commands[] that the command line uses, or NULL. */
static const struct new_command *novelty_of(const struct verb *verb, const struct command *command)
{
	for (const struct new_command *row = new_commands; row->name; row++)
		if (streq(row->name, verb->name) &&
		    (!row->option || arguments_value(command, row->option)))
			return row;
	return nullptr;
}

int arguments_take(struct ployzctl *ctl, struct command *command)
{
	const struct verb *verb = ctl->verb;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	size_t count;
	int r = parse_line(ctl, command, &failure);

	if (r < 0) {
		if (!failure.hint)
			failure.hint = xasprintf("run `ployzctl %s --help`", verb->name);
		return session_report(&failure);
	}
	if (!command->words)
		command->words = xcalloc(1, sizeof(*command->words));
	r = take_global(ctl, verb);
	if (r)
		return r;
	ctl->novelty = novelty_of(verb, command);
	count = strv_count(command->words);
	if (count < verb->min)
		return refuse_missing(verb);
	if (count && lacks_option_for_words(verb, command))
		return refuse_surplus(verb, command->words[0], true);
	if (count > verb->max)
		return refuse_surplus(verb, command->words[verb->max], verb->max == 0);
	return count && verb->check ? verb->check(command->words[0]) : 0;
}

void arguments_clear(struct command *command)
{
	if (command->rows)
		config_clear(command->rows, command->options);
	free(command->rows);
	free(command->options);
	strv_free(command->words);
}

int assignment_arguments(char *const *words)
{
	for (; *words; words++) {
		size_t length = strcspn(*words, "=");

		for (char *const *later = words + 1; *later; later++)
			if (strncmp(*words, *later, length + 1) == 0)
				return session_refuse(FAILURE_INVALID, "specify it only once",
						      "cannot set %.*s: it is given twice",
						      (int)length, *words);
	}
	return 0;
}

int revision_argument(const char *word, int64_t *ret)
{
	if (int_parse(word, 1, INT64_MAX, ret) == 0)
		return 0;
	return session_refuse(FAILURE_INVALID, "run `ployzctl ns history NS`",
			      "cannot read revision '%s': not a positive integer", word);
}

int target_argument(const char *word, unsigned forms, struct target *ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	return target_parse(word, forms, ret, &failure) < 0 ? session_report(&failure) : 0;
}

int namespace_argument(const char *word)
{
	_cleanup_(target_clear) struct target target = { 0 };

	return target_argument(word, TARGET_NAMESPACE, &target);
}

int deploy_argument(const char *word)
{
	if (name_valid(word))
		return 0;
	return session_refuse(FAILURE_INVALID, "run `ployzctl deploy ls`",
			      "cannot use deploy '%s': not a valid id", word);
}

int machine_argument(const char *word)
{
	return name_valid(word)
		       ? 0
		       : session_refuse(FAILURE_INVALID, "run `ployzctl machine ls`",
					"cannot use machine '%s': not a valid name or id", word);
}
