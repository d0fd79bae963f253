/* Tests what a check concludes from the room that agentd reports. */
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "tests/lib/words.h"

#define MIB (1LL << 20)

static json_t *answer_of(const struct words *options)
{
	return json_pack("{s:{s:i, s:I, s:I, s:I, s:I, s:I}}", "room", "disk_inodes", 10000,
			 "free_inodes", (json_int_t)word_number(options, "inodes", 10000),
			 "disk_bytes", (json_int_t)word_number(options, "disk", 10000) * MIB,
			 "free_bytes", (json_int_t)word_number(options, "free", 0) * MIB,
			 "left_images", (json_int_t)word_number(options, "left", 0), "left_bytes",
			 (json_int_t)30 * MIB);
}

/* Machine m2 has a standby of volume a, whose refresh needs 169 MiB. The second input describes one
 * of volume b, with which it needs 274 MiB. */
static void find_site(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_json_ json_t *answer = answer_of(options);
	struct head_volume records[] = { { .name = "a" }, { .name = "b" } };
	const struct head head = { .ns = "shop", .volumes = records, .n_volumes = 2 };
	struct capture capture = { .kind = CAPTURE_STANDBY,
				   .inodes = 2000,
				   .bytes = word_number(options, "size", 100) * MIB };
	struct capture other = capture;
	struct volume_copy copies[] = { { .ns = "shop", .volume = "a", .capture = &capture },
					{ .volume = "b", .capture = &other } };
	struct standby standbys[] = { { "m2", &copies[0] }, { "m2", &copies[1] } };
	struct observed observed[] = {
		{ .machine = "m1", .daemon = "agentd", .answer = answer },
		{ .machine = "m2",
		  .daemon = word(options, "daemon") ?: "agentd",
		  .answer = answer },
	};
	const struct status status = { .observed = observed,
				       .n_observed = ARRAY_SIZE(observed),
				       .workload = { .standbys = standbys,
						     .n_standbys = input[1] ? 2 : 1 } };
	struct words second;

	words_parse(&second, input[1] ?: "");
	copies[1].ns = word(&second, "ns") ?: "shop";
	standbys[1].machine = word(&second, "on") ?: "m2";
	other.kind = word(&second, "manual") ? CAPTURE_MANUAL : CAPTURE_STANDBY;
	records[0].driver = word(options, "btrfs") ? VOLUME_BTRFS : VOLUME_DIR;
	put(result, status_full_site(&status, &head, &records[!!word(options, "of-b")]));
}

static const struct row sites[] = {
	{ "a refresh has room", { "free=680" }, "" },
	{ "or has none", { "free=676" }, "m2" },
	{ "or lacks inodes", { "free=680 inodes=3099" }, "m2" },
	{ "also that of an empty standby", { "free=10 size=0" }, "m2" },
	{ "a volume without a standby lacks none", { "of-b" }, "" },
	{ "the standbys of a namespace count together", { "free=1096", "" }, "m2" },
	{ "but not with that of another", { "free=1096", "ns=blog" }, "" },
	{ "or on another machine", { "free=1096", "on=m1" }, "" },
	{ "or with a snapshot", { "free=1096", "manual" }, "" },
	{ "the pool is another disk", { "btrfs" }, "" },
	{ "an older agentd reports no room", { "disk=0" }, "" },
	{ "nor does another daemon", { "daemon=meshd" }, "" },
};

static void note(const struct words *options, _unused_ const char *const *input,
		 struct strbuf *result)
{
	_cleanup_json_ json_t *answer = answer_of(options);
	struct observed observed[] = { { .machine = "m1", .daemon = "agentd" },
				       { .machine = "m2", .daemon = "agentd", .answer = answer } };
	_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };

	status_image_notes(&(struct status){ .observed = observed, .n_observed = 2 }, &list);
	for (const struct problem *at = list.problems; at < list.problems + list.n_problems; at++)
		strbuf_printf(result, "%s %s: %s; %s", at->kind, at->object, at->what, at->next);
}

#define NOTE(images, them)                                                                    \
	"images-left m2: machine m2 keeps " images " (up to 30 MiB) that an earlier release " \
	"or a user has brought; to delete " them ", run `ployzctl image prune`"

static const struct row notes[] = {
	{ "no image is left", { "" }, "" },
	{ "one is", { "left=1" }, NOTE("1 old image", "it") },
	{ "several are", { "left=2" }, NOTE("2 old images", "them") },
};

int main(void)
{
	unsetenv("PLOYZ_DISK_AMPLE");
	ROWS_CHECK(sites, find_site);
	ROWS_CHECK(notes, note);
	return tap_done();
}
