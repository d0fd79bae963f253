# Builds, tests and installs Ployz. A program consists of the *.c files of its directory and libployz.a, so a new file
# needs no change here. HACKING.md describes the usual tasks.
#
#   make                 build into $(BUILD)
#   make install         install; DESTDIR= PREFIX=/usr
#   make install-client  install only ployzctl, its manuals, the guides, its completions and the JSON Schemas
#   make deb             build the Debian packages into $(BUILD)/deb/12; they also install on later systems
#   make dist            write a release into $(BUILD)/dist: packages, apt repository, client archives, checksums and site;
#                        KEY= signs it with that key of gpg; URL= is its address; ARCHITECTURES="amd64 arm64"
#   make manuals         rewrite the generated parts of the manual pages
#   make site            render the guides and the manual pages as HTML into $(BUILD)/site
#   make demo            install the dependencies, build, and run three machines, of which one is removed and one loses
#                        power; KEEP=1 leaves the cluster running, and make demo-end stops it
#   make screenshots     take the pictures in docs/images again
#   make lint            run the static checks of tests/lint; CHECKS= and FILES= select some
#   make lint-new        run them on the files that tests/new-files lists, with a limit on the depth of the analyzer
#   make format          rewrite the C sources, or FILES, with clang-format
#
#   make check           the gate: install the dependencies, build, and run the short tests
#   make check-all       run the gate's tests and the long ones, unless they have passed on this commit; MINUTES= NAMES=
#   make check-soak      the same for the seeded campaigns, the timed waits and the sanitizers
#   make check-NAME      run a selection of the tests, which tests/README.md lists; check-files runs FILES
#   make check-mutants   count the random mutants of FILES, or of the lines changed since the commit SINCE, that the gate detects
#   make fuzz            fuzz the parsers of untrusted input (tests/unit/fuzz/NAME.c); make fuzz-corpus also saves the inputs
#                        that increase coverage
#   make bench-NAME      run tests/bench/NAME: deploy, overhead, wan, switch, propagate, start, footprint, dns,
#                        gateway, reach, stream, failover, quorum, fleet, describe, exec, compose, migrate,
#                        branch, freeze, standby, volume-memory, offsite, plan, scale, ship, status, release,
#                        blog, desk, versus, page or demo;
#                        MACHINES=3 runs deploy and switch on three machines
#   make bench-rivals    take Ployz, Nomad and Swarm through the same failures, and compare the failed requests and the
#                        times; ROUNDS=3; SYSTEMS= and EVENTS= select some
#   make bench-all       run every other benchmark, or those in BENCHES, and print the table of docs/performance.md
#
# V=1 shows commands; SAN=address,undefined or SAN=thread builds with sanitizers.

VERSION := 0.6.0
comma := ,
BUILD ?= build$(if $(SAN),-$(subst $(comma),-,$(SAN)))
PREFIX ?= /usr
CLANG ?= clang-22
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

# The compiler is cc, or else the gcc-16 that tests/setup/gcc installs. An older one is refused only when something is
# compiled, because the set-up has to run without it.
is_gcc_16 = $(shell [ "$$(echo __GNUC__ | $(1) -E -P - 2>/dev/null)" -ge 16 ] 2>/dev/null && echo yes)
ifeq ($(origin CC),default)
CC := $(if $(call is_gcc_16,cc),cc,gcc-16)
endif
ifeq ($(call is_gcc_16,$(CC)),yes)
GCC = $(CC)
else
GCC = $(error cannot compile with $(CC): Ployz needs GCC 16 or newer; name one with CC=, or leave CC unset and run `make setup` as root)
endif

