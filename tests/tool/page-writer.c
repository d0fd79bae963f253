/* Fills COUNT files of MB (1024) megabytes with random bytes, and then writes 100 scattered pages a
 * second to them.
 *
 *   page-writer DIR COUNT [MB]
 *
 * Each time of 20 ms or more between two writes is appended to DIR/gaps, in ms. That file appears
 * when the others are full. */
#include <fcntl.h>
#include <sys/stat.h>

#include "lib/base/base.h"

#define PAGE_BYTES 8192
#define PAGES_PER_MB 128
#define MB_MAX 1024
#define FILES_MAX 100
#define INTERVAL_USEC 10000U
#define USEC_PER_MS 1000U

static int must(int result, const char *what)
{
	if (result < 0) {
		perror(what);
		exit(EXIT_FAILURE);
	}
	return result;
}

/* A xorshift generator; getrandom() would take most of the time. */
static void write_page(int fd, int64_t page)
{
	static uint64_t state = 1;
	uint64_t words[PAGE_BYTES / sizeof(uint64_t)];

	for (size_t i = 0; i < ARRAY_SIZE(words); i++) {
		state ^= state << 13U;
		state ^= state >> 7U;
		words[i] = state ^= state << 17U;
	}
	must((int)pwrite(fd, words, sizeof(words), page * PAGE_BYTES), "pwrite");
}

static int fill(int64_t number, int64_t pages)
{
	_cleanup_free_ char *name = xasprintf("table-%lld", (long long)number);
	const int fd = must(open(name, O_WRONLY | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR), name);

	for (int64_t page = 0; page < pages; page++)
		write_page(fd, page);
	must(fsync(fd), name);
	return fd;
}

int main(int argc, char **argv)
{
	int files[FILES_MAX] = { 0 }, gaps = -1;
	int64_t count = 0, mb = MB_MAX;

	if (argc < 3 || argc > 4 || chdir(argv[1]) < 0 ||
	    int_parse(argv[2], 1, FILES_MAX, &count) < 0 ||
	    (argv[3] && int_parse(argv[3], 1, MB_MAX, &mb) < 0)) {
		fputs("usage: page-writer DIR COUNT [MB]\n", stderr);
		return 2;
	}
	for (int64_t i = 0; i < count; i++)
		files[i] = fill(i, mb * PAGES_PER_MB);
	gaps = must(open("gaps", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, S_IRUSR), "gaps");
	for (uint64_t last_usec = boot_now_usec(), now_usec = 0;; last_usec = now_usec) {
		usleep(INTERVAL_USEC);
		write_page(files[lrand48() % count], lrand48() % (mb * PAGES_PER_MB));
		now_usec = boot_now_usec();
		if (now_usec - last_usec >= 2 * (uint64_t)INTERVAL_USEC)
			dprintf(gaps, "%llu\n",
				(unsigned long long)((now_usec - last_usec) / USEC_PER_MS));
	}
}
