/* Combines the machines' reports of paths that drop large packets into one problem (pure). */
#include "ployzctl/diagnosis/diagnosis.h"

struct narrow {
	char **machines;
	json_int_t passes; /* the smallest size that passes on any of the paths */
};

static void narrow_clear(struct narrow *narrow)
{
	strv_free(narrow->machines);
}

static struct narrow narrow_of(const struct status *status)
{
	struct narrow narrow = { NULL, INT32_MAX };

	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];
		const char *peer;
		json_t *size;

		json_object_foreach (json_object_get(json_object_get(o->answer, "mesh"), "narrow"),
				     peer, size) {
			strv_push_unique(&narrow.machines, xstrdup(o->machine));
			strv_push_unique(&narrow.machines, xstrdup(peer));
			narrow.passes = MIN2(narrow.passes, json_integer_value(size));
		}
	}
	return narrow;
}

char **status_narrow(const struct status *status)
{
	return narrow_of(status).machines;
}

void status_path_problems(const struct status *status, struct problem_list *problems)
{
	_cleanup_(narrow_clear) struct narrow narrow = narrow_of(status);
	_cleanup_free_ char *names = machines_phrase(narrow.machines);
	const bool all_named = strv_count(narrow.machines) <= MACHINES_NAMED_MAX;

	if (!narrow.machines)
		return;
	if (narrow.passes)
		problem_add(problems, PROBLEM_PATH_NARROW, OBJECT_OF(NUMBER_TEXT(narrow.passes)),
			    next_step_new("set `mtu = %lld` in /etc/ployz/ployz.conf on %s, and "
					  "run `systemctl restart ployz-meshd ployz-agentd` there",
					  (long long)narrow.passes,
					  all_named ? "these machines" : "every machine"),
			    "the network between %s drops large packets: the mesh carries "
			    "at most %lld bytes",
			    names, (long long)narrow.passes);
	else
		problem_add(problems, PROBLEM_PATH_NARROW, OBJECT_OF(NUMBER_TEXT(narrow.passes)),
			    next_step_new("make that network pass UDP packets of 1360 bytes"),
			    "the network between %s drops large packets: the mesh cannot "
			    "carry even its smallest MTU, 1280 bytes",
			    names);
}