# ccache is used if it can write its directory; CCACHE= turns it off. The objects do not name the clone's directory, so
# all clones share them.
ifeq ($(origin CCACHE),undefined)
CCACHE := $(shell { dir=$$(ccache --get-config cache_dir) && mkdir -p "$$dir" && [ -w "$$dir" ]; } 2>/dev/null && echo ccache)
endif
export CCACHE_COMPILERCHECK ?= content
# Debian's ccache does not know #embed, and would return the old object after a change of the embedded file.
cache = $(if $(findstring #embed,$(file <$<)),,$(CCACHE))
RELATIVE := -fdebug-prefix-map="$$PWD"=.

# pkg-config runs once. Its errors are ignored, so that `make demo` works before the packages are installed.
ifeq ($(origin PKG_CFLAGS),undefined)
PKG_CFLAGS := $(shell $(PKG_CONFIG) --cflags $(PACKAGES) 2>/dev/null)
PKG_LIBS := $(shell $(PKG_CONFIG) --libs $(PACKAGES) 2>/dev/null)
endif

STANDARD := -std=gnu23
WARNINGS := -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wvla -Wformat=2 -Wpointer-arith -Wundef -Werror
# Fortified functions hide faults from the sanitizers, and need optimisation.
HARDENING := -fhardened $(if $(SAN),-U_FORTIFY_SOURCE) $(if $(SAN)$(filter -O0,$(CFLAGS)),-Wno-hardened)
CFLAGS ?= -O2 -g
# gcc's ASan and UBSan runtimes do not share a log file. When both are enabled, undefined behaviour traps and ASan
# reports the trap.
SANITIZE := $(if $(SAN),-fsanitize=$(SAN) $(if $(filter address,$(subst $(comma), ,$(SAN))),\
	-fsanitize-undefined-trap-on-error,-fno-sanitize-recover=all) -fno-omit-frame-pointer)
override CFLAGS += $(STANDARD) $(WARNINGS) $(HARDENING) $(SANITIZE)
override CPPFLAGS += -I. -D_GNU_SOURCE -DPLOYZ_VERSION='"$(VERSION)"' $(PKG_CFLAGS) -MMD -MP
override LDFLAGS += -fhardened -Wl,-z,noexecstack,--as-needed $(if $(SAN),-fsanitize=$(SAN))
# Packed relocations save each daemon about 90 kB of memory. The binutils of Debian 12 know them only for x86.
override LDFLAGS += $(if $(filter x86_64-%,$(shell $(CC) -dumpmachine 2>/dev/null)),-z pack-relative-relocs)
# The sonames of libknot and libunistring differ between the releases of Debian. The package links both statically.
KNOT_LIBS ?= -lknot
LIBS := $(patsubst -lknot,$(KNOT_LIBS),$(PKG_LIBS)) -l:libunistring.a -lm -pthread

LIB_OBJECTS := $(patsubst %.c,$(BUILD)/%.o,$(wildcard lib/*/*.c lib/*/*/*.c))
BINARIES := $(addprefix $(BUILD)/bin/,$(PROGRAMS))
# tests/unit/PROGRAM/NAME.c and tests/unit/libployz/NAME.c are TAP programs.
TEST_SOURCES := $(wildcard $(patsubst %,tests/unit/%/*.c,$(PROGRAMS) libployz))
TESTS := $(patsubst %.c,$(BUILD)/%,$(TEST_SOURCES))
# tests/tool/NAME.c is a program that tests use.
TOOLS := $(patsubst tests/tool/%.c,$(BUILD)/tool/%,$(wildcard tests/tool/*.c))
TOOL_SCRIPTS := $(BUILD)/tool/engine-fake $(BUILD)/tool/engine-link
# The programs of an imagined later version, which has a new manifest key and a new option (tests/lib/next).
NEXT := $(BUILD)/next
NEXT_BINARIES := $(addprefix $(NEXT)/bin/,$(PROGRAMS))
NEXT_OBJECTS := $(NEXT)/version.o $(NEXT)/manifest.o

UNITS := $(wildcard $(foreach kind,service socket path target slice,*/ployz*.$(kind) */units/ployz*.$(kind)))
MANUALS := $(wildcard man/*.[1-9])
LOG := $(BUILD)/setup.log
# One job per processor, unless -j was given.
PARALLEL = $(if $(filter -j% --jobserver%,$(MAKEFLAGS)),,-j$(shell nproc))

.PHONY: all tests tools fuzzers clean setup demo demo-end deb lab-deb dist manuals site lint lint-new lint-files format install \
	install-client bench-all bench-rivals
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
	$(call say,CC,$<)$(cache) $(GCC) $(RELATIVE) $(CPPFLAGS) $(CFLAGS) -c -o $@ $<

# The changelog changes with VERSION.
$(patsubst %.c,$(BUILD)/%.o,$(shell grep -rlsF --include='*.c' PLOYZ_VERSION lib tests $(PROGRAMS))): debian/changelog

$(BUILD)/libployz.a: $(LIB_OBJECTS)
	$(call say,AR,$@)rm -f $@ && ar rcs $@ $^

# The objects of a program's directory and its subdirectories.
objects = $(patsubst %.c,$(BUILD)/%.o,$(wildcard $(1)/*.c $(1)/*/*.c $(1)/*/*/*.c))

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
# This one also uses placerd's planner. It exports only plan_make(), because leased has some of its other names.
$(addprefix $(BUILD)/tests/unit/leased/,verb-phases pauses history split-hash copies): $(call objects,tests/lib/operations) $(BUILD)/placerd/planner.guest.o
$(BUILD)/placerd/planner.guest.o: $(call objects,placerd/planner)
	@$(CC) -r -nostdlib -o $@.all $^ && $(OBJCOPY) --keep-global-symbol=plan_make $@.all $@

$(TESTS): $(BUILD)/tests/unit/%: $(BUILD)/tests/unit/%.o $$(call program_objects,$$(call program_of,$$*)) $(BUILD)/libployz.a
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $(filter %.o,$^) $(filter %.a,$^) $(LIBS)

$(NEXT)/version.c: tests/lib/next/version.sed lib/base/version.c
$(NEXT)/manifest.c: tests/lib/next/manifest.sed lib/model/manifest/manifest.c
$(NEXT)/new-commands.c: tests/lib/next/new-commands.sed ployzctl/core/new-commands.c
$(NEXT_OBJECTS:.o=.c) $(NEXT)/new-commands.c:
	@mkdir -p $(@D) && sed -f $^ >$@
$(NEXT_OBJECTS) $(NEXT)/new-commands.o: %.o: %.c
	$(call say,CC,$<)$(cache) $(GCC) $(RELATIVE) $(CPPFLAGS) $(CFLAGS) -c -o $@ $<
$(NEXT)/bin/ployzctl: $(NEXT)/new-commands.o
next_objects = $(filter-out %/new-commands.o,$(call objects,$(1)))
$(NEXT_BINARIES): $(NEXT)/bin/%: $$(call next_objects,$$*) $(NEXT_OBJECTS) $(BUILD)/libployz.a
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $(filter %.o,$^) $(filter %.a,$^) $(LIBS)

# These headers define fakes that replace functions of the library.
$(patsubst tests/%.c,$(BUILD)/tests/%,$(shell grep -slE "tests/(lib/(surroundings|fake-helper)|unit/fuzz/fake/loop)\.h" $(TEST_SOURCES) /dev/null)): LDFLAGS += -Wl,--allow-multiple-definition
# This test fakes the engines and the bus, and shortens the daemon's timers.
$(BUILD)/tests/unit/agentd/copy: LDFLAGS += -Wl,--allow-multiple-definition -Wl,--wrap=timer_arm
# These tests fake the steps that `failover` calls.
$(addprefix $(BUILD)/tests/unit/ployzctl/failover-,deploy machines): LDFLAGS += -Wl,--allow-multiple-definition
# These tests fake the session and the daemons.
$(addprefix $(BUILD)/tests/unit/ployzctl/,branch-verbs protect-steps variable-verbs): LDFLAGS += -Wl,--allow-multiple-definition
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

$(BUILD)/tool/compose-dump: $(BUILD)/tests/tool/compose-dump.o $(filter-out %/shorthand.o,$(call objects,ployzctl/client/compose)) \
		$(BUILD)/ployzctl/core/key-files.o $(BUILD)/libployz.a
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
	$(call say,LD,$@)$(GCC) -I. $(STANDARD) -D_GNU_SOURCE -O2 $(WARNINGS) -static -pthread -o $@ $< -lresolv -lnettle
$(BUILD)/tests/lib/rivals/service: tests/lib/rivals/service.c
	@mkdir -p $(@D)
	$(call say,LD,$@)$(GCC) $(STANDARD) -D_GNU_SOURCE -O2 $(WARNINGS) -static -pthread -o $@ $<

# tests/unit/fuzz/NAME.c is a libFuzzer target; tests/unit/fuzz/DAEMON-NAME.c may use that daemon's files, in which main is
# renamed. clang builds them in a separate directory, with sanitizers. A function that a target defines, such as a fake
# peer, replaces the product's function of the same name.
FUZZ := $(BUILD)/fuzz
FUZZERS := $(patsubst tests/unit/fuzz/%.c,$(FUZZ)/%,$(wildcard tests/unit/fuzz/*.c))
FUZZ_SAN := address,undefined
FUZZ_CFLAGS := $(STANDARD) $(WARNINGS) -O2 -g -fno-omit-frame-pointer -fsanitize=fuzzer-no-link,$(FUZZ_SAN) \
	-fno-sanitize-recover=all -fprofile-instr-generate -fcoverage-mapping

fuzzers: $(FUZZERS)

$(FUZZ)/obj/%.o: %.c Makefile
	@mkdir -p $(@D)
	$(call say,CLANG,$<)$(cache) $(CLANG) $(CPPFLAGS) $(FUZZ_CFLAGS) $(FUZZ_MAIN) -c -o $@ $<

$(foreach program,$(PROGRAMS),$(FUZZ)/obj/$(program)/$(program).o): FUZZ_MAIN := -Dmain=program_main -Wno-missing-prototypes

$(FUZZ)/obj/libployz.a: $(patsubst %.c,$(FUZZ)/obj/%.o,$(wildcard lib/*/*.c lib/*/*/*.c))
	$(call say,AR,$@)rm -f $@ && ar rcs $@ $^

$(FUZZ)/obj/fuzz.a: $(patsubst %.c,$(FUZZ)/obj/%.o,$(wildcard tests/unit/fuzz/lib/*.c))
	$(call say,AR,$@)rm -f $@ && ar rcs $@ $^

fuzz_objects = $(patsubst %.c,$(FUZZ)/obj/%.o,$(wildcard $(1)/*.c $(1)/*/*.c $(1)/*/*/*.c))
$(patsubst %,$(FUZZ)/obj/%.a,$(PROGRAMS)): $(FUZZ)/obj/%.a: $$(call fuzz_objects,$$*)
	$(call say,AR,$@)rm -f $@ && ar rcs $@ $^

# mem_exhausted() is wrapped because it calls _exit(), which libFuzzer would not report.
$(FUZZERS): $(FUZZ)/%: $(FUZZ)/obj/tests/unit/fuzz/%.o $$(addprefix $(FUZZ)/obj/,$$(addsuffix .a,$$(call program_of,$$*))) \
		$(FUZZ)/obj/fuzz.a $(FUZZ)/obj/libployz.a
	$(call say,LD,$@)$(CLANG) -fsanitize=fuzzer,$(FUZZ_SAN) -fprofile-instr-generate \
		-Wl,--wrap=mem_exhausted,--allow-multiple-definition -o $@ $< -Wl,--start-group $(filter %.a,$^) -Wl,--end-group $(LIBS)

# Installing packages changes the output of pkg-config, so the targets below build in a separate make.
setup:
	@tests/setup/packages -l $(LOG) build run
	@tests/setup/nats-servers $(BUILD)/nats newer

demo: setup
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes all $(BUILD)/tool/load
	@BUILD=$(BUILD) KEEP=$(KEEP) tests/demo

demo-end:
	@BUILD=$(BUILD) tests/demo end

deb:
	@tests/setup/packages -l $(LOG) build system
	@export BUILD=$(BUILD); debian/build-package release 12 && debian/build-package check 12

manuals: all
	@for page in $(MANUALS); do \
		PATH=$(BUILD)/bin:$$PATH man/generate $$page >$(BUILD)/page && cp $(BUILD)/page $$page || exit; \
	done

site:
	@tests/setup/packages -l $(LOG) site
	$(call say,SITE,$(BUILD)/site/index.html)rm -rf $(BUILD)/site && site/render $(BUILD)/site

ARCHITECTURES ?= amd64 arm64
dist:
	@tests/setup/packages -l $(LOG) build system site
	@BUILD=$(BUILD) KEY='$(KEY)' URL='$(URL)' TAG='$(TAG)' debian/dist $(ARCHITECTURES)

# Prerequisites of a lab: the package, made from the existing objects, and the root file systems of machines
# with these releases of Debian.
RELEASES = $(shell . tests/setup/mirror.sh && debian_release)
lab-deb:
	@tests/setup/packages -l $(LOG) build system
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes all tools
	@. tests/hosts/lab/lab.sh; lab_obstacle >/dev/null || { set -e; export BUILD=$(BUILD); debian/build-package test 12; \
		for release in $(RELEASES); do tests/setup/tree machine $$release >/dev/null; done; }

-include tests/tests.mk

# The comment at the top of tests/bench/NAME describes the measurement. The last line of the output has the results.
bench-failover bench-quorum bench-fleet bench-release: setup-check
bench-all:
	@BUILD=$(BUILD) tests/bench/all
bench-rivals:
	@tests/setup/packages -l $(LOG) build run system rivals
	@$(MAKE) --no-print-directory --silent $(PARALLEL) TERSE=yes all $(BUILD)/tests/lib/rivals/service
	@BUILD=$(BUILD) tests/bench/rivals
bench-%: tests/bench/%
	@tests/setup/packages -l $(LOG) build run bench $(if $(filter migrate branch standby ship release,$*),example) \
		$(filter offsite ship,$*) $(if $(filter release,$*),offsite)
	@$(MAKE) --no-print-directory $(PARALLEL) TERSE=yes all tools
	@BUILD=$(BUILD) tests/bench/$*

lint:
	@tests/setup/packages -l $(LOG) build lint
	@$(MAKE) --no-print-directory lint-files

# At its full depth of 225,000 nodes, the analyzer takes most of the time of all checks.
lint-new:
	@$(MAKE) --no-print-directory lint ANALYZER_NODES=20000 CHECKS='new $(CHECKS)'

# $(CPPFLAGS) contains nested quotes (-D…='"…"'), which are preserved only if it is passed in the environment.
lint-files: export LINT_FLAGS = $(filter-out -MMD -MP,$(CPPFLAGS)) $(STANDARD)
lint-files:
	@tests/lint $(CHECKS) $(FILES)

format:
	@tests/setup/packages -l $(LOG) lint
	@tests/lint reformat $(FILES)

install-client: $(BUILD)/bin/ployzctl
	install -D -m 755 $< $(DESTDIR)$(PREFIX)/bin/ployzctl
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/man/man1 $(filter-out %-dev.1,$(filter %.1,$(MANUALS)))
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/man/man5 $(filter %.5,$(MANUALS))
	install -D -m 644 ployzctl/meta/mcp/SKILL.md $(DESTDIR)$(PREFIX)/share/ployz/skills/ployz/SKILL.md
	$(foreach file,$(wildcard docs/*.md docs/images/*),install -D -m 644 $(file) $(DESTDIR)$(PREFIX)/share/doc/ployz/$(file) &&) :
	install -D -m 644 ployzctl/meta/completion/ployzctl.bash $(DESTDIR)$(PREFIX)/share/bash-completion/completions/ployzctl
	install -D -m 644 ployzctl/meta/completion/_ployzctl \
		$(DESTDIR)$(PREFIX)/share/zsh/$(if $(filter /usr,$(PREFIX)),vendor-completions,site-functions)/_ployzctl
	install -D -m 644 ployzctl/meta/completion/ployzctl.fish $(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d/ployzctl.fish
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/ployz/schemas $(wildcard ployzctl/meta/schema/*.json)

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
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/doc/ployz/examples/recipes $(wildcard examples/recipes/*)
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

-include $(shell find $(BUILD) \( -path $(BUILD)/trees -o -path $(BUILD)/deb -o -path $(BUILD)/releases \
	-o -path $(BUILD)/mutants \) -prune -o -type f -name '*.d' -print 2>/dev/null)
