/* Reads the names of machines at the start of a session, so that arguments and output can use names
 * instead of ids. */
#include "ployzctl/core/core.h"

/* Timeout for each read, from the mirror or the store. If neither answers, machines are shown by
 * id. */
#define NAMES_USEC 1000000ull

/* --- mapping ids to names (pure) */

/* Returns the text that stands for a machine, which the caller owns. A name alone always means the
 * one machine to which it resolves. */
static char *label_of(struct member *const *members, size_t count, const struct member *member)
{
	size_t namesakes = 0, removed = 0;

	for (size_t i = 0; i < count; i++) {
		if (members[i] == member || !streq(members[i]->name, member->name))
			continue;
		namesakes++;
		removed += members[i]->life_cycle == MACHINE_REMOVED;
	}
	if (member->life_cycle != MACHINE_REMOVED || !namesakes)
		return xstrdup(member->name);
	if (!removed)
		return xasprintf("%s (removed)", member->name);
	/* A whole id would be replaced again in a text that is printed as part of another. */
	return xasprintf("%s (removed, %.6s)", member->name, member->id);
}

void names_make(struct member *const *members, size_t count, struct map *ret)
{
	for (size_t i = 0; i < count; i++)
		if (members[i]->name)
			free(map_put(ret, members[i]->id, label_of(members, count, members[i])));
}

const char *names_word(const struct member *member)
{
	_cleanup_free_ char *shown = terminal_text(member->id);

	return strchr(shown, ' ') ? member->id : member_name(member);
}

const char *names_find(const struct map *names, const char *machine)
{
	for (struct map_item *i = NULL; (i = map_next(names, i));)
		if (streq(i->value, machine))
			return i->key;
	return NULL;
}

/* --- reading the members */

static void take_member(const struct stream_entry *entry, void *target)
{
	struct names *names = target;
	void *member = NULL;

	codec_parse(&member_schema, entry->data, entry->size, CODEC_LENIENT, &member, NULL);
	if (member)
		*array_add(names->members, names->n_members) = member;
}

void names_clear(struct names *names)
{
	terminal_words(NULL);
	map_clear(&names->map, free);
	for (size_t i = 0; i < names->n_members; i++)
		member_free(names->members[i]);
	free(steal(names->members));
	names->n_members = 0;
}

/* Replaces the names with those read from a JetStream domain. Returns false if the read fails. */
static bool read_names(struct ployzctl *ctl, const char *domain)
{
	_cleanup_free_ char *filter = subject_filter(SUBJECT_MEMBER);
	const char *const filters[] = { filter, NULL };
	struct names *names = &ctl->names;
	struct stream_scan scan = { .domain = domain,
				    .stream = STREAM_INTENT,
				    .filters = filters,
				    .from = STREAM_FROM_LAST_PER_SUBJECT,
				    .timeout_usec = NAMES_USEC,
				    .take = take_member,
				    .target = names };

	names_clear(names);
	/* A mirror that is being rebuilt may appear empty. */
	if (await_scan(ctl, &scan, NULL) < 0 || !names->n_members)
		return false;
	names_make(names->members, names->n_members, &names->map);
	return true;
}

/* Resolves a machine name or id to an id, or returns NULL. The context's own machine is accepted
 * even without a member record, so that its daemons can report the missing record. */
static const char *machine_id(const struct ployzctl *ctl, const char *machine)
{
	const char *named = names_find(&ctl->names.map, machine);

	for (size_t i = 0; i < ctl->names.n_members; i++)
		if (streq(ctl->names.members[i]->id, machine))
			return machine;
	return !named && streq(machine, ctl->context.machine) ? machine : named;
}

/* Tries the local mirror first, which works without the store. Falls back to the store, because the
 * mirror may lack a machine that has just joined. */
bool names_read(struct ployzctl *ctl)
{
	bool known = read_names(ctl, ctl->local);
	const char *id;

	if (!known || !machine_id(ctl, ctl->machine))
		known = read_names(ctl, STORE_DOMAIN) || known;
	id = machine_id(ctl, ctl->machine);
	if (!id)
		return !known;
	if (streq(ctl->local, ctl->machine))
		ctl->local = id;
	ctl->machine = id;
	return true;
}

void names_learn(struct ployzctl *ctl, const char *id, const char *name)
{
	if (name && !map_get(&ctl->names.map, id) && !names_find(&ctl->names.map, name))
		map_put(&ctl->names.map, id, xstrdup(name));
}

const char *names_id(const struct ployzctl *ctl, const char *name)
{
	return names_find(&ctl->names.map, name);
}

void names_show(const struct ployzctl *ctl, bool show)
{
	terminal_words(show ? &ctl->names.map : NULL);
}

int machine_unknown(const char *machine)
{
	return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl machine ls`",
			      "cannot find machine %s: no machine has this name or id", machine);
}
