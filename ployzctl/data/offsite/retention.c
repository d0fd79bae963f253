/* Decides which backups stay (pure decision). The rules are applied to the complete backups, and
 * again to the backups of each namespace and each volume, so that one that fails keeps its last
 * good ones. */
#include <time.h>

#include "ployzctl/data/offsite/offsite.h"

#define HOUR_S 3600LL
#define DAY_S (24 * HOUR_S)
#define EPOCH_WEEKDAY 3 /* the epoch began on a Thursday */
#define COUNT_MAX 100000
/* The age at which another writer's unfinished parts are removed. A cluster that shares the
 * repository may still be writing its younger parts. */
#define FOREIGN_DEBRIS_S (2 * DAY_S)

static const char *const period_names[] = {
	"last", "hourly", "daily", "weekly", "monthly", "yearly"
};

static bool take_rule(char *rule, struct keep *keep)
{
	const char *name = strsep(&rule, "=");

	for (size_t i = 0; rule && i < ARRAY_SIZE(period_names); i++)
		if (streq(name, period_names[i]))
			return !keep->counts[i] &&
			       int_parse(rule, 1, COUNT_MAX, &keep->counts[i]) == 0;
	return false;
}

int retention_parse(const char *text, struct keep *ret, struct failure *failure)
{
	_cleanup_(strv_freep) char **rules = strv_split(text, ", ");
	bool valid = rules;

	*ret = (struct keep){ .all = streq(text, "all") };
	for (char **rule = rules; valid && !ret->all && *rule; rule++)
		valid = take_rule(*rule, ret);
	if (valid)
		return 0;
	return failure_set(failure, FAILURE_INVALID,
			   "write `all`, or give each of last, hourly, daily, weekly, monthly and "
			   "yearly at most one number above 0, as in " KEEP_DEFAULT,
			   "cannot use --keep '%s': not a valid list", text);
}

struct decision {
	const struct backup_list *list;
	const struct keep *keep;
	bool *kept;
};

/* Returns the number of the period in which a backup began. Periods are in UTC, and a week begins
 * on Monday. */
static int64_t bucket_of(const struct backup_list *list, size_t index, enum keep_period period)
{
	const time_t time = (time_t)list->backups[index].began_s;
	struct tm parts = { 0 };

	gmtime_r(&time, &parts);
	switch (period) {
	case KEEP_HOURLY:
		return time / HOUR_S;
	case KEEP_DAILY:
		return time / DAY_S;
	case KEEP_WEEKLY:
		return (time / DAY_S + EPOCH_WEEKDAY) / 7;
	case KEEP_MONTHLY:
		return (int64_t)parts.tm_year * 12 + parts.tm_mon;
	case KEEP_YEARLY:
		return parts.tm_year;
	case KEEP_LAST:
		break;
	}
	return (int64_t)index;
}

/* The backups to which the rules are applied together. */
struct series {
	const char *ns; /* NULL: the complete backups */
	bool flawless;	/* only those that have every volume, secret and image of the namespace */
	const char *volume; /* NAMESPACE/NAME: instead, the backups that have it */
};

/* Returns the first of the names that begins with `start` and the separator, or NULL. */
static const char *name_below(char *const *names, const char *start, char separator)
{
	for (; names && *names; names++)
		if (str_starts(*names, start) && (*names)[strlen(start)] == separator)
			return *names;
	return NULL;
}

static bool is_in_series(const struct listed_backup *backup, struct series series)
{
	if (backup->foreign)
		return false;
	if (series.volume)
		return strv_contains(backup->volumes, series.volume);
	if (!series.ns)
		return listed_backup_is_complete(backup);
	if (series.flawless &&
	    (strv_contains(backup->flawed, series.ns) || name_below(backup->lost, series.ns, '/')))
		return false;
	return strv_contains(backup->saved, series.ns);
}

/* For each rule, keeps the newest backup of each of its last periods that have one. */
static void keep_series(const struct decision *decision, struct series series)
{
	for (enum keep_period period = KEEP_LAST; period <= KEEP_YEARLY; period++) {
		int64_t count = decision->keep->counts[period], last = -1;

		for (size_t i = 0; count > 0 && i < decision->list->count; i++) {
			const int64_t bucket = bucket_of(decision->list, i, period);

			if (bucket == last || !is_in_series(&decision->list->backups[i], series))
				continue;
			last = bucket;
			decision->kept[i] = true;
			count--;
		}
	}
}

static void keep_volumes(const struct decision *decision, const char *ns, char *const *volumes)
{
	for (; volumes && *volumes; volumes++)
		if (str_starts(*volumes, ns) && (*volumes)[strlen(ns)] == '/')
			keep_series(decision, (struct series){ .volume = *volumes });
}

static void keep_namespace(const struct decision *decision, const char *ns)
{
	const struct listed_backup *last = backup_list_find(decision->list, ns, INT64_MAX);

	if (!last)
		return;
	keep_series(decision, (struct series){ .ns = ns });
	keep_series(decision, (struct series){ .ns = ns, .flawless = true });
	keep_volumes(decision, ns, last->volumes);
	keep_volumes(decision, ns, last->lost);
}

/* Returns whether a rule would reach back to this backup if each of its periods had one. */
static bool is_in_reach(const struct decision *decision, size_t index)
{
	for (enum keep_period period = KEEP_LAST; period <= KEEP_YEARLY; period++) {
		const int64_t periods = llabs(bucket_of(decision->list, 0, period) -
					      bucket_of(decision->list, index, period));

		if (periods < decision->keep->counts[period])
			return true;
	}
	return false;
}

