/* Tests which images are old, their order, and which of them keep their budget. */
#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "agentd/image/old-images.h"
#include "tests/lib/words.h"

#define IMAGES_MAX 5
#define WAIT_S 60

static void parse(_unused_ const struct words *options, const char *const *input,
		  struct strbuf *result)
{
	struct image_budget budget;

	if (image_budget_parse(input[0], &budget) == -EINVAL)
		put(result, "invalid");
	else if (budget.off)
		put(result, "off");
	else
		put_number(result, "", image_budget_bytes(&budget, 40000));
}

static const struct row budgets[] = {
	{ "a percentage of the disk", { "10%" }, "4000" },
	{ "none of it", { "0%" }, "0" },
	{ "all of it", { "100%" }, "40000" },
	{ "more", { "101%" }, "invalid" },
	{ "less than none", { "-1%" }, "invalid" },
	{ "no number", { "%" }, "invalid" },
	{ "a size", { "2M" }, "2097152" },
	{ "a number without a unit", { "10" }, "invalid" },
	{ "zero needs no unit", { "0" }, "0" },
	{ "no budget", { "off" }, "off" },
	{ "also in capitals", { "OFF" }, "off" },
	{ "another word", { "on" }, "invalid" },
	{ "nothing", { "" }, "invalid" },
};

struct stock {
	struct stored_image images[IMAGES_MAX];
	struct stored_images list;
	struct image_needs needs;
	struct map committed;
	json_t *usage;
};

static void stock_clear(struct stock *stock)
{
	for (size_t i = 0; i < stock->list.n_images; i++)
		codec_clear(&stored_image_schema, &stock->images[i]);
	codec_clear(&image_needs_schema, &stock->needs);
	map_clear_borrowed(&stock->committed);
	json_decref(stock->usage);
}

/* By default, Ployz has brought the image, which has 100 bytes and has been idle for 1,000 s. */
static void stock_add(struct stock *stock, const char *text)
{
	struct stored_image *image = &stock->images[stock->list.n_images++];
	json_t *item = NULL;
	struct words words;

	words_parse(&words, text);
	*image = (struct stored_image){
		.id = xasprintf("sha256:%s", words.text),
		.bytes = word_number(&words, "size", 100),
		.built_s = word_number(&words, "built", 0),
		.idle_s =
			word(&words, "foreign") ? USAGE_UNKNOWN : word_number(&words, "idle", 1000),
		.used = word(&words, "used"),
		.brought = !word(&words, "found"),
	};
	if (word(&words, "current"))
		strv_push(&stock->needs.current, xstrdup(image->id));
	if (word(&words, "earlier"))
		strv_push(&stock->needs.earlier, xstrdup(image->id));
	if (word(&words, "tagged")) {
		strv_push(&image->tags, xstrdup("app:1"));
		strv_push(&stock->needs.current, xstrdup("app:1"));
	}
	if (word(&words, "named"))
		strv_push(&image->tags, old_own_name(image->id));
	if (word(&words, "ran"))
		map_put(&stock->committed, image->id, image);
	item = json_pack("{s:s}", "Id", word(&words, "podman") ? words.text : image->id);
	if (!word(&words, "unsized"))
		json_object_set_new(item, "SharedSize",
				    json_integer(word_number(&words, "shared", 0)));
	json_array_append_new(json_object_get(stock->usage, "Images"), item);
}

/* The second input has the images. Prints the old ones, with `-` if they exceed the budget. */
static void choose(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(strv_freep) char **images = strv_split(input[1], ";");
	_cleanup_(stock_clear) struct stock stock = { .list.images = stock.images,
						      .usage = json_pack("{s:[]}", "Images") };
	struct old_choice choice;

	for (char **image = images; image && *image; image++)
		stock_add(&stock, *image);
	choice = old_choose(&(struct old_input){ &stock.list, &stock.needs, &stock.committed,
						 word(options, "unmeasured") ? NULL : stock.usage,
						 WAIT_S, word_number(options, "budget", 0) });
	for (size_t i = 0; i < choice.totals.count; i++) {
		put(result, i < choice.n_within ? "+" : "-");
		strbuf_puts(result, choice.items[i].image->id + strlen("sha256:"));
	}
	if (choice.totals.bytes)
		put_number(result, "frees=", choice.totals.bytes);
	if (choice.totals.n_left || choice.totals.left_bytes) {
		put_number(result, "left=", (int64_t)choice.totals.n_left);
		put_number(result, "of ", choice.totals.left_bytes);
	}
	put(result, choice.totals.prunable ? NULL : "unprunable");
	free(choice.items);
}

