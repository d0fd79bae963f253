/* Allocation functions that end the process when memory is exhausted, and cleanup attributes. */
#ifndef PLOYZ_MEM_H
#define PLOYZ_MEM_H

#include <stdarg.h>
#include <stdbool.h>
#include <stdcountof.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

/* `unused` is needed because clang 14 warns about variables that are used only by their cleanup
 * function. */
#define _cleanup_(fn) __attribute__((cleanup(fn), unused))
#define _printf_(fmt, first) __attribute__((format(printf, fmt, first)))
#define _counted_by_(member) __attribute__((counted_by(member)))
#define _unused_ __attribute__((unused))
#define _noreturn_ __attribute__((noreturn))

#define MEM_EXIT_CODE 71 /* exit code when memory is exhausted */

#define ARRAY_SIZE(a) countof(a)
#define MIN2(a, b) ((a) < (b) ? (a) : (b))
#define MAX2(a, b) ((a) > (b) ? (a) : (b))

/* Returns a pointer's value and sets the pointer to NULL, transferring ownership. */
#define steal(p)                                  \
	({                                        \
		__typeof__(p) *steal_at = &(p);   \
		__typeof__(p) stolen = *steal_at; \
		*steal_at = NULL;                 \
		stolen;                           \
	})

/* Defines `static inline void NAMEp(TYPE **)` for _cleanup_() from a destructor NAME(TYPE *). */
#define DEFINE_CLEANUP(type, destroy)           \
	static inline void destroy##p(type **p) \
	{                                       \
		if (*p)                         \
			destroy(*p);            \
	}                                       \
	struct mem_cleanup_needs_semicolon

/* These functions end the process with a message when memory is exhausted; they never return NULL.
 * The caller frees the result with free(). */
void *xmalloc(size_t size);
void *xcalloc(size_t count, size_t size);
void *xrealloc(void *p, size_t count, size_t size);
/* Returns a copy of a string, or NULL for NULL. */
char *xstrdup(const char *s);
/* The first `n` bytes of `s` (or all, if shorter) as a string. */
char *xstrndup(const char *s, size_t n);
/* Copies `size` bytes and appends a terminating zero byte. */
void *xmemdup(const void *p, size_t size);
char *xasprintf(const char *format, ...) _printf_(1, 2);
char *xvasprintf(const char *format, va_list args) _printf_(1, 0);
/* Wipes the whole allocation and frees it, for memory that may have held a secret. Accepts NULL. */
void free_wiped(void *p);
/* Like realloc(), but wipes the old block. */
void *xrealloc_wiped(void *p, size_t size);
/* Ends the process because memory is exhausted; no state is lost, since the state is kept in the
 * store. */
_noreturn_ void mem_exhausted(void);

/* Makes room for one more element in an array of `count` elements. The capacity is implied by the
 * count and doubles as needed. New elements are zeroed. */
void *array_grow(void *array, size_t count, size_t element_size);

/* A zeroed array of `count` elements that array_grow and array_add can extend. */
void *array_new(size_t count, size_t element_size);

/* Appends a zeroed element to (array, count) and returns a pointer to it. */
#define array_add(array, count)                                           \
	({                                                                \
		(array) = array_grow((array), (count), sizeof(*(array))); \
		&(array)[(count)++];                                      \
	})

static inline void freep(void *p)
{
	free(*(void **)p);
}

#define _cleanup_free_ _cleanup_(freep)

#endif
