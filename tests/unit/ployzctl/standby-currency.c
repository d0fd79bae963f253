/* Tests when a standby needs no refresh. */
#include "tests/lib/inventory.h"

static constexpr uint64_t MINUTE_USEC = 60'000'000;

#define MADE " revision=3 since=1970-01-01T01:00:00Z"
#define STANDBY "data standby on=b gen=20" MADE
#define PAIR "data live; " STANDBY

/* The options describe the last item. The result is the generation of the current standby. */
static const struct row rows[] = {
	{ "a standby with the volume's stamp is current", { "", PAIR }, "20" },
	{ "one with another stamp is not", { "stamp=old", PAIR }, "" },
	{ "nor one of a volume that is being written", { "unstamped", PAIR }, "" },
	{ "or that is not live", { "", "data sealed; " STANDBY }, "" },
	{ "nor one of an earlier copy of the volume", { "source=4", PAIR }, "" },
	{ "nor one of an earlier revision",
	  { "", "data live; data standby on=b revision=2 since=1970-01-01T01:00:00Z" },
	  "" },
	{ "nor one on which a container has run", { "written", PAIR }, "" },
	{ "nor a held one", { "held=later", PAIR }, "" },
	{ "nor one that is being promoted", { "", PAIR " confirmed" }, "" },
	{ "nor one that was deleted from the disk", { "", PAIR " absent" }, "" },
	{ "a snapshot is no standby", { "", "data live; data snapshot on=b" MADE }, "" },
	{ "that of another volume is none", { "", "data live; logs standby on=b" MADE }, "" },
	{ "or of another namespace", { "", PAIR " ns=blog" }, "" },
	{ "only the newest counts", { "stamp=old", PAIR "; data standby on=b gen=30" MADE }, "" },
	{ "in either order", { "stamp=old", PAIR "; data standby on=b gen=10" MADE }, "20" },
	{ "a rewound disk is refreshed, which refuses it", { "", PAIR " mark=b" }, "" },
	{ "a standby on a drained machine is replaced", { "drained", PAIR }, "" },
	{ "it is current for 12 h", { "now=779", PAIR }, "20" },
	{ "and then refreshed for its audit", { "now=780", PAIR }, "" },
	{ "also if its time is in the future", { "now=59", PAIR }, "" },
	{ "or not known", { "", "data live; data standby on=b revision=3" }, "" },
};

static void decide(const struct words *options, const char *const *input, struct strbuf *result)
{
	struct member member = { .id = "b",
				 .life_cycle = word(options, "drained") ? MACHINE_DRAINING
									: MACHINE_ACTIVE };
	struct member *members[] = { &member };
	struct scene scene;
	const struct inventory *inventory = scene_parse(&scene, input[1]);
	struct capture *last = &scene.storage[inventory->n_items - 1].capture;
	const struct inventory_item *standby = nullptr;

	scene.snapshot.members = members;
	scene.snapshot.n_members = ARRAY_SIZE(members);
	scene.storage[0].copy.stamp = word(options, "unstamped") ? nullptr : "new";
	for (size_t i = 1; i < inventory->n_items; i++) {
		scene.storage[i].capture.stamp = scene.storage[0].copy.stamp;
		scene.storage[i].capture.source = word_number(options, "source", 5);
	}
	last->stamp = word(options, "stamp") ?: last->stamp;
	last->written = word(options, "written");
	last->held = word(options, "held");
	standby = standby_if_current(inventory, inventory->items,
				     (uint64_t)word_number(options, "now", 60) * MINUTE_USEC);
	if (standby)
		put_number(result, "", standby->generation);
}

int main(void)
{
	ROWS_CHECK(rows, decide);
	return tap_done();
}
