/* The backup file format: a sequence of frames, encrypted to a recipient's public key. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <libgen.h>
#include <sodium.h>
#include <unistd.h>

#include "ployzctl/cluster/store/store.h"

#define FORMAT_LINE "ployz backup 1\n"
#define LINE_BYTES 128
#define HEADER_BYTES crypto_secretstream_xchacha20poly1305_HEADERBYTES
#define SEAL_BYTES crypto_secretstream_xchacha20poly1305_ABYTES
#define FRAME_MAX_BYTES (2 * BUS_PAYLOAD_MAX)

struct backup_file {
	char *path;
	char *temporary; /* path of the file until it is committed, or NULL */
	FILE *stream;
	crypto_secretstream_xchacha20poly1305_state state, first_state;
	long first_offset;
	unsigned char *plain; /* plaintext of the last frame read */
};

static struct backup_file *file_new(const char *path)
{
	struct backup_file *file = xcalloc(1, sizeof(*file));

	crypto_prepare();
	file->path = xstrdup(path);
	return file;
}

void backup_file_free(struct backup_file *file)
{
	if (!file)
		return;
	if (file->stream)
		fclose(file->stream);
	if (file->temporary)
		unlink(file->temporary);
	free(file->temporary);
	free(file->path);
	free(file->plain);
	free_wiped(file);
}

/* --- writing */

static int cannot_write(const struct backup_file *file, int error, struct failure *failure)
{
	return failure_set(failure, FAILURE_FAILED, "choose another path",
			   "cannot write backup %s: %s", file->path, strerror(error));
}

int backup_file_create(const char *path, const char *public_key, struct backup_file **ret,
		       struct failure *failure)
{
	_cleanup_(backup_file_freep) struct backup_file *file = file_new(path);
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	_cleanup_free_ char *temporary = xasprintf("%s.XXXXXX", path), *wrapped = NULL;
	unsigned char header[HEADER_BYTES];
	int fd;

	crypto_secretstream_xchacha20poly1305_keygen(key.bytes);
	wrapped = secret_wrap(&key, public_key);
	if (!wrapped)
		return failure_set(failure, FAILURE_INVALID,
				   "run `ployzctl backup key FILE` to create a key pair",
				   "cannot encrypt backup %s: --to is not a public key", path);
	if (access(path, F_OK) == 0)
		return cannot_write(file, EEXIST, failure);
	fd = mkostemp(temporary, O_CLOEXEC);
	if (fd < 0)
		return cannot_write(file, errno, failure);
	file->temporary = steal(temporary);
	file->stream = fdopen(fd, "w");
	if (!file->stream)
		mem_exhausted();
	crypto_secretstream_xchacha20poly1305_init_push(&file->state, header, key.bytes);
	if (fprintf(file->stream, FORMAT_LINE "%s\n", wrapped) < 0 ||
	    fwrite(header, sizeof(header), 1, file->stream) != 1)
		return cannot_write(file, errno, failure);
	*ret = steal(file);
	return 0;
}

int backup_file_write(struct backup_file *file, enum frame_kind kind, const void *data, size_t size,
		      struct failure *failure)
{
	size_t total = 1 + size + SEAL_BYTES;
	_cleanup_free_ unsigned char *plain = xmalloc(1 + size), *sealed = xmalloc(total);
	uint32_t length = htonl((uint32_t)total);

	plain[0] = (unsigned char)kind;
	memcpy(plain + 1, data, size);
	crypto_secretstream_xchacha20poly1305_push(
		&file->state, sealed, NULL, plain, 1 + size, NULL, 0,
		crypto_secretstream_xchacha20poly1305_TAG_MESSAGE);
	if (fwrite(&length, sizeof(length), 1, file->stream) != 1 ||
	    fwrite(sealed, total, 1, file->stream) != 1)
		return cannot_write(file, errno, failure);
	return 0;
}

/* Errors are ignored: some file systems cannot sync a directory, and the file itself is already
 * synced. */
static void sync_directory(const char *path)
{
	_cleanup_free_ char *copy = xstrdup(path);
	_cleanup_close_ int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd >= 0)
		fsync(fd);
}

int backup_file_commit(struct backup_file *file, struct failure *failure)
{
	int r = backup_file_write(file, FRAME_END, "", 0, failure);

	if (r < 0)
		return r;
	if (fflush(file->stream) != 0 || fsync(fileno(file->stream)) < 0 ||
	    rename(file->temporary, file->path) < 0)
		return cannot_write(file, errno, failure);
	free(steal(file->temporary));
	sync_directory(file->path);
	return 0;
}

/* --- reading */

static int cannot_read(const struct backup_file *file, const char *reason, struct failure *failure)
{
	return failure_set(failure, FAILURE_INVALID, "use another copy or another backup",
			   "cannot read backup %s: %s", file->path, reason);
}

static int damaged(const struct backup_file *file, struct failure *failure)
{
	if (ferror(file->stream))
		return cannot_read(file, strerror(errno), failure);
	return cannot_read(file, feof(file->stream) ? "it is truncated" : "it is damaged", failure);
}

int backup_file_open(const char *path, const char *private_key, struct backup_file **ret,
		     struct failure *failure)
{
	_cleanup_(backup_file_freep) struct backup_file *file = file_new(path);
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	unsigned char header[HEADER_BYTES];
	char line[LINE_BYTES];

	file->stream = fopen(path, "re");
	if (!file->stream)
		return cannot_read(file, strerror(errno), failure);
	if (!fgets(line, sizeof(line), file->stream) || !streq(line, FORMAT_LINE))
		return cannot_read(file, "it is not a backup, or its format is unsupported",
				   failure);
	if (!fgets(line, sizeof(line), file->stream) ||
	    fread(header, sizeof(header), 1, file->stream) != 1)
		return damaged(file, failure);
	line[strcspn(line, "\n")] = '\0';
	if (secret_unwrap(line, private_key, &key) < 0)
		return failure_set(failure, FAILURE_INVALID,
				   "pass the matching private key with --key",
				   "cannot read backup %s: the given key does not match", path);
	crypto_secretstream_xchacha20poly1305_init_pull(&file->state, header, key.bytes);
	file->first_state = file->state;
	file->first_offset = ftell(file->stream);
	*ret = steal(file);
	return 0;
}

int backup_file_read(struct backup_file *file, struct frame *ret, struct failure *failure)
{
	_cleanup_free_ unsigned char *sealed = NULL;
	uint32_t length;

	if (fread(&length, sizeof(length), 1, file->stream) != 1)
		return damaged(file, failure);
	length = ntohl(length);
	if (length <= SEAL_BYTES || length > FRAME_MAX_BYTES)
		return damaged(file, failure);
	sealed = xmalloc(length);
	file->plain = xrealloc(file->plain, length, 1);
	if (fread(sealed, length, 1, file->stream) != 1 ||
	    crypto_secretstream_xchacha20poly1305_pull(&file->state, file->plain, NULL, NULL,
						       sealed, length, NULL, 0) != 0 ||
	    (file->plain[0] == FRAME_END && getc(file->stream) != EOF))
		return damaged(file, failure);
	*ret = (struct frame){ file->plain[0], file->plain + 1, length - SEAL_BYTES - 1 };
	return 0;
}

int backup_file_rewind(struct backup_file *file, struct failure *failure)
{
	if (fseek(file->stream, file->first_offset, SEEK_SET) < 0)
		return cannot_read(file, "it is not a regular file", failure);
	file->state = file->first_state;
	return 0;
}
