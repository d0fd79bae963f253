/* certd: obtains and renews the certificates of the committed routes, keeps them sealed in the
 * store, and supplies them to this machine's routed. It may use lib/. */
#ifndef PLOYZ_CERTD_H
#define PLOYZ_CERTD_H

#include <sys/queue.h>
#include <sys/stat.h>

#include "certd/x509.h"
#include "lib/daemon/health.h"
#include "lib/daemon/subprocess.h"
#include "lib/store/claims.h"

#define SECOND_USEC 1000000ULL
/* Time limit of a request, and of one write; long enough for an election in the store. */
#define REQUEST_USEC (12 * SECOND_USEC)
/* Delay after a failure of the store or of agentd. */
#define RETRY_USEC (2 * SECOND_USEC)

struct certd_config {
	struct daemon_config daemon;
	bool prepare;
	char *certificates;	/* directory of the supply and of lego's files; on a tmpfs */
	char *lego;		/* the program */
	int64_t challenge_port; /* on which the CA requests the HTTP challenge */
	bool local_ca;		/* without `acme set`, `auto` means `local` */
	bool eab_in_argument;	/* a lego without EAB_VARIABLE may get the key as an argument */
};

static inline int64_t now_s(void)
{
	return (int64_t)(time_now_usec() / SECOND_USEC);
}

/* --- vault.c (pure): certd's entries in the store, and the keys that open them */

struct stored {
	struct tls_entry *entry;
	uint64_t sequence;
};
struct vault {
	struct map entries;	/* name → struct stored */
	struct secret *gateway; /* the versions of the gateway key, or NULL */
	uint64_t gateway_sequence;
	struct map opened; /* `sealed` of a version → its public key */
	struct map keys;   /* public key → private key */
	struct acme *acme; /* the value of the account's entry; NULL: none that can be opened */
	char *acme_sealed; /* what `acme` was read from */
};
/* Takes the last entry of a subject, or NULL `data` if it has none. Returns false for a subject
 * that is not certd's. An entry that cannot be decoded counts as empty, so that it is replaced. */
bool vault_take(struct vault *vault, const char *subject, uint64_t sequence, const char *data,
		size_t size);
/* Adds the private key that a version of the gateway key holds. */
void vault_add_key(struct vault *vault, const struct secret_version *version,
		   const char *private_key);
void vault_clear(struct vault *vault);
/* Returns a version (borrowed) whose private key is not known yet, or NULL. */
const struct secret_version *vault_locked(const struct vault *vault);
/* Returns the public key of the last version (borrowed), or NULL unless all are open. */
const char *vault_key(const struct vault *vault);
/* Returns the entry `prefix``name` (borrowed), or NULL. */
const struct stored *vault_get(const struct vault *vault, const char *prefix, const char *name);
/* Whether the entry, which may be NULL, has a value that is sealed to the last version. */
bool vault_is_current(const struct vault *vault, const struct stored *stored);
/* Returns a copy of the entry to be changed, or a new one; the caller owns it. */
struct tls_entry *vault_edit(const struct vault *vault, const char *prefix, const char *name);

struct value {
	char *text; /* NULL: none */
	size_t size;
};
void value_clear(struct value *value);
/* Both return false if the value is absent or cannot be decrypted. */
bool vault_open(const struct vault *vault, const struct stored *stored, struct value *ret);
bool value_open(const struct secret_about *about, const struct sealed *sealed,
		const char *private_key, struct value *ret);
/* Replaces the entry's value. Returns false if it is too large, or there is no key. */
[[nodiscard]] bool vault_seal(const struct vault *vault, struct tls_entry *entry, const char *text,
			      size_t size);
/* Returns the sequence of the subject's last entry, or 0. */
uint64_t vault_sequence(const struct vault *vault, const char *subject);
/* Returns the entry's subject, which the caller owns. */
char *vault_subject(const char *name);
/* Like acme_free(), and wipes the secrets. */
void acme_wipe(struct acme *acme);
DEFINE_CLEANUP(struct acme, acme_wipe);

/* --- schedule.c (pure): what each host needs, and when */

enum issuer { ISSUER_ACME, ISSUER_LOCAL, ISSUER_OPERATOR };
struct schedule {
	const struct vault *vault;
	bool local_ca; /* see struct certd_config */
	int64_t now_s;
};
#define SCHEDULE_NEVER INT64_MAX
enum issuer schedule_issuer(const struct schedule *schedule, const char *host, enum tls_mode mode);
/* Returns the entry (borrowed) that has the host's certificate or will have it, or NULL. */
const struct stored *schedule_entry(const struct vault *vault, const struct secure_host *host);
/* Checks that the ACME settings allow an order. The failure's message is only the reason. */
int schedule_may_order(const struct vault *vault, const char *host, struct failure *failure);
/* Returns when the next attempt is due; 0 if the host waits for it. */
int64_t schedule_due(const struct schedule *schedule, const struct secure_host *host);
/* Records an attempt that has begun or has failed, and sets the time of the next one. */
void schedule_note(struct cert_attempt *attempt, enum attempt_state state, const char *machine,
		   const char *error, int64_t now);
