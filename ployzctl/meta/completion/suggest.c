/* Suggests verbs for a command line that has none. */
#include "ployzctl/core/syntax/syntax.h"
#include "ployzctl/meta/completion/completion.h"

/* With its frame, this fits 24 lines of 80 columns. */
static const struct {
	const char *command, *purpose;
} daily[] = {
	{ "plan", "Show what a deploy would change" },
	{ "deploy", "Build and deploy the project in this directory" },
	{ "rollback shop", "Return namespace shop to its previous revision" },
	{ "status", "Show the problems, machines and namespaces" },
	{ "doctor", "List every problem with its next step" },
	{ "ps", "List the instances" },
	{ "top", "Show the use of CPU, memory and network" },
	{ "logs -f web", "Follow the output of service web" },
	{ "events --since 1h", "Show who changed what" },
	{ "restart web", "Replace the instances of a service" },
	{ "scale web=3", "Set the number of replicas" },
	{ "exec -it web sh", "Run a command in an instance" },
	{ "run web rake db:seed", "Run a command in a new container" },
	{ "cp web:/tmp/a.csv .", "Copy files to or from an instance" },
	{ "port-forward db 5432", "Reach a port from this host" },
	{ "ui", "Show the cluster in a browser" },
};

void suggest_daily(FILE *to)
{
	terminal_line(to, "Usage: ployzctl [OPTION]... VERB [ARGUMENT]...");
	terminal_newline(to);
	for (size_t i = 0; i < ARRAY_SIZE(daily); i++)
		terminal_line(to, "  %-22s %s", daily[i].command, daily[i].purpose);
	terminal_newline(to);
	terminal_line(to, "Outside the project's directory, write shop/web for web.");
	terminal_line(to, "To create a cluster, see `ployzctl help init` or `ployzctl help dev`.");
	terminal_line(to, "Run `ployzctl help` for %s verbs, or `ployzctl help VERB` for one.",
		      fit_is_screen(to) ? "more" : "all");
}

/* The next four functions return a hint that the caller frees, or NULL. */

static char *by_noun(const char *noun, const char *action)
{
	_cleanup_free_ char *family = synonyms_family(noun);
	_cleanup_free_ char *name =
		xasprintf("%s %s", family, streq(action, "get") ? "ls" : synonyms_action(action));
	const struct verb *verb = verb_find(name);

	if (!verb || verb->flags & VERB_HIDDEN)
		return NULL;
	return xasprintf("use `ployzctl %s%s%s`", name, *verb->arguments ? " " : "",
			 verb->arguments);
}

/* Lists the verbs that have `word` as one of their two words. */
static char *by_word(const char *word)
{
	struct strbuf list = STRBUF_INIT;

	for (const struct verb *verb = NULL; (verb = verb_next(verb));) {
		const char *space = strchr(verb->name, ' ');

		if (is_of_family(verb, word) || (space && streq(space + 1, word)))
			strbuf_printf(&list, "%s%s", list.size ? ", " : "use one of: ", verb->name);
	}
	return list.text;
}

static char *by_spelling(const char *typed, const char *first)
{
	_cleanup_(strv_freep) char **names = NULL;
	const char *nearest = NULL;

	for (const struct verb *verb = NULL; (verb = verb_next(verb));)
		strv_push(&names, xstrdup(verb->name));
	nearest = str_nearest(typed, (const char *const *)names);
	if (!nearest)
		nearest = str_nearest(first, (const char *const *)names);
	return nearest ? xasprintf("did you mean '%s'? Run `ployzctl help` for a list", nearest)
		       : NULL;
}

static char *by_both_words(const char *first, const char *second)
{
	_cleanup_free_ char *both = xasprintf("%s %s", first, synonyms_action(second));
	const char *counterpart = synonyms_counterpart(both);

	if (counterpart)
		return xstrdup(counterpart);
	return by_noun(first, second) ?: by_noun(second, first);
}

static bool is_family(const char *word)
{
	for (const struct verb *verb = NULL; (verb = verb_next(verb));)
		if (is_of_family(verb, word))
			return true;
	return false;
}

int suggest_verb(int argc, char *const *argv)
{
	const char *first = argv[0], *second = argc > 1 && argv[1][0] != '-' ? argv[1] : NULL;
	_cleanup_free_ char *typed = second ? xasprintf("%s %s", first, second) : xstrdup(first);
	_cleanup_free_ char *family = synonyms_family(first);
	_cleanup_free_ char *hint = second ? by_both_words(first, second) : NULL;
	const char *shown = hint || is_family(first) ? typed : first;

	if (!hint)
		hint = xstrdup(synonyms_counterpart(first));
	if (!hint)
		hint = by_word(first) ?: by_word(family);
	if (!hint)
		hint = by_spelling(typed, first);
	return session_refuse(FAILURE_INVALID, hint ?: "run `ployzctl help`",
			      "cannot run '%s': not a verb", shown);
}
