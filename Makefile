# Builds, tests and installs Ployz. A program consists of the *.c files of its directory and libployz.a, so a new file
# needs no change here. HACKING.md describes the usual tasks.
#
#   make                 build into $(BUILD)
#   make install         install; DESTDIR= PREFIX=/usr
#   make install-client  install only ployzctl, its manuals, the guides, its completions and the JSON Schemas
#   make deb             build the Debian packages into $(BUILD)/deb/RELEASE; RELEASES="12 13"
#   make dist            write a release into $(BUILD)/dist: packages, apt repository, client archives, checksums and site;
#                        KEY= signs it with that key of gpg; ARCHITECTURES="amd64 arm64"
#   make site            render the guides and the manual pages as HTML into $(BUILD)/site
#   make demo            install the dependencies, build, and run three machines, of which one is removed and one loses
#                        power; KEEP=1 leaves the cluster running, and make demo-end stops it
#   make screenshots     take the pictures in docs/images again
#   make lint            run the static checks of tests/lint; CHECKS= and FILES= select some
#   make lint-new        run them on the files that tests/new-files lists, with a limit on the depth of the analyzer
#   make format          rewrite the C sources, or FILES, with clang-format
#
#   make check           the gate: install the dependencies, build, and run the C tests, the tests without containers,
#                        a deploy on one machine, and a deploy, a migration, a branch, a backup and a restore on three
#   make check-all       run the targets in tests/long-tests that have not passed on this commit; MINUTES= runs the
#                        failed and then the stalest ones that fit; NAMES= selects some
#   make check-suite     run the tests of the programs, the library and the tree, and those in tests/e2e
#   make check-quick     run the tests that need no containers
#   make check-system    test the installed system under systemd; includes check-units (the units), check-kernel
#                        (WireGuard, AppArmor and cgroup v2 in qemu) and check-machines (several machines)
#   make check-lab       test the package on booted machines, from installation to purge; RELEASES="12 13"
#   make check-install   create a cluster of Debian 12, 13 and testing from the client archive, serve HTTPS, upgrade and purge
#   make check-arm64     cross-build for arm64, and run the C tests and a deploy under qemu-user
#   make check-hostile   run the attack tests, and print the protection that stops each attempt
#   make check-real      run examples/feeds on three machines through redeploys, rollbacks and a reboot
#   make check-blog      run examples/blog on three machines through a rebuild, a rollback, a branch, reboots and a failover
#   make check-desk      ship good and broken releases of examples/desk under requests and tasks; STEPS= selects some steps
#   make check-volumes   copy random trees, and inject faults into every step that copies a volume; CASES= selects some
#                        faults, and check-volumes-short runs a selection
#   make check-histories  run random sequences of data verbs, deploys and faults on three machines, and compare the data
#                        with a model; MINUTES=10 SEED= PREDICTIONS=
#   make check-damage    damage the files of one of the stores, and repair it with the printed step; MINUTES=20 (or all) SEED=
#   make check-hosts     deploy the example hello on the newest engines and HAProxy, behind firewalls and on narrow paths
#   make check-https     obtain and renew certificates on three machines under faults, and test the route options;
#                        check-https-short leaves out the 1,000 certificates
#   make check-edge      replace each machine while visitors come through a balancer and a CDN; no request may fail
#   make check-daily     test exec, run, cp, port-forward, restart and scale on both engines, and under faults
#   make check-unattended  run schedules, jobs, alerts and heal on three machines under faults
#   make check-regions   send requests in two distant regions while replicas die; MINUTES= (10) must bring no alert
#   make check-slow       run the main commands on three slow machines; SEEDS= selects the rounds
#   make check-incidents  break three machines in 20 ways, and repair each through ployzctl mcp; NAMES= selects some
#   make check-offsite   back up both examples over SFTP and S3, destroy their machines, and restore them on new ones;
#                        inject faults into every step of a backup and a restore
#   make check-agents    test narrow keys, approved plans, describe, route trace and the JSON Schemas, and call every tool
#                        of ployzctl mcp with the official SDK and the Inspector
#   make check-ui        drive the page of ployzctl ui in Chromium against three machines; SHOTS=DIR keeps pictures
#   make check-compose   deploy Compose projects on real engines, and compare their behaviour with that under Compose;
#                        with CORPUS=DIR, compare the reader with Compose on the projects in DIR instead
#   make check-versus    the last part of check-compose: take common projects through releases, restarts and a reboot under
#                        Compose and under Ployz, and compare the failed requests; PROJECTS= selects some
#   make check-release   build the commits in tests/release/commits, and check that their commands still work and that
#                        their clusters can be upgraded; COMMITS= and PARTS= select some
#   make check-sanitizers  run the daemons under AddressSanitizer and UndefinedBehaviorSanitizer
#   make check-thread    run the bus and the daemons under ThreadSanitizer
#   make check-rollouts  run random rollouts; RUNS=1000000
#   make check-mesh      test joins, and every fault of a machine in every phase of a deploy
#   make check-quorum    inject faults into every step of each change of the quorum; about 90 minutes
#   make check-crash     inject every fault into every phase of a deploy; about 30 minutes
#   make check-model     verify the models of the deploy protocol, with all their bounds and mutations
#   make check-mutants   count the random mutants of FILES that the quick tests detect
#   make fuzz            fuzz the parsers of untrusted input (tests/unit/fuzz/NAME.c); make fuzz-corpus also saves the inputs
#                        that increase coverage
#   make bench-NAME      run tests/bench/NAME: deploy, overhead, wan, switch, propagate, start, footprint, filter, dns,
#                        gateway, peers, lan, reach, stream, failover, lease, quorum, fleet, describe, exec, compose, migrate,
#                        branch, freeze, volume-memory, offsite, plan, scale, ship, status, instructions or release;
#                        MACHINES=3 runs deploy and switch on three machines
#   make bench-rivals    take Ployz, Nomad and Swarm through the same failures, and compare the failed requests and the
#                        times; ROUNDS=3; SYSTEMS= and EVENTS= select some
#   make bench-all       run every other benchmark, or those in BENCHES, and print the table of docs/performance.md
#
# V=1 shows commands; SAN=address,undefined or SAN=thread builds with sanitizers.

