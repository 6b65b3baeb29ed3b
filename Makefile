# .ci/run runs build, test, check, chart, race-core, ci-scenarios, round-trip and a short chaos run.
# make nightly runs those in full, and everything else that needs no Docker.
export CGO_ENABLED ?= 0

# The default abbreviation depends on the size of the clone, which a release must not.
VERSION := $(shell git describe --abbrev=12 --tags --always --dirty 2>/dev/null || echo dev)
FUZZTIME ?= 5s
ROUNDS ?= 20

# The last release, and the last one whose shards have to be converted.
RELEASED ?= 5507605d
UNCONVERTED ?= ea13223a

# .ci/run sets this to .ci/record, which notes how to repeat a failed command.
RECORD ?=

.PHONY: build test test-times race race-servers race-core race-compile check apidiff govulncheck fuzz bench bench-peers bench-rows bench-rows-short bench-cluster long-tests ci-scenarios scenarios scenarios-long browsers pods pods-long chart cover model meetings faulty-imports containers packages release powercut chaos outgrow mutants nightly

# There is no profile-guided optimization, because the intake benchmark is no faster with it.
build:
	go build -ldflags '-s -w -X main.version=$(VERSION)' -o . ./cmd/covey ./cmd/covey-deliver ./cmd/covey-paper-agent

test:
	$(RECORD) go test ./...

# Wall and CPU time of each package's tests.
PACKAGES ?= ./...
test-times:
	.ci/test-times $(PACKAGES)

# Runs each test that was added or changed since the commit SINCE 20 times, while the machine is busy.
SINCE ?= $(RELEASED)
.PHONY: repeat
repeat:
	go run ./test/repeat -since '$(SINCE)' $(REPEAT)

# Only the race detector needs cgo. -race also turns on pointer checks, which are very slow
# in SQLite (C translated to Go), so they are off there. Do not add -race=false for it: the
# linker may then pick its uninstrumented copy of sync.Map, which causes false reports.
RACE_FLAGS = -race -gcflags='modernc.org/...=-d=checkptr=0'
RACE = $(RECORD) CGO_ENABLED=1 LONG_TESTS=1 go test $(RACE_FLAGS) -short -parallel 2 -timeout 20m
race:
	$(RACE) ./...

# Leaves out the tools, and the slow packages that start no goroutines.
NOT_SERVERS = bench|cmd|test|placement|rules|internal/(message|calendar/ical|inflate|charset|thread)|outbound/(sign|report|publish)|webmail/(display|calendar|vcard|unwrap)|mailbox/textindex
SERVERS = $$(go list ./... | grep -vE "^$$(go list -m)/($(NOT_SERVERS))(/|$$)")
race-servers:
	$(RACE) $(SERVERS)

# Replication, the links between nodes, and what all servers share. CI has no time for more.
CORE = ./replica ./membership ./storage/seglog ./internal/peer ./internal/relay ./internal/serve
race-core:
	$(RACE) $(CORE)

# Fills the build cache for race-core.
race-compile:
	CGO_ENABLED=1 go list $(RACE_FLAGS) -export -test -deps $(CORE) >/dev/null

check: apidiff
	@test -z "$$(gofmt -l .)" || { echo 'gofmt these:'; gofmt -l .; exit 1; }
	go mod tidy -diff
	go vet ./...
	go tool staticcheck ./...
	$(RECORD) go test -count=1 .

# Fails if the Go API is incompatible with that of the last release.
apidiff:
	.ci/apidiff $(RELEASED)

# Needs access to vuln.go.dev, so only the hosted workflow runs it.
govulncheck:
	go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...

fuzz:
	.ci/fuzz $(FUZZTIME)

bench:
	$(RECORD) go test -run '^$$' -bench=. -benchmem ./...

# Beside Postfix's smtp-sink and Dovecot, on this machine. For a look:
# make bench-peers PEERS='-rounds 1 -duration 2s -readers 256'
bench-peers:
	go run ./test/figures peers $(PEERS)

