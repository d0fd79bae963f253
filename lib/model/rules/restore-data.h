/* The data that a restore gives to each volume (part of restore-placement.h). All pointers are
 * borrowed. */
#ifndef PLOYZ_MODEL_RESTORE_DATA_H
#define PLOYZ_MODEL_RESTORE_DATA_H

#include "lib/model/rules/restore-placement.h"

struct restore_data {
	enum restore_data_source kind;
	struct restore_data_backup data;
	const struct volume_copy
		*standby; /* for RESTORE_DATA_STANDBY; it is on the machine `preferred` */
	bool diverged;	  /* that copy also has writes that the volume has discarded */
	int64_t epoch;	  /* of an old copy, as in struct fill; otherwise 0 */
};

/* Returns 1 and sets *ret, 0 if the volume stays as it is, or a negative errno with `failure`. */
int restore_data_choose(const struct restore_placement_input *input, const char *volume,
			struct restore_data *ret, struct failure *failure);
/* Returns the machine's newest snapshot with that data, or NULL. */
const struct volume_copy *restore_data_snapshot(const struct restore_placement_input *input,
						const struct restore_data *source,
						const struct copy_holder *machine);
/* Returns the volume's record, or NULL. */
const struct head_volume *restore_data_record(const struct restore_placement_input *input,
					      const char *volume);
/* Returns the machine of a record, which may be NULL, if that answers; otherwise NULL. */
const struct copy_holder *restore_data_holder(const struct restore_placement_input *input,
					      const struct head_volume *record);
/* Whether no machine has listed the recorded copy with all its data. */
bool restore_data_is_lost(const struct restore_placement_input *input,
			  const struct head_volume *record);

#endif