VERSION := 0.4.0
comma := ,
BUILD ?= build$(if $(SAN),-$(subst $(comma),-,$(SAN)))
PREFIX ?= /usr
CC ?= cc
OBJCOPY ?= objcopy
PKG_CONFIG ?= pkg-config
DAEMONS := meshd leased placerd routed dnsd agentd certd timerd
PROGRAMS := $(DAEMONS) ployz-volume ployzctl
PACKAGES := libnats jansson libsystemd libcurl libknot yaml-0.1 libsodium libmnl libnftables libarchive libssl libcrypto \
	libxxhash libzstd zlib

Q := $(if $(V),,@)
# TERSE prints one line for each folder and program, for targets that build only as a preparation.
print = printf '  %-7s %s\n' $(1) $(2);
print_folder = $(if $(filter $(2),$(printed)),,$(eval printed += $(2))$(call print,$(1),$(2)))
printed :=
say = $(if $(V),,@$(if $(and $(TERSE),$(filter CC CLANG,$(1))),$(call print_folder,$(1),$(dir $(2))),$(print)))

# ccache is used if it can write its directory; CCACHE= turns it off. The objects do not name the clone's directory, so
# all clones share them.
ifeq ($(origin CCACHE),undefined)
CCACHE := $(shell { dir=$$(ccache --get-config cache_dir) && mkdir -p "$$dir" && [ -w "$$dir" ]; } 2>/dev/null && echo ccache)
endif
export CCACHE_COMPILERCHECK ?= content
RELATIVE := -fdebug-prefix-map="$$PWD"=.

# pkg-config runs once. Its errors are ignored, so that `make demo` works before the packages are installed.
ifeq ($(origin PKG_CFLAGS),undefined)
PKG_CFLAGS := $(shell $(PKG_CONFIG) --cflags $(PACKAGES) 2>/dev/null)
PKG_LIBS := $(shell $(PKG_CONFIG) --libs $(PACKAGES) 2>/dev/null)
endif

WARNINGS := -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wvla -Wformat=2 -Wpointer-arith -Wundef -Werror
HARDENING := $(if $(SAN),,-D_FORTIFY_SOURCE=2) -fstack-protector-strong -fstack-clash-protection -fPIE
CFLAGS ?= -O2 -g
# gcc's ASan and UBSan runtimes do not share a log file. When both are enabled, undefined behaviour traps and ASan
# reports the trap.
SANITIZE := $(if $(SAN),-fsanitize=$(SAN) $(if $(filter address,$(subst $(comma), ,$(SAN))),\
	-fsanitize-undefined-trap-on-error,-fno-sanitize-recover=all) -fno-omit-frame-pointer)
override CFLAGS += -std=gnu11 $(WARNINGS) $(HARDENING) $(SANITIZE)
override CPPFLAGS += -I. -D_GNU_SOURCE -DPLOYZ_VERSION='"$(VERSION)"' $(PKG_CFLAGS) -MMD -MP
override LDFLAGS += -pie -Wl,-z,relro,-z,now,-z,noexecstack,--as-needed $(if $(SAN),-fsanitize=$(SAN))
# Packed relocations save each daemon about 90 kB of memory. The linker of Debian 12 has them only for x86.
override LDFLAGS += $(if $(filter x86_64-%,$(shell $(CC) -dumpmachine 2>/dev/null)),-z pack-relative-relocs)
# The package links libknot statically.
KNOT_LIBS ?= -lknot
LIBS := $(patsubst -lknot,$(KNOT_LIBS),$(PKG_LIBS)) -lm -pthread

