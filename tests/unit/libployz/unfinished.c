/* Tests the records of unfinished restores, and when a head shows that one has ended. */
#include "lib/model/recovery/unfinished.h"

#include "lib/ployz.h"
#include "tests/lib/parsed.h"

#define RESTORE "'verb':'offsite-restore'"
#define DATA(generation) "'volumes':[{'name':'data','machine':'m1','generation':" #generation "}]"

/* The restore of backup `b` began at revision 4, and at generation 2 of the volume. */
static const struct {
	const char *name;
	char *volume;
	const char *head;
	bool obsolete;
} ends[] = {
	{ "its deploy has committed", NULL, "'revision':5,'restored':'b'," RESTORE, true },
	{ "that of an earlier command had", NULL, "'revision':4,'restored':'b'," RESTORE, false },
	{ "another deploy has", NULL, "'revision':5,'restored':'b','verb':'deploy'", false },
	{ "both have", NULL, "'revision':6,'restored':'b','earlier':[{'revision':5," RESTORE "}]",
	  true },
	{ "long ago", NULL, "'revision':40,'restored':'b'", true },
	{ "it never has", NULL, "'revision':40", false },
	{ "the volume is the same", "data", "'revision':5,'restored':'b'," RESTORE "," DATA(2),
	  false },
	{ "the volume has another copy", "data", DATA(7), true },
	{ "the volume was given up", "data", "'revision':5", true },
};

/* Each change follows the one before it. */
static const struct {
	struct unfinished_restore change;
	const char *expected;
} changes[] = {
	{ { .ns = "shop", "data", "x" }, "shop/data" },
	{ { .ns = "shop", "files", "x" }, "shop/data shop/files" },
	{ { .ns = "shop", "data", "y" }, "shop/files shop/data" },
	{ { .ns = "blog", NULL, "x" }, "shop/files shop/data blog" },
	{ { .ns = "shop", "data", NULL }, "shop/files blog" },
	{ { .ns = "shop", NULL, "x" }, "blog shop" },
	{ { .ns = "blog", "data", NULL }, "blog shop" },
	{ { .ns = "blog", NULL, NULL }, "shop" },
};

/* The namespace's restore began at revision 4, and that of a volume at `began`. */
static void check_overtaken(int64_t began, const char *head_text, bool obsolete, const char *name)
{
	_cleanup_(offsite_state_freep) struct offsite_state *state =
		codec_new(&offsite_state_schema);
	_cleanup_(head_freep) struct head *head =
		parsed(&head_schema, "{'namespace':'shop'," RESTORE ",%s}", head_text);
	struct unfinished_restore change = { "shop", NULL, "x", "b", .revision = 4 };

	unfinished_apply(state, &change);
	change.volume = "data";
	change.revision = began;
	unfinished_apply(state, &change);
	is_int(unfinished_is_obsolete(unfinished_find(state, "shop", NULL), head), obsolete, name);
}

int main(void)
{
	_cleanup_(offsite_state_freep) struct offsite_state *state =
		codec_new(&offsite_state_schema);

	for (size_t i = 0; i < ARRAY_SIZE(ends); i++) {
		_cleanup_(head_freep) struct head *head =
			parsed(&head_schema, "{'namespace':'shop',%s}", ends[i].head);
		const struct unfinished_restore restore = {
			.volume = ends[i].volume, .backup = "b", .revision = 4, .generation = 2
		};

		is_int(unfinished_is_obsolete(&restore, head), ends[i].obsolete, ends[i].name);
	}
	for (size_t i = 0; i < ARRAY_SIZE(changes); i++) {
		_cleanup_(strv_freep) char **targets = NULL;
		_cleanup_free_ char *got = NULL;

		unfinished_apply(state, &changes[i].change);
		for (size_t j = 0; j < state->n_restores; j++)
			strv_push(&targets, unfinished_target(&state->restores[j]));
		got = strv_join(targets, " ");
		is(got, changes[i].expected, "the records after a change");
	}
	check_overtaken(4, "'revision':5,'restored':'b'", false, "one volume is not the namespace");
	check_overtaken(4, "'revision':40,'restored':'b'", false, "also much later");
	check_overtaken(5, "'revision':6,'restored':'c','earlier':[{'revision':5," RESTORE "}]",
			true, "a volume's restore does not undo the end");
	return tap_done();
}
