/* leaf: signs in at a nats-server as a leaf.
 *
 *   leaf SEED-FILE
 *           reads the server's first line, and prints the answer to it */
#include <stdio.h>

#include "lib/base/file.h"
#include "tests/tool/leaf.h"

int main(int argc, char **argv)
{
	_cleanup_free_ char *seed = NULL, *connect = NULL;
	char info[65536];

	if (argc != 2 || file_read(argv[1], 4096, &seed, NULL) < 0) {
		fprintf(stderr, "usage: leaf SEED-FILE\n");
		return 2;
	}
	seed[strcspn(seed, "\n")] = '\0';
	if (fgets(info, sizeof(info), stdin))
		connect = leaf_connect(info, seed);
	if (!connect)
		return 1;
	fputs(connect, stdout);
	return 0;
}