LIB_OBJECTS := $(patsubst %.c,$(BUILD)/%.o,$(wildcard lib/*/*.c))
BINARIES := $(addprefix $(BUILD)/bin/,$(PROGRAMS))
# tests/unit/PROGRAM/NAME.c and tests/unit/libployz/NAME.c are TAP programs.
TEST_SOURCES := $(wildcard $(patsubst %,tests/unit/%/*.c,$(PROGRAMS) libployz))
TESTS := $(patsubst %.c,$(BUILD)/%,$(TEST_SOURCES))
# tests/tool/NAME.c is a program that tests use.
TOOLS := $(patsubst tests/tool/%.c,$(BUILD)/tool/%,$(wildcard tests/tool/*.c))
TOOL_SCRIPTS := $(BUILD)/tool/engine-fake $(BUILD)/tool/engine-link
# The programs of an imagined later version, which has one more feature and a manifest key that needs it (tests/lib/next).
NEXT := $(BUILD)/next
NEXT_BINARIES := $(addprefix $(NEXT)/bin/,$(PROGRAMS))
NEXT_OBJECTS := $(NEXT)/feature.o $(NEXT)/manifest.o

UNITS := $(wildcard $(foreach kind,service socket path target slice,*/ployz*.$(kind) */units/ployz*.$(kind)))
MANUALS := $(wildcard man/*.[1-9])
LOG := $(BUILD)/setup.log
# One job per processor, unless -j was given.
PARALLEL = $(if $(filter -j% --jobserver%,$(MAKEFLAGS)),,-j$(shell nproc))

.PHONY: all tests tools fuzzers clean demo demo-end check check-quick check-thread check-crash check-rollouts check-model \
	check-mutants check-system check-units check-kernel check-machines check-mesh check-mesh-short check-hostile fuzz fuzz-corpus \
	check-quorum check-quorum-short check-lab check-lab-short deb lab-deb lint lint-files format install setup setup-check setup-fuzz \
	install-client check-all check-suite check-sanitizers check-real check-release lint-new setup-gate check-volumes check-volumes-short \
	check-hosts check-https check-https-short check-daily check-compose check-blog check-desk check-histories check-unattended \
	check-offsite check-agents check-damage check-incidents check-ui screenshots setup-browser bench-all dist site check-install check-arm64 \
	check-edge check-slow check-regions check-versus nats-servers node feeds-image bench-rivals
.SECONDEXPANSION:
.SECONDARY:

# The empty recipes suppress make's "Nothing to be done" message.
all: $(BINARIES) $(BUILD)/bin/open-store
	@:
tests: $(TESTS) tools
	@:
tools: $(TOOLS) $(TOOL_SCRIPTS) $(NEXT_BINARIES) $(NEXT)/bin/open-store
	@:

$(BUILD)/%.o: %.c
	@mkdir -p $(@D)
	$(call say,CC,$<)$(CCACHE) $(CC) $(RELATIVE) $(CPPFLAGS) $(CFLAGS) -c -o $@ $<

# The changelog changes with VERSION.
$(patsubst %.c,$(BUILD)/%.o,$(shell grep -rlsF --include='*.c' PLOYZ_VERSION lib tests $(PROGRAMS))): debian/changelog

# The assembler includes these files, so neither the compiler nor ccache knows them.
$(BUILD)/ployzctl/ui/assets.o $(BUILD)/ployzctl/setup/remote.o: export CCACHE_DISABLE := yes
$(BUILD)/ployzctl/ui/assets.o: $(wildcard ployzctl/ui/page/*)
$(BUILD)/ployzctl/setup/remote.o: ployzctl/setup/remote.sh

$(BUILD)/libployz.a: $(LIB_OBJECTS)
	$(call say,AR,$@)rm -f $@ && ar rcs $@ $^

# The objects of a program's directory and its subdirectories.
objects = $(patsubst %.c,$(BUILD)/%.o,$(wildcard $(1)/*.c $(1)/*/*.c))

$(BINARIES): $(BUILD)/bin/%: $$(call objects,$$*) $(BUILD)/libployz.a
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

# `ployzctl dev` finds this script beside the daemons.
$(BUILD)/bin/open-store $(NEXT)/bin/open-store: meshd/units/open-store
	@install -D $< $@

# A test such as tests/unit/routed/table.c is linked with the objects of routed, whose main is renamed to program_main.
program_of = $(filter $(PROGRAMS),$(sort $(firstword $(subst /, ,$(1))) $(firstword $(subst -, ,$(1)))))
program_objects = $(if $(1),$(patsubst $(BUILD)/$(1)/$(1).o,$(BUILD)/$(1)/$(1).guest.o,$(call objects,$(1))))

$(BUILD)/%.guest.o: $(BUILD)/%.o
	@$(OBJCOPY) --redefine-sym main=program_main $< $@

# The tests of leased run rollouts in the simulated cluster of tests/lib/rollouts/.
$(filter $(BUILD)/tests/unit/leased/%,$(TESTS)): $(call objects,tests/lib/rollouts)

$(TESTS): $(BUILD)/tests/unit/%: $(BUILD)/tests/unit/%.o $$(call program_objects,$$(call program_of,$$*)) $(BUILD)/libployz.a
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $(filter %.o,$^) $(filter %.a,$^) $(LIBS)

$(NEXT)/lib/base/features.def: lib/base/features.def tests/lib/next/features.def
	@mkdir -p $(@D) && cat $^ >$@
$(NEXT)/feature.c: lib/base/feature.c
	@install -D -m 644 $< $@
$(NEXT)/manifest.c: tests/lib/next/manifest.sed lib/model/manifest.c
	@mkdir -p $(@D) && sed -f $^ >$@
