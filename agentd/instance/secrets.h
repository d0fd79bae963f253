/* Decrypts an instance's secrets when it starts. */
#ifndef PLOYZ_AGENTD_SECRETS_H
#define PLOYZ_AGENTD_SECRETS_H

#include "lib/ployz.h"

struct agentd;
struct agentd_config;

struct sealed_list {
	const char *ns;
	const struct sealed *items;
	size_t count;
};
/* This machine's private key, owned by the caller; NULL: the machine has no key. */
char *secrets_key(const struct agentd_config *config);
/* Returns the directory of the instance's secret files; owned by the caller. */
char *secrets_directory(const struct agentd *agentd, const char *instance);
/* Whether the service has secret files; `service` may be NULL. */
bool secrets_in_files(const struct service *service);
#define NEXT_SECRETS "set `secrets` to a directory on a tmpfs that only agentd can read"
/* Returns why the existing directory for secret files must not be used, or NULL. */
const char *secrets_unsafe(const struct agentd *agentd);
/* Writes the secret files, and adds the secret variables to `ret_env` (may be NULL). Returns 0, or
 * a negative errno with `failure`. */
int secrets_open(const struct agentd *agentd, const char *instance, const struct service *service,
		 const struct sealed_list *from, struct pairs *ret_env, struct failure *failure);
/* Wipes and frees decrypted variables. */
void secrets_forget(struct pairs *env);
/* Recreates missing secret files from the saved start request, after a reboot or a stop. */
int secrets_open_again(const struct agentd *agentd, const char *instance,
		       const struct service *service, struct failure *failure);
/* Removes the secret files. A running container keeps the files that it has mounted. */
void secrets_close(const struct agentd *agentd, const char *instance);
/* Decrypts the request's registry credentials, if any. *ret_header receives the HTTP header that
 * passes them to the engine; the caller frees it with secret_text_free(). Returns 0, or a negative
 * errno with `failure`. */
int secrets_open_login(const struct agentd *agentd, const struct agent_prepare *order,
		       char **ret_header, struct failure *failure);

#endif
