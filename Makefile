# Ployz: one Makefile, no recursion. A program is its folder's *.c plus libployz.a; adding a file
# needs no edit here.
#
#   make demo     install what is needed, build, and run three machines; one is then removed and one loses power
#                 (KEEP=1 leaves it running, make demo-end ends it)
#   make check    install what the tests need, build, run every test
#                 (make check-quick: those without containers)
#   make check-system  the installed system, in a machine with its own systemd
#                 (make check-units: its units alone; make check-kernel: the mesh in a kernel with WireGuard;
#                 make check-machines: several machines)
#   make check-lab     the package on booted machines, from its installation to its purge; RELEASES="12 13"
#   make check-hostile  what a program in a container, a stolen password, a stranger's manifest, an operator of one
#                 namespace and a stolen machine try, and what refuses it
#   make check-thread  what shares the bus with nats.c's threads, with ThreadSanitizer looking on
#   make check-rollouts  random rollouts, RUNS=1000000 of them
#   make check-mesh    many machines: joins, and every fault of a machine at every phase of a deploy
#   make check-quorum  the store on several machines: faults at every step of each change; about 90 minutes
#   make check-crash   every fault, at every phase of a deploy: about half an hour
#   make check-model   the models of the deploy protocol, with all their bounds and mutations
#   make check-mutants random mutants of FILES, and how many of them the quick tests notice
#   make fuzz     throw hostile bytes at everything that strangers write: tests/fuzz/NAME.c
#                 (make fuzz-corpus keeps the inputs that reached something new)
#   make bench-NAME   measure tests/bench/NAME: deploy, overhead, switch, propagate, start, footprint, filter, dns,
#                  gateway, peers, lan, reach, stream, failover, lease, quorum, fleet;
#                  MACHINES=3 with deploy and switch: over three machines
#   make          build into $(BUILD)
#   make lint     the static checks of tests/lint; CHECKS= and FILES= select some
#   make format   rewrite the C sources, or FILES, with clang-format
#   make deb      the packages for Debian, into $(BUILD)/deb/RELEASE; RELEASES="12 13"
#   make install  DESTDIR= PREFIX=/usr
#
# V=1 shows commands; SAN=address,undefined or SAN=thread builds with sanitizers.

VERSION := 0.1.0
comma := ,
BUILD ?= build$(if $(SAN),-$(subst $(comma),-,$(SAN)))
PREFIX ?= /usr
CC ?= cc
DAEMONS := meshd leased placerd routed dnsd agentd
PROGRAMS := $(DAEMONS) ployzctl
PACKAGES := libnats jansson libsystemd libcurl libknot yaml-0.1 libsodium libmnl libnftables

Q := $(if $(V),,@)
# Where the build is not what was asked for (TERSE), a line a program is enough.
say = $(if $(V),,@$(if $(and $(TERSE),$(filter CC CLANG,$(1))),,printf '  %-7s %s\n' $(1) $(2);))

# pkg-config is asked once, when something is built; a bare machine can still `make demo`.
ifeq ($(origin PKG_CFLAGS),undefined)
PKG_CFLAGS := $(shell pkg-config --cflags $(PACKAGES) 2>/dev/null)
PKG_LIBS := $(shell pkg-config --libs $(PACKAGES) 2>/dev/null)
endif

WARNINGS := -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wvla -Wformat=2 -Wpointer-arith -Wundef -Werror
HARDENING := $(if $(SAN),,-D_FORTIFY_SOURCE=2) -fstack-protector-strong -fstack-clash-protection -fPIE
CFLAGS ?= -O2 -g
# gcc's two runtimes do not share a log: beside address, what is undefined is a trap, and address tells of it.
SANITIZE := $(if $(SAN),-fsanitize=$(SAN) $(if $(filter address,$(subst $(comma), ,$(SAN))),\
	-fsanitize-undefined-trap-on-error,-fno-sanitize-recover=all) -fno-omit-frame-pointer)
