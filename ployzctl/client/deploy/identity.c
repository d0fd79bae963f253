/* Distinguishes Compose projects whose directories have the same name (pure decision). */
#include "ployzctl/client/deploy/deploy.h"

#include <ctype.h>

bool identity_is_common(const char *name)
{
	static char *const names[] = { "docker",     "compose", "docker-compose", "deploy",
				       "deployment", "src",	"infra",	  "server",
				       "stack",	     "prod",	"production",	  nullptr };

	return strv_contains(names, name);
}

/* Only the owner and the name count, because the protocol, the login and the host's alias differ
 * between clones. Only the HTTPS addresses of Azure DevOps have the part `_git`. */
char *identity_of_repository(const char *url, const char *path)
{
	_cleanup_(strv_freep) char **parts = strv_split(url, "/:@\n");
	_cleanup_free_ char *text = nullptr, *hash = nullptr;
	const char *owner = "", *name = nullptr;

	for (char **part = parts; part && *part; part++) {
		const size_t length = strlen(*part);

		for (char *at = *part; *at; at++)
			*at = (char)tolower((unsigned char)*at);
		if (length >= strlen(".git") && streq(*part + length - strlen(".git"), ".git"))
			(*part)[length - strlen(".git")] = '\0';
		if (!**part || streq(*part, "_git"))
			continue;
		owner = name ?: "";
		name = *part;
	}
	if (!name)
		return nullptr;
	text = xasprintf("%s/%s\n%s", owner, name, path);
	hash = hash_hex(text, strlen(text));
	return xasprintf("git:%.16s", hash);
}

/* A directory with a common name belongs to the nearest one above it that has another name. */
char *identity_of_directory(const char *directory)
{
	_cleanup_(strv_freep) char **parts = strv_split(directory, "/");
	_cleanup_free_ char *hash = nullptr;
	const size_t count = strv_count(parts);
	size_t named = count;

	while (named && identity_is_common(parts[named - 1]))
		named--;
	if (!named || named == count)
		return nullptr;
	hash = hash_hex(parts[named - 1], strlen(parts[named - 1]));
	return xasprintf("dir:%.16s", hash);
}

/* A copy of a checkout may lack its repository, so identities of two kinds show nothing. */
bool identity_is_foreign(const struct head *head, const char *identity)
{
	return head && (head->n_services || head->n_volumes) && head->project && identity &&
	       strncmp(head->project, identity, strlen("git:")) == 0 &&
	       !streq(head->project, identity);
}
