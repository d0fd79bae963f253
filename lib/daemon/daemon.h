/* What every daemon has: its start, its guard and its problems. It may use base/, crypto/,
 * codec/, model/, bus/ and store/.
 *
 *   guard       who may send requests to a daemon
 *   disk        the room on a file system
 *   check       problems of files, disks, limits, ports, projections and the clock
 *   config-keys finds the keys of ployz.conf that no program reads
 *   health      a daemon's list of problems; a part of daemon
 *   subprocess  a program that a daemon runs and waits for
 *   flush       writes a file system to its disk
 *   daemon      start-up and shutdown of every daemon */

/* Start-up and shutdown steps shared by the run() function of every daemon. */
#ifndef PLOYZ_DAEMON_H
#define PLOYZ_DAEMON_H

#include "lib/base/config.h"
#include "lib/base/loop.h"
#include "lib/bus/bus.h"

/* Options common to all daemons; this is the first member of each daemon's configuration struct. */
struct daemon_config {
	char *config;	   /* --config: the file that all daemons share */
	char *bus;	   /* --bus: URL of the local bus */
	char *credentials; /* --credentials: directory of <daemon>.conf (user, password) */
	char *machine;	   /* --machine: this machine's id */
	char *state;	   /* --state: this daemon's state directory */
	char *run;	   /* --run: directory for sockets and generated configuration files */
	int64_t log_level; /* --log-level: syslog level, 0–7 */
	bool check;	   /* --check: test the configuration and exit */
	bool version;
	bool help;
};
/* The common options, which come first in a daemon's rows: DAEMON_ROWS(struct routed_config,
 * daemon, "routed"), … */
/* Keep one row per line. */
/* clang-format off */
#define DAEMON_ROWS(type, member, name) \
	{ "config", CONFIG_STRING, offsetof(type, member.config), "/etc/ployz/ployz.conf", "FILE", \
	  "configuration file shared by all daemons", 0, 0 }, \
	{ "bus", CONFIG_STRING, offsetof(type, member.bus), "nats://127.0.0.1:422", "URL", \
	  "URL of the local bus", 0, 0 }, \
	{ "credentials", CONFIG_STRING, offsetof(type, member.credentials), \
	  "/etc/ployz/credentials", "DIR", \
	  "directory containing " name ".conf (bus user and password)", 0, 0 }, \
	{ "machine", CONFIG_STRING, offsetof(type, member.machine), NULL, "ID", \
	  "this machine's id", 0, 0 }, \
	{ "state", CONFIG_STRING, offsetof(type, member.state), "/var/lib/ployz/" name, "DIR", \
	  "directory for state that persists across restarts", 0, 0 }, \
	{ "run", CONFIG_STRING, offsetof(type, member.run), "/run/ployz", "DIR", \
	  "directory for sockets and generated configuration files", 0, 0 }, \
	{ "log-level", CONFIG_INT, offsetof(type, member.log_level), "6", "N", \
	  "log level, from 0 (emergencies) to 7 (debug)", 0, 7 }, \
	{ "check", CONFIG_BOOL, offsetof(type, member.check), NULL, NULL, \
	  "test the configuration and exit", 0, 0 }, \
	{ "version", CONFIG_BOOL, offsetof(type, member.version), NULL, NULL, \
	  "print the version", 0, 0 }, \
	{ "help", CONFIG_BOOL, offsetof(type, member.help), NULL, NULL, "print this help", 0, 0 }
/* clang-format on */

struct daemon {
	const char *name;
	const struct daemon_config *config;
	sd_event *loop;
	struct bus *bus;		/* set by daemon_open_bus() */
	bool signed_in;			/* the bus requires authentication */
	const enum subject_id *writers; /* for guard_check_store(); may be NULL */
	struct guard *guard; /* authorises requests after daemon_serve(); NULL: all are allowed */
	int lock;	     /* file descriptor of <state>/lock */
	/* Called on the first termination signal; may be NULL. If it returns false, the daemon
	 * keeps running and must exit the loop itself soon. A second signal terminates the daemon
	 * at once. */
	bool (*may_end)(void *userdata);
	void *may_end_userdata;
	bool stopping; /* a signal was received; no new work is started */
	/* Called before daemon_open_bus() starts to wait for the bus; NULL if the daemon does
	 * nothing without a bus. Returns 1 if the daemon serves without a bus and is ready, 0 if
	 * not, or a negative errno (after logging the reason) to end the daemon. */
	int (*without_bus)(void *userdata);
	void *without_bus_userdata;
	struct health *health; /* the daemon's current problems */
	/* Daemon-specific checks, or NULL; set before daemon_serve(). */
	const struct health_ops *health_ops;
	void *userdata; /* the userdata passed to daemon_serve() */
};

/* Validates the values of a daemon's configuration. Returns 0, or a negative errno after logging
 * the reason. */
typedef int (*daemon_check_fn)(const void *config);
/* Opens the log, reads the options and the configuration file, and creates the loop. Returns 1 and
 * sets *ret if the daemon should continue; 0 when --help, --version or --check has been handled; a
 * negative errno after logging why. `config` is the daemon's struct (its daemon_config first) and
 * must outlive the daemon. `check` may be NULL. */
int daemon_new(const char *name, const char *summary, const struct config_row *rows,
	       daemon_check_fn check, void *config, int argc, char **argv, struct daemon **ret);
/* Takes the state directory's lock (so a second instance cannot start) and connects to the bus,
 * waiting until it is available. The wait is logged once. Returns 1 to continue; 0 when a signal
 * arrived during the wait; a negative errno after logging why. */
int daemon_open_bus(struct daemon *daemon);
/* Connects to another nats-server, with the credentials in <credentials>/<user>.conf. A user name
 * in `options` overrides the one in that file. Returns 0, or a negative errno with `failure`
 * set. */
int daemon_sign_in(const struct daemon *daemon, const char *user, const struct bus_options *options,
		   struct bus **ret, struct failure *failure);
/* Serves the daemon's endpoints on the bus (see bus_serve). Returns 0, or a negative errno after
 * logging the reason. */
int daemon_serve(struct daemon *daemon, const struct bus_endpoint *verbs, size_t count,
		 bus_status_fn status, void *userdata);
/* Sends READY=1, runs the loop until it ends, and sends STOPPING=1. Returns the loop's exit
 * code. */
int daemon_loop(struct daemon *daemon);
/* STATUS= for the service manager: the daemon's current activity. A problem takes precedence. */
void daemon_status(struct daemon *daemon, const char *format, ...) _printf_(2, 3);
/* If `keep` is true, malloc retains freed memory, which suits a series of operations that each need
 * megabytes. If it is false (the default), free memory is returned to the kernel. */
void daemon_keep_memory(bool keep);
void daemon_free(struct daemon *daemon);
DEFINE_CLEANUP(struct daemon, daemon_free);

#endif
