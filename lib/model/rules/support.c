/* Finds the machines that lack a feature, and the next step for them (pure). */
#include "lib/model/rules/support.h"

#include "lib/base/str.h"

bool support_has(char *const *features, enum feature feature)
{
	return strv_contains(features, feature_name(feature));
}

/* The caller owns the list. */
static char **features_of(const json_t *status)
{
	const json_t *list = json_object_get(status, "features");
	char **features = NULL;
	size_t count = 0;

	for (size_t i = 0; i < json_array_size(list); i++)
		if (json_is_string(json_array_get(list, i)))
			strv_add(&features, &count,
				 xstrdup(json_string_value(json_array_get(list, i))));
	return features;
}

bool support_status_has(const json_t *status, enum feature feature)
{
	_cleanup_(strv_freep) char **features = features_of(status);

	return support_has(features, feature);
}

void support_count(struct support_tally *tally, bool known, char *const *features)
{
	if (!known)
		tally->unknown++;
	else if (support_has(features, tally->feature))
		tally->having++;
	else
		tally->lacking++;
}

enum support_verdict support_judge(const struct support_tally *tally)
{
	if (tally->lacking || !tally->having)
		return SUPPORT_LACKING;
	return tally->unknown ? SUPPORT_UNKNOWN : SUPPORT_ALL;
}

void support_add(struct support *support, const char *machine, char *const *features, bool live)
{
	*array_add(support->reports, support->n_reports) =
		(struct support_report){ xstrdup(machine), strv_copy(features), live };
}

/* An answer without features comes from a version that has none. It overrides the record, which
 * such a version does not correct after a downgrade. */
void support_add_status(struct support *support, const char *machine, const json_t *status,
			char *const *recorded)
{
	_cleanup_(strv_freep) char **features = features_of(status);

	support_add(support, machine, status ? features : recorded, status != NULL);
}

void support_clear(struct support *support)
{
	for (size_t i = 0; i < support->n_reports; i++) {
		free(support->reports[i].machine);
		strv_free(support->reports[i].features);
	}
	free(support->reports);
	*support = (struct support){ NULL, 0 };
}

static bool answers(const struct support *support, const char *machine)
{
	for (size_t i = 0; i < support->n_reports; i++)
		if (support->reports[i].live && streq(support->reports[i].machine, machine))
			return true;
	return false;
}

/* Without an apt source for Ployz, `upgrade run` alone reports every machine as up to date. */
static char *next_step(const struct support *support, char *const *machines)
{
	_cleanup_free_ char *words = strv_join(machines, " ");
	struct strbuf text = STRBUF_INIT;

	for (; *machines; machines++)
		if (!answers(support, *machines))
			strbuf_printf(&text,
				      "start machine %s (if it is lost, run `ployzctl machine rm "
				      "--force %s` and leave it out), then ",
				      *machines, *machines);
	strbuf_printf(&text,
		      "run `ployzctl upgrade run %s` (add `--package FILE` unless apt has the new "
		      "version), or `systemctl restart ployz.target` on a machine that already has "
		      "the new package, one machine at a time and only while `ployzctl upgrade "
		      "plan` finds no problem",
		      words);
	return strbuf_steal(&text);
}

static char **lacking(const struct support *support, const char *feature)
{
	char **machines = NULL;

	for (size_t i = 0; i < support->n_reports; i++)
		if (!strv_contains(support->reports[i].features, feature))
			strv_push_unique(&machines, xstrdup(support->reports[i].machine));
	return machines;
}

int support_check(const struct support *support, const struct pairs *needs, struct failure *failure)
{
	_cleanup_(strbuf_clear) struct strbuf reason = STRBUF_INIT;
	_cleanup_(strv_freep) char **all = NULL;
	_cleanup_free_ char *hint = NULL;

	for (size_t i = 0; i < needs->count; i++) {
		const struct pair *need = &needs->items[i];
		_cleanup_(strv_freep) char **machines = lacking(support, need->key);
		_cleanup_free_ char *list = strv_join(machines, ", ");

		if (!machines)
			continue;
		strbuf_printf(&reason, "%s%s needs feature %s, which %s %s %s",
			      reason.size ? ", and " : "", need->value, need->key,
			      machines[1] ? "machines" : "machine", list,
			      machines[1] ? "lack" : "lacks");
		for (char **machine = machines; *machine; machine++)
			strv_push_unique(&all, xstrdup(*machine));
	}
	if (!all)
		return 0;
	hint = next_step(support, all);
	return failure_set(failure, FAILURE_REFUSED, hint, "%s", reason.text);
}
