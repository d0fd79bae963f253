/* Reads and writes the headers of tar archives (pure). */
#include "lib/codec/tar.h"

#include <assert.h>
#include <stdio.h>

unsigned tar_checksum(const unsigned char header[TAR_BLOCK])
{
	unsigned sum = 0;

	for (size_t i = 0; i < TAR_BLOCK; i++)
		sum += i >= TAR_CHECKSUM && i < TAR_CHECKSUM + 8 ? ' ' : header[i];
	return sum;
}

uint64_t tar_padded(uint64_t size)
{
	return (size + TAR_BLOCK - 1) / TAR_BLOCK * TAR_BLOCK;
}

void tar_header(const char *name, uint64_t size, unsigned char ret[TAR_BLOCK])
{
	char text[TAR_BLOCK + 1] = { 0 };

	assert(size < TAR_SIZE_MAX && strlen(name) < TAR_MODE - TAR_NAME);
	snprintf(text + TAR_NAME, TAR_MODE - TAR_NAME, "%s", name);
	snprintf(text + TAR_MODE, 8, "%07o", 0644u);
	snprintf(text + TAR_MODE + 8, 8, "%07o", 0u);
	snprintf(text + TAR_MODE + 16, 8, "%07o", 0u);
	snprintf(text + TAR_SIZE, TAR_NUMBER_SIZE, "%011llo", (unsigned long long)size);
	snprintf(text + TAR_SIZE + TAR_NUMBER_SIZE, TAR_NUMBER_SIZE, "%011o", 0u);
	text[TAR_TYPE] = '0';
	memcpy(text + TAR_MAGIC, "ustar\00000", 8);
	snprintf(text + TAR_CHECKSUM, 8, "%06o", tar_checksum((unsigned char *)text));
	text[TAR_CHECKSUM + 7] = ' ';
	memcpy(ret, text, TAR_BLOCK);
}

int64_t tar_octal(const unsigned char *field, size_t size)
{
	int64_t value = 0;
	size_t i = 0, digits = 0;

	while (i < size && field[i] == ' ')
		i++;
	for (; i < size && field[i] >= '0' && field[i] <= '7'; i++, digits++)
		value = value * 8 + (field[i] - '0');
	return digits && (i == size || field[i] == ' ' || !field[i]) ? value : -1;
}

bool tar_is_header(const unsigned char header[TAR_BLOCK])
{
	return tar_octal(header + TAR_CHECKSUM, 8) == tar_checksum(header);
}
