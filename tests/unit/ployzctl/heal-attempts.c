/* Tests which services each deploy of a heal takes, and which plans a heal refuses. */
#include "ployzctl/cluster/machines/drain.h"

#include "tests/tap.h"

/* Each service is one letter. A deploy that has one of `broken` fails and names it, or with
 * `code`, fails with that code and names none. `needs_c` fails like that until c is healed. */
static const struct row {
	const char *what, *services, *broken, *needs_c;
	enum failure_code code;
	const char *deploys; /* `*` takes all that are left */
} rows[] = {
	{ "one service gets its full time", "a", "a", "", FAILURE_NONE, "*" },
	{ "services that work need one deploy", "abc", "", "", FAILURE_NONE, "abc" },
	{ "a broken one comes last", "abc", "b", "", FAILURE_NONE, "abc ac *" },
	{ "so do two", "abc", "ab", "", FAILURE_NONE, "abc bc c ab b *" },
	{ "a service is tried again after progress", "abc", "b", "a", FAILURE_NONE,
	  "abc bc c ab a *" },
	{ "the attempts end without progress", "ab", "ab", "", FAILURE_NONE, "ab b *" },
	{ "after a refusal, each gets its own deploy", "abc", "b", "", FAILURE_REFUSED,
	  "abc a b c *" },
	{ "also one of two", "ab", "b", "", FAILURE_REFUSED, "ab a *" },
	{ "a cancellation ends the attempts", "abc", "b", "", FAILURE_FAILED, "abc" },
};

/* Removes the healed services from `plan`, and returns whether another deploy follows. */
static bool deploy(const struct row *row, struct heal_attempts *attempts, struct plan *plan)
{
	struct error error = { .code = (int)(row->code ?: FAILURE_FAILED) };
	struct deploy record = { .phase = DEPLOY_CLEANUP_PENDING };
	const bool has_c = strv_contains(attempts->done, "c");

	for (char **name = attempts->selected; name && *name && !record.failure; name++)
		if (strstr(row->broken, *name) || (!has_c && strstr(row->needs_c, *name)))
			record = (struct deploy){ .phase = DEPLOY_FAILED,
						  .failure = &error,
						  .failed_service = row->code ? NULL : *name };
	for (size_t i = 0; !record.failure && i < plan->n_slots; i++)
		if (strv_contains(attempts->selected, plan->slots[i].service))
			plan->slots[i] = (struct plan_slot){ .service = plan->slots[i].service,
							     .action = SLOT_KEEP };
	return heal_attempts_repeat(attempts, &record);
}

static void try_row(const struct row *row)
{
	_cleanup_(heal_attempts_clear) struct heal_attempts attempts = { .selected = NULL };
	_cleanup_(strbuf_clear) struct strbuf deploys = STRBUF_INIT;
	struct plan_slot slots[] = { { .service = "a", .action = SLOT_START },
				     { .service = "follower", .action = SLOT_REPLACE },
				     { .service = "b", .action = SLOT_REPLACE, .from = "m1" },
				     { .service = "c", .action = SLOT_START } };
	struct plan plan = { .slots = slots, .n_slots = 1 + strlen(row->services) };

	do {
		char **selected = heal_attempts_select(&attempts, &plan);
		_cleanup_free_ char *names = selected ? strv_join(selected, "") : xstrdup("*");

		strbuf_printf(&deploys, "%s%s", deploys.size ? " " : "", names);
	} while (deploy(row, &attempts, &plan) && deploys.size < 100);
	is(deploys.text, row->deploys, row->what);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i]);
	return tap_done();
}
