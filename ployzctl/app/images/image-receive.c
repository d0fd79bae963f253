/* Makes an image's archive without exporting its lower layers: the engine pushes the image to a
 * registry in this process, which claims to have those layers.
 *
 * An engine asks for a layer by the digest of its compressed form, and only the manifest, which
 * comes last, states which layer that is. So the first push gets a claim for every unknown digest,
 * and a second one follows if the manifest then names a file that is needed. */
#include <fcntl.h>
#include <signal.h>
#include <sodium.h>
#include <sys/wait.h>

#include "lib/base/program.h"
#include "lib/codec/tar.h"
#include "ployzctl/app/images/image-archive.h"
#include "ployzctl/app/images/image-endpoint.h"

#define ALGORITHM "sha256:"
#define HEX_DIGITS (2 * crypto_hash_sha256_BYTES)
#define REPOSITORY "ployz"
#define BLOBS "/v2/" REPOSITORY "/blobs/"
#define UPLOADS BLOBS "uploads/"
#define MANIFESTS "/v2/" REPOSITORY "/manifests/"
#define LISTING_MAX_BYTES ((uint64_t)1 << 20)
#define PUSHES_MAX 2

struct blob {
	uint64_t start, size; /* of its content in the archive; 0: it has none yet */
};
struct receiver {
	struct image_save *save;
	size_t omit;
	struct endpoint endpoint;
	char *repository;
	struct blob *uploads;
	size_t n_uploads;
	struct map blobs; /* hexadecimal digest → struct blob */
	char **needed;	  /* the digests that are not claimed */
	json_t *manifests;
	size_t requests;
};

static void receiver_free(struct receiver *receiver)
{
	endpoint_close(&receiver->endpoint);
	free(receiver->repository);
	free(receiver->uploads);
	map_clear(&receiver->blobs, free);
	strv_free(receiver->needed);
	json_decref(receiver->manifests);
	free(receiver);
}
DEFINE_CLEANUP(struct receiver, receiver_free);

/* Podman prints an id without its algorithm. */
static const char *hex_of(const char *digest)
{
	return str_starts(digest, ALGORITHM) ? digest + strlen(ALGORITHM) : digest;
}

/* --- the archive */

static int write_at(const struct receiver *receiver, uint64_t start, const void *data, size_t size)
{
	const int file = receiver->save->file;

	return lseek(file, (off_t)start, SEEK_SET) < 0 ? -errno : fd_write(file, data, size);
}

static int write_header(const struct receiver *receiver, const char *name, const struct blob *blob)
{
	unsigned char header[TAR_BLOCK];

	tar_header(name, blob->size, header);
	return write_at(receiver, blob->start - TAR_BLOCK, header, sizeof(header));
}

static int name_blob(struct receiver *receiver, const char *name, const struct blob *blob)
{
	if (map_get(&receiver->blobs, name))
		return 0;
	map_put(&receiver->blobs, name, xmemdup(blob, sizeof(*blob)));
	return write_header(receiver, name, blob);
}

static int add_text(struct receiver *receiver, const char *name, const char *text)
{
	const struct blob blob = { receiver->save->size + TAR_BLOCK, strlen(text) };
	const int r = write_at(receiver, blob.start, text, blob.size);

	receiver->save->size = blob.start + tar_padded(blob.size);
	return r < 0 ? r : name_blob(receiver, name, &blob);
}

/* A body is written behind the archive, and becomes a part of it in add_body(). */
static int take(const struct endpoint_request *request, const char *data, size_t size,
		void *userdata)
{
	const struct receiver *receiver = userdata;

	return write_at(receiver, receiver->save->size + TAR_BLOCK + request->bytes, data, size);
}

/* The member has a provisional name, because its digest may come in a later request. */
static int add_body(struct receiver *receiver, const struct endpoint_request *request,
		    struct blob *ret)
{
	_cleanup_free_ char *name = xasprintf("upload-%zu", receiver->requests);

	*ret = (struct blob){ receiver->save->size + TAR_BLOCK, request->bytes };
	receiver->save->size = ret->start + tar_padded(ret->size);
	return ret->size < TAR_SIZE_MAX ? write_header(receiver, name, ret) : -EFBIG;
}

