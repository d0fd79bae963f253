/* Runs a program without a shell, collects the end of its output, and limits its time. */
#ifndef PLOYZ_SUBPROCESS_H
#define PLOYZ_SUBPROCESS_H

#include "lib/base/loop.h"

#define SUBPROCESS_OUTPUT_BYTES 16384

struct subprocess;
/* `status` is the exit code, or negative if the program was killed or could not be started.
 * `output` is the end of what it has printed. The callback may free the subprocess. */
typedef void (*subprocess_fn)(int status, const char *output, void *userdata);
/* `argv[0]` is a path. The program is killed after `timeout_usec`, and when this process ends. `fn`
 * is called once, after this function has returned. */
struct subprocess *subprocess_start(sd_event *loop, char *const *argv, char *const *environment,
				    uint64_t timeout_usec, subprocess_fn fn, void *userdata);
/* Like subprocess_start(), with `input` as standard input. `fn` then gets only the standard error,
 * and may call subprocess_answer(). */
struct subprocess *subprocess_ask(sd_event *loop, char *const *argv, char *const *environment,
				  const char *input, uint64_t timeout_usec, subprocess_fn fn,
				  void *userdata);
/* Returns the standard output, which the caller frees, or NULL if it has more than `max` bytes. */
char *subprocess_answer(const struct subprocess *process, size_t max);
/* Sends SIGTERM, and kills the program unless it ends within `grace_usec`. */
void subprocess_stop(struct subprocess *process, uint64_t grace_usec);
/* Kills the program if it still runs. */
void subprocess_free(struct subprocess *process);

#endif
