/* The namespace in which a release is rehearsed. It has no scopes and no policy of its own: those
 * of its source apply. */
#ifndef PLOYZ_MODEL_REHEARSAL_NAME_H
#define PLOYZ_MODEL_REHEARSAL_NAME_H

#define REHEARSAL_SUFFIX "--rehearsal"

/* The caller owns both results. The first may be too long for a name. */
char *rehearsal_name(const char *source);
/* Returns the source of a rehearsal, and for any other namespace its own name. */
char *rehearsal_owner(const char *ns);

#endif
