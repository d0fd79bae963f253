/* Features (pure): refuses a manifest that needs a feature which a machine lacks.
 *
 * ployzctl makes a stricter check, but an older ployzctl can roll back to any revision. */
#include "placerd/planner/planner.h"

#include "lib/model/rules/support.h"

void features_check(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	_cleanup_(pairs_free) struct pairs needs = { NULL, 0 };
	_cleanup_(support_clear) struct support support = { NULL, 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	manifest_features(input->manifest, &needs);
	/* The release knows this value, but would create a plain directory. */
	for (size_t i = 0; i < input->manifest->n_volumes; i++)
		if (input->manifest->volumes[i].driver == VOLUME_BTRFS &&
		    !pairs_get(&needs, feature_name(FEATURE_BRANCHES)))
			pairs_add(&needs, feature_name(FEATURE_BRANCHES), "the driver btrfs");
	for (size_t i = 0; needs.count && i < input->n_machines; i++)
		if (input->machines[i].probe)
			support_add(&support, input->machines[i].member->id,
				    input->machines[i].probe->features, true);
	if (support_check(&support, &needs, &failure) < 0)
		plan_refuse(planning, NULL, failure.hint, "%s", failure.message);
}

bool features_none_lacks(const struct plan_input *input, enum feature feature)
{
	struct support_tally tally = { .feature = feature };

	for (size_t i = 0; i < input->n_machines; i++) {
		const struct probe *probe = input->machines[i].probe;

		support_count(&tally, probe, probe ? probe->features : NULL);
	}
	return support_judge(&tally) != SUPPORT_LACKING;
}
