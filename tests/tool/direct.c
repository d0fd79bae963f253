/* Sends one request to meshd's port in the mesh, as a program with a machine's key can, and prints
 * the answer, or `closed`.
 *
 *   direct PRIVATE-KEY MACHINE PUBLIC-KEY JSON
 *
 * MACHINE and PUBLIC-KEY are those of the receiver. The frames are those of meshd/mesh/direct.c.
 */
#include <err.h>
#include <netinet/in.h>
#include <sodium.h>
#include <stdio.h>
#include <unistd.h>

#include "lib/ployz.h"

#define PORT 7421
#define KEY_BYTES 32
#define HEAD_BYTES (sizeof(uint32_t) + crypto_secretbox_NONCEBYTES)
#define PATIENCE_SEC 30

static struct {
	uint32_t length;
	unsigned char nonce[crypto_secretbox_NONCEBYTES];
	unsigned char box[1 << 20];
} frame;

static void parse_key(const char *text, unsigned char *ret)
{
	if (sodium_base642bin(ret, KEY_BYTES, text, strlen(text), NULL, NULL, NULL,
			      sodium_base64_VARIANT_ORIGINAL) != 0)
		errx(2, "cannot decode a key");
}

static int connect_to(const unsigned char *public_key)
{
	struct sockaddr_in6 to = { .sin6_family = AF_INET6, .sin6_port = htons(PORT) };
	int fd = socket(AF_INET6, SOCK_STREAM, 0);

	to.sin6_addr.s6_addr[0] = 0xfd;
	memcpy(to.sin6_addr.s6_addr + 1, public_key, sizeof(to.sin6_addr) - 1);
	if (fd < 0 || connect(fd, (struct sockaddr *)&to, sizeof(to)) < 0)
		err(1, "cannot connect");
	return fd;
}

static void exchange(int fd, unsigned char *key, const char *request)
{
	size_t size = HEAD_BYTES + crypto_secretbox_MACBYTES + strlen(request);
	ssize_t n;

	frame.length = htonl((uint32_t)size);
	randombytes_buf(frame.nonce, sizeof(frame.nonce));
	crypto_secretbox_easy(frame.box, (const unsigned char *)request, strlen(request),
			      frame.nonce, key);
	crypto_generichash(key, KEY_BYTES, frame.nonce, sizeof(frame.nonce), key, KEY_BYTES);
	n = send(fd, &frame, size, MSG_NOSIGNAL) < 0 ? 0
						     : recv(fd, &frame, sizeof(frame), MSG_WAITALL);
	if (n < (ssize_t)HEAD_BYTES) {
		puts("closed");
		return;
	}
	size = (size_t)n - HEAD_BYTES;
	if (crypto_secretbox_open_easy(frame.box, frame.box, size, frame.nonce, key) != 0)
		errx(1, "cannot decrypt the answer");
	printf("%.*s\n", (int)(size - crypto_secretbox_MACBYTES), frame.box);
}

int main(int argc, char **argv)
{
	unsigned char own[KEY_BYTES], other[KEY_BYTES], shared[KEY_BYTES], key[KEY_BYTES];
	_cleanup_free_ char *label = NULL;

	if (argc != 5)
		errx(2, "usage: direct PRIVATE-KEY MACHINE PUBLIC-KEY JSON");
	crypto_prepare();
	alarm(PATIENCE_SEC);
	parse_key(argv[1], own);
	parse_key(argv[3], other);
	if (crypto_scalarmult(shared, own, other) != 0)
		errx(2, "cannot use the public key");
	label = xasprintf("ployz direct 1 %s", argv[2]);
	crypto_generichash(key, sizeof(key), (const unsigned char *)label, strlen(label), shared,
			   sizeof(shared));
	exchange(connect_to(other), key, argv[4]);
	return 0;
}
