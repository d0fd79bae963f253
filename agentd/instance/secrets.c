/* Secrets: decrypts an instance's sealed values when the instance starts. Secret files are written
 * to a tmpfs, from which the engine mounts them. */
#include "agentd/instance/instance.h"
#include "agentd/agentd.h"
#include "agentd/instance/file-access.h"

#include <errno.h>
#include <linux/magic.h>
#include <sodium.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "lib/model/manifest/privileges.h"

char *secrets_key(const struct agentd_config *config)
{
	static const struct config_row rows[] = {
		{ "key", CONFIG_STRING, 0, NULL, NULL, NULL, 0, 0 },
		CONFIG_END,
	};
	_cleanup_free_ char *path = xasprintf("%s/agentd.conf", config->daemon.credentials);
	char *key = NULL;

	/* An unreadable file is reported when the first secret is needed. */
	config_read(rows, &key, path, true, NULL);
	return key;
}

char *secrets_directory(const struct agentd *agentd, const char *instance)
{
	return xasprintf("%s/%s", agentd->config->secrets, instance);
}

/* Returns why the directory is unsafe for secrets, or NULL if it is safe. */
static const char *unsafe(const char *directory)
{
	struct statfs fs;
	struct stat st;

	if (statfs(directory, &fs) < 0 || stat(directory, &st) < 0)
		return strerror(errno);
	if (fs.f_type != TMPFS_MAGIC && fs.f_type != RAMFS_MAGIC)
		return "it is not on a tmpfs";
	return st.st_uid != geteuid() || (st.st_mode & 077) ? "other users can read it" : NULL;
}

const char *secrets_unsafe(const struct agentd *agentd)
{
	const char *directory = agentd->config->secrets;

	return directory && access(directory, F_OK) == 0 ? unsafe(directory) : NULL;
}

static const struct sealed *find(const struct sealed_list *from, const struct setting *setting)
{
	for (size_t i = 0; i < from->count; i++)
		if (streq(from->items[i].name, setting->secret) &&
		    from->items[i].version == setting->version)
			return &from->items[i];
	return NULL;
}

/* Replaces the secret in *value with its member, or with NULL on failure. */
static int select_field(const char *ns, const struct setting *setting, char **value, size_t *size,
			struct failure *failure)
{
	_cleanup_json_ json_t *json = json_loadb(*value, *size, JSON_ALLOW_NUL, NULL);
	const json_t *member = json_object_get(json, setting->field);

	secret_value_free(steal(*value), *size);
	if (!json_is_string(member))
		return failure_set(failure, FAILURE_INVALID,
				   "correct `field` or the secret, then " NEXT_DEPLOY,
				   "cannot read field %s of secret %s/%s: %s", setting->field, ns,
				   setting->secret,
				   !json_is_object(json) ? "the secret is not a JSON object"
				   : member		 ? "the field is not a string"
							 : "the secret has no such field");
	*size = json_string_length(member);
	*value = memcpy(xmalloc(*size + 1), json_string_value(member), *size + 1);
	return 0;
}

static int open_value(const struct agentd *agentd, const struct sealed_list *from,
		      const struct setting *setting, char **ret_value, size_t *ret_size,
		      struct failure *failure)
{
	const struct secret_about about = { from->ns, setting->secret, setting->version };
	const struct sealed *sealed = find(from, setting);
	struct secret_value_key key;
	const char *why = NULL;

	if (!sealed)
		why = "leased did not send it";
	else if (!agentd->key)
		why = "agentd has no key; run `meshd --prepare`";
	else if (secret_unwrap(sealed->key, agentd->key, &key) < 0)
		why = "it is not sealed to this machine's key";
	else if (secret_open(&about, sealed->value, &key, ret_value, ret_size) < 0)
		why = "it is damaged, or belongs to another secret or version";
	secret_key_clear(&key);
	if (!why)
		return setting->field
			       ? select_field(from->ns, setting, ret_value, ret_size, failure)
			       : 0;
	return failure_set(failure, FAILURE_FAILED, NEXT_DEPLOY,
			   "cannot decrypt version %lld of secret %s/%s: %s",
			   (long long)setting->version, from->ns, setting->secret, why);
}

static int open_variable(const struct agentd *agentd, const struct sealed_list *from,
			 const struct setting *setting, struct pairs *ret_env,
			 struct failure *failure)
{
	char *value = NULL;
	size_t size = 0;
	int r = open_value(agentd, from, setting, &value, &size, failure);

	if (value && strlen(value) != size)
		r = failure_set(
			failure, FAILURE_INVALID, "mount the secret under `files` instead",
			"cannot set variable %s to secret %s/%s: the value contains a NUL byte",
			setting->key, from->ns, setting->secret);
	if (r == 0)
		pairs_add(ret_env, setting->key, value);
	secret_value_free(value, size);
	return r;
}

static int open_file(const struct agentd *agentd, const struct sealed_list *from,
		     const struct setting *setting, const char *path, unsigned mode,
		     struct failure *failure)
{
	char *value = NULL;
	size_t size = 0;
	int r = open_value(agentd, from, setting, &value, &size, failure);

	if (r < 0)
		return r;
	r = file_write_atomic(path, value, size, mode);
	secret_value_free(value, size);
	return r < 0 ? failure_set(failure, FAILURE_FAILED, NULL, "cannot write %s: %s", path,
				   strerror(-r))
		     : 0;
}

bool secrets_in_files(const struct service *service)
{
	for (size_t i = 0; service && i < service->files.count; i++)
		if (service->files.items[i].secret)
			return true;
	return false;
}