# Every other row of docs/reference/performance.md; a run that was broken off goes on from
# the file. One row: go run ./test/figures NAME
bench-rows:
	go run ./test/figures all -json figures.json $(ROWS)

# The rows of several nodes; those of networks and power cuts need root. Resumed as
# bench-rows is.
bench-cluster:
	go run ./test/figures cluster -json cluster.json $(ROWS)

# Checks that every benchmark still runs. The figures mean nothing.
bench-rows-short:
	go run ./test/figures all -short
	go run ./test/figures segments -short
	go run ./test/figures peers -short
	go run ./test/figures provider -short
	go run ./test/figures cluster -short

# The tests that go test ./... skips or shortens; see internal/testenv/servertest/long.go.
# A test helper that makes one of those calls must be listed here.
LONG_CALL = (servertest[.](TakesLong|Quick)|sharedByBob|withNewsletter)[(]
LONG_FILES = $(shell grep -rlE --include='*_test.go' '$(LONG_CALL)' .)
long-tests:
	names=$$(awk -F '[ (]' '/^func / { name = $$2 } /$(LONG_CALL)/ { print name }' $(LONG_FILES) | sort -u | paste -sd '|'); \
	$(RECORD) LONG_TESTS=1 go test -count=1 -timeout 20m -run "^($$names)$$" $(sort $(dir $(LONG_FILES)))

# The real binary with real clients, browsers and MTAs, and the in-process cluster
# tests that are too long for go test ./... The pods run alone, because they take priority for the CPU.
scenarios: pods ci-scenarios

ci-scenarios: long-tests
	$(RECORD) COVEY_SCENARIOS=1 go test -count=1 -timeout 20m $$(go list ./test/... | grep -v /test/pods)
	$(RECORD) go test -count=1 -timeout 20m ./node/nodetest -long-only

# All cluster tests with more rounds and with latency assertions, which need an idle
# machine; then every package outside test/ that has tests behind COVEY_SCENARIOS.
SCENARIO_PACKAGES = $(sort $(dir $(shell grep -rl --include='*_test.go' COVEY_SCENARIOS . | grep -v '^./test/')))
scenarios-long:
	$(RECORD) go test -count=1 -timeout 40m ./node/nodetest -nightly -parallel 3
	$(RECORD) COVEY_SCENARIOS=1 go test -count=1 -p 1 -timeout 30m $(SCENARIO_PACKAGES)

# The editor's tests in Firefox and WebKitGTK, with the system clipboard. make scenarios runs them in Chromium.
browsers:
	$(RECORD) COVEY_SCENARIOS=1 xvfb-run -a go test -count=1 ./test/webmail -run '^TestEditor$$' -browsers firefox,webkit

# Needs root: the Helm chart's pods as processes, which make scenarios also runs.
# PODS='-pods.logs /tmp/pods' keeps their logs.
pods:
	$(RECORD) COVEY_SCENARIOS=1 go test -count=1 -timeout 30m -v ./test/pods $(PODS)

# The same, with DNS answers that are stale for 30 s, as in Kubernetes.
pods-long:
	$(MAKE) pods PODS='-pods.nightly $(PODS)'

# The chart's tests are a module of their own, which keeps Helm out of the main go.mod.
chart:
	go -C deploy/helm mod tidy -diff
	go -C deploy/helm vet ./...
	$(RECORD) go -C deploy/helm test -count=1 ./...

# Statement coverage of all of TIERS together, in cover.out. To read it:
# go tool cover -html cover.out
TIERS ?= test scenarios
cover:
	.ci/cover $(TIERS)

# Random sequences of what users and operators do, compared with a model. Stops after SEEDS
# seeds or two hours. MODEL='-model.seed 5001' starts elsewhere.
SEEDS ?= 2000
model:
	$(RECORD) go test -count=1 -timeout 0 ./cmd/covey -run '^TestModel$$' -model.seeds $(SEEDS) -model.for 2h $(MODEL)

# Random histories of a meeting, after which all calendars must agree. make long-tests runs the first 1,000, and
# this target new ones each time. MEETINGS='-meetings.steps 40' makes them longer.
MEETINGS_SEED := $(shell date +%s)000000
MEETINGS_SEEDS ?= 50000
meetings:
	@echo "To repeat: make meetings MEETINGS_SEED=$(MEETINGS_SEED) MEETINGS_SEEDS=$(MEETINGS_SEEDS) MEETINGS='$(MEETINGS)'"
	$(RECORD) go test -count=1 -timeout 0 ./internal/calendar/meetingtest -meetings.seed $(MEETINGS_SEED) -meetings.seeds $(MEETINGS_SEEDS) $(MEETINGS)

# Damages one place in a node's files, and compares every answer with an undamaged run. Each run has new seeds.
# SETUP selects one of three, two-of-three, standby, main and single.
DAMAGE_SEED := $(shell date +%s)000
DAMAGE_SEEDS ?= 300
.PHONY: damage
damage:
	@echo "To repeat: make damage DAMAGE_SEED=$(DAMAGE_SEED) DAMAGE_SEEDS=$(DAMAGE_SEEDS) SETUP=$(SETUP)"
	$(RECORD) go test -C node/nodetest -timeout 2h -run '^TestDamageTrials$$/^$(SETUP)' -damage.seed $(DAMAGE_SEED) -damage.seeds $(DAMAGE_SEEDS)

# Imports from Dovecot through a proxy that spoils its replies at random.
# IMPORT='-import.seed 501' starts elsewhere.
IMPORT_SEEDS ?= 500
faulty-imports:
	$(RECORD) COVEY_SCENARIOS=1 go test -count=1 -timeout 1h ./test/scenarios -run '^TestImportThroughFaultyProxy$$' -import.seeds $(IMPORT_SEEDS) $(IMPORT)

# tar.gz, .deb and .rpm into DIST. The packager is a module of its own, deploy/package.
ARCHES ?= amd64 arm64
DIST ?= dist
packages:
	set -e; for arch in $(ARCHES); do deploy/package/build $(VERSION) $$arch $(abspath $(DIST)); done

# The same files, but reproducible and with checksums. See docs/contributing.md#releasing.
release:
	deploy/package/release $(VERSION) $(abspath $(DIST)) $(ARCHES)

# Needs a Docker engine and root: follows docs/guides/containers.md in the compose cluster. The image
# is built in one that test/containers/builder.sh creates.
containers:
	$(RECORD) COVEY_CONTAINERS=1 go test -count=1 -timeout 60m -run TestCompose -v ./test/containers

# Needs a Docker engine, debootstrap, root and the Git history: takes the .deb through an upgrade
# and back under systemd. SYSTEMD='-systemd.mirror URL' chooses the Debian mirror.
.PHONY: systemd
systemd:
	$(RECORD) go test -count=1 -timeout 40m -v ./test/packages -run TestSystemd -systemd $(SYSTEMD)

# Needs root: loop-mounted ext4, shut down without a log flush.
powercut:
	$(RECORD) COVEY_POWERCUT_ROUNDS=$(ROUNDS) go test -count=1 -timeout 0 -run 'TestPowerCut|TestDiskFilled' -v ./test/powercut

# Needs root: injects faults into three nodes and then into a pair, for six minutes in all, or
# for HOURS. An interrupted long run resumes from chaos.json and chaos-pair.json.
# CONVERT_FROM creates the clusters, so that there is mail to convert; if empty, this version does.
HOURS ?=
CONVERT_FROM ?= $(UNCONVERTED)
chaos:
	go run ./test/chaos -convert-from '$(CONVERT_FROM)' $(if $(HOURS),-for $(HOURS)h -hold 8s -state chaos.json) $(CHAOS)

# Needs root and the Git history: creates a cluster with each release in OLD, then
# upgrades and grows it under load. For those that are also in OLD_PAIR, it then upgrades a pair.
OLD ?= 7a86548 7a12bbb b97f8a6 3bd9d02 ea13223a 5507605d
OLD_PAIR ?= b97f8a6 3bd9d02 ea13223a 5507605d
outgrow:
	set -e; dir=$$(mktemp -d); trap 'rm -rf $$dir' EXIT; for old in $(OLD); do \
		echo "upgrading from $$old"; mkdir $$dir/$$old; git archive $$old | tar -x -C $$dir/$$old; \
		go build -C $$dir/$$old -o covey ./cmd/covey; go run ./test/chaos -upgrade-from $$dir/$$old/covey $(CHAOS); \
		case " $(OLD_PAIR) " in *" $$old "*) go run ./test/chaos -upgrade-from $$dir/$$old/covey $(CHAOS) -nodes 2;; esac; \
	done

