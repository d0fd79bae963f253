/* Keeps the log of the cluster that grants every request. */
#include "tests/lib/operations/cluster.h"

#include "lib/bus/head-decode.h"

uint64_t cluster_append(struct cluster *cluster, const char *stream, const char *subject,
			const char *text)
{
	struct cluster_entry *entry = array_add(cluster->log, cluster->n_log);

	*entry = (struct cluster_entry){ stream, xstrdup(subject), xstrdup(text), NULL };
	if (subject_match(SUBJECT_NAMESPACE, subject, NULL, NULL))
		head_decode(subject, text, strlen(text), &entry->head, NULL);
	return cluster->n_log;
}

uint64_t cluster_last(const struct cluster *cluster, const char *subject)
{
	uint64_t sequence = cluster->n_log;

	while (sequence && !streq(cluster->log[sequence - 1].subject, subject))
		sequence--;
	return sequence;
}

const struct head *cluster_head(const struct cluster *cluster, const char *ns,
				uint64_t *ret_sequence)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, NULL);
	const uint64_t sequence = cluster_last(cluster, subject);

	if (ret_sequence)
		*ret_sequence = sequence;
	return sequence ? cluster->log[sequence - 1].head : NULL;
}
