/* Logs to the journal, with fields, if stderr is connected to it; otherwise logs to stderr. */
#ifndef PLOYZ_LOG_H
#define PLOYZ_LOG_H

#include <errno.h>
#include <syslog.h>

#include "lib/base/failure.h"
#include "lib/base/mem.h"

/* Journal fields of a log message; members that are NULL or 0 are left out. All are borrowed. */
struct log_about {
	const char *ns;		/* PLOYZ_NAMESPACE= */
	const char *deploy;	/* PLOYZ_DEPLOY= */
	const char *instance;	/* PLOYZ_INSTANCE= */
	const char *message_id; /* MESSAGE_ID=: 32 hex digits; set for state transitions */
	uint64_t epoch;		/* PLOYZ_EPOCH= */
	int error;		/* ERRNO=: errno of either sign; its text is added to the message */
};

/* Opens the log. `ident` names the program and must stay valid until it exits. If stderr is
 * connected to the journal, messages go to the journal with their fields; otherwise they go to
 * stderr. */
void log_open(const char *ident);
/* Sets PLOYZ_MACHINE= for all later messages; the string is copied. */
void log_set_machine(const char *machine);
/* Suppresses messages less severe than `level`. The default is LOG_INFO. */
void log_set_level(int level);
/* Logs one line; newlines and control characters are escaped. Never fails and preserves
 * errno. */
void log_write(int level, const struct log_about *about, const char *format, ...) _printf_(3, 4);

#define log_debug(...) log_write(LOG_DEBUG, NULL, __VA_ARGS__)
#define log_info(...) log_write(LOG_INFO, NULL, __VA_ARGS__)
#define log_notice(...) log_write(LOG_NOTICE, NULL, __VA_ARGS__)
#define log_warning(...) log_write(LOG_WARNING, NULL, __VA_ARGS__)
#define log_error(...) log_write(LOG_ERR, NULL, __VA_ARGS__)
/* Logs a failure and its hint on one line. */
void log_failure(const struct failure *failure);
/* Logs a message with the errno text inserted before the format's next step (`; …`). Evaluates to
 * the negative errno. */
#define log_errno(level, errnum, ...)                                                      \
	({                                                                                 \
		int log_errnum = (errnum);                                                 \
		log_write(level, &(struct log_about){ .error = log_errnum }, __VA_ARGS__); \
		log_errnum < 0 ? log_errnum : -log_errnum;                                 \
	})

#endif
