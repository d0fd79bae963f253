/* Tests which snapshots a restore or a rollback uses, and which loss counts as accepted. */
#include "ployzctl/data/volumes/snapshot-choice.h"

#include "tests/lib/inventory.h"

#define SECOND_USEC 1000000ull

/* The result has the generations. */
static const struct row named_rows[] = {
	{ "each volume gets its newest snapshot of the name", { "name=x" }, "7 9" },
	{ "no volume beside the named one is restored", { "name=x volume=data" }, "7" },
	{ "--generation selects an older one", { "name=x volume=data gen=6" }, "6" },
	{ "or a standby", { "name=standby volume=data gen=8" }, "8" },
	{ "but none with another name", { "name=x volume=data gen=8" }, "" },
	{ "and not the volume itself", { "name=x volume=data gen=5" }, "" },
};

static void decide_named(const struct words *options, _unused_ const char *const *input,
			 struct strbuf *result)
{
	struct scene scene;
	const struct inventory *inventory =
		scene_parse(&scene, "data live; data snapshot name=x gen=6; data snapshot name=x "
				    "gen=7; data standby gen=8; files snapshot name=x gen=9");

	for (size_t i = 0; i < inventory->n_items; i++)
		if (choice_is_named(inventory, &scene.items[i], word(options, "volume"),
				    word(options, "name"), word_number(options, "gen", 0)))
			put_number(result, "", scene.items[i].generation);
}

static const struct row machine_rows[] = {
	{ "a volume stays on its machine", { "data standby on=b; data live" }, "a" },
	{ "also if its data is gone", { "data standby on=b; data missing" }, "a" },
	{ "unless the machine was removed", { "data standby on=b; data lost" }, "b" },
	{ "or the volume", { "data standby on=b" }, "b" },
	{ "one on a silent machine is not replaced",
	  { "data standby on=b; data unreachable" },
	  "refused" },
	{ "the standby of an earlier volume must be named",
	  { "data standby on=b; data live created=9" },
	  "a --generation" },
	{ "a snapshot already is", { "data snapshot; data live created=9" }, "a" },
};

static void decide_machine(_unused_ const struct words *options, const char *const *input,
			   struct strbuf *result)
{
	struct scene scene;
	const struct inventory *inventory = scene_parse(&scene, input[0]);

	put(result, choice_machine(inventory_record(inventory, "data"), scene.items) ?: "refused");
	put(result, choice_needs_generation(scene.items) ? "--generation" : NULL);
}

static const struct row rollback_rows[] = {
	{ "a rollback uses the snapshot of the next deploy", { "revision=1 deploy=d1" }, "6" },
	{ "and not that of another attempt", { "revision=1 deploy=d9" }, "" },
	{ "if that is not known, of the last attempt", { "revision=1" }, "8" },
	{ "never one of another revision", { "revision=3" }, "" },
};

static void decide_rollback(const struct words *options, _unused_ const char *const *input,
			    struct strbuf *result)
{
	struct scene scene;
	const struct inventory *inventory = scene_parse(
		&scene, "data snapshot deploy=d1 revision=1 gen=6; data snapshot deploy=d3 "
			"revision=1 gen=8; data snapshot deploy=d2 revision=1 gen=7; data snapshot "
			"revision=1 gen=9; data snapshot deploy=d4 revision=2 gen=10; data live");
	const struct inventory_item *item = choice_of_deploy(
		inventory, word_number(options, "revision", 0), word(options, "deploy"));

	if (item)
		put_number(result, "", item->generation);
}

/* `then` and `now` are the volumes that the two revisions mount. */
static const struct row required_rows[] = {
	{ "a rollback needs the snapshot of a mounted volume",
	  { "before-deploy then=data now=data" },
	  "required" },
	{ "also after the services were removed", { "before-deploy then=data" }, "required" },
	{ "not without the policy", { "then=data now=data" }, "optional" },
	{ "nor if the old revision does not mount it",
	  { "before-deploy then=files now=data" },
	  "optional" },
	{ "or the current one", { "before-deploy then=data now=files" }, "optional" },
};

