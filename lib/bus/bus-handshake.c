/* Makes nats.c give up a server that sends its greeting and then stalls.
 *
 * While it waits for the answer to CONNECT, nats.c 3.4.1 treats every failed read except the
 * end of the stream as one more byte. After its time-out it therefore spins and allocates without
 * end, also in a reconnect, and no option or callback can stop it. The library calls its reading
 * function through the dynamic linker, so the definition below takes that function's place. */
#include <dlfcn.h>
#include <nats/nats.h>
#include <pthread.h>

#include "lib/bus/bus-private.h"

#define LOGINS_MAX 8

typedef natsStatus (*read_fn)(void *socket, char *buffer, size_t room, int *ret_size);

static _Thread_local natsStatus handshake_error;

#if NATS_VERSION_NUMBER < 0x030a00

natsStatus natsSock_Read(void *socket, char *buffer, size_t room, int *ret_size);

static read_fn library_read;

static void find_library_read(void)
{
	library_read = (read_fn)dlsym(RTLD_NEXT, "natsSock_Read");
}

/* Only the handshake passes no `ret_size`. */
natsStatus natsSock_Read(void *socket, char *buffer, size_t room, int *ret_size)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	natsStatus status = NATS_OK;

	pthread_once(&once, find_library_read);
	status = library_read(socket, buffer, room, ret_size);
	if (status == NATS_OK || ret_size)
		return status;
	handshake_error = status;
	return NATS_CONNECTION_CLOSED;
}

#endif

natsStatus bus_handshake(natsOptions *options, natsConnection **ret)
{
	natsStatus status = BUS_LOGIN_AGAIN;

	handshake_error = NATS_OK;
	for (unsigned i = 0; status == BUS_LOGIN_AGAIN && i < LOGINS_MAX; i++)
		status = natsConnection_Connect(ret, options);
	return status != NATS_OK && handshake_error != NATS_OK ? handshake_error : status;
}
