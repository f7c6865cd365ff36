package main

import (
	"slices"
	"time"
)

// A suite is a group of steps that takes about ten minutes or less on two cores.
type suite struct {
	name    string
	purpose string
	paths   []string // files and directories whose changes select the suite, besides the scripts that it runs
	steps   []step
}

// A step is one check.
type step struct {
	name    string
	command string
	timeout time.Duration // catches a hang; several times what the step takes with a cold cache
	needs   []prerequisite
}

var (
	maker       = []prerequisite{program("make", "make")}
	compiler    = slices.Concat(maker, []prerequisite{program("gcc", "gcc libc6-dev"), program("g++", "g++")})
	pip         = slices.Concat(maker, []prerequisite{pythonModule("pip", "python3-pip"), pythonModule("ensurepip", "python3-venv")})
	npm         = []prerequisite{program("npm", "nodejs npm")}
	web         = []prerequisite{program("curl", "curl"), program("jq", "jq")}
	chromium    = []prerequisite{program("chromium", "chromium")}
	micromamba  = []prerequisite{{name: "micromamba: see https://mamba.readthedocs.io", check: "command -v micromamba"}}
	root        = []prerequisite{{name: "root, outside a container or in a privileged one", check: "unshare --net --mount true"}}
	namespaces  = slices.Concat(root, maker, []prerequisite{program("ip", "iproute2")})
	testHosts   = slices.Concat(namespaces, []prerequisite{program("ssh", "openssh-client"), program("/usr/sbin/sshd", "openssh-server")})
	slurm       = []prerequisite{program("slurmctld", "slurm-wlm"), program("munged", "munge")}
	mpi         = []prerequisite{program("mpirun.openmpi", "openmpi-bin"), program("mpiexec.hydra", "mpich")}
	gridEngine  = []prerequisite{program("sge_qmaster", "gridengine-master"), program("sge_execd", "gridengine-exec"), program("qconf", "gridengine-client")}
	loginShells = []prerequisite{program("fish", "fish"), program("tcsh", "tcsh"), program("bsd-csh", "csh"), program("zsh", "zsh")}
	debianTorch = []prerequisite{pythonModule("torch", "python3-torch"), pythonModule("pytest", "python3-pytest")}
	aptLists    = []prerequisite{{name: "Debian's package lists: run apt-get update", check: "apt-cache show prometheus || apt-get -q update"}}
	openBLAS    = []prerequisite{{name: "OpenBLAS", check: "gcc -shared -lopenblas -o /dev/null", packages: "libopenblas-dev"}}
)

// The paths that several suites watch.
var (
	build   = []string{"go.mod", "go.sum", "Makefile", ".ci", "scripts/lib/private"}
	locks   = []string{"scripts/lib/lock", "scripts/lib/locks"}
	runtime = slices.Concat(build, []string{
		"launcher", "collective", "topology", "internal/control", "internal/rendezvous", "internal/net", "internal/platform", "internal/sys", "worker",
	})
	goCode     = slices.Concat(runtime, []string{"internal", "kernels", "learn", "serving", "python/group", "python/lib", "python/rank"})
	pythonCode = slices.Concat(runtime, locks, []string{"python", "examples/python"})
)

// withoutAVX512 gives the gate the same rounding on all amd64 CPUs that have AVX2. The long suite uses the native kernels.
const withoutAVX512 = `[ "$(uname -m)" != x86_64 ] || export GODEBUG=cpu.avx512f=off; `

