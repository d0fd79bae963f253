/* Tests which copy is offered for a lost volume, and with which command. */
#include "lib/model/salvage.h"
#include "lib/ployz.h"
#include "tests/tap.h"

#define ROW(name, more) "{'name':'" name "','machine':'m1','generation':4" more "}"
#define DATA "'volumes':[" ROW("data", "") "]"
#define BOTH "'volumes':[" ROW("data", "") "," ROW("logs", "") "]"
#define COPY_OF(volume, generation, state, more)                                 \
	"{'namespace':'shop','volume':'" volume "','engine_name':'e" #generation \
	"','generation':" #generation ",'state':'" state "'" more "}"
#define COPY(generation, state, more) COPY_OF("data", generation, state, more)
#define KEPT_OF(volume, kind, name, generation, taken)                                 \
	COPY_OF(volume, generation, "kept",                                            \
		",'opened':" #generation ",'capture':{'kind':'" kind "','name':'" name \
		"','taken':'" taken "'}")
#define STANDBY(generation, taken) KEPT_OF("data", "standby", "standby", generation, taken)
#define MOUNT(volume) "{'volume':'" volume "','target':'/" volume "'}"
#define DB(mounts, more)                                                                   \
	"'volumes':{'data':{},'logs':{}},'services':{'db':{'image':'db','mounts':[" mounts \
	"]" more "}}"
#define PLAIN DB(MOUNT("data"), "")
#define FAIL_OVER(taken, to)                                                              \
	"to continue on machine m2 with the standby of " taken ", run `ployzctl migrate " \
	"shop/db --from-standby" to "`"
#define ADOPT "`ployzctl volume adopt shop/data --on "
#define ADOPT_STANDBY "to use the standby of T, run " ADOPT "m2 --from e6`"
#define REMOVED NULL
#define SILENT "silent"

/* The record is the head's first. `copies` are those of m1, m2 and m3. */
static const struct {
	const char *name, *head, *manifest, *copies[3], *expected;
} rows[] = {
	{ "no copy", DATA, PLAIN, { REMOVED, "", "" }, NULL },
	{ "a standby", DATA, PLAIN, { REMOVED, STANDBY(6, "T"), "" }, FAIL_OVER("T", "") },
	{ "while the machine is a member",
	  DATA,
	  PLAIN,
	  { SILENT, STANDBY(6, "T"), "" },
	  FAIL_OVER("T", "") },
	{ "and when it has lost the data",
	  DATA,
	  PLAIN,
	  { "", STANDBY(6, "T"), "" },
	  FAIL_OVER("T", "") },
	{ "the log orders two standbys",
	  DATA,
	  PLAIN,
	  { REMOVED, STANDBY(8, "1999"), STANDBY(6, "2999") },
	  FAIL_OVER("1999", " --to m2") },
	{ "the standby of an earlier volume",
	  "'volumes':[" ROW("data", ",'gaps':[{'before':9}]") "]",
	  PLAIN,
	  { REMOVED, STANDBY(6, "T"), "" },
	  NULL },
	{ "no service mounts the volume",
	  DATA,
	  DB(MOUNT("logs"), ""),
	  { REMOVED, STANDBY(6, "T"), "" },
	  ADOPT_STANDBY },
	{ "no manifest", DATA, NULL, { REMOVED, STANDBY(6, "T"), "" }, ADOPT_STANDBY },
	{ "no record", "'revision':2", PLAIN, { REMOVED, STANDBY(6, "T"), "" }, ADOPT_STANDBY },
	{ "`placement` forbids the standby's machine",
	  DATA,
	  DB(MOUNT("data"), ",'placement':{'machines':['m1']}"),
	  { REMOVED, STANDBY(6, "T"), "" },
	  ADOPT_STANDBY },
	{ "a second volume without a standby",
	  BOTH,
	  DB(MOUNT("data") "," MOUNT("logs"), ""),
	  { REMOVED, STANDBY(6, "T"), "" },
	  ADOPT_STANDBY },
	{ "a second volume with one",
	  BOTH,
	  DB(MOUNT("data") "," MOUNT("logs"), ""),
	  { REMOVED, STANDBY(6, "T") "," KEPT_OF("logs", "standby", "standby", 6, "T"), "" },
	  FAIL_OVER("T", "") },
	{ "a second volume that has its data",
	  BOTH,
	  DB(MOUNT("data") "," MOUNT("logs"), ""),
	  { COPY_OF("logs", 4, "live", ""),
	    STANDBY(6, "T") "," KEPT_OF("logs", "standby", "standby", 6, "T"), "" },
	  ADOPT_STANDBY },
	{ "an adoption needs the removal of a silent machine",
	  DATA,
	  PLAIN,
	  { SILENT, COPY(1, "replaced", ""), "" },
	  "to use the data from before the move, run `ployzctl machine rm --force m1` and "
	  "then " ADOPT "m2 --from e1`" },
	{ "an old copy has the writes up to its move",
	  DATA,
	  PLAIN,
	  { REMOVED, COPY(1, "replaced", ",'opened':3"), KEPT_OF("data", "manual", "a", 2, "T") },
	  "to use the data from before the move, run " ADOPT "m2 --from e1`" },
	{ "a snapshot beside a missing copy",
	  DATA,
	  PLAIN,
	  { KEPT_OF("data", "manual", "a", 7, "T"), COPY(1, "replaced", ",'opened':3"), "" },
	  "to use snapshot a of T, run " ADOPT "m1 --from e7`" },
	{ "an old copy is not offered beside a newer standby",
	  DATA,
	  PLAIN,
	  { REMOVED, STANDBY(6, "T"), COPY(1, "replaced", ",'opened':3") },
	  FAIL_OVER("T", "") },
	{ "a newer one follows the standby",
	  DATA,
	  PLAIN,
	  { REMOVED, STANDBY(2, "T"), COPY(1, "replaced", ",'opened':3") },
	  FAIL_OVER("T",
		    "") "; or, for later data, to use the data from before the move, run " ADOPT
			"m3 --from e1`" },
	{ "the disk that has joined again comes first",
	  DATA,
	  PLAIN,
	  { REMOVED, STANDBY(6, "T"), COPY(4, "live", "") },
	  "to use the unrecorded copy, run " ADOPT "m3`; or, " FAIL_OVER("T", "") },
	{ "incomplete and temporary copies",
	  DATA,
	  PLAIN,
	  { REMOVED, COPY(6, "receiving", "") "," COPY(1, "replaced", ",'absent':true"),
	    KEPT_OF("data", "export", "e", 7, "T") },
	  NULL },
};

