/* Tests which copy is offered for a lost volume, and with which command. */
#include "lib/model/recovery/offsite.h"
#include "lib/model/rules/copy-ranking.h"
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
#define START " and then `ployzctl rollback shop --to 2`"
#define ADOPT_STANDBY "to use the standby of T, run " ADOPT "m2 --from e6`"
#define NO_FAILOVER(why)                                                         \
	"to use the standby of T (no failover is possible: " why "), run " ADOPT \
	"m2 --from e6`" START
#define OLDER "; or, for older data, "
#define EARLY "1970-01-01T00:00:10.000Z"
#define LATE "1970-01-01T00:00:50.000Z"
#define BACKUP(note)                                              \
	"to use the off-site backup of 1970-01-01T00:00:30Z" note \
	", run `ployzctl offsite restore shop/data`"
#define DISCARDED ", which may have writes that a failover or restore has discarded"
#define WITH(more) "'volumes':[{'name':'data','machine':'m1','generation':10" more "}]"
#define NO_BACKUP (-1)
#define NOT_KNOWN (-2)
#define REMOVED NULL
#define SILENT "silent"

/* The record is the head's first. `copies` are those of m1, m2 and m3. */
static const struct row {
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
	{ "no record",
	  "'volumes':[]",
	  PLAIN,
	  { REMOVED, STANDBY(6, "T"), "" },
	  ADOPT_STANDBY START },
	{ "`placement` forbids the standby's machine",
	  DATA,
	  DB(MOUNT("data"), ",'placement':{'machines':['m1']}"),
	  { REMOVED, STANDBY(6, "T"), "" },
	  "to use the standby of T (no failover is possible: the `placement` of service db "
	  "excludes machine m2), run `ployzctl volume adopt shop/data --on m2 --from e6`"
	  ", and deploy the namespace with a `placement` that admits machine m2" },
	{ "a second volume without a standby",
	  BOTH,
	  DB(MOUNT("data") "," MOUNT("logs"), ""),
	  { REMOVED, STANDBY(6, "T"), "" },
	  NO_FAILOVER("volume logs has no standby on machine m2") },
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
	  NO_FAILOVER("machine m1 still has volume logs") },
	{ "an adoption needs the removal of a silent machine",
	  DATA,
	  PLAIN,
	  { SILENT, COPY(1, "replaced", ""), "" },
	  "to use the data from before a move or restore, run `ployzctl machine rm --force "
	  "m1`, " ADOPT "m2 --from e1`" START },
	{ "an old copy needs room for another",
	  DATA,
	  PLAIN,
	  { REMOVED, COPY(1, "replaced", ",'bytes':1073741824"), "" },
	  "to use the data from before a move or restore, make room for 1.1 GiB on machine m2, "
	  "run " ADOPT "m2 --from e1`" START },
	{ "an old copy has the writes up to its move",
	  DATA,
	  PLAIN,
	  { REMOVED, COPY(1, "replaced", ",'opened':3"), KEPT_OF("data", "manual", "a", 2, "T") },
	  "to use the data from before a move or restore, run " ADOPT "m2 --from e1`" START },
	{ "a snapshot beside a missing copy",
	  DATA,
	  PLAIN,
	  { KEPT_OF("data", "manual", "a", 7, "T"), COPY(1, "replaced", ",'opened':3"), "" },
	  "to use snapshot a of T, run " ADOPT "m1 --from e7`" START },
	{ "an old copy is not offered beside a newer standby",
	  DATA,
	  PLAIN,
	  { REMOVED, STANDBY(6, "T"), COPY(1, "replaced", ",'opened':3") },
	  FAIL_OVER("T", "") },
	{ "a newer one precedes the standby",
	  DATA,
	  PLAIN,
	  { REMOVED, STANDBY(2, "T"), COPY(1, "replaced", ",'opened':3") },
	  "to use the data from before a move or restore, run " ADOPT
	  "m3 --from e1`" START OLDER FAIL_OVER("T", "") },
	{ "the disk that has joined again comes first",
	  DATA,
	  PLAIN,
	  { REMOVED, STANDBY(6, "T"), COPY(4, "live", "") },
	  "to use the unrecorded copy, run " ADOPT "m3`" START OLDER FAIL_OVER("T", "") },
	{ "incomplete and temporary copies",
	  DATA,
	  PLAIN,
	  { REMOVED, COPY(6, "receiving", "") "," COPY(1, "replaced", ",'absent':true"),
	    KEPT_OF("data", "export", "e", 7, "T") },
	  NULL },
	{ "the download of a failed restore",
	  DATA,
	  PLAIN,
	  { REMOVED, STANDBY(6, "T"), KEPT_OF("data", "manual", "offsite-a", 8, "T") },
	  FAIL_OVER("T", "") },
	{ "the copy of a failed move is as old as that",
	  DATA,
	  PLAIN,
	  { REMOVED, STANDBY(8, "T"), COPY(6, "confirmed", "") },
	  FAIL_OVER("T", "") },
	{ "a silent machine with a standby",
	  WITH(",'standbys':['m2','m3']"),
	  PLAIN,
	  { REMOVED, STANDBY(6, "T"), SILENT },
	  FAIL_OVER("T", "") "; machine m3 has not listed its standby, which may be newer" },
};

