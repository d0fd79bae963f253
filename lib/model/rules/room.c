/* The one rule for room: how much of a disk each kind of work leaves free (pure decision). */
#include "lib/model/rules/room.h"

#include <stdlib.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/namespace/operations.h"

#define AMPLE_BYTES (20ULL << 30)
#define RESERVE_BYTES (512LL << 20)
#define SMALL_DISK_DIVISOR 4 /* the reserve takes at most this part of a disk */
/* A copy needs this much space beyond the volumes, and a twentieth of their size, because they grow
 * during the copy and file systems differ. */
#define MARGIN_BYTES (64LL << 20)
#define MARGIN_DIVISOR 20
#define SMALL_REFRESH_DIVISOR 4

uint64_t room_ample_bytes(void)
{
	const char *text = getenv("PLOYZ_DISK_AMPLE");
	uint64_t bytes = 0;

	return text && size_parse(text, &bytes) == 0 ? bytes : AMPLE_BYTES;
}

int64_t room_reserve(enum room_claim claim, int64_t disk_bytes)
{
	if (claim == CLAIM_RECOVERY)
		return 0;
	if (disk_bytes <= 0)
		return RESERVE_BYTES;
	if (claim == CLAIM_SPARE)
		return (int64_t)MIN2((uint64_t)disk_bytes / 10, room_ample_bytes());
	return MIN2(RESERVE_BYTES, disk_bytes / SMALL_DISK_DIVISOR);
}

int64_t room_for_copy(int64_t bytes)
{
	return bytes + bytes / MARGIN_DIVISOR + MARGIN_BYTES;
}

/* A small standby is not why a disk is nearly full, and it is of no use unless it is fresh. */
bool room_permits_refresh(int64_t room, int64_t needed, int64_t disk_bytes)
{
	return needed < room / SMALL_REFRESH_DIVISOR ||
	       room - needed >= room_reserve(CLAIM_SPARE, disk_bytes);
}

enum room_claim room_claim_of(const char *verb)
{
	return operation_has(verb, TRAIT_REPAIRS) ? CLAIM_RECOVERY : CLAIM_ORDINARY;
}

char *room_warning(const char *machine, int64_t left, int64_t disk_bytes)
{
	_cleanup_free_ char *size = size_human((uint64_t)MAX2(left, (int64_t)0));

	if (disk_bytes <= 0 || left >= room_reserve(CLAIM_SPARE, disk_bytes))
		return NULL;
	return xasprintf("this leaves machine %s only %s, less than a tenth of its disk; `ployzctl "
			 "doctor` then shows what takes the room",
			 machine, size);
}

static int64_t inodes_needed(struct inode_demand demand)
{
	return demand.files + demand.files / MARGIN_DIVISOR;
}

static int64_t inodes_reserved(struct inode_demand demand)
{
	const int64_t bytes = MIN2(demand.total, INT64_MAX / ROOM_INODE_BYTES) * ROOM_INODE_BYTES;

	if (demand.refreshes && inodes_needed(demand) < demand.free / SMALL_REFRESH_DIVISOR)
		return 0;
	return room_reserve(demand.claim, bytes) / ROOM_INODE_BYTES;
}

int64_t room_inodes_left(struct inode_demand demand)
{
	return demand.total > 0 ? demand.free - inodes_needed(demand) - inodes_reserved(demand)
				: INT64_MAX;
}

char *room_inodes_refusal(struct inode_demand demand)
{
	if (room_inodes_left(demand) >= 0)
		return nullptr;
	return xasprintf("%lld inodes are free, and %lld must stay free, but the copy needs %lld",
			 (long long)MAX2(demand.free, (int64_t)0),
			 (long long)inodes_reserved(demand), (long long)inodes_needed(demand));
}
