/* Tests which scheduled commands need service shop/web. */
#include "lib/ployz.h"
#include "lib/model/cluster/schedule.h"
#include "tests/tap.h"

static const struct {
	const char *command;
	bool expected;
} rows[] = {
	{ "run shop/web -- report", true },
	{ "exec --user root shop/web/0 report", true },
	{ "restart shop/db shop/web --yes", true },
	{ "scale shop/web=0", true },
	{ "restart shop", false },
	{ "run shop/webapp report", false },
	{ "run blog/web report", false },
	{ "run shop/db -- cat shop/web", false },
	{ "exec shop/db cat shop/web", false },
	{ "volume snapshot shop/web", false },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(strv_freep) char **command = strv_split(rows[i].command, " ");

		is_int(schedule_needs_service(&(struct schedule_record){ .command = command },
					      "shop", "web"),
		       rows[i].expected, rows[i].command);
	}
	ok(!schedule_needs_service(&(struct schedule_record){}, "shop", "web"),
	   "a removed schedule");
	return tap_done();
}
