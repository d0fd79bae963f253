/* Tests the JSON fields of format 1 that ployzctl derives from their successors. */
#include "ployzctl/core/older.h"

#include "tests/tap.h"

#define DAEMON(name, status) "{'observation':[{'daemon':'" name "','status':{" status "}}]}"

static const struct {
	const char *json, *added;
} rows[] = {
	{ "{'lease':{'incarnation':'i'}}", "'life':'i'" },
	{ "{'leases':[{},{'lease':{'incarnation':'i'}}]}", "'life':'i'" },
	{ "{'applied':{'intent':7,'facts':9}}", "'sequence':7" },
	{ "{'routes':[{},{'error':'e'}]}", "[{},{'error':'e','trouble':'e'}]" },
	{ "{'intent':{'applied':{'intent':7},'mirror':true}}", "'sequence':7,'copy':true" },
	{ "{'observation':[{'daemon':'dnsd','error':'e'}]}", "'trouble':'e'" },
	{ DAEMON("leased", "'executed':2,'rollouts':[]"), "'deploys_walked':2,'walks':[]}" },
	{ DAEMON("leased", "'log':{'applied':{'intent':7}}"), "'sequence':7" },
	{ DAEMON("meshd", "'store':{'disks':[{'server':'s'}]}"), "'of':'s'" },
	{ DAEMON("dnsd", "'serving':'stored view'"), "'troubles':[],'loaded':false" },
	{ DAEMON("routed", "'problems':[{'what':'m'}]"), "'troubles':['m']" },
	{ DAEMON("dnsd", "'problems':[{'what':'m'}]"), "'troubles':[{'why':'m'}]" },
	{ "{'entry':{'seat':true}}", "'quorum':'member'" },
	{ "{'lease':7,'routes':{'error':'e'}}", "{'lease':7,'routes':{'error':'e'}}" },
};

static char *replace(char *text, char from, char to)
{
	for (char *p = text; (p = strchr(p, from));)
		*p = to;
	return text;
}

static json_t *parse(const char *quoted)
{
	_cleanup_free_ char *text = replace(xstrdup(quoted), '\'', '"');

	return json_loads(text, 0, NULL);
}

/* Consumes the reference to `json`. */
static void has(json_t *json, const char *part)
{
	_cleanup_free_ char *text = replace(json_text(json), '"', '\'');

	if (!ok(strstr(text, part) != NULL, "%s", part))
		tap_show("got", text);
	json_decref(json);
}

static json_t *with_manifest(const char *head)
{
	_cleanup_json_ json_t *release = parse(
		"{'namespace':'a','revision':2,'manifest':{'services':{'s':{'placement':{}}}}}");
	json_t *json = parse(head);

	older_manifest(json, release);
	return json;
}

int main(void)
{
	const struct member member = { .id = (char *)"m", .seat = true };
	const struct machine_facts facts = { .machine = (char *)"m", .arch = (char *)"arm64" };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		has(older_fields(parse(rows[i].json)), rows[i].added);
	has(older_machine(&member, &facts), "'arch':'arm64','quorum':'member'");
	has(older_machine(&member, NULL), "{'id':'m'");
	has(with_manifest("{'namespace':'a','revision':2}"),
	    "'manifest':{'services':{'s':{'place':{}}}}");
	has(with_manifest("{'namespace':'b','revision':2}"), "{'namespace':'b','revision':2}");
	has(with_manifest("{'namespace':'a','revision':1}"), "{'namespace':'a','revision':1}");
	return tap_done();
}
