/* Decides from echoes of several sizes whether a path drops large packets (pure). */
#include "meshd/mesh/mesh.h"

enum path_round path_next(struct path_state *path, uint64_t now, uint64_t interval)
{
	/* The verdict is renewed after each series of ladders. */
	bool complete = path->misses == PATH_MISSES + PATH_LADDERS;
	bool hurried = path->misses && !path->narrow;

	if (path->asked && now - path->asked < (hurried ? PATH_RETRY_USEC : interval))
		return PATH_WAIT;
	if (complete)
		*path = (struct path_state){ .misses = PATH_MISSES,
					     .narrow = true,
					     .passes = path->largest };
	path->asked = now;
	return ++path->misses > PATH_MISSES ? PATH_LADDER : PATH_FULL;
}

void path_answered(struct path_state *path, int size, int mtu)
{
	if (size >= mtu)
		*path = (struct path_state){ .asked = path->asked };
	else
		path->largest = MAX2(path->largest, size);
}
