/* Fuzzes the parser of YAML manifests, which uses libyaml's events.
 *
 * covers: lib/codec/document.c lib/codec/codec.c lib/codec/codec-encode.c lib/model/manifest/manifest.c
 * lib/model/manifest/manifest-parse.c lib/model/manifest/manifest-check.c lib/model/manifest/path.c
 * lib/model/manifest/manifest-container.c lib/model/manifest/targets.c */
#include "tests/unit/fuzz/manifest.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	manifest_input("m.yaml", data, size);
	return 0;
}
