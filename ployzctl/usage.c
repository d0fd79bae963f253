/* The global options, the help and the version, and the lookup of a verb by its name. */
#include "ployzctl/ployzctl.h"

#define USAGE_COLUMN 30

const struct config_row global_rows[] = {
	{ "json", CONFIG_BOOL, offsetof(struct global_options, json), NULL, NULL,
	  "print the wire objects, one per line", 0, 0 },
	{ "output", CONFIG_STRING, offsetof(struct global_options, output), NULL, "wide|json",
	  "(-o) wide: show every column in full, even on a narrow terminal; json: same as --json",
	  0, 0 },
	{ "bus", CONFIG_STRING, offsetof(struct global_options, bus), NULL, "URL",
	  "address of the bus", 0, 0 },
	{ "context", CONFIG_STRING, offsetof(struct global_options, context), NULL, "NAME|FILE",
	  "a context file, or its name in ~/.config/ployz", 0, 0 },
	{ "dir", CONFIG_STRING, offsetof(struct global_options, dir), NULL, "DIR",
	  "use the cluster started by `ployzctl dev --dir DIR`", 0, 0 },
	{ "machine", CONFIG_STRING, offsetof(struct global_options, machine), NULL, "MACHINE",
	  "send requests to the daemons on MACHINE, given as a name or an id", 0, 0 },
	{ "version", CONFIG_BOOL, offsetof(struct global_options, version), NULL, NULL,
	  "print the version", 0, 0 },
	{ "help", CONFIG_BOOL, offsetof(struct global_options, help), NULL, NULL,
	  "print this help, or the help for the given verb (-h)", 0, 0 },
	CONFIG_END,
};

const struct verb *verb_find(const char *name)
{
	for (size_t i = 0; i < n_verbs; i++)
		if (streq(verbs[i].name, name))
			return &verbs[i];
	return NULL;
}

/* Prints one verb's entry in the help. The summary goes on its own line if the arguments are too
 * long for their column. */
static void print_verb(const struct verb *verb, FILE *to)
{
	_cleanup_free_ char *left = xasprintf("%s %s", verb->name, verb->arguments);

	if (strlen(left) >= USAGE_COLUMN)
		fprintf(to, "  %s\n  %-*s %s\n", left, USAGE_COLUMN, "", verb->summary);
	else
		fprintf(to, "  %-*s %s\n", USAGE_COLUMN, left, verb->summary);
}

void verbs_help(FILE *to)
{
	fprintf(to, "ployzctl: command-line client of a Ployz cluster\n"
		    "\n"
		    "Usage: ployzctl [OPTION]... VERB [ARGUMENT]...\n"
		    "\n");
	for (size_t i = 0; i < n_verbs; i++)
		if (!(verbs[i].flags & VERB_HIDDEN))
			print_verb(&verbs[i], to);
	fprintf(to, "\nOptions:\n");
	config_help(global_rows, to);
	fprintf(to, "\nExit codes:\n");
#define X(id, code, meaning) fprintf(to, "  %-3d %s\n", code, meaning);
	EXIT_CODES(X)
#undef X
	fprintf(to, "\n"
		    "See also: ployzctl(1), ployz-manifest(5)\n");
}

void verbs_version(const struct ployzctl *ctl)
{
	if (ctl->options.json)
		session_json_value(json_pack("{s:s}", "version", PLOYZ_VERSION));
	else
		printf("ployzctl %s\n", PLOYZ_VERSION);
}

bool is_of_family(const struct verb *verb, const char *family)
{
	size_t n = strlen(family);

	return !(verb->flags & VERB_HIDDEN) && strncmp(verb->name, family, n) == 0 &&
	       verb->name[n] == ' ';
}

bool family_help(const char *family, const char *before)
{
	bool found = false;

	for (size_t i = 0; i < n_verbs; i++)
		if (is_of_family(&verbs[i], family)) {
			if (!found)
				printf("%s ployzctl %s VERB [ARGUMENT]...\n\n", before, family);
			found = true;
			print_verb(&verbs[i], stdout);
		}
	return found;
}

void verbs_usage(const struct verb *verb, const struct config_row *rows)
{
	printf("Usage: ployzctl %s%s%s\n\n%s.\n", verb->name, *verb->arguments ? " " : "",
	       verb->arguments, verb->summary);
	if (rows && rows->key) {
		puts("");
		config_help(rows, stdout);
	}
	family_help(verb->name, "\nOr:");
	puts("\n"
	     "Run `ployzctl --help` to list the global options, such as `-o wide|json`.");
}