override CFLAGS += -std=gnu11 $(WARNINGS) $(HARDENING) $(SANITIZE)
override CPPFLAGS += -I. -D_GNU_SOURCE -DPLOYZ_VERSION='"$(VERSION)"' $(PKG_CFLAGS) -MMD -MP
override LDFLAGS += -pie -Wl,-z,relro,-z,now,-z,noexecstack,--as-needed $(if $(SAN),-fsanitize=$(SAN))
LIBS := $(PKG_LIBS) -lm -pthread

LIB_OBJECTS := $(patsubst %.c,$(BUILD)/%.o,$(wildcard lib/*.c lib/model/*.c))
BINARIES := $(addprefix $(BUILD)/bin/,$(PROGRAMS))
# tests/NAME.c is a TAP program. tests/DAEMON-NAME.c is linked with that daemon's files.
TESTS := $(patsubst tests/%.c,$(BUILD)/tests/%,$(wildcard tests/*.c))
# tests/tool/NAME.c is a program that tests use.
TOOLS := $(patsubst tests/tool/%.c,$(BUILD)/tool/%,$(wildcard tests/tool/*.c))
TOOL_SCRIPTS := $(BUILD)/tool/engine-fake $(BUILD)/tool/engine-link

UNITS := $(wildcard $(foreach kind,service socket path target,*/ployz*.$(kind)))
MANUALS := $(wildcard man/*.[1-9])
LOG := $(BUILD)/setup.log
# As many jobs as there are processors, unless -j was said.
JOBS = $(if $(filter -j% --jobserver%,$(MAKEFLAGS)),,-j$(shell nproc))

.PHONY: all tests tools fuzzers clean demo demo-end check check-quick check-thread check-crash check-rollouts check-model \
	check-mutants check-system check-units check-kernel check-machines check-mesh check-mesh-short check-hostile fuzz fuzz-corpus \
	check-quorum check-quorum-short check-lab check-lab-short deb lab-deb lint lint-files format install setup setup-check setup-fuzz
.SECONDEXPANSION:
.SECONDARY:

# The empty recipe: that there was nothing to do is no news.
all: $(BINARIES)
	@:
tests: $(TESTS) tools
	@:
tools: $(TOOLS) $(TOOL_SCRIPTS)
	@:

$(BUILD)/%.o: %.c
	@mkdir -p $(@D)
	$(call say,CC,$<)$(CC) $(CPPFLAGS) $(CFLAGS) -c -o $@ $<

# The assembler includes the script, so the compiler does not list it as a dependency.
$(BUILD)/ployzctl/setup/remote.o: ployzctl/setup/remote.sh

$(BUILD)/libployz.a: $(LIB_OBJECTS)
	$(call say,AR,$@)rm -f $@ && ar rcs $@ $^

# The objects of a program's directory and its subdirectories.
objects = $(patsubst %.c,$(BUILD)/%.o,$(wildcard $(1)/*.c $(1)/*/*.c))

$(BINARIES): $(BUILD)/bin/%: $$(call objects,$$*) $(BUILD)/libployz.a
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

# tests/routed-table.c needs routed's files; their main is program_main there.
room = $(filter $(PROGRAMS),$(firstword $(subst -, ,$(1))))
room_objects = $(if $(1),$(patsubst $(BUILD)/$(1)/$(1).o,$(BUILD)/$(1)/$(1).guest.o,$(call objects,$(1))))

$(BUILD)/%.guest.o: $(BUILD)/%.o
	@objcopy --redefine-sym main=program_main $< $@

# tests/rollouts/ is the world in which tests run leased's rollouts.
ROLLOUT_TESTS := $(patsubst tests/%.c,$(BUILD)/tests/%,$(wildcard tests/leased-*.c))
$(ROLLOUT_TESTS): $(BUILD)/tests/%: $(BUILD)/tests/%.o $$(call room_objects,leased) $$(call objects,tests/rollouts) \
		$(BUILD)/libployz.a
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(BUILD)/tests/%: $(BUILD)/tests/%.o $$(call room_objects,$$(call room,$$*)) $(BUILD)/libployz.a
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

