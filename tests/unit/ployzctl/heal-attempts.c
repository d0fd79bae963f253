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

static void try_plans(void)
{
	static const struct {
		const char *what, *finished;
		struct service service;
		bool drains, keeps, wrong;
	} plans[] = {
		{ "a replica may move", .finished = "web.0" },
		{ "not a finished one", .finished = "web.1", .wrong = true },
		{ "nor a service that runs once", .service.once = true, .wrong = true },
		{ "nor a bound one", .service.host_network = true, .wrong = true },
		{ "which may stay", .service.host_network = true, .keeps = true },
		{ "and moves in a drain", .service.host_network = true, .drains = true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(plans); i++) {
		struct service service = plans[i].service;
		struct slot slots[] = { { .slot = 0, .instance = "web.0" },
					{ .slot = 1, .instance = "web.1" } };
		struct head_service committed = { .name = "web", .slots = slots, .n_slots = 2 };
		struct plan_slot row = { .service = "web",
					 .slot = 1,
					 .action = plans[i].keeps ? SLOT_KEEP : SLOT_START };
		struct manifest manifest = { .services = &service, .n_services = 1 };
		struct drain drain = {
			.relocation = { .heal = !plans[i].drains,
					.from = (char *[]){ "m1", NULL },
					.finished = (char *[]){ (char *)plans[i].finished, NULL } }
		};
		const struct drain_job job = {
			.drain = &drain,
			.head = &(struct head){ .services = &committed, .n_services = 1 },
			.release = &(struct release){ .manifest = &manifest },
			.plan = &(struct plan){ .slots = &row, .n_slots = 1 },
		};

		service.name = "web";
		is(heal_attempts_find_wrong(&job) ?: "", plans[i].wrong ? "web" : "",
		   plans[i].what);
	}
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i]);
	try_plans();
	return tap_done();
}