/* Moves the next attempt to the end of the CA's rate limit, unless that time is past. */
void schedule_postpone(struct cert_attempt *attempt, int64_t retry_s, int64_t now);
/* Returns the time from which the gateways answer the host's challenges; 0: always. */
int64_t schedule_challenges_from(const struct schedule *schedule, const struct secure_host *host);
/* Fills the zeroed `ret`. */
void schedule_view(const struct schedule *schedule, const struct secure_host *host,
		   struct cert_view *ret);

/* --- probe.c */

enum probe_result { PROBE_REACHED, PROBE_WRONG, PROBE_PARTLY };
/* Returns the URL to request after a redirect, which the caller owns. Returns NULL unless it leads
 * to the same host, and to port 80, 443 or `port`. */
char *probe_redirect(const char *location, const char *host, const char *port);
/* Implements `certd probe HOST PORT THUMBPRINT SECONDS`, and returns an enum probe_result. */
int probe_main(char **argv);

/* --- lego-program.c */

struct lego_program {
	char *path;	     /* of the first lego 4.x; NULL: see `lack` */
	struct failure lack; /* its message is only the reason */
	char *stamp;	     /* identifies the files that were examined */
};
/* Updates `program`, which is zeroed at first. If a file has changed, this runs it and waits. */
void lego_program_find(struct lego_program *program, const struct certd_config *config);
void lego_program_clear(struct lego_program *program);
/* Whether the program's file contains the text; false if it cannot be read. */
bool lego_contains(const char *path, const char *text);

/* --- lego.c: one order at an ACME directory */

struct lego;
/* Exactly one of `pem` (the chain and the key) and `error` is set; `retry_s` is the result of
 * lego_retry_s(). May free the order. */
typedef void (*lego_fn)(const char *pem, const char *error, int64_t retry_s, void *userdata);
/* `config` is borrowed. `fn` is called once, after this function has returned. */
struct lego *lego_order(sd_event *loop, const struct certd_config *config, const struct acme *acme,
			const char *host, lego_fn fn, void *userdata);
void lego_free(struct lego *lego);
/* Returns the time at which a rate limit of the CA ends, or 0 if lego's output names none. */
int64_t lego_retry_s(const char *output);
#define EAB_VARIABLE "LEGO_EAB_HMAC"
#define EAB_EXPOSED                                                                             \
	"takes the key of the external account binding only as an argument, which local users " \
	"can see"
#define NEXT_EAB                                                                             \
	"on every machine, install lego 4.19 or a later 4.x as /usr/local/bin/lego, or add " \
	"`eab-in-argument = yes` to /etc/ployz/ployz.conf and run `systemctl restart ployz-certd`"

/* --- settings.c */

/* Validates the settings of `acme set`. Returns 0, or a negative errno with `failure` set. */
int settings_check(const struct acme *acme, const struct certd_config *config,
		   struct failure *failure);

/* --- supply.c: the files from which this machine's gateway gets its certificates */

struct supplier {
	const struct certd_config *config;
	const char *private_key; /* this machine's */
	struct map items;	 /* name → struct supply_item */
	struct map unsaved;	 /* names of the items whose sealed files are out of date */
	bool unpublished;	 /* the supply is out of date */
	struct stat published;	 /* of the supply, when it was written */
	struct failure error;	 /* of the last write */
};
/* Reads the sealed files; a damaged one is logged and left out. */
void supply_load(struct supplier *supplier);
/* Takes ownership of the item. */
void supply_put(struct supplier *supplier, struct supply_item *item);
/* Records that the item has changed. */
void supply_touch(struct supplier *supplier, const char *name);
void supply_remove(struct supplier *supplier, const char *name);
/* Writes what is out of date or damaged; only a few sealed files in one call. Returns 1 if more are
 * left, 0, or a negative errno with `error` set. */
[[nodiscard]] int supply_write(struct supplier *supplier);
void supply_clear(struct supplier *supplier);
/* Creates the directory `certificates`. Returns 0, -EMEDIUMTYPE if it is on a disk, or another
 * negative errno. */
int supply_directory(const struct certd_config *config);