$(NEXT_OBJECTS): %.o: %.c $(NEXT)/lib/base/features.def
	$(call say,CC,$<)$(CCACHE) $(CC) $(RELATIVE) -iquote $(NEXT) $(CPPFLAGS) $(CFLAGS) -c -o $@ $<
$(NEXT_BINARIES): $(NEXT)/bin/%: $$(call objects,$$*) $(NEXT_OBJECTS) $(BUILD)/libployz.a
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)
# A test named next.c is linked with the tables of that version.
$(filter %/next,$(TESTS)): $(NEXT_OBJECTS)

# These headers define fakes that replace functions of the library.
$(patsubst tests/%.c,$(BUILD)/tests/%,$(shell grep -slE "tests/(lib/(surroundings|fake-helper)|unit/fuzz/fake/loop)\.h" $(TEST_SOURCES) /dev/null)): LDFLAGS += -Wl,--allow-multiple-definition
# This test fakes the engines and the bus, and shortens the daemon's timers.
$(BUILD)/tests/unit/agentd/copy: LDFLAGS += -Wl,--allow-multiple-definition -Wl,--wrap=timer_arm
# This test fakes the store.
$(BUILD)/tests/unit/meshd/compact: LDFLAGS += -Wl,--allow-multiple-definition

$(TOOL_SCRIPTS): $(BUILD)/tool/%: tests/lib/%
	@install -D $< $@

$(BUILD)/tool/%: $(BUILD)/tests/tool/%.o $(BUILD)/libployz.a
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(BUILD)/tool/switch: $(addprefix $(BUILD)/,tests/tool/switch.o ployzctl/dev/lan.o ployzctl/dev/ports.o libployz.a)
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(BUILD)/tool/compose-dump: $(BUILD)/tests/tool/compose-dump.o $(call objects,ployzctl/compose) $(BUILD)/ployzctl/key-files.o $(BUILD)/libployz.a
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(BUILD)/tool/parse-only: $(BUILD)/tests/tool/parse-only.o $(call program_objects,ployzctl) $(BUILD)/libployz.a
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

# Computes the WebSocket handshake with nettle, as testsvc does.
$(BUILD)/tool/linger: LIBS += -lnettle

# Linked statically, because its image contains no libraries and no loader.
$(BUILD)/tool/testsvc: tests/tool/testsvc.c tests/tool/wire.h
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) -I. -std=gnu11 -D_GNU_SOURCE -O2 $(WARNINGS) -static -pthread -o $@ $< -lresolv -lnettle
$(BUILD)/tests/bench/rivals-lab/service: tests/bench/rivals-lab/service.c
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) -std=gnu11 -D_GNU_SOURCE -O2 $(WARNINGS) -static -pthread -o $@ $<

# tests/unit/fuzz/NAME.c is a libFuzzer target; tests/unit/fuzz/DAEMON-NAME.c may use that daemon's files, in which main is
# renamed. clang builds them in a separate directory, with sanitizers. A function that a target defines, such as a fake
# peer, replaces the product's function of the same name.
FUZZ := $(BUILD)/fuzz
FUZZERS := $(patsubst tests/unit/fuzz/%.c,$(FUZZ)/%,$(wildcard tests/unit/fuzz/*.c))
FUZZ_SAN := address,undefined
FUZZ_CFLAGS := -std=gnu11 $(WARNINGS) -O2 -g -fno-omit-frame-pointer -fsanitize=fuzzer-no-link,$(FUZZ_SAN) \
	-fno-sanitize-recover=all -fprofile-instr-generate -fcoverage-mapping

fuzzers: $(FUZZERS)

$(FUZZ)/obj/%.o: %.c Makefile
	@mkdir -p $(@D)
	$(call say,CLANG,$<)$(CCACHE) clang $(CPPFLAGS) $(FUZZ_CFLAGS) $(FUZZ_MAIN) -c -o $@ $<

$(foreach program,$(PROGRAMS),$(FUZZ)/obj/$(program)/$(program).o): FUZZ_MAIN := -Dmain=program_main -Wno-missing-prototypes

$(FUZZ)/obj/libployz.a: $(patsubst %.c,$(FUZZ)/obj/%.o,$(wildcard lib/*/*.c))
	$(call say,AR,$@)rm -f $@ && ar rcs $@ $^

$(FUZZ)/obj/fuzz.a: $(patsubst %.c,$(FUZZ)/obj/%.o,$(wildcard tests/unit/fuzz/lib/*.c))
	$(call say,AR,$@)rm -f $@ && ar rcs $@ $^

fuzz_objects = $(patsubst %.c,$(FUZZ)/obj/%.o,$(wildcard $(1)/*.c $(1)/*/*.c))
$(patsubst %,$(FUZZ)/obj/%.a,$(PROGRAMS)): $(FUZZ)/obj/%.a: $$(call fuzz_objects,$$*)
	$(call say,AR,$@)rm -f $@ && ar rcs $@ $^

