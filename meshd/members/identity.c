/* Creates and reads this machine's identity: its id, the passwords for the local bus, the keys for
 * secrets, the nkey of the local bus and the WireGuard key. */
#include "meshd/members/members.h"

#include <grp.h>
#include <sodium.h>
#include <sys/stat.h>
#include <unistd.h>

#define PASSWORD_BYTES 24
#define FILE_MAX 4096
#define FILE_MODE 0600
#define DIRECTORY_MODE 0700
#define SHARED_FILE_MODE 0640
#define SHARED_DIRECTORY_MODE 0710
#define INSTALLED_CREDENTIALS "/etc/ployz/credentials"
#define OPERATORS_GROUP "ployz"
#define MESH_KEY "wireguard.key"
#define BUS_SEED "bus.seed"

/* The settings in <user>.conf. */
struct credential {
	char *user, *password;
	char *key; /* private key; only for users that decrypt secrets */
};
static const struct config_row rows[] = {
	{ "user", CONFIG_STRING, offsetof(struct credential, user), NULL, "NAME",
	  "user name on the bus", 0, 0 },
	{ "password", CONFIG_STRING, offsetof(struct credential, password), NULL, "TEXT",
	  "password for the bus user", 0, 0 },
	{ "key", CONFIG_STRING, offsetof(struct credential, key), NULL, "TEXT",
	  "private key for decrypting secrets", 0, 0 },
	CONFIG_END,
};

static void credential_clear(struct credential *credential)
{
	secret_text_free(steal(credential->password));
	secret_text_free(steal(credential->key));
	config_clear(rows, credential);
}

static bool opens_secrets(const char *user)
{
	return streq(user, "agentd") || streq(user, "certd") || streq(user, USER_OPERATOR);
}

static bool plain(const char *s)
{
	return s && *s && s[strspn(s, "abcdefghijklmnopqrstuvwxyz0123456789")] == '\0';
}

/* The id is generated at the first start and never changes. */
static int machine_id(const char *directory, char **ret)
{
	_cleanup_free_ char *path = xasprintf("%s/machine", directory);
	_cleanup_free_ char *text = NULL;
	int r = file_read(path, FILE_MAX, &text, NULL);

	if (r == -ENOENT) {
		_cleanup_free_ char *id = id_new();
		_cleanup_free_ char *line = xasprintf("%s\n", id);

		r = file_write_atomic(path, line, strlen(line), FILE_MODE);
		if (r < 0)
			return log_errno(LOG_ERR, r, "cannot write the machine id to %s", path);
		log_notice("generated machine id %s (%s)", id, path);
		*ret = steal(id);
		return 0;
	}
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot read the machine id from %s", path);
	text[strcspn(text, "\r\n")] = '\0';
	if (!name_valid(text)) {
		log_error("cannot read the machine id from %s: it contains no id; restore the "
			  "file, or remove it to make this a new machine",
			  path);
		return -EINVAL;
	}
	*ret = steal(text);
	return 0;
}

static int write_credential(const char *path, const struct credential *credential)
{
	_cleanup_(secret_text_freep) char *text =
		xasprintf("user = %s\npassword = %s\n%s%s%s", credential->user,
			  credential->password, credential->key ? "key = " : "",
			  credential->key ? credential->key : "", credential->key ? "\n" : "");
	int r = file_write_atomic(path, text, strlen(text), FILE_MODE);

	return r < 0 ? log_errno(LOG_ERR, r, "cannot write %s", path) : 0;
}

/* Returns 1 if the file was read, or 0 if it does not exist. A damaged file is reported but not
 * replaced, because running programs still use its password. */
static int read_credential(const char *path, const char *user, struct credential *ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r = config_read(rows, ret, path, true, &failure);

	if (r == -ENOENT)
		return 0;
	if (r == 0 && plain(ret->password) && streq(ret->user, user))
		return 1;
	log_error("cannot read the password of user %s from %s: %s; remove the file to generate a "
		  "new password",
		  user, path,
		  failure.message ? failure.message
				  : "it must have the lines `user` and `password`");
	return -EINVAL;
}

/* Returns a user's password and, if the user has one, its public key. Missing credentials are
 * generated. */
static int credential(const char *directory, const char *file, const char *user,
		      char **ret_password, char **ret_public_key)
{
	_cleanup_free_ char *path = xasprintf("%s/%s.conf", directory, file);
	_cleanup_(credential_clear) struct credential credential;
	bool keyless = opens_secrets(user);
	int r;

	config_init(rows, &credential);
	r = read_credential(path, user, &credential);
	if (r < 0)
		return r;
	if (r == 0) {
		credential.user = xstrdup(user);
		credential.password = hex_random(PASSWORD_BYTES);
	}
	if (keyless && credential.key) {
		*ret_public_key = secret_public_key(credential.key);
		keyless = !*ret_public_key;
	}
	if (keyless) {
		secret_text_free(credential.key);
		credential.key = secret_private_key();
		*ret_public_key = secret_public_key(credential.key);
	}
	if (r == 0 || keyless)
		r = write_credential(path, &credential);
	if (r < 0)
		return r;
	*ret_password = steal(credential.password);
	return 0;
}

