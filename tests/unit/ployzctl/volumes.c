/* Tests the join of volume records with copies, and the outcomes of recorded moves. */
#include "ployzctl/client/copies/copies.h"
#include "tests/tap.h"

/* In `text`, ' stands for ". */
static void *parse(const struct codec_schema *schema, const char *format, const char *text)
{
	_cleanup_(strbuf_clear) struct strbuf json = STRBUF_INIT;
	void *object = NULL;

	strbuf_printf(&json, "{%s%s}", format, text);
	for (char *p = json.text; *p; p++)
		*p = *p == '\'' ? '"' : *p;
	if (codec_parse(schema, json.text, json.size, CODEC_STRICT, &object, NULL) < 0) {
		printf("Bail out! cannot parse %s\n", json.text);
		exit(EXIT_FAILURE);
	}
	return object;
}

#define NS "'namespace':'shop',"
#define ROW(machine, generation) \
	"{'name':'data','machine':'" machine "','generation':" #generation "}"
#define AT(machine, generation) "'volumes':[" ROW(machine, generation) "]"
#define SHARED(machine) "{'name':'data','machine':'" machine "','mode':'shared'}"
#define COPY(generation, state, more)                                                       \
	"{" NS "'volume':'data','engine_name':'e" #generation "','generation':" #generation \
	",'state':'" state "'" more "}"
#define HAS(copies) "'copies':[" copies "]"
#define FROM(machine, generation) "'from':'" machine "','from_generation':" #generation
#define TO(machine, generation) "'to':'" machine "','generation':" #generation
#define MOVE(deploy, from, to) "'deploy':'" deploy "'," from "," to

/* m1 and m2 are members; NULL: the member does not answer. Each item is `MACHINE STATE`, with
 * `prune`, or with the arguments of the adoption that its problem advises, or with `rm`, or the
 * first word of another step.
 */
