/* The constants that only a machine with version 0.5.0 reads during a rolling upgrade. The next
 * release deletes this file. */
#ifndef PLOYZ_PREVIOUS_RELEASE_H
#define PLOYZ_PREVIOUS_RELEASE_H

/* Keys that are sent as true in every volume_listed and in every ticket. Without them, that version
 * copies volumes without comparing their contents, which this version refuses. */
#define PREVIOUS_LISTED_FLAGS "verifies", "promotes", "marks", "resumes", "continues"
#define PREVIOUS_TICKET_FLAG "blocks"

#endif
