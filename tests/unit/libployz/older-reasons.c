/* Tests that the cause of an instance comes from its field, and only otherwise from its text. */
#include "lib/model/rules/older-reasons.h"

#include "tests/tap.h"

static const struct {
	const char *name, *reason, *cause, *expected;
} rows[] = {
	{ "an older exit", "it exited; restart pending", NULL, INSTANCE_EXITED },
	{ "an older restart", "its process was restarted", NULL, INSTANCE_RESTARTED },
	{ "an older timeout", "no answer within 3 s", NULL, INSTANCE_TIMED_OUT },
	{ "another older reason", "status 500", NULL, INSTANCE_OTHER },
	{ "an exit in other words", "it has crashed", INSTANCE_EXITED, INSTANCE_EXITED },
	{ "the field overrides the text", "it exited", INSTANCE_OTHER, INSTANCE_OTHER },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct instance instance = { .reason = (char *)rows[i].reason,
						   .cause = (char *)rows[i].cause,
						   .ended = (char *)"it exited" };

		ok(instance_has_cause(&instance, rows[i].expected), "%s", rows[i].name);
	}
	return tap_done();
}
