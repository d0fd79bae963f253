/* The tracker, which follows the completed writes of a disk, and the jobs that ask it. */
#ifndef PLOYZ_VOLUME_TRACKING_H
#define PLOYZ_VOLUME_TRACKING_H

#include "ployz-volume/blocks.h"

constexpr uint64_t SECTOR_BYTES = 512;

/* --- device.c */

/* The disk below a volume. The events of a partition have the number and sectors of its disk. */
struct device {
	dev_t file_system, disk;
	uint64_t start_bytes; /* of the file system on the disk */
	uint64_t size_bytes;
	int counters;	 /* its statistics in sysfs; -1: none */
	bool has_queue;	 /* it completes requests; LVM and md complete bios */
	bool lazy_times; /* a change of a file's times alone has no event */
};
/* Returns TRACKING_ON unless the disk of `path` is known to be unfit. It needs the machine's /sys
 * and /proc. */
enum tracking device_open(struct device *device, const char *path, int state);
/* Makes device_open() return TRACKING_CANARY for a day. Returns 0 or a negative errno. */
[[nodiscard]] int device_refuse(const struct device *device, int state);
/* Returns the name of one of the device's files in the state directory. The caller frees it. */
char *device_file(const struct device *device, const char *suffix);
struct counts {
	uint64_t requests, sectors; /* that were read or written */
	uint64_t changed_sectors;   /* that were written or discarded */
	uint64_t in_flight;
};
/* Returns 0 or a negative errno. */
int device_count(const struct device *device, struct counts *ret);

/* --- trace.c; its int functions return 0 or a negative errno */

/* Returns the top directory of a private mount of tracefs, or -1 if writes cannot be traced. */
int trace_mount(void);
/* Removes the instances that no tracker uses. */
void trace_sweep(void);
/* An instance of tracefs. It overwrites its buffer from the end of its process until a sweep. */
struct trace {
	int directory, events, power;
};
int trace_open(struct trace *trace, int tracefs);
/* The filter is set first, so that no other device is ever traced. */
int trace_enable(const struct trace *trace, const char *event, const char *filter);
int trace_switch(const struct trace *trace, bool on);
/* Calls `fn` with the line of each event that has arrived. */
int trace_drain(const struct trace *trace, void (*fn)(const char *line, void *userdata),
		void *userdata);

/* --- event.c (pure decision) */

enum event_kind {
	EVENT_LOST,  /* the buffer has overflowed, or the line is no known event */
	EVENT_WRITE, /* `number` is the first sector */
	EVENT_SHIFT, /* blocks move within the file; `number` is its inode */
	EVENT_INODE, /* the inode `number` has changed */
};
struct event {
	enum event_kind kind;
	uint64_t number, sectors;
};
struct event event_parse(const char *line);

/* --- tracker.c */

#define TRACKER_SOCKET "socket" /* for device_file() */
/* An inode whose blocks have shifted counts as a write to this address plus its number. */
constexpr uint64_t TRACKER_SHIFTS = 1ULL << 62U;
/* A client sends this and `count` struct address, and gets a struct tracker_answer and its spans,
 * as from history_written(). */
struct tracker_question {
	uint64_t since_usec, count;
	/* The addresses are numbers of inodes. The tracker follows their changes from the first
	 * such question until the client disconnects. */
	bool inodes;
};
struct tracker_answer {
	uint64_t mark_usec, count;
	bool known;
};
/* Does a JOB_TRACK. */
int tracker_run(const struct work *work, struct failure *failure);

/* --- layout.c */

/* Writes the file back, and reads the addresses of its first `size` bytes. Returns 0, -EOPNOTSUPP
 * if the file's bytes need not be at an address, or another negative errno. */
int layout_read(int fd, uint64_t size, struct layout *ret);
/* The same for a file on a btrfs, whose blocks may belong to other files too. */
int layout_read_shared(int fd, uint64_t size, struct layout *ret);

/* --- delta.c */

/* What a pass must read of one file. */
struct delta {
	struct stat st;
	struct layout layout;
	struct spans blocks;
	struct spans suspects; /* those of the blocks that only an audit has named */
	bool trusted;	       /* the tracker has excluded some blocks */
};
/* Returns a connection to the tracker of the job's volume, or -1. */
int delta_connect(const struct work *work);
/* Writes the file back, and finds the blocks that may have changed since the layout `before`. These
 * are all unless the tracker knows better. Closes *tracker if that fails. Returns 0 or a negative
 * errno. */
