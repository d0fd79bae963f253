/* Reads an operator's key from a context file of `ployzctl`. */
#ifndef PLOYZ_TESTS_TOOL_KEY_H
#define PLOYZ_TESTS_TOOL_KEY_H

#include "lib/base/config.h"

struct key {
	char *operator_, *private_key;
};
static const struct config_row key_rows[] = {
	{ "operator", CONFIG_STRING, offsetof(struct key, operator_), NULL, NULL, NULL, 0, 0 },
	{ "signing-key", CONFIG_STRING, offsetof(struct key, private_key), NULL, NULL, NULL, 0, 0 },
	CONFIG_END,
};

#endif
