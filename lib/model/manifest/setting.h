/* The environment variables and files of a service. Each value is either text or the name of a
 * secret in the namespace. */
#ifndef PLOYZ_MODEL_SETTING_H
#define PLOYZ_MODEL_SETTING_H

#include "lib/codec/codec.h"

#define SETTING_MODE 0444 /* default mode of a file */
#define SETTING_DIRECTORY_MODE 0755

struct setting {
	char *key;	 /* variable name or file path; must be the first member */
	char *text;	 /* exactly one of `text`, `secret`, `base64` and `directory` is set */
	char *secret;	 /* name of the secret */
	int64_t version; /* version of the secret; 0 until one is chosen */
	char *mode;	 /* octal file mode; NULL: the default */
	char *field;	 /* the secret is a JSON object, and the value is this member; or NULL */
	char *base64;	 /* the content of a binary file */
	bool directory;	 /* a directory that holds only the files below its path */
	json_t *unknown; /* as in struct manifest */
};
struct settings {
	struct setting *items;
	size_t count;
};

/* Codecs for struct settings, which is encoded as a map of strings or objects. */
extern const struct codec_custom env_custom, files_custom;
extern const struct codec_schema env_value_schema, file_value_schema;

/* Returns the borrowed setting for `key`, or NULL. */
const struct setting *settings_get(const struct settings *settings, const char *key);
bool setting_equal(const struct setting *a, const struct setting *b);
/* Returns the mode of a file, or -EINVAL if the `mode` field is invalid. */
int setting_mode(const struct setting *setting);
/* Returns the content of a file with `text` or `base64`, and no bytes for any other. The caller
 * frees it. Returns NULL if `base64` is invalid. */
char *setting_content(const struct setting *setting, size_t *ret_size);

#endif
