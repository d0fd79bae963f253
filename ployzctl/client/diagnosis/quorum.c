/* Describes where the store runs, and how many failures it tolerates (pure). */
#include "ployzctl/client/diagnosis/diagnosis.h"

char *quorum_summary(const struct quorum *quorum, size_t machines)
{
	_cleanup_free_ char *seats = quorum_machines(quorum);
	size_t size = quorum_size(quorum);

	if (size > 1)
		return xasprintf("the store runs on %s, and tolerates the loss of %s of them",
				 seats, size == 3 ? "one" : "two");
	if (machines < 2)
		return xasprintf("the store runs on %s alone", seats);
	return xasprintf("the store runs on %s alone: while that machine is down, traffic "
			 "continues but nothing can be changed; %s",
			 seats,
			 machines == 2 ? "add or start a third machine to remove this limitation"
				       : "run `ployzctl quorum set 3`");
}

char *quorum_observed_summary(const struct quorum *quorum, size_t machines, size_t stores)
{
	_cleanup_free_ char *seats = quorum_machines(quorum);
	size_t size = quorum_size(quorum);

	if (stores == size)
		return quorum_summary(quorum, machines);
	if (size == 1)
		return xasprintf("the store runs on %s alone, which does not answer", seats);
	return xasprintf("the store runs on %s; it needs %zu of them, and %zu answer%s", seats,
			 size / 2 + 1, stores, stores == 1 ? "s" : "");
}
