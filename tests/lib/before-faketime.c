/* Works around defects of libfaketime 0.9.10; preloaded before that library. */
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdbool.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

static int (*faked_gettime)(clockid_t clock, struct timespec *at);
static int (*faked_cond_init)(pthread_cond_t *condition, const pthread_condattr_t *how);

/* libfaketime shifts every absolute timer by the faked offset, even on clocks that it is configured
 * not to fake. This passes timers to the kernel unchanged. */
int timerfd_settime(int fd, int flags, const struct itimerspec *to, struct itimerspec *was)
{
	return (int)syscall(SYS_timerfd_settime, fd, flags, to, was);
}

/* Only the wall clock is faked. libfaketime reads its file for every clock, which locks a mutex and
 * allocates memory. HAProxy's watchdog reads a thread's CPU time in a signal handler, and would
 * deadlock with the interrupted code.
 *
 * libfaketime allocates memory during its initialisation. jemalloc, which Debian 13's HAProxy uses,
 * needs the time and a condition variable during its own, so the two would deadlock. These calls
 * therefore bypass libfaketime until all libraries are initialised. */
int clock_gettime(clockid_t clock, struct timespec *at)
{
	bool wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;

	return wall && faked_gettime ? faked_gettime(clock, at)
				     : (int)syscall(SYS_clock_gettime, clock, at);
}

int pthread_cond_init(pthread_cond_t *condition, const pthread_condattr_t *how)
{
	static const pthread_cond_t plain = PTHREAD_COND_INITIALIZER;

	if (faked_cond_init)
		return faked_cond_init(condition, how);
	/* jemalloc creates its condition variable without attributes. */
	if (how)
		return ENOTSUP;
	memcpy(condition, &plain, sizeof(plain));
	return 0;
}

/* The library that is loaded first is initialised last. */
__attribute__((constructor)) static void begin(void)
{
	*(void **)&faked_gettime = dlsym(RTLD_NEXT, "clock_gettime");
	*(void **)&faked_cond_init = dlsym(RTLD_NEXT, "pthread_cond_init");
}