/* --- items.c */

/* Makes the supplier's items those that the view needs. Returns true if work is left for another
 * call. */
bool items_update(struct supplier *supplier, const struct schedule *schedule,
		  const struct view *view, const struct map *hosts);

/* --- the daemon */

struct certd {
	const struct certd_config *config;
	struct daemon *daemon;
	sd_event *loop;
	const char *machine;
	char *private_key; /* this machine's; NULL if its credentials have none */
	struct projection *projection;
	struct view view;
	struct map hosts;    /* claims_secure_hosts() of the view */
	bool hosts_outdated; /* entries have arrived since; `hosts` must not be used */
	struct vault vault;
	struct bus_request *lending; /* asks agentd for a version of the gateway key */
	struct timer *lend_timer;    /* delays the next such request */
	struct failure locked;	     /* why the last one has failed */
	struct supplier supplier;
	struct timer *supply_timer;
	LIST_HEAD(, task) tasks;
	struct deferred *advance; /* runs the tasks */
	struct work *work;
};
static inline struct schedule certd_schedule(const struct certd *certd)
{
	return (struct schedule){ &certd->vault, certd->config->local_ca, now_s() };
}

/* --- task.c: changes of the store.
 *
 * A task's function is called after every event, while the view is at least as new as the task. It
 * starts from the top each time, and starts at most one write. */

struct task {
	LIST_ENTRY(task) entry;
	struct certd *certd;
	struct bus_call *call; /* NULL: the task is the daemon's own, and never ends */
	void (*advance)(struct task *task);
	uint64_t fresh_usec; /* the view must have been checked after this time */
	uint64_t deadline_usec;
	int64_t begun_s;
	struct timer *timer;
	bool written; /* a write that was marked as `last` has succeeded */
	bool last;
	struct cas *cas;
	char *subject, *text; /* of the pending write */
	struct keyring keyring;
	struct store_reading *reading;
	bool has_keyring;
};
struct task *task_new(struct certd *certd, struct bus_call *call, void (*advance)(struct task *));
void task_free(struct task *task);
/* Both answer the call, and free the task. Without a call, task_fail() logs and waits. */
void task_ok(struct task *task, const void *answer);
void task_fail(struct task *task, const struct failure *failure);
void tasks_advance(void *userdata);
/* Starts a write, against the entry that the vault has. After a conflict, the task's function is
 * called with the newer view. */
void task_write(struct task *task, struct tls_entry *entry, bool last);
void task_write_key(struct task *task, struct secret *gateway, bool last);
/* Returns false, after starting the read, until task->keyring has the members. */
bool task_has_keyring(struct task *task);

/* --- keys.c: each function returns true if there is nothing to do, and otherwise has started a
 * write, is waiting, or has failed the task */

bool keys_ensure_gateway(struct task *task);
bool keys_ensure_ca(struct task *task);
/* Completes a rotation, except for the hosts' certificates. */
bool keys_ensure_all(struct task *task);
/* Whether keys_ensure_all() has something to do. */
bool keys_are_due(const struct certd *certd);
/* Puts a certificate into an entry. Returns like vault_seal(). */
bool keys_fill(const struct vault *vault, struct tls_entry *entry, const struct bundle *bundle,
	       const char *source);
/* Starts the write of a new version of the gateway key. */
void keys_rotate(struct task *task);
/* Starts the write of the account. It keeps its key unless that is older than the gateway key. */
void keys_set_account(struct task *task, struct acme *acme, bool last);

/* --- attempt.c */

struct attempt_run;
/* `task` is borrowed. A local attempt needs the CA, and any other the account. */
struct attempt_run *attempt_start(struct task *task, const char *host, enum issuer issuer);
/* To be called from the task's function. Returns true when the result is in the store. */
bool attempt_advance(struct attempt_run *run);
bool attempt_has_certificate(const struct attempt_run *run);
void attempt_free(struct attempt_run *run);

/* --- work.c: renews certificates under the lease */

struct work *work_new(struct certd *certd);
void work_free(struct work *work);
/* Skips the delay that keeps the machines from starting at the same time. */
void work_urge(struct work *work);
/* After a jump of the wall clock, decides again what is due. */
void work_poll(struct work *work);
/* Adds why this machine cannot obtain certificates. */
void work_check(const struct work *work, struct problem_list *list);

/* --- check.c: both serve their request */

void check_routes(struct task *task);
void check_keep(struct task *task);

/* --- import.c: serves its request */

void import_entry(struct task *task);

/* --- follow.c */

void follow_start(struct certd *certd);

/* --- bus.c */

int certd_serve(struct certd *certd);

#endif