/* --- the requests of a push */

static void answer_blob(struct receiver *receiver, unsigned status, const char *hex, uint64_t bytes)
{
	_cleanup_free_ char *location = xasprintf(BLOBS ALGORITHM "%s", hex);

	endpoint_answer(&receiver->endpoint, status, bytes,
			(const char *[]){ "Location", location, "Docker-Content-Digest",
					  location + strlen(BLOBS), "Content-Type",
					  "application/octet-stream", nullptr });
}

static void answer_upload(struct receiver *receiver, size_t number)
{
	const uint64_t bytes = receiver->uploads[number].size;
	_cleanup_free_ char *location = xasprintf(UPLOADS "%zu", number);
	_cleanup_free_ char *range =
		xasprintf("0-%llu", (unsigned long long)(bytes ? bytes - 1 : 0));

	endpoint_answer(&receiver->endpoint, 202, 0,
			(const char *[]){ "Location", location, "Docker-Upload-UUID",
					  location + strlen(UPLOADS), "Range", range, nullptr });
}

/* The size of a claimed file is unknown. It appears only in a manifest whose sizes nothing reads.
 */
static void serve_question(struct receiver *receiver, const char *hex)
{
	const struct blob *blob = map_get(&receiver->blobs, hex);

	if (blob)
		answer_blob(receiver, 200, hex, blob->size);
	else if (strv_contains(receiver->needed, hex))
		endpoint_answer(&receiver->endpoint, 404, 0, nullptr);
	else
		answer_blob(receiver, 200, hex, 1);
}

/* PATCH or PUT brings the whole file, and PUT its digest. */
static int serve_upload(struct receiver *receiver, const struct endpoint_request *request)
{
	const size_t number = strtoul(request->path + strlen(UPLOADS), NULL, 10);
	const char *digest = request->digest;
	struct blob *blob = NULL;
	int r = 0;

	if (number >= receiver->n_uploads)
		return -EBADMSG;
	blob = &receiver->uploads[number];
	if (request->bytes || !blob->start)
		r = blob->start ? -EBADMSG : add_body(receiver, request, blob);
	if (r < 0)
		return r;
	if (!digest) {
		answer_upload(receiver, number);
		return 0;
	}
	if (strlen(digest) < HEX_DIGITS)
		return -EBADMSG;
	digest += strlen(digest) - HEX_DIGITS;
	answer_blob(receiver, 201, digest, 0);
	return name_blob(receiver, digest, blob);
}

static int serve_manifest(struct receiver *receiver, const struct endpoint_request *request)
{
	_cleanup_free_ char *text = NULL, *hex = NULL;
	unsigned char hash[crypto_hash_sha256_BYTES];
	struct blob blob = { 0 };
	const int r = add_body(receiver, request, &blob);

	if (r < 0 || blob.size > LISTING_MAX_BYTES)
		return r < 0 ? r : -EFBIG;
	text = xmalloc(blob.size + 1);
	if (pread(receiver->save->file, text, blob.size, (off_t)blob.start) != (ssize_t)blob.size)
		return -EIO;
	crypto_hash_sha256(hash, (const unsigned char *)text, blob.size);
	hex = hex_text(hash, sizeof(hash));
	json_array_append_new(receiver->manifests, json_bounded(text, blob.size, 0, NULL));
	answer_blob(receiver, 201, hex, 0);
	return name_blob(receiver, hex, &blob);
}

static int serve(const struct endpoint_request *request, void *userdata)
{
	struct receiver *receiver = userdata;
	const char *method = request->method, *path = request->path;
	const bool writes = streq(method, "PUT") || streq(method, "PATCH");

	receiver->requests++;
	if (writes && str_starts(path, UPLOADS))
		return serve_upload(receiver, request);
	if (writes && str_starts(path, MANIFESTS))
		return serve_manifest(receiver, request);
	if (streq(method, "POST") && str_starts(path, UPLOADS)) {
		*array_add(receiver->uploads, receiver->n_uploads) = (struct blob){ 0 };
		answer_upload(receiver, receiver->n_uploads - 1);
	} else if (streq(method, "HEAD") && str_starts(path, BLOBS ALGORITHM)) {
		serve_question(receiver, path + strlen(BLOBS ALGORITHM));
	} else {
		endpoint_answer(&receiver->endpoint, streq(path, "/v2/") ? 200 : 404, 0, nullptr);
	}
	return 0;
}

