/* Adds the namespace of the current directory's Compose project to the targets that lack one. */
#include "ployzctl/client/compose/shorthand.h"

#include "lib/store/timetable.h"
#include "ployzctl/client/compose/compose.h"

enum rule_flag {
	EVERY_WORD = 1 << 0,	    /* otherwise only the first argument is a target */
	WITH_PATH = 1 << 1,	    /* only an argument with a colon is a target */
	OR_NAMESPACE = 1 << 2,	    /* a namespace with that name takes precedence */
	OR_SCHEDULE = 1 << 3,	    /* a schedule with that name takes precedence */
	SHOWS_NAMESPACE = 1 << 4,   /* the verb gets the target's namespace */
	CHANGES_NAMESPACE = 1 << 5, /* a service is refused */
	LOSES_DATA = 1 << 6,	    /* a short target is refused */
	NOT_NAMESPACE = 1 << 7,	    /* the name of a namespace is refused */
	NO_SHORT_FORM = 1 << 8,	    /* the word may be a namespace that was never deployed */
};
/* `logs` is absent, because it also finds a service outside the project. */
static const struct rule {
	const char *verb;
	const char *section; /* of the Compose file, which must have the name; NULL: any name */
	unsigned flags;
} rules[] = {
	{ "ps", "services", OR_NAMESPACE },
	{ "top", "services", OR_NAMESPACE },
	{ "restart", "services", OR_NAMESPACE | EVERY_WORD },
	{ "scale", "services", EVERY_WORD },
	{ "exec", "services", 0 },
	{ "run", "services", 0 },
	{ "cp", "services", EVERY_WORD | WITH_PATH },
	{ "port-forward", "services", 0 },
	{ "migrate", "services", 0 },
	{ "describe", "services", OR_NAMESPACE | SHOWS_NAMESPACE },
	{ "events", "services", OR_NAMESPACE | SHOWS_NAMESPACE },
	{ "diff", "services", OR_NAMESPACE | SHOWS_NAMESPACE },
	{ "ns show", "services", OR_NAMESPACE | SHOWS_NAMESPACE },
	{ "ns history", "services", OR_NAMESPACE | SHOWS_NAMESPACE },
	{ "ns manifest", "services", OR_NAMESPACE | SHOWS_NAMESPACE },
	{ "deploy ls", "services", OR_NAMESPACE | SHOWS_NAMESPACE },
	{ "lease show", "services", OR_NAMESPACE | SHOWS_NAMESPACE },
	{ "secret ls", "services", NO_SHORT_FORM | SHOWS_NAMESPACE },
	{ "registry ls", "services", NO_SHORT_FORM | SHOWS_NAMESPACE },
	{ "cert ls", "services", OR_NAMESPACE | SHOWS_NAMESPACE },
	{ "volume ls", "services", OR_NAMESPACE | SHOWS_NAMESPACE },
	{ "route pause", "services", OR_NAMESPACE | CHANGES_NAMESPACE },
	{ "route resume", "services", OR_NAMESPACE | CHANGES_NAMESPACE },
	{ "rebalance", "services", OR_NAMESPACE | CHANGES_NAMESPACE },
	{ "offsite backup", "services", OR_NAMESPACE | CHANGES_NAMESPACE },
	{ "rollback", "services", OR_NAMESPACE | CHANGES_NAMESPACE },
	{ "schedule show", "services", OR_SCHEDULE },
	{ "schedule run", "services", OR_SCHEDULE },
	{ "schedule pause", "services", OR_SCHEDULE },
	{ "schedule resume", "services", OR_SCHEDULE | EVERY_WORD },
	{ "volume show", "volumes", 0 },
	{ "volume snapshot", "volumes", OR_NAMESPACE },
	{ "volume standby", "volumes", OR_NAMESPACE },
	{ "volume export", "volumes", 0 },
	{ "volume import", "volumes", 0 },
	{ "volume adopt", "volumes", 0 },
	{ "volume restore", "volumes", OR_NAMESPACE | LOSES_DATA },
	{ "volume accept", "volumes", OR_NAMESPACE | LOSES_DATA },
	{ "volume rm", "volumes", LOSES_DATA },
	{ "secret set", NULL, NOT_NAMESPACE },
	{ "secret seal", NULL, 0 },
	{ "secret rm", NULL, LOSES_DATA },
};

/* --- the project */

/* Returns whether there is a project. Any profile may have been deployed, but the files of an
 * unused one may be missing. */
static bool load(struct compose *c)
{
	static char *const every_profile[] = { "*", NULL };
	static const struct compose_options all = { .profiles = (char **)every_profile },
					    active = { 0 };

	compose_init(c, &all);
	load_project(c, environ);
	if (c->errors.count) {
		compose_clear(c);
		compose_init(c, &active);
		load_project(c, environ);
	}
	return node_item(node_get(c->project, "services"), 0);
}

/* Returns the word with the namespace and the deployed name, or NULL. The project owns it. */
static const char *whole_target(const struct compose *c, const char *section, const char *word)
{
	_cleanup_free_ char *typed = xstrndup(word, target_short_name(word));

	if (!section)
		return name_valid(word) && !streq(word, c->ns)
			       ? compose_print(c, "%s/%s", c->ns, word)
			       : NULL;
	NODE_EACH (member, node_get(c->project, section)) {
		const char *name = member->key ? compose_name(c, member->key) : NULL;

		if (streq(typed, member->key) || streq(typed, name))
			return compose_print(c, "%s/%s%s", c->ns, name, word + strlen(typed));
	}
	return NULL;
}

