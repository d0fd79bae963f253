/* Loop: one sd-event loop per daemon. Timers use CLOCK_BOOTTIME. */
#ifndef PLOYZ_LOOP_H
#define PLOYZ_LOOP_H

#include <systemd/sd-event.h>

#include "lib/base/mem.h"

/* Creates a loop that ends on SIGTERM and SIGINT, ignores SIGPIPE and notifies the service
 * manager's watchdog if one is configured. Call this before starting any threads, because it blocks
 * signals. Returns 0 or a negative errno; free with sd_event_unref. */
int loop_new(sd_event **ret);
/* Like loop_new(), but `fn` handles the signals; if it is NULL, they end the loop. */
int loop_new_signals(sd_event **ret, sd_event_signal_handler_t fn, void *userdata);

typedef void (*loop_fn)(void *userdata);

/* A timer that calls `fn` once, `usec` microseconds from now. Re-arm it with timer_arm() and free
 * it with timer_free(). The callback may free its own timer. */
struct timer;
struct timer *timer_new(sd_event *loop, loop_fn fn, void *userdata);
void timer_arm(struct timer *timer, uint64_t usec);
/* Like timer_arm(), unless the timer is already due sooner. */
void timer_arm_within(struct timer *timer, uint64_t usec);
void timer_disarm(struct timer *timer);
bool timer_is_armed(const struct timer *timer);
void timer_free(struct timer *timer);
DEFINE_CLEANUP(struct timer, timer_free);

/* A source that may be ready all the time needs this priority, or deferred work would never run. */
#define LOOP_PRIORITY_DEFERRED (SD_EVENT_PRIORITY_IDLE / 2)

/* Work deferred to the next iteration of the loop: `fn` runs once, no matter how often it was
 * scheduled. */
struct deferred;
struct deferred *deferred_new(sd_event *loop, loop_fn fn, void *userdata);
void deferred_schedule(struct deferred *deferred);
void deferred_free(struct deferred *deferred);

#endif