/* --- the engine */

/* Serves the endpoint while the engine's client runs. Returns -ECHILD if the client fails. The
 * client inherits the listener as its standard input, so the port stays taken if ployzctl dies. */
static int run_engine(struct receiver *receiver, const char *const *argv)
{
	_cleanup_close_ int nothing = open("/dev/null", O_WRONLY | O_CLOEXEC), process = -1;
	const struct program_options options = {
		.argv = (char *const *)argv,
		.search = true,
		.fds = (const int[]){ receiver->endpoint.listener, nothing, nothing },
		.death_signal = SIGKILL,
		.reset = PROGRAM_RESET_SIGPIPE,
	};
	int status = 0;
	pid_t pid = 0;
	int r = program_start(&options, &pid);

	if (r < 0)
		return r;
	receiver->endpoint.client = process = program_watch(pid);
	r = process < 0 ? process : endpoint_serve(&receiver->endpoint);
	if (r != -ESRCH)
		kill(pid, SIGKILL);
	waitpid(pid, &status, 0);
	if (r != -ESRCH)
		return r;
	return status == 0 ? 0 : -ECHILD;
}

static bool is_podman(const struct receiver *receiver)
{
	return streq(receiver->save->engine, "podman");
}

/* An engine in another network or on another host has its own loopback, where anyone may listen. So
 * it first gets a command that sends nothing: Docker pulls an image that cannot exist, and Podman,
 * which would repeat a refused pull for seconds, searches. Returns 1 if a request has arrived. */
static int reaches_endpoint(struct receiver *receiver)
{
	_cleanup_free_ char *name =
		xasprintf("%s@" ALGORITHM "%0*d", receiver->repository, HEX_DIGITS, 0);
	const char *const docker[] = { "docker", "pull", name, NULL };
	const char *const podman[] = { "podman", "search", "--tls-verify=false",
				       receiver->repository, NULL };
	const int r = run_engine(receiver, is_podman(receiver) ? podman : docker);

	return r == -EINTR ? r : receiver->requests > 0;
}

/* --- the image */

static const char *hex_in(const json_t *descriptor)
{
	return hex_of(json_string_value(json_object_get(descriptor, "digest")) ?: "");
}

const json_t *image_choose_manifest(const json_t *manifests, size_t layers)
{
	const json_t *found = NULL;

	for (size_t i = 0; i < json_array_size(manifests); i++) {
		const json_t *manifest = json_array_get(manifests, i);
		const json_t *list = json_object_get(manifest, "layers");
		const char *type =
			json_string_value(json_object_get(json_array_get(list, 0), "mediaType"));

		/* An attestation has layers too, but they are no archives. */
		if (json_array_size(list) != layers || !type || !strstr(type, ".tar"))
			continue;
		if (found && !json_equal(found, manifest))
			return NULL;
		found = manifest;
	}
	return found;
}

static bool require(struct receiver *receiver, const char *hex)
{
	strv_push_unique(&receiver->needed, xstrdup(hex));
	return map_get(&receiver->blobs, hex) != NULL;
}

/* Returns whether the needed files have arrived. */
static bool require_files(struct receiver *receiver, const json_t *manifest)
{
	const json_t *layers = json_object_get(manifest, "layers");
	bool complete = require(receiver, hex_in(json_object_get(manifest, "config")));

	for (size_t i = receiver->omit; i < json_array_size(layers); i++)
		complete &= require(receiver, hex_in(json_array_get(layers, i)));
	return complete;
}

