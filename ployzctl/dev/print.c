/* Prints the lines of the development cluster, each after the name of its process. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include <systemd/sd-daemon.h>

#include "ployzctl/core/dev-hints.h"
#include "ployzctl/dev/lab.h"
#include "ployzctl/dev/migration.h"

#define NAME_WIDTH 8
#define OWN_NAME "dev"

/* Chooses a colour for a name; the choice is the same in every run. */
static int name_colour(const char *name)
{
	static const int colours[] = { 36, 32, 33, 34, 35, 96, 92, 93, 94, 95 };
	unsigned sum = 0;

	for (; *name; name++)
		sum = sum * 31 + (unsigned char)*name;
	return colours[sum % ARRAY_SIZE(colours)];
}

void dev_print_line(const struct dev *dev, const char *name, const char *line)
{
	_cleanup_free_ char *logs = xasprintf("%s%s/log", dev->dir, dev->lab ? "/m?" : "");
	_cleanup_free_ char *text = dev_hints_rewrite(logs, line);
	_cleanup_free_ char *padded = xasprintf("%-*s", NAME_WIDTH, name);

	if (dev->colour)
		terminal_coloured(stdout, name_colour(name), padded, text);
	else
		terminal_line(stdout, "%s %s", padded, text);
	fflush(stdout);
}

void dev_print(const struct dev *dev, const char *format, ...)
{
	_cleanup_free_ char *text = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	dev_print_line(dev, OWN_NAME, text);
}
