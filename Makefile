# What people and .ci/run ask for; `make help` lists it.

GO          ?= go
GOFUMPT     := $(GO) run mvdan.cc/gofumpt@v0.12.0
STATICCHECK := $(GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2

# The default build has no cgo.
export CGO_ENABLED ?= 0

# Binaries carry the commit they were built from, where git may tell. The flags are those with which
# gorun compiles a program, so that nothing that both link is compiled twice.
BUILD := $(GO) build -buildvcs=$(shell git status >/dev/null 2>&1 && echo auto || echo false)

# The packages whose tests take longest come first, so that nothing is left to wait for them.
ALL := ./launcher/gorun ./collective ./...

# Most tests wait, for each other or for time to pass: twice as many run at once as there are processors.
AT_ONCE := $(shell echo $$((2 * $$(getconf _NPROCESSORS_ONLN))))

.PHONY: build gpu onnxruntime python wheel train test race racing bench openblas soak endings simulate lint fmt generate help clean

build: ## build bin/gorun
	$(BUILD) -o bin/gorun ./launcher/gorun

gpu: ## build bin/gorun-gpu, which can use GPUs: on any machine, without CUDA or a C compiler
	CGO_ENABLED=0 $(BUILD) -tags gpu -o bin/gorun-gpu ./launcher/gorun

onnxruntime: build ## build bin/gorun-onnxruntime beside it, for gorun serve --engine onnxruntime
	CGO_ENABLED=0 $(BUILD) -tags onnxruntime -o bin/gorun-onnxruntime ./launcher/gorun

# What comes after training, and what other hosts take, is left out: that is half of what gorun compiles.
# The program gets the same tag, which leaves out the clouds' libraries for credentials.
train: ## train MNIST on 4 ranks of this machine
	$(BUILD) -tags train -ldflags '-s -w' -o bin/gorun-train ./launcher/gorun
	GOFLAGS="$$($(GO) env GOFLAGS) -tags=train" bin/gorun-train -np 4 examples/mnist/train.go --epochs 3 --save out/mnist

# Tests hold little memory, and would spend a third of their time on collecting it.
test race: export GOGC = 400

test: ## vet and test everything
	$(GO) vet ./...
	$(GO) test -vet off -timeout 20m -p $(AT_ONCE) -parallel $(AT_ONCE) $(ALL)

# The race detector also checks how unsafe pointers are used. It has nothing to find in packages that
# import neither these nor anything that goroutines share memory by. Programs are left out too: all that
# runs at once in them are packages that have tests here.
RACING = $$($(GO) list -f '{{.ImportPath}} {{.Imports}} {{.TestImports}} {{.XTestImports}}' ./... | \
	grep -E '[[ ](sync|sync/atomic|testing/synctest|unsafe)[] ]' | cut -d ' ' -f 1 | grep -vE '/(launcher/gorun|examples/.*|benchmarks/.*)$$')
race racing: export CGO_ENABLED = 1
race: export GORACE = atexit_sleep_ms=0

# Jobs come alone: the detector makes them so slow that beside other tests their hosts seem lost.
race: ## test with the race detector, which needs a C compiler: smaller sizes, fewer jobs
	$(GO) test -race -vet off -timeout 20m ./launcher/gorun
	$(GO) test -race -vet off -timeout 20m $(RACING)

racing: # compiles what race needs
	$(GO) list -buildvcs=false -race -test -export -f '{{""}}' ./launcher/gorun $(RACING)

bench: ## build the benchmark programs into bin/
	$(BUILD) -o bin/ ./benchmarks/...

openblas: ## the benchmarks of steps and products with OpenBLAS, into bin/openblas/; needs a C compiler and libopenblas-dev
	CGO_ENABLED=1 $(BUILD) -tags openblas -o bin/openblas/ ./benchmarks/step ./benchmarks/gemm

python: ## build the library of the Python package, into python/gorun; needs a C compiler
	CGO_ENABLED=1 $(BUILD) -trimpath -ldflags '-s -w' -buildmode c-shared -o python/gorun/libgorun.so ./python/lib
	@rm python/gorun/libgorun.h

wheel: ## build the Python package's wheels for amd64 and arm64, into dist/; needs pip
	scripts/wheel $(VERSION)

soak: ## break a job FAULTS times at random, by SEED
	$(GO) test ./launcher/gorun -run '^TestSoak' -count 1 -timeout 4h -v -args -faults $(or $(FAULTS),1000) -seed $(or $(SEED),1)

endings: ## end JOBS real jobs at random moments in every way, and resume them, from number SEED
	$(GO) test ./launcher/gorun -run '^TestEndings$$' -count 1 -timeout 4h -v -args -jobs $(or $(JOBS),500) -seed $(or $(SEED),1)

simulate: ## play SCHEDULES random schedules of faults in simulated time, from number SEED
	@n=$(or $(SCHEDULES),100000); seed=$(or $(SEED),$$(date +%s)); \
	echo "schedules $$seed to $$((seed + n - 1)); again: make simulate SCHEDULES=$$n SEED=$$seed"; \
	$(GO) test ./launcher/job -run '^(TestSchedules|TestIslands|TestMaintenance|TestEndings|TestPauses)$$' -count 1 -timeout 8h -args -schedules $$n -islands $$n -maintenance $$n -endings $$n -seed $$seed && \
	$(GO) test ./worker -run '^(TestSimulatedJobs|TestASharded.*)$$' -count 1 -timeout 8h -args -seeds $$n -seed $$seed

lint: ## check format, vet, staticcheck, house rules, generated files
	@unformatted=$$($(GOFUMPT) -l .) || exit 1; \
	if [ -n "$$unformatted" ]; then echo "not formatted, run make fmt:"; echo "$$unformatted"; exit 1; fi
	$(GO) vet ./...
	$(STATICCHECK) ./...
	$(GO) test ./internal/arrows
	scripts/generated

fmt: ## format all Go files
	$(GOFUMPT) -w .

generate: ## write the generated files anew
	$(GO) generate ./...

help: ## show this list
	@awk -F ':.*## ' '/^[a-z]+:.*## / { printf "make %-11s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

clean: ## remove bin/; models in out/ stay
	rm -rf bin