char *shorthand_service(const char *word)
{
	_cleanup_(compose_clear) struct compose c = { 0 };

	return target_short_name(word) && load(&c) ? xstrdup(whole_target(&c, "services", word))
						   : NULL;
}

char *shorthand_namespace(void)
{
	_cleanup_(compose_clear) struct compose c = { 0 };

	return load(&c) ? xstrdup(c.ns) : NULL;
}

/* --- the cluster: both functions return 1, 0, or a negative errno like await_answer() */

/* A mirror may lack a new namespace, so it never decides what a change applies to. */
static int is_namespace(struct ployzctl *ctl, const char *name, struct failure *failure)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, name, NULL);
	struct entry_query query = { .stream = STREAM_INTENT, .subject = subject };
	_cleanup_free_ struct stream_entry *entry = NULL;
	int r = await_raw_entry(ctl, &query, &entry, failure);

	if (r < 0 && r != -EINTR && ctl->verb->effect == VERB_READS) {
		failure_clear(failure);
		query.domain = ctl->local;
		r = await_raw_entry(ctl, &query, &entry, failure);
	}
	return r < 0 ? r : entry != NULL;
}

static int is_schedule(struct ployzctl *ctl, const char *name, struct failure *failure)
{
	_cleanup_(timetable_clear) struct timetable timetable = { .rows = MAP_INIT };
	const int r = schedules_read_commands(ctl, &timetable, failure);

	return r < 0 ? r : timetable_schedule(map_get(&timetable.rows, name)) != NULL;
}

/* --- the arguments: these functions return 0, or an exit code after printing an error */

/* An error in the project, such as an unreadable `.env`, may have changed its name. */
static int check_use(const struct verb *verb, const struct rule *rule, const struct compose *c,
		     const char *word, const char *whole)
{
	const char *why = NULL;
	_cleanup_free_ char *hint = NULL;

	if (rule->flags & CHANGES_NAMESPACE)
		why = "that is a service, and the verb changes a whole namespace";
	else if (rule->flags & LOSES_DATA)
		why = "a command that discards data does not take the namespace from the directory";
	else if (c->errors.count && verb->effect != VERB_READS)
		why = "the project in this directory has errors, which `ployzctl convert` lists";
	else
		return 0;
	hint = xasprintf("write %s if you mean that",
			 rule->flags & CHANGES_NAMESPACE ? c->ns : whole);
	return session_refuse(rule->flags & (OR_NAMESPACE | OR_SCHEDULE) ? FAILURE_NOT_FOUND
									 : FAILURE_INVALID,
			      hint, "cannot run `%s %s`: %s", verb->name, word, why);
}

static int expand(struct ployzctl *ctl, const struct verb *verb, const struct rule *rule,
		  char **word)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(compose_clear) struct compose c = { 0 };
	const bool or_namespace = rule->flags & OR_NAMESPACE;
	const char *whole = NULL;
	int code = 0, taken = 0;

	if (rule->flags & NO_SHORT_FORM || !target_short_name(*word) ||
	    (rule->flags & WITH_PATH && !strchr(*word, ':')) || !load(&c))
		return 0;
	whole = whole_target(&c, rule->section, *word);
	if (!whole || (or_namespace && streq(*word, c.ns)))
		return 0;
	if (rule->flags & (OR_NAMESPACE | OR_SCHEDULE | NOT_NAMESPACE) && name_valid(*word)) {
		code = session_open(ctl);
		if (code)
			return code;
		taken = (rule->flags & OR_SCHEDULE ? is_schedule : is_namespace)(ctl, *word,
										 &failure);
	}
	if (taken < 0)
		return await_report(ctl, &failure);
	if (taken && rule->flags & NOT_NAMESPACE)
		return session_refuse(
			FAILURE_INVALID,
			compose_print(&c, "write %s/NAME, or %s if you mean that", *word, whole),
			"cannot run `%s %s`: that is a namespace", verb->name, *word);
	if (taken) {
		terminal_line(stderr, "note: using %s %s, and not %s of this directory",
			      or_namespace ? "namespace" : "schedule", *word, whole);
		return 0;
	}
	code = check_use(verb, rule, &c, *word, whole);
	free(*word);
	*word = xstrdup(whole);
	return code;
}

static int keep_namespace(const struct verb *verb, char **word)
{
	_cleanup_(target_clear) struct target target = { 0 };

	if (target_parse(*word, TARGET_REPLICA, &target, NULL) < 0)
		return namespace_argument(*word);
	terminal_line(stderr, "note: `%s` shows all of namespace %s", verb->name, target.ns);
	free(*word);
	*word = steal(target.ns);
	return 0;
}

int shorthand_expand(struct ployzctl *ctl, const struct verb *verb, struct command *command)
{
	struct rule rule = { 0 };
	int code = 0;

	for (size_t i = 0; i < ARRAY_SIZE(rules); i++)
		if (streq(rules[i].verb, verb->name))
			rule = rules[i];
	/* The directory of a scheduled run is timerd's. */
	if (!rule.verb || !command->words[0] || ctl->schedule)
		return 0;
	if (arguments_value(command, "from-standby"))
		rule.flags |= LOSES_DATA;
	for (char **word = command->words; !code && *word; word++)
		if (word == command->words || rule.flags & EVERY_WORD)
			code = expand(ctl, verb, &rule, word);
	return !code && rule.flags & SHOWS_NAMESPACE ? keep_namespace(verb, command->words) : code;
}
