/* Reads and writes the headers of tar archives (pure). */
#ifndef PLOYZ_CODEC_TAR_H
#define PLOYZ_CODEC_TAR_H

#include "lib/base/str.h"

#define TAR_BLOCK 512
#define TAR_SIZE_MAX (8ull << 30) /* maximum member size (eleven octal digits) */

/* Field offsets in the POSIX.1-1988 ustar header. */
enum {
	TAR_NAME = 0,
	TAR_MODE = 100,
	TAR_UID = 108,
	TAR_GID = 116,
	TAR_SIZE = 124,
	TAR_CHECKSUM = 148,
	TAR_TYPE = 156,
	TAR_MAGIC = 257,
};
#define TAR_NUMBER_SIZE 12

unsigned tar_checksum(const unsigned char header[TAR_BLOCK]);
/* Returns the size of a member with its padding. */
uint64_t tar_padded(uint64_t size);
/* Builds the header of a regular file. `size` must be below TAR_SIZE_MAX, and `name` shorter than
 * 100 bytes. */
void tar_header(const char *name, uint64_t size, unsigned char ret[TAR_BLOCK]);
/* Parses octal digits with optional leading spaces and a terminating space or NUL; returns -1 on
 * error. */
int64_t tar_octal(const unsigned char *field, size_t size);
/* Whether the block has the checksum of a header. */
bool tar_is_header(const unsigned char header[TAR_BLOCK]);

/* --- tar-scan.c (pure): the members of an operator's or a container's archive */
struct tar_member {
	char *name;
	bool directory;
	uint64_t start, end; /* of its headers in the archive */
};
enum tar_scan_step { TAR_SCAN_HEADER, TAR_SCAN_EXTENSION, TAR_SCAN_SPARSE_MAP };
struct tar_scan {		  /* begins zeroed */
	uint64_t offset;	  /* of the next byte that is needed */
	struct tar_member member; /* the last one found */
	enum tar_scan_step step;
	struct strbuf piece; /* the incomplete block or extension */
	uint64_t start;	     /* of the next member */
	uint64_t size;	     /* of the content after the last header */
	char extension;	     /* the type of that header */
	char *pax_name, *long_name;
	int64_t pax_size;
	bool has_pax_size;
};
/* Takes the archive's bytes at `position`, which must not be after scan->offset. Returns 1 for a
 * member, after which the same bytes may hold another; 0 if it needs more; -ENODATA at the end; or
 * -EINVAL. */
int tar_scan_feed(struct tar_scan *scan, uint64_t position, const void *data, size_t size);
void tar_scan_clear(struct tar_scan *scan);

#endif