/* The other lines of the file stay as they are. */
int identity_replace_password(const char *directory, const char *user)
{
	_cleanup_free_ char *path = xasprintf("%s/%s.conf", directory, user);
	_cleanup_(secret_text_freep) char *text = NULL, *password = hex_random(PASSWORD_BYTES);
	_cleanup_(strbuf_clear) struct strbuf changed = { .secret = true };
	int r = file_read(path, FILE_MAX, &text, NULL);

	for (char *rest = text; rest && *rest;) {
		const char *line = strsep(&rest, "\n");

		if (str_starts(line + strspn(line, " \t"), "password"))
			strbuf_printf(&changed, "password = %s\n", password);
		else
			strbuf_printf(&changed, "%s\n", line);
	}
	if (r == 0)
		r = file_replace(path, changed.text, changed.size, FILE_MODE);
	return r < 0 ? log_errno(LOG_ERR, r, "cannot replace the password in %s", path) : 0;
}

char *identity_admin_password(const char *directory)
{
	_cleanup_free_ char *path = xasprintf("%s/" USER_ADMIN ".conf", directory);
	_cleanup_(credential_clear) struct credential credential;
	int r;

	config_init(rows, &credential);
	r = read_credential(path, USER_ADMIN, &credential);
	if (r == 0)
		log_error("cannot read %s: it does not exist; run `meshd --prepare`", path);
	return r == 1 ? steal(credential.password) : NULL;
}

/* Writes the public keys to a separate file, because meshd publishes them but is not allowed to
 * read the private keys. */
int identity_publish(const char *directory, const struct identity *identity)
{
	_cleanup_free_ char *path = xasprintf("%s/" PUBLIC_KEYS, directory);
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	_cleanup_free_ char *before = NULL;
	int r;

	for (size_t i = 0; i < identity->n_users; i++)
		if (identity->users[i].public_key)
			strbuf_printf(&text, "%s = %s\n", identity->users[i].name,
				      identity->users[i].public_key);
	strbuf_printf(&text, "bus = %s\n", identity->bus_key);
	operator_key_publish(directory, &text);
	if (file_read(path, FILE_MAX, &before, NULL) == 0 && streq(before, text.text))
		return 0;
	r = file_write_atomic(path, text.text, text.size, FILE_MODE);
	return r < 0 ? log_errno(LOG_ERR, r, "cannot write %s", path) : 0;
}

static const struct config_row public_rows[] = {
	{ "agentd", CONFIG_STRING, offsetof(struct public_keys, agentd), NULL, NULL, NULL, 0, 0 },
	{ "certd", CONFIG_STRING, offsetof(struct public_keys, certd), NULL, NULL, NULL, 0, 0 },
	{ USER_OPERATOR, CONFIG_STRING, offsetof(struct public_keys, operator_), NULL, NULL, NULL,
	  0, 0 },
	{ "bus", CONFIG_STRING, offsetof(struct public_keys, bus), NULL, NULL, NULL, 0, 0 },
	{ "signer", CONFIG_STRING, offsetof(struct public_keys, signer), NULL, NULL, NULL, 0, 0 },
	{ "signing", CONFIG_STRING, offsetof(struct public_keys, signing), NULL, NULL, NULL, 0, 0 },
	CONFIG_END,
};

void identity_public_keys(const char *directory, struct public_keys *ret)
{
	_cleanup_free_ char *path = xasprintf("%s/" PUBLIC_KEYS, directory);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	config_init(public_rows, ret);
	if (config_read(public_rows, ret, path, true, &failure) < 0)
		log_warning("cannot read the public keys of this machine: %s; no secrets can be "
			    "sealed to this machine, and the store cannot authenticate it; run "
			    "`meshd --prepare`",
			    failure.message);
}

void identity_public_keys_clear(struct public_keys *keys)
{
	config_clear(public_rows, keys);
}

/* --- the seed of the local bus: one line, in nats-server's format */

/* This key identifies the machine to the store, so a damaged file is reported but not replaced. */
static int make_bus_seed(const char *directory, struct identity *identity)
{
	_cleanup_free_ char *path = xasprintf("%s/" BUS_SEED, directory);
	_cleanup_(secret_text_freep) char *text = NULL;
	int r = file_read(path, FILE_MAX, &text, NULL);

	if (r == -ENOENT) {
		text = nkey_seed_new();
		r = file_write_atomic(path, text, strlen(text), FILE_MODE);
		if (r < 0)
			return log_errno(LOG_ERR, r, "cannot write the key of the local bus to %s",
					 path);
	}
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot read the key of the local bus from %s", path);
	text[strcspn(text, "\r\n")] = '\0';
	identity->bus_key = nkey_public(text);
	if (!identity->bus_key) {
		log_error("cannot read the key of the local bus from %s: it contains no seed; "
			  "restore the file, or remove it to generate a new key",
			  path);
		return -EINVAL;
	}
	identity->bus_seed = steal(text);
	return 0;
}

