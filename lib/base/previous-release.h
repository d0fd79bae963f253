/* The constants that only a machine with version 0.5.0 reads during a rolling upgrade. The next
 * release deletes this file. */
#ifndef PLOYZ_PREVIOUS_RELEASE_H
#define PLOYZ_PREVIOUS_RELEASE_H

#include <jansson.h>
#include <string.h>

/* Keys that are sent as true in every volume_listed and in every ticket. Without them, that version
 * copies volumes without comparing their contents, which this version refuses. */
#define PREVIOUS_LISTED_FLAGS "verifies", "promotes", "marks", "resumes", "continues"
#define PREVIOUS_TICKET_FLAG "blocks"
/* Is sent as true in the status of leased. Without it, that version reads every deploy record. */
#define PREVIOUS_LEASED_FLAG "indexes_records"

/* That version refuses most commands while a machine does not list these names. Its manual also
 * promises the list to scripts that read `machine ls`. */
static inline void previous_add_features(const void *, json_t *json)
{
	static const char *const names[] = {
		"secret-seal", "volumes",    "branches", "tls",	      "daily",	    "compose",
		"fencing",     "registries", "projects", "schedules", "offsite",    "narrow-keys",
		"approval",    "witnesses",  "health",	 "traffic",   "recovery",   "revocation",
		"regions",     "edge",	     "ship",	 "derived",   "continuity", "failover",
		"values",      "healing",    "pauses",	 "alike",     "previews",
	};
	json_t *features = json_array();

	for (size_t i = 0; i < _Countof(names); i++)
		json_array_append_new(features, json_string(names[i]));
	json_object_set_new(json, "features", features);
}

/* Without these, its leased tests no ports, keeps no host names and fills no new volumes. */
static inline void previous_add_to_plan(const void *, json_t *json)
{
	json_object_set_new(json, "continuity", json_true());
	json_object_set_new(json, "alike", json_true());
}

/* Without this name, its ployzctl ignores the variables of `branch --env`. */
static inline void previous_add_to_head(const void *, json_t *json)
{
	if (json_object_get(json, "lineage"))
		json_object_set_new(json, "features", json_pack("[s]", "ship"));
}

/* Adds the constants above that verbs print to the properties of an object's JSON Schema. */
static inline void previous_describe(const char *object, json_t *properties)
{
	static const char *const members[][3] = {
		{ "head", "features", "array" },	{ "machine_facts", "features", "array" },
		{ "store_probe", "features", "array" }, { "plan", "continuity", "boolean" },
		{ "plan", "alike", "boolean" },
	};

	for (size_t i = 0; i < _Countof(members); i++)
		if (strcmp(members[i][0], object) == 0)
			json_object_set_new(properties, members[i][1],
					    json_pack("{s:s, s:s}", "type", members[i][2],
						      "description",
						      "a constant, which the next release omits"));
}

/* Without this, its placerd reports that the client lacks `failover`. */
static inline void previous_add_to_risk_request(const void *, json_t *json)
{
	json_object_set_new(json, "failover", json_true());
}

#endif