static const struct {
	const char *name, *head, *m1, *m2, *expected, *moves[3];
} joins[] = {
	{ "a replaced copy beside its successor",
	  AT("m2", 4),
	  HAS(COPY(1, "replaced", "")),
	  HAS(COPY(4, "live", "")),
	  "m2 live; m1 replaced prune",
	  { MOVE("a", FROM("m1", 1), TO("m2", 4)) } },
	{ "two moves, and a failed one between them",
	  AT("m1", 6),
	  HAS(COPY(1, "replaced", "") "," COPY(5, "replaced", "") "," COPY(6, "live", "")),
	  HAS(COPY(4, "replaced", "")),
	  "m1 live; m1 replaced rm; m2 replaced prune; m1 replaced prune",
	  { MOVE("a", FROM("m1", 1), TO("m2", 4)), MOVE("b", FROM("m2", 4), TO("m1", 5)),
	    MOVE("c", FROM("m2", 4), TO("m1", 6)) } },
	{ "a volume that was created again, and has moved",
	  AT("m2", 9),
	  HAS(COPY(1, "replaced", "")),
	  HAS(COPY(9, "live", "")),
	  "m2 live; m1 replaced rm",
	  { MOVE("a", FROM("m1", 1), TO("m3", 4)), MOVE("b", FROM("m4", 1), TO("m2", 9)) } },
	{ "an adoption of older data does not succeed newer data",
	  AT("m1", 8),
	  HAS(COPY(8, "live", "")),
	  HAS(COPY(4, "replaced", "")),
	  "m1 live; m2 replaced rm",
	  { MOVE("a", FROM("m1", 1), TO("m2", 4)), MOVE("b", FROM("m2", 4), TO("m3", 5)),
	    MOVE("c", FROM("m3", 5), TO("m1", 8)) ",'kind':'adopt'" } },
	{ "the source of a lost copy is preferred to a failed attempt",
	  AT("m3", 6),
	  HAS(COPY(1, "replaced", ",'opened':20")),
	  HAS(COPY(4, "replaced", ",'opened':10")),
	  "m3 lost m1 --from e1; m2 replaced m1 --from e1; m1 replaced m1 --from e1",
	  { MOVE("a", FROM("m1", 1), TO("m3", 6)) } },
	{ "the successor does not answer",
	  AT("m2", 4),
	  HAS(COPY(1, "replaced", "")),
	  NULL,
	  "m2 unreachable m1 --from e1; m1 replaced keep",
	  { NULL } },
	{ "the successor is lost",
	  AT("m3", 4),
	  HAS(COPY(1, "replaced", "")),
	  "",
	  "m3 lost m1 --from e1; m1 replaced m1 --from e1",
	  { NULL } },
	{ "a standby of a lost volume",
	  AT("m3", 4),
	  "",
	  HAS(COPY(6, "kept", ",'capture':{'kind':'standby','name':'standby'}")),
	  "m3 lost m2 --from e6; m2 standby",
	  { NULL } },
	{ "a standby without a record",
	  "'revision':2",
	  "",
	  HAS(COPY(6, "kept", ",'capture':{'kind':'standby','name':'standby'}")),
	  "m2 standby m2 --from e6",
	  { NULL } },
	{ "a silent machine may have one", AT("m3", 4), "", NULL, "m3 lost start", { NULL } },
	{ "only the successor's state is left",
	  AT("m2", 4),
	  HAS(COPY(1, "replaced", "")),
	  HAS(COPY(4, "live", ",'absent':true")),
	  "m2 missing m1 --from e1; m1 replaced m1 --from e1",
	  { NULL } },
	{ "a new volume does not succeed an old copy",
	  AT("m2", 1),
	  HAS(COPY(1, "replaced", "")),
	  HAS(COPY(1, "live", "")),
	  "m2 live; m1 replaced rm",
	  { NULL } },
	{ "a state without data is pruned",
	  "'revision':1",
	  HAS(COPY(1, "replaced", ",'absent':true")),
	  "",
	  "m1 replaced prune",
	  { NULL } },
	{ "a store from before the move",
	  AT("m1", 1),
	  HAS(COPY(1, "replaced", "")),
	  HAS(COPY(4, "live", "")),
	  "m1 outdated m2; m2 unrecorded m2",
	  { NULL } },
	{ "a second copy cannot be adopted",
	  AT("m1", 1),
	  HAS(COPY(1, "live", "")),
	  HAS(COPY(4, "live", "")),
	  "m1 live; m2 unrecorded rm",
	  { NULL } },
	{ "a move in progress",
	  AT("m1", 1) ",'open':{'deploy':'d','epoch':3}",
	  HAS(COPY(1, "sealed", ",'deploy':'d'")),
	  HAS(COPY(4, "confirmed", ",'deploy':'d'")),
	  "m1 sealed; m2 incoming",
	  { NULL } },
	{ "an incomplete copy is no substitute",
	  AT("m3", 1),
	  "",
	  HAS(COPY(4, "receiving", ",'deploy':'d'")),
	  "m3 lost rm; m2 unrecorded rm",
	  { NULL } },
	{ "an uncommitted volume need not exist",
	  "'uncommitted':[{'name':'data','machine':'m1','uncommitted':'d'}]",
	  "",
	  "",
	  "m1 uncommitted",
	  { NULL } },
	{ "each machine adopts its own shared volume",
	  "'volumes':[" SHARED("m1") "]",
	  HAS(COPY(1, "live", "")),
	  HAS(COPY(1, "live", "")),
	  "m1 live; m2 unrecorded m2",
	  { NULL } },
};

static void describe(const struct inventory *inventory, const struct inventory_item *item,
		     struct strbuf *to)
{
	static const char command[] = "volume adopt shop/data --on ";
	_cleanup_(failure_clear) struct failure problem = FAILURE_INIT;
	const char *adopt;

	strbuf_printf(to, "%s%s %s", to->size ? "; " : "", item->machine,
		      item_state_names[item->state]);
	if (inventory_may_prune(inventory, item))
		strbuf_puts(to, " prune");
	if (!advice_problem(inventory, item, &problem))
		return;
	adopt = strstr(problem.hint, command);
	if (adopt)
		strbuf_printf(to, " %.*s", (int)strcspn(adopt + strlen(command), "`"),
			      adopt + strlen(command));
	else if (strstr(problem.hint, "volume rm"))
		strbuf_puts(to, " rm");
	else
		strbuf_printf(to, " %.*s", (int)strcspn(problem.hint, " "), problem.hint);
}

