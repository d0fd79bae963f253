/* Reads the names of machines at the start of a session, so that arguments and output can use names
 * instead of ids. */
#include "ployzctl/ployzctl.h"

/* Timeout for each read, from the mirror or the store. If neither answers, machines are shown by
 * id. */
#define NAMES_USEC 1000000ull

/* The names are read once per session and remain valid until the program exits. */
static struct {
	struct member **members;
	size_t n_members;
	struct map names;
	bool ended, complete;
} reading;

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

static void on_entry(const struct stream_entry *entry, _unused_ void *userdata)
{
	void *member = NULL;

	codec_parse(&member_schema, entry->data, entry->size, CODEC_LENIENT, &member, NULL);
	if (member)
		*array_add(reading.members, reading.n_members) = member;
}

static void on_live(_unused_ uint64_t sequence, _unused_ void *userdata)
{
	reading.ended = reading.complete = true;
}

static void on_lost(_unused_ const struct failure *why, _unused_ void *userdata)
{
	reading.ended = true;
}

static void clear_members(void)
{
	for (size_t i = 0; i < reading.n_members; i++)
		member_free(reading.members[i]);
	free(steal(reading.members));
	reading.n_members = 0;
}

/* Reads the member records from a JetStream domain, and runs the loop until the read ends. Returns
 * true on success. */
static bool read_members(const struct ployzctl *ctl, const char *domain)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	_cleanup_free_ char *filter = subject_filter(SUBJECT_MEMBER);
	const char *const filters[] = { filter, NULL };
	const struct stream_follow_options options = {
		.domain = domain,
		.stream = STREAM_INTENT,
		.filters = filters,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
		.once = true,
	};
	uint64_t now = boot_now_usec(), deadline = now + NAMES_USEC;
	_cleanup_(stream_follow_freep) struct stream_follow *follow = NULL;

	clear_members();
	reading.ended = reading.complete = false;
	follow = stream_follow_new(ctl->bus, &options, &ops, NULL);
	for (;
	     !reading.ended && now < deadline && sd_event_get_state(ctl->loop) != SD_EVENT_FINISHED;
	     now = boot_now_usec())
		if (sd_event_run(ctl->loop, deadline - now) < 0)
			break;
	/* A mirror that is being rebuilt may appear empty. */
	return reading.complete && reading.n_members > 0;
}

/* Replaces the names with those read from a JetStream domain. Returns false if the read fails. */
static bool read_names(const struct ployzctl *ctl, const char *domain)
{
	map_clear(&reading.names, free);
	if (!read_members(ctl, domain))
		return false;
	names_make(reading.members, reading.n_members, &reading.names);
	return true;
}

/* Resolves a machine name or id to an id, or returns NULL. The context's own machine is accepted
 * even without a member record, so that its daemons can report the missing record. */
static const char *machine_id(const struct ployzctl *ctl, const char *machine)
{
	const char *named = names_find(&reading.names, machine);

	for (size_t i = 0; i < reading.n_members; i++)
		if (streq(reading.members[i]->id, machine))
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

void names_learn(const char *id, const char *name)
{
	if (!name || map_get(&reading.names, id) || names_find(&reading.names, name))
		return;
	map_put(&reading.names, id, xstrdup(name));
}

const char *names_id(const char *name)
{
	return names_find(&reading.names, name);
}

void names_show(bool show)
{
	terminal_words(show ? &reading.names : NULL);
}

void names_clear(void)
{
	terminal_words(NULL);
	map_clear(&reading.names, free);
	clear_members();
}

int machine_unknown(const char *machine)
{
	return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl machine ls`",
			      "cannot find machine %s: no machine has this name or id", machine);
}