/* --- the WireGuard key: one line of base64, as written by `wg genkey` */

static int read_mesh_key(const char *path, struct wireguard_key *ret)
{
	_cleanup_(secret_text_freep) char *text = NULL;
	int r = file_read(path, FILE_MAX, &text, NULL);

	if (r < 0)
		return r;
	text[strcspn(text, "\r\n")] = '\0';
	return wireguard_key_parse(text, ret);
}

int identity_mesh_key(const char *directory, struct wireguard_key *ret)
{
	_cleanup_free_ char *path = xasprintf("%s/" MESH_KEY, directory);
	int r = read_mesh_key(path, ret);

	if (r == -EINVAL)
		log_error("cannot read this machine's key from %s: it contains no key; restore the "
			  "file, or remove it to generate a new key",
			  path);
	else if (r < 0)
		log_errno(LOG_ERR, r, "cannot read this machine's key from %s", path);
	return r;
}

/* This key identifies the machine to its peers, so a damaged file is reported but not replaced. */
static int make_mesh_key(const char *directory, struct identity *identity)
{
	_cleanup_free_ char *path = xasprintf("%s/" MESH_KEY, directory);
	_cleanup_(secret_text_freep) char *text = NULL;
	struct wireguard_key key, public_key;
	int r;

	if (access(path, F_OK) == 0) {
		r = identity_mesh_key(directory, &key);
	} else {
		wireguard_key_make(&key);
		text = wireguard_key_text(&key);
		r = file_write_atomic(path, text, strlen(text), FILE_MODE);
		if (r < 0)
			log_errno(LOG_ERR, r, "cannot write this machine's key to %s", path);
	}
	if (r >= 0) {
		wireguard_key_public(&key, &public_key);
		identity->public_key = wireguard_key_text(&public_key);
		identity->overlay = overlay_text(&public_key);
	}
	wireguard_key_clear(&key);
	return r;
}

/* Returns the group that may use these credentials, or 0 if there is none (`ployzctl dev`). */
static gid_t operators_group(const char *directory)
{
	const struct group *group =
		streq(directory, INSTALLED_CREDENTIALS) ? getgrnam(OPERATORS_GROUP) : NULL;

	return group ? group->gr_gid : 0;
}

static int share(const char *path, gid_t group, mode_t mode)
{
	if (chown(path, (uid_t)-1, group) < 0 || chmod(path, mode) < 0)
		return log_errno(LOG_ERR, errno, "cannot give group %s access to %s",
				 OPERATORS_GROUP, path);
	return 0;
}

int identity_share(const char *directory)
{
	static const char *const files[] = { USER_OPERATOR ".conf", "machine" };
	gid_t group = operators_group(directory);
	int r = 0;

	for (size_t i = 0; group && r >= 0 && i < ARRAY_SIZE(files); i++) {
		_cleanup_free_ char *path = xasprintf("%s/%s", directory, files[i]);

		r = share(path, group, SHARED_FILE_MODE);
	}
	return r;
}

/* Creates the directory, or tightens the mode of an existing one. */
static int closed_directory(const char *path)
{
	gid_t group = operators_group(path);
	int r = private_directory(path, DIRECTORY_MODE);

	if (r == 0 && group)
		return share(path, group, SHARED_DIRECTORY_MODE);
	if (r == 0 && chmod(path, DIRECTORY_MODE) < 0)
		r = log_errno(LOG_ERR, errno, "cannot set the mode of %s", path);
	return r;
}

int identity_open(const char *path, struct identity *ret)
{
	struct identity identity = { 0 };
	int r;

	if (sodium_init() < 0)
		return log_errno(LOG_ERR, ENOSYS, "cannot initialise libsodium");
	r = closed_directory(path);
	if (r >= 0)
		r = machine_id(path, &identity.machine);
	if (r >= 0)
		r = make_bus_seed(path, &identity);
	if (r >= 0)
		r = credential(path, USER_ADMIN, USER_ADMIN, &identity.admin_password, NULL);
	for (size_t i = 0; r >= 0 && permission_users[i]; i++) {
		struct render_user *user = array_add(identity.users, identity.n_users);

		user->name = xstrdup(permission_users[i]);
		r = credential(path, user->name, user->name, &user->password, &user->public_key);
	}
	if (r >= 0)
		r = identity_publish(path, &identity);
	if (r >= 0)
		r = make_mesh_key(path, &identity);
	if (r < 0) {
		identity_clear(&identity);
		return r;
	}
	*ret = identity;
	return 0;
}

void identity_clear(struct identity *identity)
{
	for (size_t i = 0; i < identity->n_users; i++) {
		free(identity->users[i].name);
		free(identity->users[i].public_key);
		secret_text_free(identity->users[i].password);
	}
	free(identity->users);
	free(identity->machine);
	free(identity->bus_key);
	free(identity->public_key);
	free(identity->overlay);
	secret_text_free(identity->bus_seed);
	secret_text_free(identity->admin_password);
	*identity = (struct identity){ 0 };
}
