/* Tests how the owner, the mode and the storage of a copied file are chosen. */
#include "ployzctl/client/compose/compose.h"
#include "tests/tap.h"

static const struct {
	const char *name;
	struct file_facts facts;
	struct file_choice choice;
} rows[] = {
	{ "a public file", { .is_private = false }, { false, ACCESS_PUBLIC } },
	{ "a private one", { .is_private = true }, { true, ACCESS_OWN } },
	{ "a changed secret stays one", { .was_secret = true }, { true, ACCESS_PUBLIC } },
	{ "an unchanged one keeps its owner",
	  { .is_unchanged = true, .was_secret = true },
	  { true, ACCESS_COMMITTED } },
	{ "unchanged text stays text",
	  { .is_private = true, .is_unchanged = true },
	  { false, ACCESS_COMMITTED } },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct file_choice choice = private_files_choose(&rows[i].facts);

		ok(choice.is_secret == rows[i].choice.is_secret &&
			   choice.access == rows[i].choice.access,
		   "%s", rows[i].name);
	}
	return tap_done();
}
