/* The global options, the help and the version, and the lookup of a verb by its name. */
#include "ployzctl/core/core.h"

#define USAGE_COLUMN 30
#define NAME_COLUMN 17

static const char *const group_titles[] = {
	[VERBS_DAILY] = "Daily work",
	[VERBS_DEPLOYS] = "Namespaces and deploys",
	[VERBS_IMAGES] = "Secrets and images",
	[VERBS_ROUTES] = "Routes, certificates and names",
	[VERBS_VOLUMES] = "Volumes and branches",
	[VERBS_UNATTENDED] = "Schedules and alerts",
	[VERBS_MACHINES] = "Machines and regions",
	[VERBS_SETUP] = "Installation and upgrades",
	[VERBS_ACCESS] = "Access",
	[VERBS_STORE] = "The store and its backups",
	[VERBS_DEV] = "Development cluster and fault injection",
	[VERBS_PROGRAM] = "This program",
};

const struct config_row global_rows[] = {
	{ "json", CONFIG_BOOL, offsetof(struct global_options, json), NULL, NULL,
	  "print the wire objects, one per line", 0, 0 },
	{ "output", CONFIG_STRING, offsetof(struct global_options, output), NULL, "wide|json",
	  "`wide`: show every column in full, even on a narrow terminal; `json`: same as --json "
	  "(-o)",
	  0, 0 },
	{ "brief", CONFIG_BOOL, offsetof(struct global_options, brief), NULL, NULL,
	  "print as few lines as on a terminal, as for the log of a CI job\n"
	  "The output of a builder is printed only if it fails, and a wait gets one line a "
	  "minute.",
	  0, 0 },
	{ "bus", CONFIG_STRING, offsetof(struct global_options, bus), NULL, "URL",
	  "address of the bus", 0, 0 },
	{ "context", CONFIG_STRING, offsetof(struct global_options, context), NULL, "NAME|FILE",
	  "a context file, or its name in ~/.config/ployz\n"
	  "An address `ssh://[USER@]HOST[:PORT]` uses the key of a saved context that lists it. "
	  "If there is none, the command first does what `context add` does.",
	  0, 0 },
	{ "dir", CONFIG_STRING, offsetof(struct global_options, dir), NULL, "DIR",
	  "use the cluster started by `ployzctl dev --dir DIR`", 0, 0 },
	{ "machine", CONFIG_STRING, offsetof(struct global_options, machine), NULL, "MACHINE",
	  "send requests to the daemons on MACHINE, given as a name or an id\n"
	  "The default is the machine of the context. Verbs that act on this host, such as "
	  "`init`, refuse the option.",
	  0, 0 },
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

const struct verb *verb_next(const struct verb *after)
{
	for (const struct verb *verb = after ? after + 1 : verbs; verb < verbs + n_verbs; verb++)
		if (!(verb->flags & VERB_HIDDEN))
			return verb;
	return NULL;
}

/* Prints one verb's entry in its family's help. The summary goes on its own line if the arguments
 * are too long for their column. */
static void print_verb(const struct verb *verb, FILE *to)
{
	_cleanup_free_ char *left = xasprintf("%s %s", verb->name, verb->arguments);

	if (strlen(left) >= USAGE_COLUMN) {
		terminal_line(to, "  %s", left);
		terminal_line(to, "  %-*s %s", USAGE_COLUMN, "", verb->summary);
	} else {
		terminal_line(to, "  %-*s %s", USAGE_COLUMN, left, verb->summary);
	}
}

/* The verbs of a first year, in the order of their first use. */
static const char *const usual_verbs[] = {
	"init",	 "machine add", "plan", "deploy",   "rollback",	       "status",      "doctor",
	"ui",	 "ps",		"logs", "exec",	    "restart",	       "scale",	      "branch",
	"ns rm", "protect",	"risk", "failover", "offsite restore", "upgrade run",
};

static bool is_usual(const struct verb *verb)
{
	for (size_t i = 0; i < ARRAY_SIZE(usual_verbs); i++)
		if (streq(usual_verbs[i], verb->name))
			return true;
	return false;
}

static void print_group(FILE *to, enum verb_group group)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_free_ char *list = NULL;

	for (const struct verb *verb = NULL; (verb = verb_next(verb));)
		if (verb->group == group && !is_usual(verb))
			strv_push_unique(&words, xstrndup(verb->name, strcspn(verb->name, " ")));
	list = strv_join(words, ", ");
	terminal_line(to, "  %s: %s", group_titles[group], list);
}