# mem_exhausted() is wrapped because it calls _exit(), which libFuzzer would not report.
$(FUZZERS): $(FUZZ)/%: $(FUZZ)/obj/tests/unit/fuzz/%.o $$(addprefix $(FUZZ)/obj/,$$(addsuffix .a,$$(call program_of,$$*))) \
		$(FUZZ)/obj/fuzz.a $(FUZZ)/obj/libployz.a
	$(call say,LD,$@)clang -fsanitize=fuzzer,$(FUZZ_SAN) -fprofile-instr-generate \
		-Wl,--wrap=mem_exhausted,--allow-multiple-definition -o $@ $< -Wl,--start-group $(filter %.a,$^) -Wl,--end-group $(LIBS)

# Installing packages changes the output of pkg-config, so the targets below build in a separate make.
setup:
	@tests/setup/packages -l $(LOG) build run
	@tests/setup/nats-servers $(BUILD)/nats newer

setup-gate:
	@tests/setup/packages -l $(LOG) build run check
	@tests/setup/nats-servers $(BUILD)/nats

setup-check: setup-gate
	@tests/setup/packages -l $(LOG) fuzz daily times

demo: setup
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes all $(BUILD)/tool/load
	@BUILD=$(BUILD) KEEP=$(KEEP) tests/demo

demo-end:
	@BUILD=$(BUILD) tests/demo end

check: setup-gate
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes all tests
	@BUILD=$(BUILD) tests/run gate

check-all:
	@tests/setup/packages -l $(LOG) check
	@BUILD=$(BUILD) tests/check-all

# prepare-NAME installs and builds what the row NAME of tests/long-tests needs, except what PREPARED lists. These needs
# are targets, and are made in this order.
PREPARATIONS := nats-servers node all tools tests fuzzers lab-deb feeds-image
needs = $(filter-out $(PREPARED),$(wordlist 4,99,$(shell grep '^$* ' tests/long-tests)))
LONG_TESTS := $(shell grep -so '^[a-z][^ ]*' tests/long-tests)
.PHONY: $(LONG_TESTS:%=prepare-%)
$(LONG_TESTS:%=prepare-%): prepare-%:
	@tests/setup/packages -l $(LOG) build $(filter-out $(PREPARATIONS),$(needs))
	@tests/setup/nats-servers $(BUILD)/nats newer
	@for need in $(filter $(needs),$(PREPARATIONS)); do \
		$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes RELEASES='$(RELEASES)' $$need || exit; done

nats-servers:
	@tests/setup/nats-servers $(BUILD)/nats
node:
	@tests/setup/conda $(BUILD)/node nodejs=22
feeds-image:
	@examples/feeds/image --tar >/dev/null

check-suite: prepare-suite
	@BUILD=$(BUILD) tests/run

# The tests that need no containers.
check-quick: setup-check
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes all tests fuzzers
	@BUILD=$(BUILD) tests/run quick

# Tests the installed system under systemd in machines made of namespaces, and runs the short forms of the multi-machine
# tests.
check-system: check-lab-short check-units check-kernel check-machines check-mesh-short check-quorum-short

# The releases of Debian that packages are built for and tested on.
RELEASES = $(shell . tests/setup/mirror.sh && debian_release)
deb check-lab: RELEASES = 12 13
for_releases = set -e; export BUILD=$(BUILD); for release in $(RELEASES); do $(1); done

deb:
	@tests/setup/packages -l $(LOG) build system
	@$(call for_releases,debian/build-package release $$release; debian/build-package check $$release)

site:
	@tests/setup/packages -l $(LOG) site
	$(call say,SITE,$(BUILD)/site/index.html)rm -rf $(BUILD)/site && site/render $(BUILD)/site

ARCHITECTURES ?= amd64 arm64
dist:
	@tests/setup/packages -l $(LOG) build system site
	@BUILD=$(BUILD) KEY='$(KEY)' debian/dist $(ARCHITECTURES)

# The last line has the totals.
check-install: prepare-install
	@BUILD=$(BUILD) tests/hosts/install/run

check-arm64:
	@tests/setup/packages -l $(LOG) build run check system arm64
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes all tools
	@BUILD=$(BUILD) tests/soak/arm64/arm64.t

# Prerequisites of a lab: the package, made from the existing objects, and the root file system of the machines.
lab-deb:
	@tests/setup/packages -l $(LOG) build system
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes all tools
	@. tests/hosts/lab/lab.sh; lab_obstacle >/dev/null || { \
		$(call for_releases,debian/build-package test $$release; tests/setup/tree machine $$release >/dev/null); }

# The short form runs a selection of the cases, on this machine's release.
check-lab-short: export LAB_SHORT := yes
check-lab check-lab-short: prepare-lab-short
	@. tests/hosts/lab/lab.sh; lab_obstacle >/dev/null || { $(call for_releases,debian/build-package previous $$release); \
		examples/feeds/image --tar >/dev/null; }
	@BUILD=$(BUILD) tests/hosts/lab/run $(RELEASES)

check-units: prepare-units
	@BUILD=$(BUILD) tests/run quick tests/hosts/units/units.t tests/hosts/units/mesh.t tests/hosts/units/installed.t

