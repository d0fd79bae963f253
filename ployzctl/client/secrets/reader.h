/* Decrypts the secrets for which secret_is_generated() holds. The int functions return 0, or an
 * exit code after printing an error. */
#ifndef PLOYZ_PLOYZCTL_READER_H
#define PLOYZ_PLOYZCTL_READER_H

#include "ployzctl/client/secrets/secrets.h"

struct plaintext {
	char *text;
	size_t size;
	json_t *fields; /* the members of a JSON object, or the variables of an env file; or NULL */
};
struct plaintext *plaintext_new(const char *text, size_t size);
void plaintext_free(void *plaintext);

/* The caller sets the first three members. Nothing is requested before it is needed. */
struct secret_reader {
	struct ployzctl *ctl;
	const char *ns;
	const char *branch; /* of `ns`, for a key that may only branch it; or NULL */
	bool is_read;
	struct secrets stored;
	char *private_key;
	struct map opened;	/* `NAME VERSION` → struct plaintext */
	struct failure failure; /* of a request; no further one is made */
};
void reader_clear(struct secret_reader *reader);
/* Fills `stored`. */
int reader_list(struct secret_reader *reader);
/* Both return a borrowed result, or NULL. Version 0 is the last one. */
const struct secret *reader_secret(struct secret_reader *reader, const char *name);
const struct plaintext *reader_open(struct secret_reader *reader, const char *name,
				    int64_t version);
/* Reports why reader_open() has returned NULL. */
int reader_report(const struct secret_reader *reader, const char *name);
/* Whether the failure only means that a read-only key is making a plan. */
bool reader_only_plans(const struct ployzctl *ctl, const struct failure *failure);

#endif
