/* Checks the fields of a plan's warnings against their released text. */
#ifndef PLOYZ_TESTS_WARNINGS_H
#define PLOYZ_TESTS_WARNINGS_H

#include <assert.h>

#include "lib/base/str.h"
#include "lib/model/namespace/plan.h"

/* An older ployzctl derives the topic from the first word, and must get the same result. */
static inline void warnings_check(const struct plan *plan)
{
	assert(strv_count(plan->warnings) == plan->n_warning_details);
	for (size_t i = 0; i < plan->n_warning_details; i++) {
		_cleanup_free_ char *text = warning_text(&plan->warning_details[i]);

		assert(streq(text, plan->warnings[i]) && plan->warning_details[i].object);
		assert(streq(plan->warning_details[i].topic, TOPIC_SERVICE) ==
		       str_starts(text, "service "));
		assert(streq(plan->warning_details[i].topic, TOPIC_VOLUME) ==
		       str_starts(text, "volume"));
	}
}

#endif
