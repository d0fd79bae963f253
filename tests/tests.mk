# The targets that run tests, and those that provide what tests need. The Makefile includes this file, and
# tests/README.md describes it.

RUN_TESTS = BUILD=$(BUILD) tests/run
PACKAGES_FOR = tests/setup/packages -l $(LOG)
# Installing packages changes the output of pkg-config, so a need builds in a separate make.
MAKE_QUIETLY = $(MAKE) --no-print-directory $(PARALLEL) TERSE=yes

.PHONY: check check-all check-soak check-files check-mutants setup-gate setup-check screenshots fuzz fuzz-corpus

setup-gate:
	@$(PACKAGES_FOR) build run check
	@tests/setup/nats-servers $(BUILD)/nats

setup-check: setup-gate
	@$(PACKAGES_FOR) fuzz clients times

check: check-gate

check-all check-soak: check-%: setup-gate
	@$(RUN_TESTS) --remember $*

check-files: setup-gate
	@$(RUN_TESTS) --prepare $(FILES)

check-%: setup-gate
	@$(RUN_TESTS) --prepare $*

prepare-%: setup-gate
	@$(RUN_TESTS) --only-prepare $*

ifdef CORPUS
check-compose: prepare-compose
	@BUILD=$(BUILD) tests/cluster/compose/corpus '$(CORPUS)'
	@$(RUN_TESTS) alike
endif

# Runs the gate's tests against N random mutants of FILES, or of the lines that have changed since the commit SINCE. SEED
# chooses the mutants, and TESTED is `c` or `all`. tests/mutants has the defaults.
check-mutants: setup-gate
	@$(MAKE_QUIETLY) all
	@BUILD=$(BUILD) tests/mutants $(if $(N),-n $(N)) $(if $(SEED),-s $(SEED)) $(if $(SINCE),-d '$(SINCE)') \
		$(if $(filter c,$(TESTED)),-c) $(if $(filter all,$(TESTED)),-a) $(FILES)

screenshots: prepare-ui
	@examples/feeds/image --tar >/dev/null
	@BUILD=$(BUILD) tests/contain 900 tests/cluster/ui/screenshots

fuzz: need-fuzzers
	@BUILD=$(BUILD) tests/unit/fuzz/run

fuzz-corpus: need-fuzzers
	@BUILD=$(BUILD) tests/unit/fuzz/run keep

# --- needs: `needs: NAME` in the header line of a test makes need-NAME, after need-programs

need-programs:
	@$(MAKE_QUIETLY) all tools

need-c-tests:
	@$(MAKE_QUIETLY) tests

need-fuzzers:
	@$(PACKAGES_FOR) build fuzz
	@$(MAKE_QUIETLY) fuzzers

need-build-thread need-build-address-undefined: need-build-%:
	@$(MAKE_QUIETLY) SAN=$(subst -,$(comma),$*) BUILD=build-$* all tools

# These are only Debian packages.
need-agents need-arm64 need-bench need-certbot need-clients need-example need-https need-offsite need-system need-times: need-%:
	@$(PACKAGES_FOR) $*

need-feeds-image need-blog-image need-desk-image: need-%-image: need-example
	@examples/$*/image --tar >/dev/null

need-postgres-images: need-example
	@tests/cluster/compose/postgres-image 15 >/dev/null && tests/cluster/compose/postgres-image 17 >/dev/null

need-versus-images: need-example
	@tests/cluster/versus/image >/dev/null

need-compose:
	@$(PACKAGES_FOR) compose example
	@tests/setup/compose $(BUILD)/compose

need-newest-docker:
	@tests/setup/docker $(BUILD)/docker

need-old-rsync:
	@tests/setup/old-rsync $(BUILD)/old-rsync

need-s3: need-offsite
	@tests/setup/conda $(BUILD)/conda

need-proxies:
	@$(PACKAGES_FOR) compose https
	@tests/setup/conda $(BUILD)/proxies caddy traefik

need-mcp-clients:
	@tests/setup/npm tests/cluster/agents $(BUILD)/clients

need-frameworks:
	@$(PACKAGES_FOR) frameworks
	@tests/setup/npm tests/cluster/spellings $(BUILD)/frameworks

need-browser:
	@$(PACKAGES_FOR) browser
	@tests/setup/npm tests/cluster/ui $(BUILD)/browser

need-kernel: need-system
	@$(PACKAGES_FOR) kernel
	@[ "$$(uname -m)" != x86_64 ] || { tests/setup/kernel -l $(LOG) $(BUILD)/kernel && \
		tests/setup/disk-kernel -l $(LOG) bookworm $(BUILD)/kernel-bookworm && \
		tests/setup/disk-kernel -l $(LOG) trixie $(BUILD)/kernel-trixie && \
		BUILD=$(BUILD) tests/setup/tree virtual 13 >/dev/null; }

need-other-debians: need-system
	@export BUILD=$(BUILD); tests/setup/tree programs sid >/dev/null && tests/setup/tree machine 12 >/dev/null

need-package: lab-deb

need-previous-package:
	@. tests/hosts/lab/lab.sh; lab_obstacle >/dev/null || BUILD=$(BUILD) debian/build-package previous 12

need-lab-%:
	@$(MAKE_QUIETLY) RELEASES=$* need-package
	@$(MAKE_QUIETLY) RELEASES=$* need-previous-package

# A release for this machine's architecture, and the servers on which it is installed.
need-dist: need-system
	@BUILD=$(BUILD) KIND=test debian/dist "$$(dpkg --print-architecture)"
	@for release in 12 13 testing; do BUILD=$(BUILD) tests/setup/tree server $$release >/dev/null || exit; done

need-optimised-%:
	@BUILD=$(BUILD) OPTIMISED=yes tests/release/build $* $(PARALLEL)

need-release-%: need-system
	@. tests/lib/nats.sh && debian/fetch-nats-server "$$NATS_NEWER" >/dev/null
	@BUILD=$(BUILD) tests/release/build $* $(PARALLEL)
