/* Who may sign in to the local bus as an operator. meshd derives that from the log. The bus's
 * configuration has every password of the machine, so `meshd --logins` writes it, as root. */
#ifndef PLOYZ_MESHD_LOGINS_H
#define PLOYZ_MESHD_LOGINS_H

#include "lib/store/keyring.h"
#include "meshd/nats/nats.h"

/* Among the credentials, it is the list in force. In REMOTES_DIRECTORY, it is meshd's request. */
#define LOGINS_FILE "logins.json"

/* --- login-list.c (pure) */

struct login_list {
	char **keys;	   /* public nkeys, sorted */
	char **restricted; /* those of them that may not read PLOYZ_MANIFESTS, sorted */
	char *password; /* the nonce of the last struct password_change for this machine, or NULL */
};
DEFINE_MODEL(login_list);
struct login_records {
	struct map operators;		/* name → struct operator_record */
	char **machines;		/* the ids of all members, also of removed ones */
	struct password_change *change; /* NULL: there is none */
	struct keyring versions;	/* only the members and their facts */
};
/* Ignores other subjects. `data` is NULL for an entry that is gone. */
void login_records_take(struct login_records *records, const char *subject, const char *data,
			size_t size);
void login_records_clear(struct login_records *records);
/* The caller owns the list. */
struct login_list *login_list_of(const struct login_records *records, const char *machine);
/* Returns the server tag that stands for the list, or NULL if that is empty or NULL. The caller
 * owns it. */
char *login_list_tag(const struct login_list *list);

/* --- logins.c: keeps the local bus to that list */

struct logins_writer {
	void (*request)(const struct meshd_config *config, const struct login_list *list);
	bool (*is_requested)(const struct meshd_config *config);
};
struct logins *logins_new(struct meshd *meshd, struct logins_writer writer);
void logins_free(struct logins *logins);
/* The projection of the mesh calls these two; without a mesh, that of the store's users does. */
void logins_take(struct logins *logins, const char *subject, const char *data, size_t size);
void logins_settled(struct logins *logins, const struct watermark *applied);
/* Call it after each check of the store. */
void logins_judged(struct logins *logins);
/* Call it with the server's tag at each check of its health. */
void logins_observe(struct logins *logins, const char *tag);
/* Returns the sequence of the log up to which the bus is known to have the records. */
int64_t logins_applied(const struct logins *logins);
/* Returns the nkeys that may read PLOYZ_MANIFESTS, as a new reference. */
json_t *logins_unrestricted(const struct logins *logins);
void logins_check(const struct logins *logins, struct problem_list *list);

#endif
