/* Maps the names of Compose to those of Ployz (pure). */
#ifndef PLOYZ_MODEL_COMPOSE_NAME_H
#define PLOYZ_MODEL_COMPOSE_NAME_H

/* Returns a valid name, which the caller frees. It has lower case, one hyphen for each run of
 * separators, and `n-` unless `text` begins with a letter. It ends with a hash if `text` is too
 * long or not ASCII. */
char *name_from_compose(const char *text);

#endif
