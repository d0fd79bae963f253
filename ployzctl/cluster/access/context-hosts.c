/* Keeps the hosts of a context file equal to the cluster's machines. The machine of a host is in a
 * comment, because an older ployzctl refuses an unknown key. */
#include "ployzctl/cluster/access/access.h"
#include "ployzctl/core/context.h"
#include "ployzctl/core/screen.h"

#define REMARK_START "# %s is machine "

static bool lists_host(const char *line, const char *host)
{
	_cleanup_(strv_freep) char **words =
		strstr(line, host) ? strv_split(line, "= \t\r\n") : NULL;

	return words && strv_count(words) == 2 && streq(words[0], "ssh") && streq(words[1], host);
}

/* Deletes the comment on a host, and with `entirely` also its setting. Returns whether there was
 * such a setting. */
static bool delete_lines(char *text, const char *host, bool entirely)
{
	_cleanup_free_ char *remark = xasprintf(REMARK_START, host);
	bool found = false;

	while (*text) {
		const size_t length = strcspn(text, "\n") + (strchr(text, '\n') != NULL);
		_cleanup_(secret_text_freep) char *line = xstrndup(text, length);

		found |= lists_host(line, host);
		if (str_starts(line, remark) || (entirely && lists_host(line, host)))
			memmove(text, text + length, strlen(text + length) + 1);
		else
			text += length;
	}
	return found;
}

void context_add_machine(const char *path, const char *host, const char *machine)
{
	_cleanup_(secret_text_freep) char *before = NULL, *after = NULL;
	_cleanup_free_ char *setting = xasprintf("ssh = %s\n", host);
	int r = file_read(path, CONTEXT_MAX_BYTES, &before, NULL);

	if (r == 0) {
		const bool is_listed = delete_lines(before, host, false);

		after = xasprintf("%s%s" REMARK_START "%s\n%s", before,
				  *before && before[strlen(before) - 1] != '\n' ? "\n" : "", host,
				  machine, is_listed ? "" : setting);
		r = file_write_atomic(path, after, strlen(after), 0600);
	}
	if (r < 0)
		terminal_line(stderr, "warning: cannot add %s to %s: %s", host, path, strerror(-r));
}

/* Without a comment, the first label of the host's name must be the machine's name. */
static bool is_machine(const struct ployzctl *ctl, const char *text, const char *host,
		       const struct member *machine)
{
	_cleanup_free_ char *start = xasprintf(REMARK_START, host);
	const char *remark = strstr(text, start);
	const char *name =
		strchr(host, '@') ? strchr(host, '@') + 1 : host + strlen(CONTEXT_SCHEME);
	const char *wanted = remark || !machine->name ? machine->id : machine->name;

	if (streq(host, ctl->tunnel->host))
		return streq(ctl->local, machine->id);
	if (remark)
		name = remark + strlen(start);
	return str_starts(name, wanted) && strchr(".:\r\n", name[strlen(wanted)]);
}

void context_remove_machine(const struct ployzctl *ctl, const struct member *machine)
{
	_cleanup_(secret_text_freep) char *text = NULL;
	_cleanup_(strv_freep) char **removed = NULL;
	int r = 0;

	if (!ctl->tunnel || !ctl->context_file)
		return;
	r = file_read(ctl->context_file, CONTEXT_MAX_BYTES, &text, NULL);
	for (char **host = ctl->context.hosts; r == 0 && *host; host++)
		if (is_machine(ctl, text, *host, machine) && delete_lines(text, *host, true))
			strv_push(&removed, xstrdup(*host));
	if (strv_count(removed) == strv_count(ctl->context.hosts)) {
		terminal_line(stderr,
			      "warning: the context has no other host; add a line `ssh = "
			      "ssh://USER@HOST` for another machine to %s",
			      ctl->context_file);
		return;
	}
	if (removed)
		r = file_write_atomic(ctl->context_file, text, strlen(text), 0600);
	if (r < 0)
		terminal_line(stderr, "warning: cannot remove machine %s from %s: %s", machine->id,
			      ctl->context_file, strerror(-r));
	for (char **host = removed; r == 0 && host && *host; host++)
		screen_result(ctl, stderr, "note: the context no longer uses %s", *host);
}