# tests/lib/surroundings.h defines what stands around a daemon in the place of the library's.
$(patsubst tests/%.c,$(BUILD)/tests/%,$(shell grep -slE "tests/(lib/surroundings|fuzz/fake/loop)\.h" tests/*.c)): LDFLAGS += -Wl,--allow-multiple-definition
# This test fakes the engines and the bus, and shortens the daemon's timers.
$(BUILD)/tests/agentd-copy: LDFLAGS += -Wl,--allow-multiple-definition -Wl,--wrap=timer_arm

$(TOOL_SCRIPTS): $(BUILD)/tool/%: tests/lib/%
	@install -D $< $@

$(BUILD)/tool/%: $(BUILD)/tests/tool/%.o $(BUILD)/libployz.a
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(BUILD)/tool/switch: $(addprefix $(BUILD)/,tests/tool/switch.o ployzctl/dev/lan.o ployzctl/dev/ports.o libployz.a)
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

# Shakes hands for a WebSocket, as testsvc does.
$(BUILD)/tool/linger: LIBS += -lnettle

# Runs inside an image that holds nothing else: no libraries, no loader.
$(BUILD)/tool/testsvc: tests/tool/testsvc.c tests/tool/wire.h
	@mkdir -p $(@D)
	$(call say,LD,$@)$(CC) -I. -std=gnu11 -D_GNU_SOURCE -O2 $(WARNINGS) -static -pthread -o $@ $< -lresolv -lnettle

# tests/fuzz/NAME.c is a libFuzzer target; tests/fuzz/DAEMON-NAME.c may use that daemon's files, in which main
# has another name. clang builds them apart from the rest, with the sanitizers. What a target defines itself
# (another side that answers whatever it likes) is linked in the place of ours.
FUZZ := $(BUILD)/fuzz
FUZZERS := $(patsubst tests/fuzz/%.c,$(FUZZ)/%,$(wildcard tests/fuzz/*.c))
FUZZ_SAN := address,undefined
FUZZ_CFLAGS := -std=gnu11 $(WARNINGS) -O2 -g -fno-omit-frame-pointer -fsanitize=fuzzer-no-link,$(FUZZ_SAN) \
	-fno-sanitize-recover=all -fprofile-instr-generate -fcoverage-mapping

fuzzers: $(FUZZERS)

$(FUZZ)/obj/%.o: %.c Makefile
	@mkdir -p $(@D)
	$(call say,CLANG,$<)clang $(CPPFLAGS) $(FUZZ_CFLAGS) $(FUZZ_MAIN) -c -o $@ $<

$(foreach program,$(PROGRAMS),$(FUZZ)/obj/$(program)/$(program).o): FUZZ_MAIN := -Dmain=program_main -Wno-missing-prototypes

$(FUZZ)/obj/libployz.a: $(patsubst %.c,$(FUZZ)/obj/%.o,$(wildcard lib/*.c lib/model/*.c))
	$(call say,AR,$@)rm -f $@ && ar rcs $@ $^

$(FUZZ)/obj/fuzz.a: $(patsubst %.c,$(FUZZ)/obj/%.o,$(wildcard tests/fuzz/lib/*.c))
	$(call say,AR,$@)rm -f $@ && ar rcs $@ $^

fuzz_objects = $(patsubst %.c,$(FUZZ)/obj/%.o,$(wildcard $(1)/*.c $(1)/*/*.c))
$(patsubst %,$(FUZZ)/obj/%.a,$(PROGRAMS)): $(FUZZ)/obj/%.a: $$(call fuzz_objects,$$*)
	$(call say,AR,$@)rm -f $@ && ar rcs $@ $^

# Memory that is gone ends a daemon by _exit(), which libFuzzer would not see.
$(FUZZERS): $(FUZZ)/%: $(FUZZ)/obj/tests/fuzz/%.o $$(addprefix $(FUZZ)/obj/,$$(addsuffix .a,$$(call room,$$*))) \
		$(FUZZ)/obj/fuzz.a $(FUZZ)/obj/libployz.a
	$(call say,LD,$@)clang -fsanitize=fuzzer,$(FUZZ_SAN) -fprofile-instr-generate \
		-Wl,--wrap=mem_exhausted,--allow-multiple-definition -o $@ $< -Wl,--start-group $(filter %.a,$^) -Wl,--end-group $(LIBS)

# What is installed here changes what pkg-config says above: the build is a make of its own.
setup:
	@tests/setup/packages -l $(LOG) build run