static void decide_required(const struct words *options, _unused_ const char *const *input,
			    struct strbuf *result)
{
	struct mount mounts[] = { { .volume = word(options, "then") },
				  { .volume = word(options, "now") } };
	struct service services[] = { { .mounts = &mounts[0], .n_mounts = 1 },
				      { .mounts = &mounts[1], .n_mounts = 1 } };
	struct manifest manifests[] = { { .services = &services[0], .n_services = 1 },
					{ .services = &services[1], .n_services = 1 } };
	const struct release then = { .manifest = &manifests[0] },
			     now = { .manifest = &manifests[1] };
	const struct volume volume = { .name = "data",
				       .snapshot = word(options, "before-deploy")
							   ? SNAPSHOT_BEFORE_DEPLOY
							   : 0 };

	put(result, choice_expects_snapshot(&then, mounts[1].volume ? &now : NULL, &volume)
			    ? "required"
			    : "optional");
}

/* --- the loss */

static struct loss loss_of(const char *items, int64_t now_s)
{
	struct loss loss = { STRBUF_INIT, 0 };
	struct scene scene;

	scene_parse(&scene, items);
	for (size_t i = 0; i < scene.inventory.n_items; i++)
		loss_add(&loss, &scene.items[i], (uint64_t)now_s * SECOND_USEC);
	return loss;
}

static const struct row age_rows[] = {
	{ "a loss in seconds", { "now=119", "data standby taken=1970-01-01T00:00:00Z" }, "119s" },
	{ "in minutes", { "now=120", "data standby taken=1970-01-01T00:00:00Z" }, "2m" },
	{ "up to an hour", { "now=3599", "data standby taken=1970-01-01T00:00:00Z" }, "59m" },
	{ "in hours", { "now=3600", "data standby taken=1970-01-01T00:00:00Z" }, "1h0m" },
	{ "the oldest copy counts",
	  { "now=7140",
	    "data standby taken=1970-01-01T00:00:00Z; files standby taken=1970-01-01T01:00:00Z" },
	  "1h59m" },
	{ "a clock that is ahead adds nothing",
	  { "now=1", "data standby taken=1970-01-01T01:00:00Z" },
	  "0s" },
	{ "nor does an unknown time", { "now=1", "data standby; files standby taken=x" }, "0s" },
};

static void decide_age(const struct words *options, const char *const *input, struct strbuf *result)
{
	struct loss loss = loss_of(input[1], word_number(options, "now", 0));
	_cleanup_free_ char *age = loss_age(loss.age_usec);

	put(result, age);
	strbuf_clear(&loss.copies);
}

/* The loss was shown at second 60, for the copy of the first row. */
static const struct row accepted_rows[] = {
	{ "the loss that was shown is accepted",
	  { "now=60", "data standby taken=1970-01-01T00:00:00Z" },
	  "accepted" },
	{ "for 15 minutes", { "now=960", "data standby taken=1970-01-01T00:00:00Z" }, "accepted" },
	{ "and no longer", { "now=961", "data standby taken=1970-01-01T00:00:00Z" }, "refused" },
	{ "its age cannot be edited",
	  { "now=961 edited", "data standby taken=1970-01-01T00:00:00Z" },
	  "refused" },
	{ "it fits no other machine",
	  { "now=60", "data standby taken=1970-01-01T00:00:00Z on=b" },
	  "refused" },
	{ "no other generation",
	  { "now=60", "data standby taken=1970-01-01T00:00:00Z gen=6" },
	  "refused" },
	{ "and no further volume",
	  { "now=60", "data standby taken=1970-01-01T00:00:00Z; files standby" },
	  "refused" },
};

static void decide_accepted(const struct words *options, const char *const *input,
			    struct strbuf *result)
{
	struct loss shown = loss_of(accepted_rows[0].input[1], 60);
	struct loss present = loss_of(input[1], word_number(options, "now", 0));
	_cleanup_free_ char *text = loss_text(&shown, "60s");

	if (word(options, "edited"))
		text[0] = '9';
	put(result, loss_is_accepted(&present, text) ? "accepted" : "refused");
	strbuf_clear(&shown.copies);
	strbuf_clear(&present.copies);
}

int main(void)
{
	ROWS_CHECK(named_rows, decide_named);
	ROWS_CHECK(machine_rows, decide_machine);
	ROWS_CHECK(rollback_rows, decide_rollback);
	ROWS_CHECK(required_rows, decide_required);
	ROWS_CHECK(age_rows, decide_age);
	ROWS_CHECK(accepted_rows, decide_accepted);
	return tap_done();
}
