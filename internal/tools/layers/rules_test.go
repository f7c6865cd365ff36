package layers

// architecture declares which packages may import which. After changing a layer, run make generate to redraw the
// diagram in docs/design/architecture.md.
var architecture = rules{
	layers: []layer{
		{"development", "Benchmarks, examples, test helpers and tools", patterns{
			"benchmarks/...", "examples/...", "internal/{testutil,tools}/...", "collective/transport/faulty", testHelpers,
		}},
		{"command", "The gorun command, its subcommands and the module's overview", patterns{
			"launcher/gorun", "launcher/internal/cli/...", ".",
		}},
		{"products", "The launcher, the inference server, classical machine learning and the Python bindings", patterns{
			"launcher/...", "serving/...", "learn/...", "python/...",
		}},
		{"training", "The training loop, parallelism, recovery, optimizers and trainable models", patterns{
			"worker/...", "internal/allreducebench",
		}},
		{"compute", "Operators, neural network layers and compiled programs, for training and inference", patterns{
			"worker/{nn,op,program,device,translate}/...", "serving/engine/...", "internal/compute/...",
		}},
		{"formats", "Checkpoints, datasets, ONNX files and model bundles", patterns{
			"worker/{checkpoint,data}/...", "worker/internal/cut", "serving", "serving/{onnx,bundle,baseline}/...",
			"serving/internal/{answer,numeric,perrow}", "internal/formats/...",
		}},
		{"network", "Collectives, their plans and cost models, and the control plane", patterns{
			"collective/...", "topology/...", "internal/{control,rendezvous,cost}/...",
		}},
		{"base", "CPU and GPU kernels, and utilities for files, sockets, object stores and text", patterns{
			"kernels/...", "internal/...",
		}},
	},

	separations: []separation{
		{"products", patterns{"launcher/..."}, patterns{"worker/..."}, "the launcher runs any program and knows nothing about models"},
		{"products", patterns{"{serving,learn,python}/..."}, patterns{"launcher/..."}, "servers and training programs run without the launcher"},
	},

	thirdParty: map[string]patterns{
		// Code that needs cgo has a directory of its own, so that the rest builds without a C compiler.
		"C":               {"kernels/gemm/openblas", "python/lib", "benchmarks/gemm"},
		"gorgonia.org/cu": {"worker/cukernel", "examples/cuda-kernel"},

		// serving/export tests graphs that are written with gorgonia.
		"gorgonia.org":                    {"worker/{graph,dist,cukernel}", "worker/internal/{blas,inside}", "benchmarks/porting", "examples/...", "serving/export"},
		"github.com/nats-io":              {"internal/control", "launcher", "launcher/internal/broker"},
		"github.com/hashicorp/memberlist": {"launcher/membership"},
		"github.com/hashicorp/raft":       {"launcher/internal/replica"},
		"github.com/spf13":                {"launcher/gorun", "launcher/internal/cli/..."},
		"github.com/rs/zerolog":           {"launcher", "launcher/{gorun,journal}", "launcher/internal/..."},

		// The tests of learn/table and serving/server write Parquet metadata and lists.
		"github.com/parquet-go":      {"worker/data/parquet", "internal/formats/tablefile", "serving/{kept,server}", "learn/table"},
		"github.com/xuri":            {"internal/formats/tablefile"},
		"github.com/mmcloughlin/avo": {"kernels/..."},

		// The tests of internal/storage/store use the AWS SDK too.
		"github.com/aws":             {"internal/storage/store", "internal/storage/store/credentials"},
		"golang.org/x/oauth2":        {"internal/storage/store/credentials"},
		"github.com/johannesboyne":   {"internal/storage/store/storetest"},
		"github.com/coreos/go-oidc":  {"serving/server", "internal/testutil/deployment"},
		"go.opentelemetry.io":        {"launcher/view/otel", "serving/trace"},
		"github.com/ardanlabs/jinja": {"serving/chat"},
		"golang.org/x/image":         {"worker/data/images"},
		"oras.land":                  {"serving/registry"},

		// Outside serving/registry and serving/image, only tests use this module, to run a registry.
		"github.com/google/go-containerregistry": {"serving/{registry,image,follow,promotion}", "launcher/gorun", "internal/testutil/deployment"},
	},
}

// subcommands are the parts of the gorun command. They turn flags and environment variables into options, so they may
// access the environment, but they leave exiting to main.
var subcommands = patterns{"launcher/internal/cli/..."}

// entries lists the files outside main packages that may read the environment and exit the process.
var entries = []string{
	"internal/control/currentjob/currentjob.go",
	"internal/ml/settings/environment.go",
	"internal/ml/settings/settingstest/settingstest.go",
	"internal/platform/environment.go",
	"internal/storage/mirror/environment.go",
	"kernels/cuda/environment.go",
	"learn/table/environment.go",
	"worker/data/images/environment.go",
	"worker/dist/job.go",
	"worker/environment.go",
	"worker/main.go",
	"worker/pretrained/environment.go",
}

// renamers lists the files that may call os.Rename, with what they rename. All other code replaces files through
// internal/sys/atomicfile.
var renamers = map[string]string{
	"internal/sys/atomicfile/atomicfile.go": "temporary files, for everyone else",

	"internal/storage/mirror/mirror.go": "a downloaded directory",
	"launcher/cluster/program.go":       "a received directory",
	"serving/bundle/fetch.go":           "the files of a staging directory, once all have been verified",
	"serving/bundle/update.go":          "a staging directory and its entries",
	"serving/image/layout.go":           "a staging directory, and blobs within it",
	"serving/registry/place.go":         "a pulled directory, and the one that it replaces",
	"worker/pretrained/upload.go":       "a directory whose upload failed",

	"examples/internal/cache/cache.go":    "a download; examples use only public packages, so that users can copy them",
	"internal/formats/hub/blob.go":        "a partial download, which outlives its process so that it can be resumed",
	"internal/formats/hub/cache.go":       "a complete blob, on file systems without links",
	"kernels/cuda/cudatest/compile.go":    "the C compiler's output",
	"launcher/internal/jobfiles/place.go": "existing files: a job's outputs, and the files that they displace",
	"worker/checkpoint/disk.go":           "checkpoint files; see folder.place",
}
