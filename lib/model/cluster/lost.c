/* Schema of the report of lost changes. */
#include "lib/model/cluster/lost.h"

#include "lib/base/str.h"

static const struct codec_field lost_change_fields[] = {
	FIELD(struct lost_change, what, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "the record"),
	FIELD(struct lost_change, at, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "time of its last lost entry"),
	FIELD_END,
};
static const struct codec_schema lost_change_schema = SCHEMA(lost_change);

static const struct codec_field lost_report_fields[] = {
	FIELD_LIST(struct lost_report, changes, n_changes, CODEC_LIST, &lost_change_schema),
	FIELD_END,
};
const struct codec_schema lost_report_schema = SCHEMA(lost_report);

void lost_report_add(struct lost_report *report, const char *what, const char *at)
{
	struct lost_change *change = NULL;

	for (size_t i = 0; i < report->n_changes; i++)
		if (streq(report->changes[i].what, what))
			change = &report->changes[i];
	if (!change) {
		change = array_add(report->changes, report->n_changes);
		change->what = xstrdup(what);
	}
	free(change->at);
	change->at = xstrdup(at);
}