/* Only agentd and the engine, which mounts the files, may enter the directory. */
static int make_directory(const struct agentd *agentd, const char *path, struct failure *failure)
{
	const char *all = agentd->config->secrets;
	int r = directory_make(path, 0700);
	const char *why = r < 0 ? strerror(-r) : unsafe(all);

	return why ? failure_set(failure, FAILURE_REFUSED, NEXT_SECRETS,
				 "cannot store decrypted secrets in %s on machine %s: %s", all,
				 agentd->config->daemon.machine, why)
		   : 0;
}

int secrets_open(const struct agentd *agentd, const char *instance, const struct service *service,
		 const struct sealed_list *from, struct pairs *ret_env, struct failure *failure)
{
	_cleanup_free_ char *directory = secrets_directory(agentd, instance);
	_cleanup_(strbuf_clear) struct strbuf owners = STRBUF_INIT;
	int r = secrets_in_files(service) ? make_directory(agentd, directory, failure) : 0;

	for (size_t i = 0; r == 0 && i < service->files.count; i++) {
		const struct setting *file = &service->files.items[i];
		_cleanup_free_ char *path = xasprintf("%s/%zu", directory, i);

		if (!file->secret)
			continue;
		r = open_file(agentd, from, file, path, file_access_mode(service, file), failure);
		file_access_add(&owners, service, file, basename(path));
	}
	if (r == 0)
		r = file_access_apply(agentd, directory, &owners, failure);
	/* Removes the files, because secrets_open_again() would take them for complete. */
	if (r < 0 && owners.size)
		directory_remove(directory);
	for (size_t i = 0; r == 0 && ret_env && i < service->env.count; i++)
		if (service->env.items[i].secret)
			r = open_variable(agentd, from, &service->env.items[i], ret_env, failure);
	return r;
}

void secrets_forget(struct pairs *env)
{
	for (size_t i = 0; i < env->count; i++)
		secret_text_free(steal(env->items[i].value));
	pairs_free(env);
}

static bool are_open(const struct agentd *agentd, const char *instance,
		     const struct service *service)
{
	_cleanup_free_ char *directory = secrets_directory(agentd, instance);

	for (size_t i = 0; i < service->files.count; i++) {
		_cleanup_free_ char *path = xasprintf("%s/%zu", directory, i);

		if (service->files.items[i].secret && access(path, F_OK) < 0)
			return false;
	}
	return true;
}

int secrets_open_again(const struct agentd *agentd, const char *instance,
		       const struct service *service, struct failure *failure)
{
	_cleanup_(agent_start_freep) struct agent_start *order = NULL;

	if (!secrets_in_files(service) || are_open(agentd, instance, service))
		return 0;
	order = order_load(agentd, instance);
	if (!order)
		return failure_set(
			failure, FAILURE_FAILED, NEXT_DEPLOY,
			"cannot decrypt the secrets of %s: its saved start request is missing",
			instance);
	return secrets_open(
		agentd, instance, order->service,
		&(struct sealed_list){ order->command.ns, order->secrets, order->n_secrets }, NULL,
		failure);
}

void secrets_close(const struct agentd *agentd, const char *instance)
{
	_cleanup_free_ char *directory = secrets_directory(agentd, instance);

	directory_remove(directory);
}

/* `login` is `USER:PASSWORD`. Returns NULL if it is malformed. */
static char *login_header(const char *host, const char *login)
{
	static const char name[] = "X-Registry-Auth: ";
	const char *colon = strchr(login, ':');
	_cleanup_(secret_text_freep) char *text = NULL;
	_cleanup_json_ json_t *json = NULL;
	char *header;
	size_t size;

	if (str_starts(login, REGISTRY_TOKEN_USER ":"))
		json = json_pack("{s:s, s:s}", "serveraddress", host, "identitytoken", colon + 1);
	else if (colon)
		json = json_pack("{s:s, s:s%, s:s}", "serveraddress", host, "username", login,
				 (size_t)(colon - login), "password", colon + 1);
	if (!json)
		return NULL;
	text = json_text(json);
	size = sodium_base64_encoded_len(strlen(text), sodium_base64_VARIANT_URLSAFE);
	header = xmalloc(strlen(name) + size);
	sodium_bin2base64(stpcpy(header, name), size, (const unsigned char *)text, strlen(text),
			  sodium_base64_VARIANT_URLSAFE);
	return header;
}

int secrets_open_login(const struct agentd *agentd, const struct agent_prepare *order,
		       char **ret_header, struct failure *failure)
{
	const struct sealed *login = order->login;
	const struct sealed_list from = { order->login_ns, login, 1 };
	char *value = NULL;
	size_t size = 0;
	int r;

	if (!login)
		return 0;
	if (!registry_host(login->name) ||
	    (!streq(from.ns, order->command.ns) && !streq(from.ns, SYSTEM_NAMESPACE)))
		return failure_set(
			failure, FAILURE_REFUSED, NULL,
			"cannot use secret %s: it is not a registry secret of namespace %s "
			"or " SYSTEM_NAMESPACE,
			login->name, order->command.ns);
	r = open_value(agentd, &from,
		       &(struct setting){ .secret = login->name, .version = login->version },
		       &value, &size, failure);
	if (!value)
		return r;
	*ret_header = login_header(registry_host(login->name), value);
	secret_value_free(value, size);
	return *ret_header ? 0
			   : failure_set(failure, FAILURE_INVALID,
					 "run `ployzctl registry login NS/HOST` again",
					 "cannot use secret %s/%s: its value is not USER:PASSWORD",
					 from.ns, login->name);
}