# Needs root and the Git history: on one, two and three nodes under load, upgrades from a release,
# goes back, upgrades again and finalizes. ROUND_TRIP_FROM is a commit hash or the path of a binary.
ROUND_TRIP_FROM ?= $(RELEASED)
.PHONY: round-trip
round-trip:
	go run ./test/chaos -round-trip $(ROUND_TRIP_FROM) -rate 20 $(CHAOS)

# The same, with a cluster level to finalize and shards to convert.
.PHONY: round-trip-convert
round-trip-convert:
	$(MAKE) round-trip ROUND_TRIP_FROM=$(UNCONVERTED)

# Fills the build cache for chaos and round-trip, with the flags of test/process.BuildCommit.
.PHONY: releases-compile
releases-compile:
	set -e; dir=$$(mktemp -d); trap 'rm -rf $$dir' EXIT; for old in $(UNCONVERTED) $(RELEASED); do \
		git cat-file -e $$old 2>/dev/null || continue; \
		mkdir -p $$dir/$$old; git archive $$old | tar -x -C $$dir/$$old; \
		go list -C $$dir/$$old -trimpath -buildvcs=false -export -deps ./cmd/covey >/dev/null; \
	done

# Needs root and the Git history: upgrades and converts three nodes that store MESSAGES messages, and
# prints the latency of deliveries meanwhile. FILLED=DIR keeps the filled cluster for the next run.
MESSAGES ?= 1000000
.PHONY: large-upgrade
large-upgrade:
	go run ./test/chaos -round-trip $(UNCONVERTED) -messages $(MESSAGES) -filled '$(FILLED)' -rate 100 -hold 1m $(CHAOS)

# Whether chaos would notice: a program with a planted bug each time, until it is
# caught. MUTANTS='quorum-of-one local-uid' for some of them.
mutants:
	go run ./test/chaos $(CHAOS) mutants $(MUTANTS)

# Whether the unit tests would notice: random one-line bugs in routes, set-up files,
# lineage and host mail. MUTATE='-n 20 -seed 7 internal/drop' for another draw.
MUTATE ?= internal/routing node/internal/routes node/internal/setup \
	node/internal/lineage node/internal/pickup node/internal/hostmail internal/drop \
	internal/addrscan internal/service/unattended cmd/covey/internal/sendmail
.PHONY: mutate
mutate:
	go run ./test/mutate $(MUTATE)

# Runs every step even if one fails. Fuzzing comes last because it takes hours.
NIGHTLY_FUZZTIME ?= 10m
nightly:
	failed=0; for target in build test check chart race scenarios scenarios-long browsers pods-long model meetings damage faulty-imports bench-rows-short powercut chaos outgrow round-trip round-trip-convert bench fuzz; do \
		$(RECORD) $(MAKE) -k $$target ROUNDS=200 CHAOS='-for 30m' FUZZTIME=$(NIGHTLY_FUZZTIME) || failed=1; \
	done; exit $$failed