static const struct row kinds[] = {
	{ "no image", { "", "" }, "unprunable" },
	{ "an image that nothing needs is old", { "", "a" }, "-a frees=100" },
	{ "one that a container has is not", { "", "a used" }, "unprunable" },
	{ "nor one that Ployz has never used", { "", "a foreign" }, "unprunable" },
	{ "nor that of a current revision", { "", "a current;b current" }, "unprunable" },
	{ "that of an earlier one is left to `image prune --keep 1`", { "", "a earlier" }, "" },
	{ "so are those that Ployz has not brought",
	  { "", "a found;b found size=7;c found earlier;d used" },
	  "left=2 of 107" },
	{ "a new image waits for its deploy", { "", "a idle=59" }, "unprunable" },
	{ "for a limited time", { "", "a idle=60" }, "-a frees=100" },
	{ "and only until it has run", { "", "a idle=0 ran" }, "-a frees=100" },
};

#define BASED "a shared=90;b shared=90;c shared=90"

static const struct row sizes[] = {
	{ "the images that were used last keep the budget",
	  { "budget=200", "a idle=300;b idle=100;c idle=200" },
	  "+b +c -a frees=300" },
	{ "which they may not exceed", { "budget=199", "a;b" }, "+a -b frees=200" },
	{ "then the newer builds", { "", "a built=1;b built=3;c built=2" }, "-b -c -a frees=300" },
	{ "then the ids decide", { "", "b;c;a" }, "-a -b -c frees=300" },
	{ "a small image does not outlast a newer one",
	  { "budget=50", "a;b size=1" },
	  "-a -b frees=101" },
	{ "needed images take none of it",
	  { "budget=100", "a current;b earlier;c" },
	  "+c frees=100" },
	{ "shared layers count once", { "budget=110", BASED }, "+a +b -c frees=30" },
	{ "but they count", { "budget=99", BASED }, "-a -b -c frees=30" },
	{ "unless an image that stays has them",
	  { "budget=20", BASED ";d shared=90 used" },
	  "+a +b -c frees=30" },
	{ "other layers count again",
	  { "budget=199", "a shared=90;b shared=80" },
	  "+a -b frees=30" },
	{ "Podman's ids have no prefix",
	  { "budget=110", "a shared=90 podman;b shared=90 podman" },
	  "+a +b frees=20" },
	{ "without the engine's figures, each image counts whole",
	  { "budget=110 unmeasured", BASED },
	  "+a -b -c" },
	{ "so does one that the engine has not measured",
	  { "budget=199", "a shared=-1;b unsized" },
	  "+a -b" },
	{ "an image shares at most its size", { "budget=100", "a shared=500" }, "+a" },
	{ "a budget of 0 keeps no image, even if it takes no room",
	  { "", "a shared=100;b shared=100 used" },
	  "-a" },
};

/* Prints the step for the image, and whether it alone makes a pass ask for the needs. */
static void name(_unused_ const struct words *options, const char *const *input,
		 struct strbuf *result)
{
	static const char *const steps[] = { [NAME_STAYS] = "stays",
					     [NAME_GIVE] = "give",
					     [NAME_RELEASE] = "release" };
	_cleanup_(stock_clear) struct stock stock = { .list.images = stock.images,
						      .usage = json_pack("{s:[]}", "Images") };
	const struct old_input all = {
		&stock.list, &stock.needs, &stock.committed, NULL, WAIT_S, 0
	};

	stock_add(&stock, input[0]);
	put(result, steps[old_name_step(&all, stock.images)]);
	put(result, old_may_need_step(stock.images) ? "asks" : NULL);
	put(result, old_own_name_of(stock.images));
}

#define OWN " localhost/ployz/kept:a"

static const struct row names[] = {
	{ "the image of a current revision gets the name", { "a current used" }, "give asks" },
	{ "so does that of an earlier one", { "a earlier" }, "give asks" },
	{ "also if Ployz has not used it here", { "a foreign current" }, "give" },
	{ "a build that only has a service's tag does not", { "a tagged" }, "stays asks" },
	{ "a needed image keeps it", { "a named tagged earlier" }, "stays asks" OWN },
	{ "which is not in doubt while it runs", { "a named current used" }, "stays" OWN },
	{ "another image loses it", { "a named tagged" }, "release asks" OWN },
	{ "but not while it waits for its deploy", { "a named idle=59" }, "stays asks" OWN },
	{ "which ends with a commit", { "a named idle=59 ran" }, "release asks" OWN },
	{ "an image without a mark does not wait", { "a named foreign" }, "release asks" OWN },
	{ "the name has 16 digits",
	  { "0123456789abcdef01 named current" },
	  "stays asks localhost/ployz/kept:0123456789abcdef" },
};

int main(void)
{
	long blocks = 0;

	blocks_begin();
	blocks = blocks_live;
	ROWS_CHECK(budgets, parse);
	ROWS_CHECK(kinds, choose);
	ROWS_CHECK(sizes, choose);
	ROWS_CHECK(names, name);
	is_int(blocks_live, blocks, "no memory is leaked");
	return tap_done();
}