# Tests the mesh device in a virtual machine whose kernel has WireGuard, and both engines on Debian 13's kernel.
check-kernel: prepare-kernel
	@[ "$$(uname -m)" != x86_64 ] || tests/setup/kernel -l $(LOG) $(BUILD)/kernel
	@BUILD=$(BUILD) tests/run quick tests/hosts/kernel/kernel.t
	@BUILD=$(BUILD) PATIENCE_S=3000 tests/run tests/hosts/kernel/kernel-engines.t

# Runs the attack tests. Prints one line per attempt, then the totals.
check-hostile: prepare-hostile
	@BUILD=$(BUILD) tests/hostile

# Runs lib/bus under load, and the daemons, with ThreadSanitizer in a separate build. Each report fails a test.
THREAD_TESTS := $(patsubst %,tests/%.t,libployz/handover libployz/bus leased/leased placerd/placerd dnsd/dnsd routed/routed \
	meshd/meshd meshd/store meshd/machine e2e/agentd)
check-thread:
	@tests/setup/packages -l $(LOG) build run check
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes SAN=thread BUILD=build-thread all tools
	@BUILD=build-thread tests/run $(THREAD_TESTS)

# Runs the example application on three machines with real engines. The last line has the totals.
check-real: prepare-real
	@BUILD=$(BUILD) tests/cluster/feeds/feeds.t

check-blog: prepare-blog
	@BUILD=$(BUILD) tests/cluster/blog/blog.t

check-desk: prepare-desk
	@BUILD=$(BUILD) tests/cluster/desk/desk.t

# Copies volumes on real engines while faults are injected, then prints the totals. The tests of ployz-volume are not
# part of these totals. The short form runs a selection of the faults. CASES with
# a step such as branch-thaw are for captures.t.
VOLUME_TESTS := $(patsubst %,tests/cluster/volumes/%.t,faults captures postgres branch migrate standby partial cuts cuts-btrfs distance failover lost-machine rewind clone slow-engine in-place in-place-btrfs half-full descent restored-store advice risk confirmed contents writers freezes image-data reboots pools engines archives ssh oracle)
HELPER_TESTS := tests/program/ployz-volume/trees.t tests/cluster/volumes/old-rsync.t
CASES_TEST = tests/cluster/volumes/$(if $(strip $(foreach verb,branch restore standby,$(findstring $(verb)-,$(CASES)))),captures,faults).t
check-volumes: export TREES ?= 200
check-volumes-short: export FAULTS :=
check-volumes check-volumes-short: prepare-volumes-short
	@tests/setup/old-rsync $(BUILD)/old-rsync
	@$(if $(CASES),:,BUILD=$(BUILD) PATIENCE_S=3600 tests/run $(HELPER_TESTS))
	@BUILD=$(BUILD) COUNT=volumes tests/crash $(if $(CASES),$(CASES_TEST),$(VOLUME_TESTS))

# Runs random histories for MINUTES; SEED repeats a run. The last line has the totals.
check-histories: MINUTES ?= 10
check-histories:
	@tests/setup/packages -l $(LOG) build run check example
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes all tools
	@BUILD=$(BUILD) MINUTES=$(MINUTES) SEED=$(SEED) PREDICTIONS=$(PREDICTIONS) tests/soak/histories/histories.t

# Damages the files of a store, and puts a store back in time. The last line has the totals.
check-damage: prepare-damage
	@BUILD=$(BUILD) MINUTES=$(MINUTES) SEED=$(SEED) tests/soak/damage/damage.t

