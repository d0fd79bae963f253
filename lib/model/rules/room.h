/* The one rule for room: how much of a disk each kind of work leaves free (pure decision). */
#ifndef PLOYZ_MODEL_ROOM_H
#define PLOYZ_MODEL_ROOM_H

#include "lib/model/namespace/agent.h"

/* Returns the free space with which a disk of any size is no problem. */
uint64_t room_ample_bytes(void);
/* Returns the bytes that the work leaves of what an unprivileged process can use. `disk_bytes` is
 * the sum of the used and the free bytes; 0: not known. */
int64_t room_reserve(enum room_claim claim, int64_t disk_bytes);
/* Returns the free space that copies of volumes of this size take at most. */
int64_t room_for_copy(int64_t bytes);
/* Whether a standby may be refreshed, if that takes `needed` of the `room` bytes. */
bool room_permits_refresh(int64_t room, int64_t needed, int64_t disk_bytes);
/* Returns the claim of the images and the copies that an operation makes. */
enum room_claim room_claim_of(const char *verb);
/* Returns a warning if `left` is less than a tenth of the disk, or NULL. The caller frees it. */
char *room_warning(const char *machine, int64_t left, int64_t disk_bytes);

/* The same rule holds for inodes, each of which counts as this much; the default of ext4. */
constexpr int64_t ROOM_INODE_BYTES = 16 << 10;
struct inode_demand {
	enum room_claim claim;
	bool refreshes; /* the work replaces a standby */
	int64_t files;	/* that the work copies; hard links count once */
	int64_t free;
	int64_t total; /* 0: the disk has no limit, or it is not known */
};
/* Returns the inodes that are left beyond the reserve; negative: the work lacks them. */
int64_t room_inodes_left(struct inode_demand demand);
/* Returns the reason if it lacks them, and otherwise NULL. The caller frees it. */
char *room_inodes_refusal(struct inode_demand demand);

#endif