var suites = []suite{
	{
		name: "gate", purpose: "what every change must pass",
		steps: []step{
			{"modules", "go mod download && go mod verify && go mod tidy -diff", 10 * time.Minute, nil},
			{"train", withoutAVX512 + "scripts/e2e/train", 15 * time.Minute, maker},
			{"test", withoutAVX512 + "make test", 25 * time.Minute, maker},
			{"lint", "make lint", 20 * time.Minute, slices.Concat(maker, []prerequisite{program("shellcheck", "shellcheck"), program("git", "git")})},
			{"python-lint", "scripts/python lint", 10 * time.Minute, pip},
			{"promises", "scripts/promises", 10 * time.Minute, nil},
			{"hosts", "scripts/e2e/smoke", 10 * time.Minute, testHosts},
		},
	},
	{
		name: "long", purpose: "all Go tests at full size, with new seeds and their latency bounds",
		paths: slices.Concat(goCode, []string{"benchmarks", "examples", "README.md", "docs/tutorials"}),
		steps: []step{
			{"build", "make build bench && bin/gorun version", 15 * time.Minute, maker},
			{"tests", "make test-all", 40 * time.Minute, slices.Concat(compiler, web, loginShells, chromium)},
			{"resizes", "scripts/e2e/walk 10 1", 10 * time.Minute, nil},
			{"grace", "scripts/e2e/grace", 10 * time.Minute, nil},
		},
	},
	{
		name: "race", purpose: "the race detector", paths: goCode,
		steps: []step{{"tests", "make race", 50 * time.Minute, compiler}},
	},
	{
		name: "fuzz", purpose: "every fuzz target, for 2 s each", paths: goCode,
		steps: []step{{"targets", "GOGC=400 scripts/fuzz 2", 30 * time.Minute, nil}},
	},
	{
		name: "clusters", purpose: "ssh, Slurm, agents and platforms on test hosts, with faults",
		paths: slices.Concat(runtime, []string{"docs/guides/agents.md", "docs/guides/clusters.md", "docs/guides/slurm.md"}),
		steps: []step{
			{"faults", "scripts/e2e/clusters", 20 * time.Minute, testHosts},
			{"slurm", "scripts/e2e/slurm", 20 * time.Minute, slices.Concat(testHosts, slurm, mpi)},
			{"outages", "scripts/e2e/outages", 20 * time.Minute, slices.Concat(testHosts, slurm)},
			{"gridengine", "scripts/e2e/gridengine", 10 * time.Minute, slices.Concat(testHosts, gridEngine)},
			{"lease", "scripts/e2e/lease --short", 10 * time.Minute, testHosts},
			{"operate", "scripts/e2e/operate", 10 * time.Minute, testHosts},
			{"platforms", "scripts/e2e/platforms --short", 10 * time.Minute, testHosts},
		},
	},
	{
		name: "cloud", purpose: "object store emulators and Kubernetes",
		paths: slices.Concat(build, locks, []string{"internal/storage", "internal/platform", "worker/checkpoint", "launcher"}),
		steps: []step{
			{"emulators", "scripts/e2e/stores install", 25 * time.Minute, npm},
			{"stores", "scripts/e2e/stores", 25 * time.Minute, npm},
			{"kube", "scripts/e2e/kube", 20 * time.Minute, slices.Concat(testHosts, micromamba, pip, web, []prerequisite{program("openssl", "openssl")})},
		},
	},
	{
		name: "python", purpose: "the Python package, on a pinned, current torch", paths: pythonCode,
		steps: []step{
			{"tests", "scripts/python tests", 30 * time.Minute, slices.Concat(pip, compiler, micromamba)},
			{"recovery", "scripts/python recovery", 30 * time.Minute, slices.Concat(pip, micromamba)},
		},
	},
	{
		name: "frameworks", purpose: "the Python package with JAX, Keras, torchft and Debian's torch, and its installed wheel", paths: pythonCode,
		steps: []step{
			{"others", "scripts/python frameworks", 30 * time.Minute, slices.Concat(pip, micromamba)},
			{"oldtorch", "scripts/python oldtorch", 20 * time.Minute, slices.Concat(pip, debianTorch)},
			{"installed", "scripts/python installed", 20 * time.Minute, slices.Concat(pip, debianTorch)},
		},
	},
	{
		name: "interop", purpose: "ONNX Runtime, transformers and PEFT read gorun's models",
		paths: slices.Concat(build, locks, []string{
			"serving", "learn", "kernels", "worker", "examples", "internal/compute", "internal/formats", "internal/ml",
			"scripts/interop/adapters.py", "scripts/interop/tablequality.py",
		}),
		steps: []step{
			{"onnxruntime", "scripts/interop/onnxruntime", 20 * time.Minute, slices.Concat(compiler, npm)},
			{"onnxcheck", "scripts/interop/onnxcheck", 15 * time.Minute, slices.Concat(maker, debianTorch, []prerequisite{pythonModule("onnx", "python3-onnx")})},
			{"onnx", "scripts/interop/onnx", 20 * time.Minute, pip},
			{"pretrained", "scripts/interop/pretrained", 30 * time.Minute, slices.Concat(pip, compiler, web, micromamba)},
		},
	},
	{
		name: "monitoring", purpose: "TensorBoard, MLflow, Prometheus, Perfetto and sigstore read gorun's output",
		paths: slices.Concat(build, locks, []string{
			"serving", "internal/testutil/deployment", "launcher/view", "launcher/trace", "launcher/internal/views", "docs/prometheus",
		}),
		steps: []step{
			{"views", "scripts/interop/views", 15 * time.Minute, pip},
			{"page", "scripts/interop/page", 15 * time.Minute, slices.Concat(pip, web, chromium, aptLists)},
			{"deployment", "scripts/deployment", 15 * time.Minute, aptLists},
			{"sigstore", "cd serving/signature/sigstore && go test -count 1", 15 * time.Minute, nil},
		},
	},
	{
		name: "accelerators", purpose: "the GPU code on the test driver, and OpenBLAS",
		paths: slices.Concat(build, locks, []string{"kernels", "worker", "internal/compute", "examples", "benchmarks/step", "benchmarks/gemm", "benchmarks/gpu"}),
		steps: []step{
			{"gpu", "scripts/accelerators gpu", 30 * time.Minute, compiler},
			{"cu", "scripts/accelerators cu", 15 * time.Minute, slices.Concat(compiler, pip)},
			{"ptxas", "scripts/accelerators ptxas", 15 * time.Minute, pip},
			{"validation", "scripts/gpu try", 20 * time.Minute, slices.Concat(compiler, pip, []prerequisite{program("xz", "xz-utils")})},
			{"openblas", "scripts/accelerators openblas", 15 * time.Minute, slices.Concat(compiler, openBLAS)},
		},
	},
	{
		name: "portability", purpose: "the README's commands on other people's machines, other platforms, and a release build",
		paths: slices.Concat(goCode, []string{"examples/mnist", "docs/reference/cli.md"}),
		steps: []step{
			{"one-cpu", "scripts/e2e/elsewhere --cpus 1 make test", 30 * time.Minute, namespaces},
			{"train", "scripts/e2e/elsewhere scripts/e2e/train", 15 * time.Minute, namespaces},
			{"vet", "go run ./internal/tools/elsewhere linux/arm64 darwin/arm64", 15 * time.Minute, nil},
			{"release", "scripts/release --short", 20 * time.Minute, []prerequisite{program("git", "git")}},
		},
	},
	{
		name: "upstream", purpose: "what changes without a commit: known vulnerabilities and the newest transformers",
		paths: []string{"go.mod", "go.sum", "internal/compute/family"},
		steps: []step{
			{"vulnerabilities", "make build && scripts/vulnerabilities bin/gorun", 15 * time.Minute, slices.Concat(maker, web)},
			{"transformers", "scripts/interop/pretrained newest", 20 * time.Minute, slices.Concat(pip, micromamba)},
		},
	},
}