# Runs the same cases on each kind of host, then prints the totals.
check-hosts: prepare-hosts
	@tests/setup/tree programs sid >/dev/null && tests/setup/tree machine 12 >/dev/null
	@BUILD=$(BUILD) COUNT=hosts tests/crash $(wildcard tests/hosts/platforms/*.t)

# Tests certificates and route options, then prints the totals.
check-https-short: export FAULTS :=
check-https check-https-short: prepare-https-short
	@BUILD=$(BUILD) COUNT=https tests/crash $(wildcard tests/cluster/https/*.t)

check-edge: prepare-edge
	@BUILD=$(BUILD) COUNT=edge tests/crash $(wildcard tests/cluster/edge/*.t)

check-daily: prepare-daily
	@BUILD=$(BUILD) COUNT=daily tests/crash $(wildcard tests/cluster/commands/*.t)

check-regions: prepare-regions
	@BUILD=$(BUILD) PATIENCE_S=1800 tests/run tests/soak/regions/traffic.t

check-unattended: prepare-unattended
	@BUILD=$(BUILD) PATIENCE_S=1800 tests/run $(wildcard tests/cluster/schedules/*.t)
	@BUILD=$(BUILD) tests/soak/schedules/faults.t

check-slow: prepare-slow
	@BUILD=$(BUILD) tests/contain 5400 tests/soak/slow/slow.t

check-incidents:
	@tests/setup/packages -l $(LOG) build run check daily
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes all tools
	@BUILD=$(BUILD) tests/soak/incidents/incidents.t

# Tests off-site backups, then prints the totals.
check-offsite: prepare-offsite
	@tests/setup/conda $(BUILD)/conda
	@examples/blog/image --tar >/dev/null
	@BUILD=$(BUILD) COUNT=offsite tests/crash $(wildcard tests/cluster/offsite/*.t)

# Runs the tests for operators that are programs, then prints the totals.
check-agents: prepare-agents
	@PATH=$(abspath $(BUILD))/node/bin:$$PATH tests/setup/npm tests/cluster/agents $(BUILD)/clients
	@BUILD=$(BUILD) tests/cluster/agents/run

setup-browser: prepare-ui
	@PATH=$(abspath $(BUILD))/node/bin:$$PATH tests/setup/npm tests/cluster/ui $(BUILD)/browser

check-ui: prepare-ui setup-browser
	@BUILD=$(BUILD) tests/cluster/ui/run

screenshots: setup-browser
	@examples/feeds/image --tar >/dev/null
	@BUILD=$(BUILD) tests/contain 900 tests/cluster/ui/screenshots

check-compose: prepare-compose
	@tests/setup/compose $(BUILD)/compose
	@BUILD=$(BUILD) $(if $(CORPUS),tests/cluster/compose/corpus '$(CORPUS)',COUNT=compose tests/crash $(wildcard tests/cluster/compose/*.t))
	@$(if $(CORPUS)$(PROJECTS),:,BUILD=$(BUILD) tests/cluster/versus/versus.t)

check-versus: prepare-compose
	@BUILD=$(BUILD) tests/cluster/versus/versus.t

# Checks this tree against each released commit. The last line has the totals.
check-release: prepare-release
	@BUILD=$(BUILD) tests/release/run $(PARALLEL)

# Runs the same tests and the deploys of the gate with ASan and UBSan, in a separate build. Each report fails a test.
check-sanitizers: prepare-sanitizers
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes SAN=address,undefined BUILD=build-address-undefined all tools
	@BUILD=build-address-undefined tests/run $(THREAD_TESTS) tests/cluster/deploy/deploy.t tests/cluster/deploy/three-machines.t \
		tests/cluster/commands/commands.t

# Runs RUNS random rollouts in a simulated cluster (make check runs 10,000).
RUNS ?= 1000000
check-rollouts: prepare-rollouts
	@$(BUILD)/tests/unit/leased/rollouts $(RUNS) $(SEED)

# Runs every case of every fault test, then prints the totals.
check-crash: setup-check
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes all tests
	@BUILD=$(BUILD) tests/crash

# Tests each daemon on several machines, and `ployzctl dev --machines`.
MACHINES_TESTS := $(patsubst %,tests/system/%.t,join reach reach-deploy containers-apart containers-podman dev-machines \
	dev-podman deploys-machines three-machines first-packet peers)
check-machines: prepare-machines
	@BUILD=$(BUILD) tests/run quick $(MACHINES_TESTS)
	@BUILD=$(BUILD) PATIENCE_S=1800 tests/run tests/cluster/store/full-store.t

# Tests joins, and deploys during which a machine fails, in `ployzctl dev --machines`; then prints the totals. The short
# form runs a selection of the cases.
MESH_TESTS := $(wildcard tests/cluster/mesh/mesh-*.t)
check-mesh: prepare-mesh-short
	@BUILD=$(BUILD) COUNT=mesh tests/crash $(MESH_TESTS)

check-mesh-short: prepare-mesh-short
	@BUILD=$(BUILD) COUNT=mesh FAULTS= tests/crash $(MESH_TESTS)

# Tests the replicated store with both versions of nats-server, then prints the totals. The short form runs a selection
# of the cases.
QUORUM_TESTS := $(wildcard tests/cluster/store/quorum-*.t)
check-quorum-short: export FAULTS :=
check-quorum check-quorum-short: prepare-quorum-short
	@BUILD=$(BUILD) COUNT=quorum tests/crash $(QUORUM_TESTS)

# Explores each SPIN model of the deploy protocol completely within its bounds, then prints the totals.
check-model:
	@tests/setup/packages -l $(LOG) build check
	@tests/tree/model/run

# Runs the quick tests against N random mutants of FILES, chosen by SEED, then prints the totals. tests/mutants has the
# defaults.
check-mutants: setup-check
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes all tests
	@BUILD=$(BUILD) tests/mutants $(if $(N),-n $(N)) $(if $(SEED),-s $(SEED)) $(FILES)

setup-fuzz:
	@tests/setup/packages -l $(LOG) build fuzz

fuzz: setup-fuzz
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes fuzzers
	@BUILD=$(BUILD) tests/unit/fuzz/run

fuzz-corpus: setup-fuzz
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes fuzzers
	@BUILD=$(BUILD) tests/unit/fuzz/run keep

# The comment at the top of tests/bench/NAME describes the measurement. The last line of the output has the results.
bench-filter: $(BUILD)/tests/unit/agentd/filter
bench-peers: $(BUILD)/tests/unit/meshd/device
bench-failover bench-lease bench-quorum bench-fleet bench-release: setup-check
bench-all:
	@BUILD=$(BUILD) tests/bench/all
bench-rivals:
	@tests/setup/packages -l $(LOG) build run system rivals
	@$(MAKE) --no-print-directory --silent $(PARALLEL) TERSE=yes all $(BUILD)/tests/bench/rivals-lab/service
	@BUILD=$(BUILD) tests/bench/rivals
bench-%: tests/bench/%
	@tests/setup/packages -l $(LOG) build run bench $(if $(filter migrate branch ship release,$*),example) \
		$(filter offsite ship,$*)
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes all tools
	@BUILD=$(BUILD) tests/bench/$*

lint:
	@tests/setup/packages -l $(LOG) build lint
	@$(MAKE) --no-print-directory lint-files

# At its full depth of 225,000 nodes, the analyzer takes most of the time of all checks.
lint-new:
	@$(MAKE) --no-print-directory lint ANALYZER_NODES=20000 CHECKS='new $(CHECKS)'

# $(CPPFLAGS) contains nested quotes (-D…='"…"'), which are preserved only if it is passed in the environment.
lint-files: export LINT_FLAGS = $(filter-out -MMD -MP,$(CPPFLAGS)) -std=gnu11
lint-files:
	@tests/lint $(CHECKS) $(FILES)

format:
	@tests/setup/packages -l $(LOG) lint
	@tests/lint reformat $(FILES)

install-client: $(BUILD)/bin/ployzctl
	install -D -m 755 $< $(DESTDIR)$(PREFIX)/bin/ployzctl
	install -D -m 644 man/ployzctl.1 $(DESTDIR)$(PREFIX)/share/man/man1/ployzctl.1
	install -D -m 644 man/ployz-manifest.5 $(DESTDIR)$(PREFIX)/share/man/man5/ployz-manifest.5
	install -D -m 644 ployzctl/mcp/SKILL.md $(DESTDIR)$(PREFIX)/share/ployz/skills/ployz/SKILL.md
	$(foreach file,$(wildcard docs/*.md docs/images/*),install -D -m 644 $(file) $(DESTDIR)$(PREFIX)/share/doc/ployz/$(file) &&) :
	install -D -m 644 ployzctl/completion/ployzctl.bash $(DESTDIR)$(PREFIX)/share/bash-completion/completions/ployzctl
	install -D -m 644 ployzctl/completion/_ployzctl \
		$(DESTDIR)$(PREFIX)/share/zsh/$(if $(filter /usr,$(PREFIX)),vendor-completions,site-functions)/_ployzctl
	install -D -m 644 ployzctl/completion/ployzctl.fish $(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d/ployzctl.fish
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/ployz/schemas $(wildcard ployzctl/schema/*.json)

install: all install-client
	install -d $(DESTDIR)$(PREFIX)/lib/ployz $(DESTDIR)$(PREFIX)/share/doc/ployz/examples
	install -m 755 $(addprefix $(BUILD)/bin/,$(DAEMONS) ployz-volume open-store) meshd/units/run-server meshd/units/before-shutdown \
		$(DESTDIR)$(PREFIX)/lib/ployz/
	install -m 644 $(wildcard examples/*.*) $(DESTDIR)$(PREFIX)/share/doc/ployz/examples/
	install -m 755 examples/image $(DESTDIR)$(PREFIX)/share/doc/ployz/examples/
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/doc/ployz/examples/feeds $(wildcard examples/feeds/*.*) \
		examples/feeds/Dockerfile
	install -m 755 examples/feeds/image examples/feeds/start-postgres $(DESTDIR)$(PREFIX)/share/doc/ployz/examples/feeds/
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/doc/ployz/examples/blog $(wildcard examples/blog/*.*) \
		examples/blog/Dockerfile examples/blog/.dockerignore
	install -m 755 examples/blog/image examples/blog/start-mariadb $(DESTDIR)$(PREFIX)/share/doc/ployz/examples/blog/
	for file in $$(find examples/desk -type f ! -name .env ! -name '*.pyc'); do \
		install -D -m 644 $$file $(DESTDIR)$(PREFIX)/share/doc/ployz/$$file || exit; \
	done
	chmod 755 $(DESTDIR)$(PREFIX)/share/doc/ployz/examples/desk/image
	install -d $(DESTDIR)$(PREFIX)/lib/systemd/system
	install -m 644 $(UNITS) $(DESTDIR)$(PREFIX)/lib/systemd/system/
	install -D -m 644 meshd/units/docker.conf $(DESTDIR)$(PREFIX)/lib/systemd/system/docker.service.d/ployz.conf
	cd $(DESTDIR)$(PREFIX)/lib/systemd/system && sed -i 's,=/usr/lib/ployz/,=$(PREFIX)/lib/ployz/,' $(notdir $(UNITS))
	install -D -m 644 meshd/units/ployz.sysusers $(DESTDIR)$(PREFIX)/lib/sysusers.d/ployz.conf
	$(foreach page,$(MANUALS),install -D -m 644 $(page) \
		$(DESTDIR)$(PREFIX)/share/man/man$(subst .,,$(suffix $(page)))/$(notdir $(page)) &&) :
	$(if $(DESTDIR),,systemd-sysusers $(PREFIX)/lib/sysusers.d/ployz.conf)

clean:
	rm -rf $(BUILD)

-include $(shell find $(BUILD) \( -path $(BUILD)/trees -o -path $(BUILD)/deb -o -path $(BUILD)/releases \) \
	-prune -o -type f -name '*.d' -print 2>/dev/null)
