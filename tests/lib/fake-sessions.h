/* Replaces the sessions of routed/haproxy.c, for a test that simulates HAProxy and its master.
 * routed opens one session at a time. Define MASTER, the path of the master's socket, before
 * including this file. */
#pragma once

#include "routed/routed.h"

struct session {
	char **commands;
	bool master;
	session_fn fn;
	void *userdata;
};
static struct session *session_open;

static void session_new(char **commands, bool master, session_fn fn, void *userdata,
			struct session **ret)
{
	HOLDS(!session_open);
	session_open = xcalloc(1, sizeof(*session_open));
	*session_open = (struct session){ commands, master, fn, userdata };
	*ret = session_open;
}

void haproxy_master(_unused_ sd_event *loop, const char *socket, const char *command, session_fn fn,
		    void *userdata, struct session **ret)
{
	char **commands = NULL;

	HOLDS(streq(socket, MASTER));
	strv_push(&commands, xstrdup(command));
	session_new(commands, true, fn, userdata, ret);
}

void session_free(struct session *session)
{
	if (!session)
		return;
	if (session == session_open)
		session_open = NULL;
	strv_free(session->commands);
	free(session);
}
