/* Tests when a plan advises how to end the pause of a service. */
#include "tests/lib/move-rows.h"

#define ROUTED ",'ports':{'h':{'port':80}},'routes':[{'http':{'port':'h','hosts':['a.test']}}]"
#define STORES(more, volume) SHOP(SERVICE("web", MOUNTS("data") more), "'data':{" volume "}")
#define COLOCATED "'mode':'colocated'"
#define STOPS ",'update':'stop-first'"

int main(void)
{
	static const struct {
		const char *name, *manifest, *advice;
		bool image_data;
	} rows[] = {
		{ "an exclusive volume", STORES(ROUTED, ""),
		  "`update: start-first` and volume data `mode: colocated` ", false },
		{ "a colocated volume", STORES(ROUTED STOPS, COLOCATED), "`update: start-first` ",
		  false },
		{ "data in the image's VOLUME", STORES(ROUTED, ""), NULL, true },
		{ "no route", STORES("", ""), NULL, false },
		{ "a published port", STORES(ROUTED ",'publish':[{'port':'h','host_port':81}]", ""),
		  NULL, false },
		{ "no data", WEB(ROUTED STOPS), NULL, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct world world = { .n_machines = 0 };
		_cleanup_(plan_freep) struct plan *plan = NULL;
		_cleanup_free_ char *advice = NULL;
		const char *keys = NULL;

		make_world(&world, "m1");
		commit(&world, rows[i].manifest, "web.0@m1=ready");
		assert(world.probes[0]);
		if (rows[i].image_data)
			pairs_add(&world.probes[0]->instances[0].image_data, "/x", "image-1");
		plan = plan_request(&world, "{'restart':['web']}");
		keys = strchr(plan->slots[0].why_update, '`');
		advice = keys ? xstrndup(keys, strcspn(keys, "(")) : NULL;
		is(advice, rows[i].advice, rows[i].name);
		end_world(&world);
	}
	return tap_done();
}
