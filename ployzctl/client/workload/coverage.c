/* Decides which volumes `volume standby --all` covers (pure decision). */
#include "ployzctl/client/workload/coverage.h"

#include "lib/model/rules/copy-ranking.h"

static bool refreshes(const struct schedule_record *schedule, const char *ns, const char *volume)
{
	_cleanup_free_ char *prefix = ns ? xasprintf("%s/", ns) : NULL;

	if (!schedule || !streq(schedule->command[0], "volume") ||
	    !streq(schedule->command[1], "standby") || !schedule->namespaces ||
	    !streq(schedule->namespaces[0], ns ?: EVERY_NAMESPACE))
		return false;
	for (char **word = schedule->command; prefix && *word; word++)
		if (str_starts(*word, prefix))
			return streq(*word + strlen(prefix), volume);
	return true;
}

const struct timetable_row *coverage_schedule(const struct timetable *timetable, const char *ns,
					      const char *volume)
{
	const struct timetable_row *found = NULL;

	for (struct map_item *i = NULL; (i = map_next(&timetable->rows, i));)
		if ((!found || timetable_is_paused(found)) &&
		    refreshes(timetable_schedule(i->value), ns, volume))
			found = i->value;
	return found;
}

/* A volume counts as declined if a volume of its group declines a standby, because a failover needs
 * the standbys of the whole group. */
enum coverage coverage_of(const struct timetable *timetable, const struct head *head,
			  const struct release *release, const struct head_volume *volume)
{
	const struct manifest *manifest = release ? release->manifest : NULL;
	const struct service *service = NULL;
	_cleanup_(strv_freep) char **group = NULL;

	for (size_t i = 0; manifest && !service && i < manifest->n_services; i++)
		if (service_mounts(&manifest->services[i], volume->name))
			service = &manifest->services[i];
	if (head->lineage)
		return COVERAGE_BRANCH;
	if (!service)
		return COVERAGE_UNUSED;
	if (volume->mode == VOLUME_SHARED)
		return COVERAGE_SHARED;
	if (coverage_schedule(timetable, head->ns, volume->name))
		return COVERAGE_SCHEDULED;
	group = copy_ranking_group(manifest, service);
	for (size_t i = 0; i < manifest->n_volumes; i++) {
		const struct volume *spec = &manifest->volumes[i];

		if (spec->backup && !spec->standby && strv_contains(group, spec->name))
			return COVERAGE_DECLINED;
	}
	return volume->unsaved ? COVERAGE_DECLINED : COVERAGE_WANTED;
}
