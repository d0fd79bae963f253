/* The data that a restore gives to each volume (part of refit.h). All pointers are borrowed. */
#ifndef PLOYZ_MODEL_REFIT_DATA_H
#define PLOYZ_MODEL_REFIT_DATA_H

#include "lib/model/rules/restore-placement.h"

struct refit_data {
	enum refit_source kind;
	struct refit_backup data;
	const struct volume_copy *standby; /* for REFIT_STANDBY; it is on the machine `preferred` */
	bool diverged; /* that copy also has writes that the volume has discarded */
	int64_t epoch; /* of an old copy, as in struct fill; otherwise 0 */
};

/* Returns 1 and sets *ret, 0 if the volume stays as it is, or a negative errno with `failure`. */
int refit_choose_data(const struct refit_input *input, const char *volume, struct refit_data *ret,
		      struct failure *failure);
/* Returns the machine's newest snapshot with that data, or NULL. */
const struct volume_copy *refit_snapshot(const struct refit_input *input,
					 const struct refit_data *source,
					 const struct salvage_machine *machine);
/* Returns the volume's record, or NULL. */
const struct head_volume *refit_record(const struct refit_input *input, const char *volume);
/* Returns the machine of a record, which may be NULL, if that answers; otherwise NULL. */
const struct salvage_machine *refit_holder(const struct refit_input *input,
					   const struct head_volume *record);
/* Whether no machine has listed the recorded copy with all its data. */
bool refit_is_lost(const struct refit_input *input, const struct head_volume *record);

#endif