/* The backup has this epoch, and was taken between EARLY and LATE. */
static const struct {
	int64_t epoch;
	struct row row;
} backup_rows[] = {
	{ 5,
	  { "a restored store has used the epoch again",
	    DATA,
	    PLAIN,
	    { SILENT, STANDBY(6, LATE), "" },
	    FAIL_OVER(LATE, "") } },
	{ 5,
	  { "a backup from before `backup: false`",
	    WITH(",'unsaved':true"),
	    PLAIN,
	    { SILENT, "", "" },
	    "to use the off-site backup of 1970-01-01T00:00:30Z, run `ployzctl offsite restore "
	    "shop/data --at 1970-01-01T00:00:30Z`" } },
	{ 5, { "only a backup", DATA, PLAIN, { SILENT, "", "" }, BACKUP("") } },
	{ 5,
	  { "a backup after the move, whatever the clocks say",
	    DATA,
	    PLAIN,
	    { SILENT, COPY(1, "replaced", ",'since':'" LATE "'"), "" },
	    BACKUP("") } },
	{ 2,
	  { "a backup before the move",
	    DATA,
	    PLAIN,
	    { REMOVED, COPY(1, "replaced", ",'since':'" LATE "'"), "" },
	    "to use the data from before a move or restore, run " ADOPT
	    "m2 --from e1`" START OLDER BACKUP("") } },
	{ 5,
	  { "a backup between two moves",
	    WITH(""),
	    PLAIN,
	    { REMOVED, COPY(1, "replaced", ",'since':'" EARLY "'"), "" },
	    BACKUP("") } },
	{ 4,
	  { "a backup before the standby",
	    DATA,
	    PLAIN,
	    { SILENT, STANDBY(6, EARLY), "" },
	    FAIL_OVER(EARLY, "") } },
	{ 6,
	  { "a backup after the standby",
	    DATA,
	    PLAIN,
	    { SILENT, STANDBY(6, LATE), "" },
	    BACKUP("") OLDER FAIL_OVER(LATE, "") } },
	{ 0,
	  { "the backup of an earlier cluster",
	    DATA,
	    PLAIN,
	    { SILENT, STANDBY(6, LATE), "" },
	    FAIL_OVER(LATE, "") } },
	{ 0,
	  { "a later backup without an epoch",
	    DATA,
	    PLAIN,
	    { SILENT, STANDBY(6, EARLY), "" },
	    BACKUP("") OLDER FAIL_OVER(EARLY, "") } },
	{ 7,
	  { "a failover has discarded its last writes",
	    WITH(",'gaps':[{'after':5,'before':9}]"),
	    PLAIN,
	    { SILENT, STANDBY(6, "T"), "" },
	    FAIL_OVER("T", "") } },
	{ 7,
	  { "a restore has, and the standby lacks more",
	    WITH(",'rewound':{'after':5,'before':9}"),
	    PLAIN,
	    { SILENT, STANDBY(3, "T"), "" },
	    BACKUP(DISCARDED) OLDER FAIL_OVER("T", "") } },
	{ 7,
	  { "the backup of an earlier volume",
	    WITH(",'gaps':[{'before':9}]"),
	    PLAIN,
	    { SILENT, "", "" },
	    BACKUP(", which is from before the volume was created, imported or adopted") } },
	{ 5, { "a shared volume", WITH(",'mode':'shared'"), PLAIN, { SILENT, "", "" }, NULL } },
	{ NOT_KNOWN,
	  { "a backup may be newer than the standby",
	    DATA,
	    PLAIN,
	    { SILENT, STANDBY(6, "T"), "" },
	    "run `ployzctl volume show shop/data` for the command that continues on its standby or "
	    "its newest copy" } },
	{ NOT_KNOWN,
	  { "but not than the volume's disk",
	    DATA,
	    PLAIN,
	    { REMOVED, STANDBY(6, "T"), COPY(4, "live", "") },
	    "to use the unrecorded copy, run " ADOPT "m3`" START } },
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

static void test_row(const struct row *row, int64_t epoch)
{
	static const char *const ids[] = { "m1", "m2", "m3" };
	_cleanup_(head_freep) struct head *head =
		parse(&head_schema, "'namespace':'shop','revision':2,", row->head, "");
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_free_ char *offer = NULL;
	struct member members[ARRAY_SIZE(ids)];
	struct volume_listed *lists[ARRAY_SIZE(ids)] = { NULL };
	struct copy_holder machines[ARRAY_SIZE(ids)];
	struct offsite_volume backup = { .name = (char *)"data", .at_s = 30, .epoch = epoch };
	struct offsite_saved saved = { .ns = head->ns, .copies = &backup, .n_copies = 1 };
	const struct offsite_state offsite = { .saved = &saved, .n_saved = epoch >= 0 };
	size_t count = 0;

	if (row->manifest)
		manifest = parse(&manifest_schema, "'namespace':'shop',", row->manifest, "");
	for (size_t i = 0; i < ARRAY_SIZE(ids); i++) {
		const char *copies = row->copies[i];

		members[i] = (struct member){ .id = (char *)ids[i], .life_cycle = MACHINE_ACTIVE };
		if (copies && !streq(copies, SILENT))
			lists[i] = parse(&volume_listed_schema, "'copies':[", copies, "]");
		if (lists[i] && strstr(copies, "'bytes'"))
			lists[i]->free_bytes = 1 << 20;
		if (copies)
			machines[count++] = (struct copy_holder){ &members[i], lists[i] };
	}
	offer = copy_ranking_offer(&(struct copy_search){ head, "data", head_volume_at(head, 0),
							  manifest, machines, count, &offsite,
							  epoch == NOT_KNOWN, false, NULL });
	is(offer ?: "none", row->expected ?: "none", row->name);
	for (size_t i = 0; i < ARRAY_SIZE(ids); i++)
		volume_listed_free(lists[i]);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		test_row(&rows[i], NO_BACKUP);
	for (size_t i = 0; i < ARRAY_SIZE(backup_rows); i++)
		test_row(&backup_rows[i].row, backup_rows[i].epoch);
	return tap_done();
}
