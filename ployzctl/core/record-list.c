/* A list of log entries with their subjects (pure). */
#include "lib/model/cluster/backup.h"
#include "ployzctl/core/core.h"

void record_list_add(struct record_list *list, const char *subject, json_t *value)
{
	*array_add(list->items, list->count) = (struct backup_record){ xstrdup(subject), value };
}

void record_list_clear(struct record_list *list)
{
	for (size_t i = 0; i < list->count; i++)
		codec_clear(&backup_record_schema, &list->items[i]);
	free(steal(list->items));
	list->count = 0;
}
