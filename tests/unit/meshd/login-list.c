/* Tests which keys a local bus keeps from the manifests, and from when on. */
#include "lib/base/version.h"
#include "meshd/nats/logins.h"
#include "tests/tap.h"

#define KEY "\"key\":\"d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a\""

static const struct {
	const char *scopes;
	bool has_older_member, restricted;
} rows[] = {
	{ KEY ",\"namespaces\":[\"*\"],\"system\":true", false, false },
	{ KEY ",\"namespaces\":[\"*\"],\"cluster\":true", false, true },
	{ KEY ",\"namespaces\":[\"shop\"],\"system\":true", false, true },
	{ KEY ",\"namespaces\":[\"shop\"]", false, true },
	{ KEY ",\"namespaces\":[\"shop\"]", true, false },
	{ "\"narrow\":{" KEY ",\"namespaces\":[\"*\"],\"read_only\":true}", false, true },
	{ "\"narrow\":{" KEY ",\"namespaces\":[\"*\"],\"system\":true,\"read_only\":true}", false,
	  false },
};

static void take(struct login_records *records, enum subject_id id, const char *name,
		 const char *text)
{
	_cleanup_free_ char *subject = subject_make(id, name, nullptr);

	login_records_take(records, subject, text, strlen(text));
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(login_records_clear) struct login_records records = { 0 };
		_cleanup_free_ char *record =
			xasprintf("{\"name\":\"ci\",\"operator\":\"ada\",%s}", rows[i].scopes);
		_cleanup_free_ char *facts =
			xasprintf("{\"machine\":\"m2\",\"version\":\"%s\"}",
				  rows[i].has_older_member ? "0.5.0" : version_current);
		_cleanup_(login_list_freep) struct login_list *list = nullptr;

		map_put(&records.versions.members, "m2", codec_new(&member_schema));
		take(&records, SUBJECT_MACHINE_FACTS, "m2", facts);
		take(&records, SUBJECT_OPERATOR, "ci", record);
		list = login_list_of(&records, "m1");
		ok(strv_count(list->keys) == 1 &&
			   strv_contains(list->restricted, list->keys[0]) == rows[i].restricted,
		   "%s is %s with %s", record, rows[i].restricted ? "restricted" : "unrestricted",
		   facts);
	}
	return tap_done();
}
