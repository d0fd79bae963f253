/* Tests to which namespaces an image belongs, and which builds a takeover adds. */
#pragma GCC diagnostic ignored "-Wunused-function"

#include <assert.h>

#include "lib/model/namespace/takeover.h"
#include "tests/lib/plan-rows.h"

#define ID "sha256:1"

/* Namespace shop deploys the image, which m1 has with the content `c`. */
static const struct owner_row {
	const char *name, *image;
	const char *blog_key, *own_key; /* in the heads' `builds`, or NULL */
	const char *runner;		/* a namespace that runs it, or NULL */
	const char *owners;
} rows[] = {
	{ "an image is common", "blog-web", "sha256:2", NULL, NULL, NULL },
	{ "also if a namespace runs it", "blog-web", NULL, NULL, "blog", NULL },
	{ "a build that was taken over is not", "blog-web", ID, NULL, NULL, "blog" },
	{ "under any name", "other:1", ID, NULL, NULL, "blog" },
	{ "or by its id", ID, ID, NULL, NULL, "blog" },
	{ "nor in another image store", "blog-web", "=c", NULL, NULL, "blog" },
	{ "a namespace that runs it keeps it", "blog-web", ID, NULL, "shop", NULL },
	{ "so does one that has taken it over too", "blog-web", ID, ID, NULL, NULL },
	{ "the name of a build shows its owner", IMAGE_BUILT "wiki/web:1", NULL, NULL, NULL,
	  "wiki" },
	{ "and a namespace that runs it is another", IMAGE_BUILT "wiki/web:1", NULL, NULL, "blog",
	  "wiki blog" },
	{ "the own namespace needs no check", IMAGE_BUILT "shop/web:1", NULL, NULL, NULL, NULL },
	{ "agentd's own name shows none", IMAGE_KEPT ":1", NULL, NULL, NULL, "*" },
};

static void prepare_head(struct head *head, const char *key, const char *runner)
{
	if (key)
		strv_push(&head->builds, xstrdup(key));
	if (!streq(runner, head->ns))
		return;
	free(head->services[0].digest);
	head->services[0].digest = xstrdup(ID);
}

static void try_owners(const struct owner_row *row)
{
	_cleanup_free_ char *text = xasprintf(NS "{'web':{'image':'%s'}}}", row->image);
	_cleanup_(manifest_freep) struct manifest *manifest = from_text(&manifest_schema, text);
	_cleanup_(plan_freep) struct plan *plan = NULL;
	struct world world = { .n_machines = 0 };
	struct plan_input input;

	make_world(&world, "m1");
	assert(world.probes[0]);
	commit(&world, WEB(""), "web.0@m1=ready");
	commit_other(&world, OTHER(""), "blog.0@m1=ready");
	prepare_head(world.head, row->own_key, row->runner);
	prepare_head(world.other_heads[0], row->blog_key, row->runner);
	see_image(world.probes[0], row->image, ID);
	world.probes[0]->images[world.probes[0]->n_images - 1].content = xstrdup("c");
	input = input_of(&world, manifest);
	plan = plan_make(&input);
	is(pairs_get(&plan->image_owners, "web"), row->owners, row->name);
	end_world(&world);
}

static void try_builds(const struct takeover *takeover, const char *expected, const char *name)
{
	_cleanup_(manifest_freep) struct manifest *manifest = from_text(&manifest_schema, WEB(""));
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_free_ char *text = NULL;
	struct world world = { .n_machines = 0 };
	struct plan_input input;

	make_world(&world, "m1 image=web:1@elsewhere; m2 image=web:1@built image=db:1@pulled");
	assert(world.probes[0] && world.probes[0]->images && world.probes[1] &&
	       world.probes[1]->images);
	world.probes[0]->images[0].local_build = world.probes[1]->images[0].local_build = true;
	world.probes[1]->images[0].content = xstrdup("c");
	input = input_of(&world, manifest);
	input.takeover = takeover;
	plan = plan_make(&input);
	text = strv_join(plan->builds, " ");
	is(text, expected, name);
	end_world(&world);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_owners(&rows[i]);
	try_builds(&(struct takeover){ .machine = (char *)"m2" }, "built =c",
		   "a takeover gets the builds of the project's machine");
	try_builds(NULL, "", "another deploy gets none");
	return tap_done();
}
