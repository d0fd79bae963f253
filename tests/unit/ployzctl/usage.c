/* Tests that the example of each verb parses, and what completion derives from usage lines. */
#include <wordexp.h>

#include "ployzctl/meta/completion/completion.h"
#include "tests/tap.h"

struct example {
	const struct verb *verb;
	wordexp_t words;
	bool parses;
};

static void parse(struct example *example)
{
	const struct verb *verb = example->verb;
	struct ployzctl ctl = { .verb = verb };
	_cleanup_(arguments_clear) struct command command = { .argc = (int)example->words.we_wordc,
							      .argv = example->words.we_wordv };

	example->parses = arguments_take(&ctl, &command) == 0;
	config_clear(global_rows, &ctl.options);
	free(ctl.options.why);
}

/* An option outside brackets is required. */
static bool has_required(const struct example *example)
{
	_cleanup_(strv_freep) char **usage = strv_split(example->verb->arguments, " ");

	for (char **word = usage; word && *word; word++)
		if (**word == '-' && !strv_contains(example->words.we_wordv, *word))
			return false;
	return true;
}

static void test_example(const struct verb *verb)
{
	struct example example = { .verb = verb };
	_cleanup_free_ char *line =
		verb->example
			? xasprintf("verb %.*s", (int)strcspn(verb->example, "<>|"), verb->example)
			: NULL;

	if (!line || wordexp(line, &example.words, WRDE_NOCMD) != 0) {
		ok(false, "%s has an example in shell syntax", verb->name);
		return;
	}
	parse(&example);
	ok(example.parses && has_required(&example), "ployzctl %s %s", verb->name, verb->example);
	wordfree(&example.words);
}

#define EXEC "[-i] [-t] NS/SERVICE[/SLOT] -- COMMAND [ARGUMENT]..."
#define FORWARD "NS/SERVICE[/SLOT] [LOCAL:]PORT..."

static const struct {
	const char *verb, *arguments;
	size_t index;
	struct complete_kind kind;
} rows[] = {
	{ "exec", EXEC, 0, { COMPLETE_SERVICE | COMPLETE_SLOT, "" } },
	{ "exec", EXEC, 1, { 0, "" } },
	{ "run", "[-i] [-t] NS/SERVICE -- COMMAND...", 0, { COMPLETE_SERVICE, "" } },
	{ "cp",
	  "SOURCE DESTINATION",
	  1,
	  { COMPLETE_SERVICE | COMPLETE_SLOT | COMPLETE_FILE, ":" } },
	{ "port-forward", FORWARD, 0, { COMPLETE_SERVICE | COMPLETE_SLOT, "" } },
	{ "port-forward", FORWARD, 2, { 0, "" } },
	{ "restart", "NS[/SERVICE]", 0, { COMPLETE_NAMESPACE | COMPLETE_SERVICE, "" } },
	{ "scale", "NS/SERVICE=N...", 2, { COMPLETE_SERVICE, "=" } },
	{ "ns manifest", "NS [REVISION]", 1, { 0, "" } },
	{ "top", "[NS]", 0, { COMPLETE_NAMESPACE, "" } },
	{ "context use", "NAME", 0, { COMPLETE_CONTEXT, "" } },
	{ "context add", "NAME", 0, { 0, "" } },
	{ "plan", "-f FILE [--namespace NS]", 0, { 0, "" } },
	{ "dev heal", "[MACHINE [MACHINE]]", 1, { COMPLETE_MACHINE, "" } },
	{ "upgrade run",
	  "[--package FILE]... [OPTION]... [MACHINE[=TO]]...",
	  1,
	  { COMPLETE_MACHINE, "" } },
};

int main(void)
{
	setenv("TOKEN", "token", 1);
	setenv("PUBLIC_KEY", "key", 1);
	for (const struct verb *verb = NULL; (verb = verb_next(verb));)
		test_example(verb);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *word = complete_placeholder(rows[i].arguments, rows[i].index);
		struct complete_kind kind = complete_kind(rows[i].verb, word ? word : "");

		ok(kind.names == rows[i].kind.names && streq(kind.suffix, rows[i].kind.suffix),
		   "argument %zu of %s", rows[i].index, rows[i].verb);
	}
	return tap_done();
}
