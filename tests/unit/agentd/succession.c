/* Tests whose address and whose data in an image's VOLUME a new instance takes over. */
#include "agentd/instance/succession.h"
#include "tests/lib/control-rows.h"

/* The input describes the instance that the request for shop/web/0 names. */
static void address(const struct words *options, const char *const *input, struct strbuf *result)
{
	struct service service = { .name = "web" };
	const struct agent_start order = { .command.ns = "shop", .service = &service };
	struct described old;

	describe_control(&old, "old", input[0]);
	put(result, succession_may_take_address(&order, word(options, "unknown") ? NULL : &old.fact)
			    ? "takes"
			    : NULL);
}

static const struct row addresses[] = {
	{ "the stopped instance of the slot", { "address=a state=stopped" }, "takes" },
	{ "one that has yet to stop", { "address=a" }, "takes" },
	{ "one that is gone has given it back", { "address=a state=gone" }, "" },
	{ "one without an address", { "state=stopped" }, "" },
	{ "an unknown one", { "unknown" }, "" },
	{ "one of another slot", { "address=a slot=1" }, "" },
	{ "of another service", { "address=a service=db" }, "" },
	{ "of another namespace", { "address=a ns=blog" }, "" },
};

/* The inputs describe the instances a, b and c beside the new one. */
static void predecessor(_unused_ const struct words *options, const char *const *input,
			struct strbuf *result)
{
	static const char *const ids[] = { "a", "b", "c" };
	_cleanup_(map_clear_borrowed) struct map controls = MAP_INIT;
	struct described next, others[ARRAY_SIZE(ids)];
	const struct control *found = NULL;

	map_put(&controls, "next", describe_control(&next, "next", "epoch=9"));
	for (size_t i = 0; i < ARRAY_SIZE(ids) && input[i]; i++)
		map_put(&controls, ids[i], describe_control(&others[i], ids[i], input[i]));
	found = succession_predecessor(&controls, &next.control);
	put(result, found ? found->fact->id : NULL);
}

static const struct row predecessors[] = {
	{ "the other instance of the slot", { "" }, "a" },
	{ "also if it is stopped", { "want=stop state=stopped" }, "a" },
	{ "the newest of several", { "epoch=1", "epoch=3", "epoch=2" }, "b" },
	{ "not one that is being removed", { "epoch=1", "epoch=2 want=remove" }, "a" },
	{ "nor one without a container", { "epoch=2 uncreated", "epoch=1" }, "b" },
	{ "nor any of another slot", { "slot=1", "service=db", "ns=blog" }, "" },
};

/* The inputs describe the directory /v, the new instance, and its predecessor if it has one. */
static void bequest(const struct words *options, const char *const *input, struct strbuf *result)
{
	static const char *const names[] = { [BEQUEST_NONE] = "",
					     [BEQUEST_TAKE] = "takes",
					     [BEQUEST_GIVE_UP] = "gives up",
					     [BEQUEST_REFUSE] = "fails" };
	struct described next, old;
	struct control *control = describe_control(&next, "next", input[1]);
	struct mount mount = { .volume = "data", .target = word(&next.words, "mounts") };
	struct service service = { .mounts = &mount, .n_mounts = mount.target != NULL };
	struct agent_start order = { .service = &service, .unmounted = (char *[]){ "/v", NULL } };
	const struct image_dir dir = {
		.ns = word(options, "ns") ?: "shop",
		.service = word(options, "service") ?: "web",
		.slot = word_number(options, "slot", 0),
		.target = "/v",
		.users = (char *[]){ word(options, "user") ?: "old", NULL },
		.written = word(options, "written"),
		.clean = !word(options, "unscanned"),
		.discarded = word(options, "discarded"),
		.orphaned = word(options, "orphaned"),
	};

	if (word(&next.words, "start-first"))
		service.update = UPDATE_START_FIRST;
	if (word(&next.words, "older-leased"))
		order.unmounted = NULL;
	control->order = &order;
	put(result,
	    names[succession_bequest(
		    control, input[2] ? describe_control(&old, "old", input[2]) : NULL, &dir)]);
}

#define STOPPED "state=stopped"

static const struct row bequests[] = {
	{ "the data of a stopped instance", { "written", "", STOPPED }, "takes" },
	{ "of one that is stopping", { "written", "", "want=stop" }, "takes" },
	{ "a directory that cannot be compared counts as written",
	  { "unscanned", "", STOPPED },
	  "takes" },
	{ "an unchanged one gets the files of the new image", { "", "", STOPPED }, "" },
	{ "a stop that something else requires overrides start-first",
	  { "written", "start-first", STOPPED },
	  "takes" },
	{ "a mount takes its place", { "written", "mounts=/v", STOPPED }, "" },
	{ "but not one at another path", { "written", "mounts=/w", STOPPED }, "takes" },
	{ "a failed deploy has created it", { "written discarded", "", STOPPED }, "" },
	{ "it is not the predecessor's", { "written orphaned user=other", "", STOPPED }, "" },
	{ "it is of another slot", { "written slot=1", "", STOPPED }, "" },
	{ "of another service", { "written service=db", "", STOPPED }, "" },
	{ "of another namespace", { "written ns=blog", "", STOPPED }, "" },

	{ "a running instance has written since the plan", { "written", "", "" }, "fails" },
	{ "it has not", { "", "", "" }, "" },
	{ "a late scan alone fails no deploy", { "unscanned", "", "" }, "" },
	{ "an older leased cannot plan for the data", { "written", "older-leased", "" }, "" },
	{ "start-first gives the data up", { "written", "start-first", "" }, "gives up" },
	{ "the data of a failed instance", { "written", "", "state=failed" }, "takes" },
	{ "of a finished one", { "written", "", "finished" }, "takes" },
	{ "which has written nothing", { "", "", "finished" }, "" },

	{ "the data of a container that has vanished", { "written orphaned", "" }, "takes" },
	{ "which had written nothing", { "orphaned", "" }, "" },
	{ "the data of a slot that was removed stays apart", { "written", "" }, "" },
	{ "the container of a job gets its own directory again",
	  { "user=next", "finished" },
	  "takes" },
	{ "but no other", { "written", "finished" }, "" },
	{ "a first container does not", { "user=next", "" }, "" },
};

int main(void)
{
	ROWS_CHECK(addresses, address);
	ROWS_CHECK(predecessors, predecessor);
	ROWS_CHECK(bequests, bequest);
	return tap_done();
}