setup-check:
	@tests/setup/packages -l $(LOG) build run check fuzz
	@tests/setup/nats-servers -l $(LOG) $(BUILD)/nats

demo: setup
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes all tools
	@BUILD=$(BUILD) KEEP=$(KEEP) tests/demo

demo-end:
	@BUILD=$(BUILD) tests/demo end

check: setup-check
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes all tests fuzzers
	@BUILD=$(BUILD) tests/run

# Without containers: what takes seconds.
check-quick: setup-check
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes all tests fuzzers
	@BUILD=$(BUILD) tests/run quick

# What is installed, started by systemd in a machine of namespaces, and what attackers cannot do there.
check-system: check-lab-short check-units check-kernel check-machines check-mesh-short check-quorum-short

# The releases of Debian that packages are built for and tested on.
RELEASES = $(shell . tests/setup/mirror.sh && debian_release)
deb check-lab: RELEASES = 12 13
for_releases = set -e; export BUILD=$(BUILD); for release in $(RELEASES); do $(1); done

deb:
	@tests/setup/packages -l $(LOG) build system
	@$(call for_releases,debian/build-package release $$release; debian/build-package check $$release)

# What a lab needs: the package from the objects that are already built, and the machines' tree.
lab-deb:
	@tests/setup/packages -l $(LOG) build system
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes all tools
	@. tests/lab/lab.sh; lab_obstacle >/dev/null || { \
		$(call for_releases,debian/build-package test $$release; tests/setup/tree machine $$release >/dev/null); }

# The short form runs a selection of the cases, on this machine's release.
check-lab-short: export LAB_SHORT := yes
check-lab check-lab-short: lab-deb
	@tests/setup/nats-servers -l $(LOG) $(BUILD)/nats
	@. tests/lab/lab.sh; lab_obstacle >/dev/null || { $(call for_releases,debian/build-package previous $$release); }
	@BUILD=$(BUILD) tests/lab/run $(RELEASES)

check-units: lab-deb
	@BUILD=$(BUILD) tests/run quick tests/system/units.t tests/system/mesh.t tests/system/installed.t

# The device of the mesh, in a virtual machine whose kernel has WireGuard.
check-kernel:
	@tests/setup/packages -l $(LOG) build check kernel
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes $(BUILD)/tests/meshd-device
	@BUILD=$(BUILD) tests/run quick tests/system/kernel.t

# Four attackers, each attempt on a line; the last line is their count.
check-hostile: setup-check lab-deb
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes all tests
	@BUILD=$(BUILD) tests/hostile

# Where threads hand over: lib/bus, driven hard, and the daemons on top of it. A build of its own; each report is a
# failed test.
THREAD_TESTS := $(patsubst %,tests/%.t,handover bus leased placerd dnsd routed meshd meshd-store meshd-machine agentd)
check-thread:
	@tests/setup/packages -l $(LOG) build run check
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes SAN=thread BUILD=build-thread all tools
	@BUILD=build-thread tests/run $(THREAD_TESTS)

# Random rollouts in a simulated world: RUNS of them (100,000 are part of make check).
RUNS ?= 1000000
check-rollouts: setup-check
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes $(BUILD)/tests/leased-rollouts
	@$(BUILD)/tests/leased-rollouts $(RUNS) $(SEED)

# Every fault test with all its cases; the last line is their count.
check-crash: setup-check
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes all tests
	@BUILD=$(BUILD) tests/crash

# Several machines: each daemon's part, and `ployzctl dev --machines`.
MACHINES_TESTS := $(patsubst %,tests/system/%.t,join reach reach-deploy containers-apart containers-podman dev-machines \
	dev-podman deploys-machines)
check-machines:
	@tests/setup/packages -l $(LOG) build run check
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes all tools
	@BUILD=$(BUILD) tests/run quick $(MACHINES_TESTS)

# The machines of `ployzctl dev --machines`: joins, and deploys during which one of them fails; the last line is the
# count. The short form runs a selection of the cases.
MESH_TESTS := $(wildcard tests/system/mesh-*.t)
check-mesh: setup-check
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes all tools
	@BUILD=$(BUILD) COUNT=mesh tests/crash $(MESH_TESTS)