/* In `text`, ' stands for ". */
static void *parse(const struct codec_schema *schema, const char *before, const char *text,
		   const char *after)
{
	_cleanup_free_ char *json = xasprintf("{%s%s%s}", before, text, after);
	void *object = NULL;

	for (char *p = json; *p; p++)
		if (*p == '\'')
			*p = '"';
	if (codec_parse(schema, json, strlen(json), CODEC_STRICT, &object, NULL) < 0) {
		printf("Bail out! cannot parse %s\n", json);
		exit(EXIT_FAILURE);
	}
	return object;
}

static void test_row(size_t row)
{
	static const char *const ids[] = { "m1", "m2", "m3" };
	_cleanup_(head_freep) struct head *head =
		parse(&head_schema, "'namespace':'shop',", rows[row].head, "");
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_free_ char *offer = NULL;
	struct member members[ARRAY_SIZE(ids)];
	struct volume_listed *lists[ARRAY_SIZE(ids)] = { NULL };
	struct salvage_machine machines[ARRAY_SIZE(ids)];
	size_t count = 0;

	if (rows[row].manifest)
		manifest = parse(&manifest_schema, "'namespace':'shop',", rows[row].manifest, "");
	for (size_t i = 0; i < ARRAY_SIZE(ids); i++) {
		const char *copies = rows[row].copies[i];

		members[i] = (struct member){ .id = (char *)ids[i], .life_cycle = MACHINE_ACTIVE };
		if (copies && !streq(copies, SILENT))
			lists[i] = parse(&volume_listed_schema, "'copies':[", copies, "]");
		if (copies)
			machines[count++] = (struct salvage_machine){ &members[i], lists[i] };
	}
	offer = salvage_offer(&(struct salvage){ head, "data", head_volume_at(head, 0), manifest,
						 machines, count, NULL, false });
	is(offer ?: "none", rows[row].expected ?: "none", rows[row].name);
	for (size_t i = 0; i < ARRAY_SIZE(ids); i++)
		volume_listed_free(lists[i]);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		test_row(i);
	return tap_done();
}