void verbs_help_brief(FILE *to)
{
	terminal_line(to, "Usage: ployzctl [OPTION]... VERB [ARGUMENT]...");
	terminal_newline(to);
	for (size_t i = 0; i < ARRAY_SIZE(usual_verbs); i++)
		terminal_line(to, "  %-*s %s", NAME_COLUMN, usual_verbs[i],
			      verb_find(usual_verbs[i])->summary);
	terminal_newline(to);
	terminal_line(to, "The other verbs, by group and first word:");
	for (size_t group = 0; group < ARRAY_SIZE(group_titles); group++)
		print_group(to, (enum verb_group)group);
	terminal_newline(to);
	terminal_line(to,
		      "Run `ployzctl help VERB` for one, or `ployzctl help --all` for all verbs "
		      "and options.");
}

void verbs_help(FILE *to)
{
	terminal_line(to, "ployzctl: command-line client of a Ployz cluster");
	terminal_newline(to);
	terminal_line(to, "Usage: ployzctl [OPTION]... VERB [ARGUMENT]...");
	terminal_line(to, "Run `ployzctl help VERB` for a verb's arguments and an example.");
	terminal_line(to, "In the directory of project shop, web is short for shop/web. -y is "
			  "short for --yes.");
	for (size_t group = 0; group < ARRAY_SIZE(group_titles); group++) {
		terminal_newline(to);
		terminal_line(to, "%s:", group_titles[group]);
		for (const struct verb *verb = NULL; (verb = verb_next(verb));)
			if (verb->group == group)
				terminal_line(to, "  %-*s %s", NAME_COLUMN, verb->name,
					      verb->summary);
	}
	terminal_newline(to);
	terminal_line(to, "Options:");
	config_help(global_rows, true, to);
	terminal_newline(to);
	terminal_line(to, "Exit codes:");
#define X(id, code, meaning) terminal_line(to, "  %-3d %s", code, meaning);
	EXIT_CODES(X)
#undef X
	terminal_newline(to);
	terminal_line(to, "See also: ployzctl(1), ployz-manifest(5)");
}

void verbs_version(const struct ployzctl *ctl)
{
	if (ctl->options.json)
		session_json_value(json_pack("{s:s}", "version", PLOYZ_VERSION));
	else
		terminal_line(stdout, "ployzctl %s", PLOYZ_VERSION);
}

bool is_of_family(const struct verb *verb, const char *family)
{
	size_t n = strlen(family);

	return !(verb->flags & VERB_HIDDEN) && strncmp(verb->name, family, n) == 0 &&
	       verb->name[n] == ' ';
}

bool has_family(const char *family)
{
	for (size_t i = 0; i < n_verbs; i++)
		if (is_of_family(&verbs[i], family))
			return true;
	return false;
}

bool family_help(const char *family, const char *before)
{
	if (!has_family(family))
		return false;
	terminal_line(stdout, "%s ployzctl %s VERB [ARGUMENT]...", before, family);
	terminal_newline(stdout);
	for (size_t i = 0; i < n_verbs; i++)
		if (is_of_family(&verbs[i], family))
			print_verb(&verbs[i], stdout);
	return true;
}

void verbs_usage(const struct verb *verb, bool all)
{
	bool has_left_out = false;

	terminal_line(stdout, "Usage: ployzctl %s%s%s", verb->name, *verb->arguments ? " " : "",
		      verb->arguments);
	terminal_newline(stdout);
	terminal_line(stdout, "%s.", verb->summary);
	if (verb->options) {
		terminal_newline(stdout);
		has_left_out =
			config_help(verb->options->rows, all || !fit_is_screen(stdout), stdout);
	}
	if (verb->example) {
		terminal_newline(stdout);
		terminal_line(stdout, "Example:");
		terminal_line(stdout, "  ployzctl %s%s%s", verb->name, *verb->example ? " " : "",
			      verb->example);
	}
	if (has_family(verb->name)) {
		terminal_newline(stdout);
		family_help(verb->name, "Or:");
	}
	terminal_newline(stdout);
	if (has_left_out)
		terminal_line(stdout, "Run `ployzctl help --all %s` for the details and limits.",
			      verb->name);
	terminal_line(stdout,
		      "Run `ployzctl %s` to list the global options, such as `-o wide|json`.",
		      fit_is_screen(stdout) ? "help --all" : "--help");
}
