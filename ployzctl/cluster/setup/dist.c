/* Reads the packages in a directory that `make dist` has written. */
#include "ployzctl/cluster/setup/remote.h"

#define SUMS "SHA256SUMS"
#define SUMS_MAX_BYTES (1U << 20U)
#define PACKAGE_MAX_BYTES (256U << 20U)
#define DIGEST_LENGTH 64
#define SUFFIX ".deb"

static void package_clear(struct dist_package *package)
{
	free(package->architecture);
	free(package->file);
	free(package->version);
	free(package->digest);
	free(package->data);
}

void dist_clear(struct dist *dist)
{
	for (size_t i = 0; i < dist->n_packages; i++)
		package_clear(&dist->packages[i]);
	free(dist->packages);
	free(dist->directory);
}

static struct dist_package *find(const struct dist *dist, const char *architecture)
{
	for (size_t i = 0; i < dist->n_packages; i++)
		if (streq(dist->packages[i].architecture, architecture))
			return &dist->packages[i];
	return NULL;
}

/* A line is `DIGEST  ployz_VERSION_ARCHITECTURE.deb`; other files are ignored. */
static void take_line(struct dist *dist, const char *line)
{
	_cleanup_(strv_freep) char **words = strv_split(line, " \t*");
	_cleanup_(strv_freep) char **parts = NULL;
	struct dist_package *package = NULL;
	char *suffix = NULL;

	if (!words || strv_count(words) != 2 || strlen(words[0]) != DIGEST_LENGTH ||
	    strchr(words[1], '/'))
		return;
	parts = strv_split(words[1], "_");
	if (!parts || strv_count(parts) != 3 || !streq(parts[0], "ployz"))
		return;
	suffix = strrchr(parts[2], '.');
	if (!suffix || !streq(suffix, SUFFIX))
		return;
	*suffix = '\0';
	package = find(dist, parts[2]);
	if (package && strverscmp(package->version, parts[1]) >= 0)
		return;
	if (package)
		package_clear(package);
	else
		package = array_add(dist->packages, dist->n_packages);
	*package = (struct dist_package){ .architecture = xstrdup(parts[2]),
					  .file = xstrdup(words[1]),
					  .version = xstrdup(parts[1]),
					  .digest = xstrdup(words[0]) };
}

void dist_parse(struct dist *dist, const char *sums)
{
	_cleanup_(strv_freep) char **lines = strv_split(sums, "\r\n");

	for (char **line = lines; line && *line; line++)
		take_line(dist, *line);
}

int dist_open(struct dist *dist, const char *directory, struct failure *failure)
{
	_cleanup_free_ char *chosen = directory ? xstrdup(directory) : programs_client_directory();
	_cleanup_free_ char *path = chosen ? xasprintf("%s/" SUMS, chosen) : NULL;
	_cleanup_free_ char *sums = NULL;
	const int r = path ? file_read(path, SUMS_MAX_BYTES, &sums, NULL) : -ENOENT;

	if (r == 0)
		dist_parse(dist, sums);
	if (dist->n_packages)
		dist->directory = steal(chosen);
	if (dist->n_packages || (!directory && (r == 0 || r == -ENOENT)))
		return 0;
	return failure_set(failure, FAILURE_INVALID,
			   "name a directory with the packages and the file " SUMS " of a release",
			   "cannot read %s: %s", path,
			   r < 0 ? strerror(-r) : "it lists no package ployz");
}

static int load(const struct dist *dist, struct dist_package *package, const struct host *host,
		struct failure *failure)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", dist->directory, package->file);
	_cleanup_free_ char *data = NULL, *digest = NULL;
	const int r = file_read(path, PACKAGE_MAX_BYTES, &data, &package->size);

	if (r == 0)
		digest = hash_hex(data, package->size);
	if (!digest || strcasecmp(digest, package->digest) != 0)
		return failure_set(failure, FAILURE_REFUSED, "download that file again",
				   "cannot use %s for %s: %s", path, host->label,
				   r < 0 ? strerror(-r)
					 : "its checksum differs from that in " SUMS);
	package->data = steal(data);
	return 0;
}

const struct dist_package *dist_package(struct dist *dist, const struct host *host,
					struct failure *failure)
{
	struct dist_package *package = find(dist, host->facts.architecture);

	if (!package) {
		failure_set(
			failure, FAILURE_REFUSED,
			"use a machine with amd64 or arm64, or install Ployz there with `make "
			"install`",
			"cannot install Ployz on %s: %s has no package for its architecture, %s",
			host->label, dist->directory, host->facts.architecture ?: "unknown");
		return NULL;
	}
	return package->data || load(dist, package, host, failure) == 0 ? package : NULL;
}