/* Whether the namespace is a branch in a backup of all namespaces. Such a backup is not kept for a
 * removed branch, because short-lived previews would otherwise keep every nightly backup. */
static bool is_preview(const struct listed_backup *backup, const char *ns)
{
	return strv_contains(backup->branches, ns) && !backup->skipped;
}

/* Keeps the last backup of each removed namespace, while a rule reaches back to that backup. */
static void keep_removed(const struct decision *decision)
{
	_cleanup_(strv_freep) char **seen = listed_backup_namespaces(&decision->list->backups[0]);

	for (size_t i = 1; i < decision->list->count; i++) {
		const struct listed_backup *backup = &decision->list->backups[i];

		for (char **ns = backup->saved; !backup->foreign && ns && *ns; ns++) {
			if (strv_contains(seen, *ns) || is_preview(backup, *ns))
				continue;
			strv_push(&seen, xstrdup(*ns));
			decision->kept[i] |= is_in_reach(decision, i);
		}
	}
}

/* Keeps the last backup of a removed or replaced volume. A creation, an import, a failover and
 * another cluster each begin a new volume, which lacks data of the old volume. */
static void keep_replaced(const struct decision *decision)
{
	_cleanup_(map_clear_borrowed) struct map seen = MAP_INIT;

	for (size_t i = 0; i < decision->list->count; i++) {
		struct listed_backup *backup = &decision->list->backups[i];

		for (char **name = backup->volumes; !backup->foreign && name && *name; name++) {
			_cleanup_free_ char *ns = xstrndup(*name, strcspn(*name, "/"));
			_cleanup_free_ char *identity =
				xasprintf("%s %s", backup->store,
					  name_below(backup->origins, *name, ':') ?: *name);

			if (!is_preview(backup, ns) && !map_put(&seen, identity, backup))
				decision->kept[i] |= is_in_reach(decision, i);
		}
	}
}

/* Without a rule `last`, keeps the backups within a day of the newest, so that a manual backup
 * after an accident does not replace the nightly backup. */
static bool is_recent(const struct backup_list *list, size_t index, const struct keep *keep)
{
	return !keep->counts[KEEP_LAST] &&
	       llabs(list->backups[0].began_s - list->backups[index].began_s) < DAY_S;
}

/* Adds the snapshots of the backups that are not kept, except the parts that a kept one shares.
 * Returns the number of those backups. */
static size_t select_expired_backups(const struct decision *decision, char ***expired,
				     size_t *count)
{
	const struct backup_list *list = decision->list;
	_cleanup_(map_clear_borrowed) struct map decided = MAP_INIT;
	size_t backups = 0;

	for (size_t i = 0; i < list->count; i++)
		for (char **part = list->backups[i].shared; decision->kept[i] && part && *part;
		     part++)
			map_put(&decided, *part, *part);
	for (size_t i = 0; i < list->count; i++) {
		if (decision->kept[i])
			continue;
		backups++;
		strv_add(expired, count, xstrdup(list->backups[i].snapshot));
		for (char **part = list->backups[i].parts; part && *part; part++)
			if (!map_put(&decided, *part, *part))
				strv_add(expired, count, xstrdup(*part));
	}
	return backups;
}

/* Judges a volume by the namespace's last backup, or by the volume's own last backup if the
 * namespace's backup lacks the volume. */
const char *retention_rewound(const struct backup_list *list)
{
	_cleanup_(strv_freep) char **namespaces = listed_backup_namespaces(&list->backups[0]);

	for (size_t i = 0; i < list->count; i++)
		for (char **name = list->backups[i].rewound; name && *name; name++) {
			_cleanup_free_ char *ns = xstrndup(*name, strcspn(*name, "/"));
			const struct listed_backup *last = backup_list_find(list, ns, INT64_MAX);

			if (last && strv_contains(last->lost, *name))
				last = backup_list_find_volume(list, ns, *name + strlen(ns) + 1,
							       INT64_MAX);
			if (last == &list->backups[i] && strv_contains(namespaces, ns))
				return *name;
		}
	return NULL;
}

char **retention_decide(struct backup_list *list, const struct keep *keep, size_t *ret_backups)
{
	_cleanup_free_ bool *kept = xcalloc(list->count, sizeof(*kept));
	const struct decision decision = { list, keep, kept };
	const struct listed_backup *newest = &list->backups[0];
	_cleanup_(strv_freep) char **namespaces = listed_backup_namespaces(newest);
	char **expired = NULL;
	size_t count = 0;

	*ret_backups = 0;
	if (keep->all || chain_rival(list) || retention_rewound(list))
		return NULL;
	backup_list_disown(list, newest->store);
	keep_series(&decision, (struct series){ .ns = NULL });
	for (char **ns = namespaces; ns && *ns; ns++)
		keep_namespace(&decision, *ns);
	keep_removed(&decision);
	keep_replaced(&decision);
	for (size_t i = 0; i < list->count; i++)
		kept[i] |= i == 0 || list->backups[i].foreign ||
			   strv_contains(newest->link.pinned, list->backups[i].id) ||
			   list->backups[i].format > OFFSITE_FORMAT || is_recent(list, i, keep);
	*ret_backups = select_expired_backups(&decision, &expired, &count);
	for (size_t i = 0; i < list->n_debris; i++)
		if ((streq(list->debris[i].store, newest->store) && !list->debris[i].foreign) ||
		    list->debris[i].began_s < newest->began_s - FOREIGN_DEBRIS_S)
			strv_add(&expired, &count, xstrdup(list->debris[i].snapshot));
	return expired;
}