/* A claimed layer becomes an empty member, which image-pack.c leaves out like a real one. */
static int end_archive(struct receiver *receiver, const json_t *manifest)
{
	const json_t *layers = json_object_get(manifest, "layers");
	_cleanup_json_ json_t *listing = json_pack(
		"[{s:s, s:[]}]", "Config", hex_in(json_object_get(manifest, "config")), "Layers");
	_cleanup_free_ char *text = NULL;
	/* The body of a refused or interrupted request may lie behind the archive. */
	int r = ftruncate(receiver->save->file, (off_t)receiver->save->size) < 0 ? -errno : 0;

	for (size_t i = 0; r == 0 && i < json_array_size(layers); i++) {
		const char *hex = hex_in(json_array_get(layers, i));

		json_array_append_new(json_object_get(json_array_get(listing, 0), "Layers"),
				      json_string(hex));
		if (strlen(hex) != HEX_DIGITS)
			r = -EBADMSG;
		else if (!map_get(&receiver->blobs, hex))
			r = add_text(receiver, hex, "");
	}
	text = json_text(listing);
	if (r == 0)
		r = add_text(receiver, "manifest.json", text);
	receiver->save->size += (uint64_t)2 * TAR_BLOCK;
	if (r == 0 && ftruncate(receiver->save->file, (off_t)receiver->save->size) < 0)
		r = -errno;
	return r;
}

static int receive(struct receiver *receiver, const char *const *push)
{
	const struct image_save *save = receiver->save;

	require(receiver, hex_of(save->id));
	for (char **layer = save->layers + receiver->omit; *layer; layer++)
		require(receiver, hex_of(*layer));
	for (int i = 0; i < PUSHES_MAX; i++) {
		const json_t *manifest = NULL;
		int r = 0;

		json_array_clear(receiver->manifests);
		r = run_engine(receiver, push);
		if (r < 0)
			return r;
		manifest = image_choose_manifest(receiver->manifests, strv_count(save->layers));
		/* The engine pushes only a part of an image whose other platforms it lacks. */
		if (!manifest || !map_get(&receiver->blobs, hex_of(save->id)))
			return -ENOTSUP;
		if (require_files(receiver, manifest))
			return end_archive(receiver, manifest);
	}
	return -ENOTSUP;
}

static int receive_from_podman(struct receiver *receiver, const char *name)
{
	return receive(receiver, (const char *[]){ "podman", "push", "--tls-verify=false", "--",
						   receiver->save->image, name, NULL });
}

/* Docker pushes an image only to the registry in its name. */
static int receive_from_docker(struct receiver *receiver, const char *name)
{
	_cleanup_close_ int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
	const int fds[] = { nothing, nothing, STDERR_FILENO };
	int r = 0;

	if (tool_run((const char *[]){ "docker", "tag", "--", receiver->save->image, name, NULL },
		     NULL, fds) != 0)
		return -ECHILD;
	r = receive(receiver, (const char *[]){ "docker", "push", name, NULL });
	/* If this fails, Docker prints why, and the image keeps the additional name. */
	tool_run((const char *[]){ "docker", "rmi", name, NULL }, NULL, fds);
	return r;
}

int image_receive(struct ployzctl *ctl, struct image_save *save, size_t omit)
{
	_cleanup_(receiver_freep) struct receiver *receiver = xcalloc(1, sizeof(*receiver));
	_cleanup_free_ char *name = NULL;
	int r = 0;

	receiver->save = save;
	receiver->omit = omit;
	receiver->manifests = json_array();
	receiver->endpoint = (struct endpoint){
		.ctl = ctl, .take = take, .serve = serve, .userdata = receiver, .listener = -1
	};
	r = omit > strv_count(save->layers) ? -ENOTSUP : endpoint_open(&receiver->endpoint);
	if (r < 0)
		return r == -ELIBACC ? r : -ENOTSUP;
	receiver->repository =
		xasprintf("127.0.0.1:%u/" REPOSITORY, ntohs(receiver->endpoint.address.sin_port));
	r = reaches_endpoint(receiver);
	if (r <= 0)
		return r < 0 ? r : -ENOTSUP;
	/* Only one command has the port. The next one removes the name if this one is killed. */
	name = xasprintf("%s:sending", receiver->repository);
	return is_podman(receiver) ? receive_from_podman(receiver, name)
				   : receive_from_docker(receiver, name);
}
