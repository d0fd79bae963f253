/* Counts the allocated blocks of memory, so that a test can detect leaks without a sanitizer (which
 * has its own accounting). If BLOCKS_GUARDED is defined, it also detects writes past the end of a
 * block. Include it once in a test. */
#ifndef PLOYZ_TESTS_LIB_BLOCKS_H
#define PLOYZ_TESTS_LIB_BLOCKS_H

#include <dirent.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static long blocks_live; /* threads may allocate too */

#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
extern void *__libc_malloc(size_t size);
extern void *__libc_calloc(size_t count, size_t size);
extern void *__libc_realloc(void *p, size_t size);
extern void __libc_free(void *p);

#ifdef BLOCKS_GUARDED
/* The requested bytes are followed by guard bytes and then by the requested size. */
#define BLOCKS_EXTRA 24
#define BLOCKS_MAGIC 0x5ab10c5000000000ull
#define BLOCKS_FILL 0x5a

static inline void *blocks_guard(char *p, size_t size)
{
	size_t whole = p ? malloc_usable_size(p) : 0;
	unsigned long long end = size ^ BLOCKS_MAGIC;

	if (!p)
		return p;
	memset(p + size, BLOCKS_FILL, whole - size - sizeof(end));
	memcpy(p + whole - sizeof(end), &end, sizeof(end));
	return p;
}

/* Aborts the test if the guard bytes were overwritten. Returns the block's size, or 0 for a block
 * without a guard (aligned memory from the C library). */
static inline size_t blocks_check(const char *p)
{
	size_t whole = p ? malloc_usable_size((void *)p) : 0;
	unsigned long long end = 0;

	if (whole < BLOCKS_EXTRA)
		return 0;
	memcpy(&end, p + whole - sizeof(end), sizeof(end));
	end ^= BLOCKS_MAGIC;
	if (end > whole - BLOCKS_EXTRA)
		return 0;
	for (const char *c = p + end; c < p + whole - sizeof(end); c++)
		if (*c != BLOCKS_FILL) {
			fputs("something was written behind a block of memory\n", stderr);
			abort();
		}
	return (size_t)end;
}
#else
#define BLOCKS_EXTRA 0
#define BLOCKS_FILL 0

static inline void *blocks_guard(void *p, __attribute__((unused)) size_t size)
{
	return p;
}

static inline size_t blocks_check(__attribute__((unused)) const void *p)
{
	return 0;
}
#endif

void *malloc(size_t size)
{
	__atomic_add_fetch(&blocks_live, 1, __ATOMIC_RELAXED);
	return blocks_guard(__libc_malloc(size + BLOCKS_EXTRA), size);
}

void *calloc(size_t count, size_t size)
{
	__atomic_add_fetch(&blocks_live, 1, __ATOMIC_RELAXED);
	return blocks_guard(__libc_calloc(1, count * size + BLOCKS_EXTRA), count * size);
}

void *realloc(void *p, size_t size)
{
	__atomic_add_fetch(&blocks_live, p == NULL, __ATOMIC_RELAXED);
	blocks_check(p);
	return blocks_guard(__libc_realloc(p, size + BLOCKS_EXTRA), size);
}

/* Poisons the block, so that a use after free reads no valid pointer. */
void free(void *p)
{
	size_t size = blocks_check(p);

	__atomic_sub_fetch(&blocks_live, p != NULL, __ATOMIC_RELAXED);
	if (p && size)
		memset(p, BLOCKS_FILL, size);
	__libc_free(p);
}
#endif

/* Number of file descriptors that are open. */
static inline int files_open(void)
{
	DIR *directory = opendir("/proc/self/fd");
	int count = 0;

	while (readdir(directory))
		count++;
	closedir(directory);
	return count;
}

/* Triggers the allocations that the C library makes once and never frees. */
static inline void blocks_begin(void)
{
	tzset();
	puts("# blocks are counted");
}

#endif