static void test_join(size_t row)
{
	_cleanup_(head_freep) struct head *head = parse(&head_schema, NS, joins[row].head);
	const char *const answers[] = { joins[row].m1, joins[row].m2 };
	struct member m1 = { .id = (char *)"m1" }, m2 = { .id = (char *)"m2" };
	const struct snapshot snapshot = { .heads = &(struct snapshot_head){ .head = head },
					   .n_heads = 1,
					   .members = (struct member *[]){ &m1, &m2 },
					   .n_members = 2 };
	_cleanup_(inventory_clear) struct inventory inventory = { .snapshot = &snapshot };
	_cleanup_(history_clear) struct history history = { 0 };
	_cleanup_(strbuf_clear) struct strbuf got = STRBUF_INIT;

	for (size_t i = 0; i < ARRAY_SIZE(answers); i++)
		*array_add(inventory.machines, inventory.n_machines) = (struct inventory_machine){
			.id = xasprintf("m%zu", i + 1),
			.listed = answers[i] ? parse(&volume_listed_schema, "", answers[i]) : NULL,
		};
	for (size_t i = 0; i < ARRAY_SIZE(joins[row].moves) && joins[row].moves[i]; i++)
		*array_add(history.moves, history.n_moves) =
			parse(&volume_move_schema, NS "'volume':'data',", joins[row].moves[i]);
	inventory_join(&inventory, NULL, NULL);
	inventory_trace(&inventory, &inventory.items[0], history.moves, history.n_moves);
	for (size_t i = 0; i < inventory.n_items; i++)
		describe(&inventory, &inventory.items[i], &got);
	is(got.text, joins[row].expected, joins[row].name);
}

#define FIRST MOVE("a", FROM("m1", 1), TO("m2", 3))
#define REMOVAL(from) "'deploy':'r','kind':'remove'," from
#define LATER "'revision':9,'deploy':'z'"

static const struct {
	const char *name, *heads[2], *moves[3], *expected;
} histories[] = {
	{ "a commit", { "'revision':2,'deploy':'a'", LATER }, { FIRST }, "committed" },
	{ "an open deploy", { "'open':{'deploy':'a','epoch':2}" }, { FIRST }, "open" },
	{ "a superseded deploy",
	  { "'open':{'deploy':'a','epoch':2}", "'open':{'deploy':'b','epoch':3}" },
	  { FIRST },
	  "failed" },
	{ "compacted: the head names the new copy",
	  { LATER "," AT("m2", 3) },
	  { FIRST },
	  "committed" },
	{ "compacted: the head names the old copy",
	  { LATER "," AT("m1", 1) },
	  { FIRST },
	  "failed" },
	{ "compacted: there, and back at the second attempt",
	  { LATER "," AT("m1", 5) },
	  { FIRST, MOVE("b", FROM("m2", 3), TO("m1", 4)), MOVE("c", FROM("m2", 3), TO("m1", 5)) },
	  "committed failed committed" },
	{ "compacted: moved, removed, and created on the first machine",
	  { LATER "," AT("m1", 1) },
	  { FIRST, REMOVAL(FROM("m2", 3)) },
	  "committed committed" },
	{ "compacted: a first generation may have been created again",
	  { LATER "," AT("m1", 1) },
	  { FIRST, REMOVAL(FROM("m1", 1)) },
	  "failed unknown" },
	{ "compacted: an adoption after a removal",
	  { LATER "," AT("m2", 7) },
	  { REMOVAL(FROM("m1", 1)), "'deploy':'b','kind':'adopt'," TO("m2", 7) },
	  "committed committed" },
};

static void test_history(size_t row)
{
	_cleanup_(history_clear) struct history history = { 0 };
	_cleanup_(strbuf_clear) struct strbuf got = STRBUF_INIT;

	for (size_t i = 0; i < ARRAY_SIZE(histories[row].heads) && histories[row].heads[i]; i++)
		*array_add(history.heads, history.n_heads) =
			(struct history_head){ parse(&head_schema, NS, histories[row].heads[i]),
					       i + 1 };
	for (size_t i = 0; i < ARRAY_SIZE(histories[row].moves) && histories[row].moves[i]; i++)
		*array_add(history.moves, history.n_moves) =
			parse(&volume_move_schema, NS "'volume':'data',", histories[row].moves[i]);
	for (size_t i = 0; i < history.n_moves; i++)
		strbuf_printf(&got, "%s%s", i ? " " : "",
			      history_outcome_names[history_outcome(&history, i)]);
	is(got.text, histories[row].expected, histories[row].name);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(joins); i++)
		test_join(i);
	for (size_t i = 0; i < ARRAY_SIZE(histories); i++)
		test_history(i);
	return tap_done();
}
