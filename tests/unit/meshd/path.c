/* Tests the search for the largest packet that passes a path. */
#include "meshd/mesh/mesh.h"
#include "tests/tap.h"

#define S 1000000ull

static uint64_t now = S;
static unsigned sent;

/* Runs the rounds on a path that carries packets of `carries` bytes, but loses all of every
 * `lossy`th round. */
static void run(struct path_state *path, int carries, unsigned lossy, uint64_t usec)
{
	for (uint64_t end = now + usec; now < end; now += REACH_TICK_USEC) {
		enum path_round round = path_next(path, now, PATH_USEC);

		if (round == PATH_WAIT || (++sent, lossy && sent % lossy == 0))
			continue;
		if (carries >= MESH_MTU)
			path_answered(path, MESH_MTU, MESH_MTU);
		for (int size = MESH_MTU_MIN; round == PATH_LADDER && size < MESH_MTU;
		     size += PATH_STEP)
			if (size <= carries)
				path_answered(path, size, MESH_MTU);
	}
}

int main(void)
{
	struct path_state path = { .asked = 0 };

	run(&path, 1500, 0, 60 * S);
	ok(!path.narrow && sent == 12, "a good path gets one full-size echo every 5 s");
	run(&path, 1500, 2, 600 * S);
	ok(!path.narrow, "the loss of every second echo is no verdict");
	run(&path, 1340, 0, 5 * S);
	ok(!path.narrow, "nor are the first misses");
	run(&path, 1340, 2, 8 * S);
	ok(path.narrow && path.passes == 1328,
	   "a narrow path is measured within 13 s, despite losses");
	run(&path, 1300, 0, 45 * S);
	is_int(path.passes, 1296, "the size follows the path down");
	run(&path, 1400, 0, 45 * S);
	is_int(path.passes, 1392, "and up");
	run(&path, 1200, 0, 45 * S);
	ok(path.narrow && !path.passes, "no size may pass at all");
	run(&path, 1500, 0, 6 * S);
	ok(!path.narrow, "one full-size answer ends the verdict");
	return tap_done();
}
