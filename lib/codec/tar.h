/* Writes the headers of tar archives (pure). */
#ifndef PLOYZ_CODEC_TAR_H
#define PLOYZ_CODEC_TAR_H

#include "lib/base/mem.h"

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

#endif