int delta_find(int *tracker, int fd, const struct layout *before, struct delta *ret);
/* Adds the inodes that have changed since *mark_usec. Returns false if they are not known. If
 * *mark_usec is 0, it is set, and the tracker begins to follow them. */
bool delta_inodes(int *tracker, uint64_t *mark_usec, struct spans *inodes);
/* Reads the blocks with the seed and the function of `how`. `throttle` may be nullptr. */
int delta_read(const struct delta *delta, int fd, const struct extent *how,
	       struct throttle *throttle);
/* Adds a later delta of the same file, and takes its layout. */
void delta_append(struct delta *delta, struct delta *later);
void delta_clear(struct delta *delta);

/* --- throttle.c */

/* Slows a long reading down while a service uses the disk. */
struct throttle {
	const struct device *device;
	uint64_t *waited_usec;
	uint64_t probed_usec, yields_until_usec, due_usec;
	double bytes, usec; /* of the last reading at full speed */
	bool reads_changes; /* and so must be faster than the writes to the disk */
	double written_per_usec;
	uint64_t first_usec, first_sectors; /* of the first probe */
	/* The pages in a range of a file that were not cached before the reader came near. */
	struct cold_pages {
		ino_t inode;
		struct span range;
		struct spans pages;
	} noted;
};
/* `throttle` may be nullptr. */
bool throttle_yields(const struct throttle *throttle);
/* Is called after each read that has waited for the disk. */
void throttle_keep(struct throttle *throttle, uint64_t bytes, uint64_t usec);

/* --- audit.c; its int functions return 0 or a negative errno */

/* The audit of one listing. It is loaded and saved while the sums are locked. */
struct audit {
	int fd; /* -1: none has begun */
	struct audit_state {
		int64_t begun_usec; /* since the epoch */
		bool finished;
		uint64_t block; /* with `path`, the next one to compare */
		char path[SCAN_PATH_MAX + 1];
	} state;
	struct spans suspects; /* blocks that have differed from their sums, with their inodes */
};
#define AUDIT_SUFFIX ".audit"
int audit_load(struct audit *audit, int state, const char *listing);
/* Returns the suspect blocks of a file. */
struct spans audit_suspects(const struct audit *audit, uint64_t inode);
/* Takes the suspicion from blocks that a pass has read. */
void audit_acquit(struct audit *audit, uint64_t inode, const struct spans *blocks);
/* Returns the inodes that have suspect blocks. */
struct spans audit_inodes(const struct audit *audit);
[[nodiscard]] int audit_save(const struct audit *audit);
/* Stores the state in the file of an audit that is not loaded, and adds suspect blocks. */
[[nodiscard]] int audit_append(int fd, const struct audit_state *state, uint64_t inode,
			       const struct spans *blocks);
/* Removes the audit, and reports it as clean. */
[[nodiscard]] int audit_conclude(const struct audit *audit, const struct work *work);
void audit_clear(struct audit *audit);

/* --- source.c; unless they take a failure, its int functions return 0 or a negative errno */

struct source {
	const struct work *work;
	struct sums sums;
	struct audit audit;
	int tracker; /* -1: none answers */
};
#define SOURCE_INIT { .sums = SUMS_INIT, .audit.fd = -1, .tracker = -1 }
int source_open(struct source *source, const struct work *work);
struct image;
/* Calls listing_compare() for the image, or for the volume if that is nullptr. */
int source_list(const struct source *source, const struct image *image, struct changes *changes,
		struct failure *failure);
/* Finds the changes of a file since its sums. With `confirms`, the writers are stopped or about to
 * be frozen, and the delta includes the suspects of a finished audit. */
int source_find_delta(struct source *source, int fd, struct seen unchanged, bool confirms,
		      struct delta *ret);
/* Takes a file that has been sent. Reports a miss if the tracker still has no write for one of the
 * suspects that are `differing`. */
void source_judge(struct source *source, const char *path, const struct delta *delta,
		  struct spans *differing);
/* Ends a pass that has succeeded. */
[[nodiscard]] int source_conclude(struct source *source, bool has_confirmed);
void source_clear(struct source *source);

/* --- auditor.c */

/* Does a JOB_AUDIT. */
int auditor_run(const struct work *work, struct failure *failure);

#endif