check-mesh-short:
	@tests/setup/packages -l $(LOG) build run check
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes all tools
	@BUILD=$(BUILD) COUNT=mesh FAULTS= tests/crash $(MESH_TESTS)

# The store on several machines, with both versions of nats-server; the last line is the count. The short form has a
# selection of the cases.
QUORUM_TESTS := $(wildcard tests/system/quorum-*.t)
check-quorum-short: export FAULTS :=
check-quorum check-quorum-short: setup-check
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes all tools
	@BUILD=$(BUILD) COUNT=quorum tests/crash $(QUORUM_TESTS)

# The models of the deploy protocol in SPIN, each explored completely within its bounds; the last line is the count.
check-model:
	@tests/setup/packages -l $(LOG) build check
	@tests/model/run

# N random mutants of FILES (leased and the shared parts of the protocol), chosen by SEED, and the quick tests; the last
# line is their count.
check-mutants: setup-check
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes all tests
	@BUILD=$(BUILD) tests/mutants $(if $(N),-n $(N)) $(if $(SEED),-s $(SEED)) $(FILES)

setup-fuzz:
	@tests/setup/packages -l $(LOG) build fuzz

fuzz: setup-fuzz
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes fuzzers
	@BUILD=$(BUILD) tests/fuzz/run

fuzz-corpus: setup-fuzz
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes fuzzers
	@BUILD=$(BUILD) tests/fuzz/run keep

# Measurements: tests/bench/NAME says what and how; the last line is the figures.
bench-peers: $(BUILD)/tests/meshd-device
bench-failover bench-lease bench-quorum bench-fleet: setup-check
bench-%: tests/bench/%
	@tests/setup/packages -l $(LOG) build run bench
	@$(MAKE) --no-print-directory $(JOBS) TERSE=yes all tools
	@BUILD=$(BUILD) tests/bench/$*

lint:
	@tests/setup/packages -l $(LOG) build lint
	@$(MAKE) --no-print-directory lint-files

# $(CPPFLAGS) says -D…='"…"': it goes through the environment, where nothing takes its quotes away.
lint-files: export LINT_FLAGS = $(filter-out -MMD -MP,$(CPPFLAGS)) -std=gnu11
lint-files:
	@tests/lint $(CHECKS) $(FILES)

format:
	@tests/setup/packages -l $(LOG) lint
	@tests/lint reformat $(FILES)

install: all
	install -d $(DESTDIR)$(PREFIX)/bin $(DESTDIR)$(PREFIX)/lib/ployz $(DESTDIR)$(PREFIX)/share/doc/ployz/examples
	install -m 755 $(BUILD)/bin/ployzctl $(DESTDIR)$(PREFIX)/bin/
	install -m 755 $(addprefix $(BUILD)/bin/,$(DAEMONS)) $(DESTDIR)$(PREFIX)/lib/ployz/
	install -m 644 $(wildcard examples/*.*) $(DESTDIR)$(PREFIX)/share/doc/ployz/examples/
	install -m 755 examples/image $(DESTDIR)$(PREFIX)/share/doc/ployz/examples/
	install -d $(DESTDIR)$(PREFIX)/lib/systemd/system
	install -m 644 $(UNITS) $(DESTDIR)$(PREFIX)/lib/systemd/system/
	cd $(DESTDIR)$(PREFIX)/lib/systemd/system && sed -i 's,=/usr/lib/ployz/,=$(PREFIX)/lib/ployz/,' $(notdir $(UNITS))
	install -D -m 644 meshd/ployz.sysusers $(DESTDIR)$(PREFIX)/lib/sysusers.d/ployz.conf
	$(foreach page,$(MANUALS),install -D -m 644 $(page) \
		$(DESTDIR)$(PREFIX)/share/man/man$(subst .,,$(suffix $(page)))/$(notdir $(page)) &&) :
	$(if $(DESTDIR),,systemd-sysusers $(PREFIX)/lib/sysusers.d/ployz.conf)

clean:
	rm -rf $(BUILD)

-include $(shell find $(BUILD) \( -path $(BUILD)/trees -o -path $(BUILD)/deb \) -prune -o -type f -name '*.d' -print 2>/dev/null)
