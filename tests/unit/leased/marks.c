/* Tests which age and marks a new copy gets, and that older data never replaces a newer standby. */
#include "leased/rollout/rollout.h"
#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

static char *now_text(_unused_ struct rollout *r)
{
	return xstrdup("now");
}

static void put_move(struct strbuf *result, const struct move *move)
{
	if (move->mark) {
		put(result, "mark=");
		strbuf_puts(result, move->mark);
	}
	put(result, move->offsite ? "offsite" : NULL);
	if (move->source_epoch)
		put_number(result, "source=", move->source_epoch);
	if (move->age) {
		put_number(result, "age=", move->age->epoch);
		put(result, move->age->time);
	}
	if (move->marks)
		put_number(result, "since=", move->marks->since);
	for (size_t i = 0; move->marks && i < move->marks->count; i++)
		put(result, move->marks->items[i].site);
}

static enum move_role role_of(const struct words *options)
{
	if (word(options, "restore"))
		return ROLE_RESTORE;
	if (word(options, "branch"))
		return ROLE_BRANCH;
	return word(options, "move") ? ROLE_MOVE : ROLE_SNAPSHOT;
}

#define COPY "{'namespace':'shop','volume':'data','state':'live','generation':%d%s}"

/* A deploy with the epoch 50 copies a volume to m2. The second input has the further members of the
 * source. The third has those of a standby, which the machine `on` lists after another copy, or
 * else those of the copy that the new one replaces. */
static void take(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(volume_copy_freep) struct volume_copy
		*source = parsed(&volume_copy_schema, COPY, 1, input[1]),
		*other = input[2] ? parsed(&volume_copy_schema, COPY, 3, input[2]) : NULL;
	struct volume_copy copies[] = { *source, other ? *other : *source };
	struct agent_listed listed = { .copies = copies, .n_copies = ARRAY_SIZE(copies) };
	struct participant machines[] = { { .machine = "m2" }, { .machine = "m3" } };
	struct participant *participants[] = { &machines[0], &machines[1] };
	struct head_volume record = { .name = "data", .machine = "m1", .generation = 1 };
	struct head head = { .volumes = &record, .n_volumes = 1 };
	struct capture_request capture = { .marked = (char *[]){ word(options, "marked"), NULL } };
	struct deploy_request request = { .capture = &capture };
	const struct fill fill = { .epoch = word_number(options, "fill", 0),
				   .temporary = word(options, "temporary") };
	const struct volume_listed surveyed = { .copies = source, .n_copies = 1 };
	struct move move = {
		.volume = &(struct plan_volume){ .name = "data" },
		.survey = { .role = role_of(options),
			    .ns = "shop",
			    .volume = "data",
			    .to = "m2",
			    .generation = 1,
			    .source = &surveyed,
			    .fill = &fill },
	};
	struct rollout r = { .ops = &(struct rollout_ops){ .now_text = now_text },
			     .ns = "shop",
			     .request = &request,
			     .head = &head,
			     .participants = participants,
			     .n_participants = ARRAY_SIZE(participants),
			     .lease.epoch = 50 };

	if (word(options, "standby"))
		capture.kind = CAPTURE_STANDBY;
	if (word(options, "export"))
		capture.kind = CAPTURE_EXPORT;
	move.survey.standby = word(options, "standby");
	for (size_t i = 0; i < ARRAY_SIZE(machines); i++) {
		machines[i].listed = streq(machines[i].machine, word(options, "on"));
		machines[i].list.answer = &listed;
	}
	if (marks_take(&r, &move, word(options, "on") ? NULL : other, &failure) < 0)
		put(result, failure.message);
	else
		put_move(result, &move);
	codec_destroy(&data_age_schema, move.age);
	capture_marks_free(move.marks);
}

#define MARKED(epoch) ",'marks':{'since':2,'items':[{'site':'m2','epoch':" #epoch "}]}"
#define STANDBY(site, epoch)                                                   \
	",'capture':{'kind':'standby','name':'standby','taken':'then','epoch'" \
	":" #epoch ",'mark':'" site "'}"
#define OLDER(site)                                                                     \
	"cannot make a standby: volume shop/data is older than its standby of then on " \
	"machine " site ", because its disk has gone back in time"

static const struct row rows[] = {
	{ "a first standby leaves the mark of its machine", { "standby", "" }, "mark=m2" },
	{ "a refresh replaces a standby whose writes the volume has",
	  { "standby on=m2", MARKED(20), STANDBY("m2", 20) },
	  "mark=m2" },
	{ "but none that is newer than the volume",
	  { "standby on=m2", MARKED(19), STANDBY("m2", 20) },
	  OLDER("m2") },
	{ "also on another machine",
	  { "standby on=m3", MARKED(20), STANDBY("m3", 20) },
	  OLDER("m3") },
	{ "a backup leaves its mark", { "export marked=data", "" }, "mark=/offsite" },
	{ "only on the volumes that it names", { "export marked=logs", "" }, "" },
	{ "a backup that refreshes the standby leaves both marks",
	  { "export standby marked=data", "" },
	  "mark=m2 offsite" },
	{ "and replaces no standby that is newer than the volume",
	  { "export standby on=m2", MARKED(19), STANDBY("m2", 20) },
	  OLDER("m2") },
	{ "a snapshot leaves none", { "marked=data on=m2", MARKED(19), STANDBY("m2", 20) }, "" },
	{ "a branch begins without marks", { "branch", MARKED(20), MARKED(20) }, "" },

	{ "a move passes the marks on",
	  { "move", MARKED(20), MARKED(20) },
	  "age=50 now since=2 m2" },
	{ "a restore passes on those of the copy that it replaces",
	  { "restore", STANDBY("m2", 20), MARKED(20) },
	  "source=20 age=20 then since=2 m2" },
	{ "a newer standby ends the rewind",
	  { "restore", STANDBY("m2", 20), MARKED(19) },
	  "source=20 age=20 then since=20 m2" },
	{ "the replaced copy is on a lost machine",
	  { "restore", STANDBY("m2", 20) },
	  "source=20 age=20 then" },
	{ "or has lost its files",
	  { "restore", STANDBY("m2", 20), MARKED(20) ",'absent':true" },
	  "source=20 age=20 then" },
	{ "the data may be older than its snapshot",
	  { "restore fill=10", STANDBY("m2", 20) },
	  "source=10 age=10 then" },
	{ "but not newer", { "restore fill=30", STANDBY("m2", 20) }, "source=20 age=20 then" },
	{ "a download has the age of its backup",
	  { "restore temporary fill=30", STANDBY("m2", 20) },
	  "source=20 age=30 then" },
	{ "an import has none in the volume's history",
	  { "restore temporary", STANDBY("m2", 20) },
	  "source=20 age=0 then" },
	{ "an old copy has the age of its replacement",
	  { "restore fill=10", ",'age':{'epoch':10,'time':'before'}" },
	  "source=10 age=10 before" },
	{ "which an earlier release has not recorded",
	  { "restore fill=10", "" },
	  "source=10 age=10" },
};

int main(void)
{
	ROWS_CHECK(rows, take);
	return tap_done();
}
