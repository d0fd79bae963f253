/* Records the outside hosts that internal namespaces have looked up (pure). */
#include "dnsd/withheld.h"

struct withheld {
	uint64_t at_usec; /* of the last lookup */
	struct withheld_host {
		char name[KNOT_DNAME_MAXLEN];
		uint64_t at_usec; /* 0: unused */
	} hosts[WITHHELD_HOSTS];
};

static struct withheld *find_or_add(struct map *record, const char *ns)
{
	struct withheld *withheld = map_get(record, ns);
	const struct map_item *oldest = nullptr;

	if (withheld)
		return withheld;
	for (const struct map_item *i = nullptr; (i = map_next(record, i));)
		if (!oldest || ((struct withheld *)i->value)->at_usec <
				       ((struct withheld *)oldest->value)->at_usec)
			oldest = i;
	if (oldest && record->count >= WITHHELD_NAMESPACES)
		free(map_remove(record, oldest->key));
	withheld = xcalloc(1, sizeof(*withheld));
	map_put(record, ns, withheld);
	return withheld;
}

void withheld_add(struct map *record, const char *ns, const uint8_t *wire, uint64_t now_usec)
{
	knot_dname_storage_t lower;
	char text[KNOT_DNAME_MAXLEN];
	struct withheld *withheld = nullptr;
	struct withheld_host *host = nullptr;
	struct name name;

	knot_dname_copy_lower(lower, wire);
	name_parse(lower, &name);
	if (name.kind != NAME_FOREIGN || !*lower || !knot_dname_to_str(text, lower, sizeof(text)))
		return;
	text[strlen(text) - 1] = '\0';
	withheld = find_or_add(record, ns);
	host = withheld->hosts;
	for (size_t i = 0; i < WITHHELD_HOSTS && !streq(host->name, text); i++)
		if (streq(withheld->hosts[i].name, text) ||
		    withheld->hosts[i].at_usec < host->at_usec)
			host = &withheld->hosts[i];
	memcpy(host->name, text, strlen(text) + 1);
	withheld->at_usec = host->at_usec = now_usec;
}

/* Whether a resolver has probably made the name from another one and a search domain. */
static bool is_repetition(const struct withheld *withheld, const char *name, uint64_t since_usec)
{
	for (size_t i = 0; i < WITHHELD_HOSTS; i++) {
		const struct withheld_host *other = &withheld->hosts[i];

		if (other->at_usec >= since_usec && str_starts(name, other->name) &&
		    name[strlen(other->name)] == '.')
			return true;
	}
	return false;
}

char **withheld_hosts(const struct map *record, const char *ns, uint64_t since_usec)
{
	const struct withheld *withheld = map_get(record, ns);
	char **names = nullptr;

	for (size_t i = 0; withheld && i < WITHHELD_HOSTS; i++) {
		const struct withheld_host *host = &withheld->hosts[i];

		if (host->at_usec && host->at_usec >= since_usec &&
		    !is_repetition(withheld, host->name, since_usec))
			strv_push(&names, xstrdup(host->name));
	}
	return names;
}
