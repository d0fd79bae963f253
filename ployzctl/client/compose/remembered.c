/* Keeps facts of one translation for the next, in the key `remembered` of a service. */
#include "ployzctl/client/compose/compose.h"

#define TOPIC_FORMAT "format"

void remembered_put(const struct compose_service *s, const char *topic, const char *value)
{
	if (s->compose->get_committed)
		node_set(node_make(s->to, "remembered", NODE_MAP), topic,
			 node_string(s->compose->origin, value));
}

void remembered_mark(const struct compose_service *s)
{
	remembered_put(s, TOPIC_FORMAT, "1");
}

bool remembered_defers(const struct compose_service *s, const char *topic, const char *value)
{
	const struct service *before = compose_committed(s->compose, s->to);

	if (!before || (pairs_get(&before->remembered, TOPIC_FORMAT) &&
			!streq(pairs_get(&before->remembered, topic), value)))
		return false;
	remembered_put(s, topic, value);
	return true;
}
