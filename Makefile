# `make help` lists the targets.

GO          ?= go
GOFUMPT     := $(GO) run mvdan.cc/gofumpt@v0.12.0
STATICCHECK := $(GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2

# The default build has no cgo.
export CGO_ENABLED ?= 0

# make, .ci/run and the programs that gorun compiles under them use these flags, and so share one build cache. Images
# and wheels need -trimpath, and debug information would take a tenth of the compiler's time.
SHARED_FLAGS := -trimpath -gcflags=all=-dwarf=false
export GOFLAGS := $(filter-out $(SHARED_FLAGS),$(shell $(GO) env GOFLAGS)) $(SHARED_FLAGS)

# Binaries record their commit if git is available.
BUILD := $(GO) build -buildvcs=$(shell git status >/dev/null 2>&1 && echo auto || echo false)

# Most tests wait for processes or timers, so twice as many run concurrently as there are CPUs. The limit keeps
# make test within 8 GB on a large host.
PARALLEL ?= $(shell n=$$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN); echo $$((n < 3 ? 2 * n : 6)))
GOTEST   := scripts/lib/private $(GO) test -count 1 -vet off -timeout 20m
TEST     := $(GOTEST) -p $(PARALLEL) -parallel $(PARALLEL)

.PHONY: build gpu onnxruntime python wheel train test test-all race bench openblas soak endings simulate lint fmt generate help clean

build: ## build bin/gorun
	$(BUILD) -o bin/gorun ./launcher/gorun

gpu: ## build bin/gorun-gpu, which can use GPUs; needs neither CUDA nor a C compiler
	CGO_ENABLED=0 $(BUILD) -tags gpu -o bin/gorun-gpu ./launcher/gorun

onnxruntime: build ## build bin/gorun-onnxruntime, for gorun serve --engine onnxruntime
	CGO_ENABLED=0 $(BUILD) -tags onnxruntime -o bin/gorun-onnxruntime ./launcher/gorun

# The compiler and the tests would otherwise spend up to a third of their time on garbage collection. The limit
# keeps the largest package from needing more memory to compile than it does by default.
train test test-all race lint: export GOGC = 400
train: export GOMEMLIMIT = 1GiB

# The train tag leaves out serving, clusters and the clouds' credential libraries, which halves the build time.
train: ## train MNIST on 4 ranks of this machine
	$(BUILD) -tags train -ldflags '-s -w' -o bin/gorun-train ./launcher/gorun
	GOFLAGS="$$GOFLAGS -tags=train" bin/gorun-train -np 4 examples/mnist/train.go --epochs 3 --save out/mnist

# Compiling and linking take most of this time, so benchmarks, examples and assembly generators are left to test-all.
test: ## run the short tests
	$(TEST) -short $$($(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | \
		grep -vE '/benchmarks/|/examples/|/asm$$') ./examples/mnist

# The slowest packages start first.
test-all: ## run all tests at full size
	$(TEST) ./launcher/gorun ./collective ./...

# The race detector, which also checks unsafe pointers, can only find something in packages that import sync or
# unsafe. Programs are left out, because their concurrent code is in packages that are tested here.
RACING = $$($(GO) list -f '{{.ImportPath}} {{.Imports}} {{.TestImports}} {{.XTestImports}}' ./... | \
	grep -E '[[ ](sync|sync/atomic|testing/synctest|unsafe)[] ]' | cut -d ' ' -f 1 | grep -vE '/(launcher/gorun|examples/.*|benchmarks/.*)$$')
race: export CGO_ENABLED = 1
race: export GORACE = atexit_sleep_ms=0

# The command's tests run alone: the detector slows jobs so much that their hosts would seem lost beside other tests.
race: ## test with the race detector; needs a C compiler
	$(GOTEST) -race ./launcher/gorun
	$(GOTEST) -race $(RACING)

bench: ## build the benchmark programs into bin/
	$(BUILD) -o bin/ ./benchmarks/...

openblas: ## build the step and gemm benchmarks with OpenBLAS into bin/openblas/; needs a C compiler and libopenblas-dev
	CGO_ENABLED=1 $(BUILD) -tags openblas -o bin/openblas/ ./benchmarks/step ./benchmarks/gemm

python: ## build the Python package's shared library into python/gorun; needs a C compiler
	CGO_ENABLED=1 $(BUILD) -trimpath -ldflags '-s -w' -buildmode c-shared -o python/gorun/libgorun.so ./python/lib
	@rm python/gorun/libgorun.h

wheel: ## build the Python wheels for amd64 and arm64 into dist/; needs pip
	scripts/wheel $(VERSION)

soak: ## inject FAULTS random faults into a running job, starting from SEED
	$(GO) test ./launcher/gorun -run '^TestSoak' -count 1 -timeout 4h -v -args -faults $(or $(FAULTS),1000) -seed $(or $(SEED),1)

endings: ## stop JOBS real jobs in different ways at random times and resume them, starting from SEED
	$(GO) test ./launcher/gorun -run '^TestEndings$$' -count 1 -timeout 4h -v -args -jobs $(or $(JOBS),500) -seed $(or $(SEED),1)

simulate: ## run SCHEDULES random fault schedules in simulated time, starting from SEED
	@n=$(or $(SCHEDULES),100000); seed=$(or $(SEED),$$(date +%s)); \
	echo "schedules $$seed to $$((seed + n - 1)); to repeat: make simulate SCHEDULES=$$n SEED=$$seed"; \
	$(GO) test ./launcher/job -run '^(TestSchedules|TestIslands|TestMaintenance|TestEndings|TestPauses|TestOutages)$$' -count 1 -timeout 8h -args -schedules $$n -islands $$n -maintenance $$n -endings $$n -seed $$seed && \
	$(GO) test ./worker -run '^(TestSimulatedJobs|TestASharded.*|TestSharded.*Outlives?Any.*|TestShardedParametersAreWholeOrLost)$$' -count 1 -timeout 8h -args -seeds $$n -seed $$seed

lint: ## run shellcheck, gofumpt, vet and staticcheck, and check import rules and generated files
	scripts/shellcheck
	@unformatted=$$($(GOFUMPT) -l .) || exit 1; \
	if [ -n "$$unformatted" ]; then echo "not formatted, run make fmt:"; echo "$$unformatted"; exit 1; fi
	$(GO) vet ./...
	$(STATICCHECK) ./...
	$(GO) test ./internal/tools/layers
	scripts/generated

fmt: ## format all Go files
	$(GOFUMPT) -w .

generate: ## regenerate the generated Go files, the command reference and the diagram of the layers
	$(GO) generate ./...
	$(GO) test ./launcher/gorun -run '^TestCommandReference$$' -count 1 -args -update
	$(GO) test ./internal/tools/layers -run '^TestDiagram$$' -count 1 -args -update

help: ## show this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-11s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

clean: ## remove bin/; models in out/ are kept
	rm -rf bin
