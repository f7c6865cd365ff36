package arrows

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// layout lists the directories of this module that each directory may import. A rule also applies to subdirectories
// that have no rule of their own. Directories under the same rule may import each other. Test files may also import
// transitive dependencies.
var layout = rules{
	"topology":                  {},
	"kernels":                   {},
	"collective/transport":      {"internal/net/pinned", "internal/testutil/wiretap"},
	"collective":                {"topology", "kernels", "collective/transport"},
	"internal/rendezvous":       {},
	"internal/formats/forest":   {"serving", "serving/engine", "serving/onnx"}, // the first two for its tests
	"worker/internal/cut":       {},
	"internal/ml/metric":        {},
	"worker/internal/segment":   {},
	"internal/net/gate":         {},
	"internal/testutil/browser": {},
	"internal/testutil/late":    {},
	"internal/cost/sizing":      {"internal/sys/ram", "topology"},
	"learn/internal/exact":      {"collective", "kernels", "worker"}, // the last for its tests
	"internal/control/seat":     {"collective/transport", "internal/control", "internal/rendezvous"},
	"learn/encode":              {"learn/internal/exact", "internal/formats/forest", "kernels", "learn", "learn/table", "learn/trees", "serving", "serving/bundle", "serving/engine", "serving/onnx", "worker", "serving/explain"},
	"learn/internal":            {"learn/internal/exact", "internal/ml/metric", "kernels", "learn/internal/ranks", "learn/table", "serving/onnx", "worker"},
	"learn/linear":              {"learn/internal/memory", "kernels", "learn", "learn/internal", "learn/table", "serving/onnx", "worker"},
	"learn/cluster":             {"learn/internal/memory", "kernels", "learn", "learn/internal", "learn/internal/ranks", "learn/table", "serving/onnx", "worker"},
	"learn/factors":             {"learn/internal/memory", "kernels", "learn", "learn/internal", "learn/table", "serving/onnx", "worker"},
	"learn/learntest":           {"internal/control", "internal/control/seat", "worker"},
	// Loader and server for its tests.
	"learn/neighbours":             {"learn/internal/memory", "internal/ml/hnsw", "internal/formats/nearest", "kernels", "learn", "learn/table", "serving/baseline", "serving/loader", "serving/onnx", "serving/server", "worker"},
	"learn/table":                  {"learn/internal/memory", "internal/formats/tablefile", "internal/text/near", "internal/sys/disk", "internal/text", "kernels", "learn/internal/ranks", "worker", "worker/data", "worker/data/parquet"},
	"learn/trees":                  {"learn/internal", "learn/internal/memory", "learn/internal/exact", "internal/formats/forest", "kernels", "learn", "learn/internal/ranks", "learn/learntest", "learn/table", "serving", "serving/engine", "serving/onnx", "worker"}, // the engine for its tests
	"launcher/internal/logs":       {},
	"internal/sys/awake":           {},
	"internal/storage/location":    {},
	"internal/sys/access":          {},
	"internal/storage/mirror":      {"internal/sys/disk", "internal/storage/location", "internal/storage/store"},
	"internal/platform":            {},
	"serving/internal/openai":      {"serving/chat"},
	"internal/cost/forecast":       {"topology"},
	"internal/plot":                {},
	"internal/net/ports":           {},
	"launcher/internal/spot":       {},
	"internal/ml/settings":         {},
	"internal/sys/startup":         {},
	"internal/text":                {"internal/text/bom"},
	"internal/formats/tablefile":   {"internal/storage/mirror", "internal/text", "internal/text/bom", "worker/data", "worker/data/parquet"},
	"internal/text/bom":            {},
	"internal/text/near":           {},
	"internal/testutil/deployment": {"examples", "worker/data"},
	"internal/tools/elsewhere":     {},
	"internal/tools/docs":          {},
	"internal/testutil/testsize":   {},
	"internal/testutil/stranger":   {},
	"internal/control":             {"internal/sys/awake", "internal/net/address", "internal/sys/checksum", "internal/rendezvous", "internal/net/pinned", "internal/net/ports", "internal/testutil/wiretap", "internal/net/gate"},
	"internal/compute/family":      {"internal/ml/settings", "worker/nn", "worker/op", "collective", "worker", "worker/model", "serving/export"}, // the last four for its tests
	"internal/net/address":         {},
	"internal/sys/checksum":        {},
	"internal/testutil/approx":     {},
	"internal/tools/arrows":        {},
	"worker/internal/autodiff":     {},
	"internal/net/pinned":          {"internal/net/gate"},
	"launcher/internal/replica":    {"internal/net/pinned"},
	"internal/testutil/wiretap":    {},
	"internal/sys/disk":            {},
	"internal/ml/hnsw":             {"kernels"},
	"internal/formats/nearest":     {"internal/ml/hnsw", "kernels", "serving", "serving/onnx"},
	"internal/formats/hub":         {"internal/sys/disk", "internal/formats/weights"},
	"internal/formats/weights":     {"internal/sys/disk", "kernels", "worker/checkpoint", "worker/data"},
	"learn":                        {"kernels", "learn/learntest", "learn/table", "serving", "serving/baseline", "serving/bundle", "serving/engine", "serving/export", "serving/onnx", "serving/predict", "worker"},
	"serving":                      {},
	"serving/onnx":                 {"serving"},
	"serving/queue":                {"serving"},
	"serving/repository":           {"serving/baseline", "serving", "serving/queue", "serving/explain"},
	"serving/v2":                   {"kernels", "serving"},
	"serving/rows":                 {"internal/text", "internal/text/bom", "serving", "serving/v2"},
	"serving/rpc":                  {"serving", "serving/queue", "serving/repository"},
	"serving/texts":                {"worker/data", "serving", "serving/bundle", "serving/v2"},
	// The engine for its tests.
	"serving/tabular": {"internal/text/near", "internal/text", "serving", "serving/bundle", "serving/v2", "serving/engine", "serving/onnx"},
	"serving/canary":  {"serving", "serving/queue", "serving/repository"},
	"serving/follow":  {"internal/sys/disk", "serving/canary", "serving/loader", "serving/promotion", "serving/registry", "serving/repository", "serving/signature", "serving", "serving/bundle", "serving/engine", "serving/evaluate", "serving/onnx"}, // the last five for its tests
	// worker/data/parquet is for its tests, which read the prediction log.
	"serving/kept":   {"internal/text", "kernels", "serving", "serving/bundle", "serving/predict", "serving/queue", "serving/repository", "worker/data/parquet"},
	"serving/trace":  {},
	"serving/access": {"internal/text/bom"},
	"serving/audit":  {"internal/sys/disk"},
	// internal/formats/weights is for its tests of bfloat16 models.
	"serving/generate": {"internal/compute/family", "internal/ml/settings", "internal/text/bom", "internal/formats/weights", "kernels", "worker/data", "worker/nn", "worker/op", "worker/pretrained", "worker/program"},
	"serving/chat":     {},
	// serving/bundle and serving/texts are for its tests of models with text input.
	"serving/server":                     {"internal/text", "serving/canary", "serving/baseline", "serving/drift", "kernels", "serving/access", "serving/audit", "serving/internal/openai", "serving/chat", "serving/generate", "internal/text/bom", "serving", "serving/bundle", "serving/queue", "serving/repository", "serving/rows", "serving/rpc", "serving/texts", "serving/trace", "serving/v2", "serving/tabular", "serving/explain"},
	"serving/engine":                     {"internal/formats/nearest", "serving", "serving/onnx", "kernels", "worker/op", "worker/program", "worker/translate"},
	"serving/export":                     {"internal/platform", "internal/storage/mirror", "internal/storage/store", "kernels", "worker/data", "serving", "serving/baseline", "serving/bundle", "serving/onnx", "worker/checkpoint", "worker/nn", "worker/op", "worker/graph", "worker/model", "serving/engine", "worker", "worker/optimizer"}, // the last two for its tests
	"serving/drift":                      {"serving", "serving/baseline", "serving/queue", "serving/repository"},
	"serving/explain":                    {"internal/formats/forest", "serving", "serving/baseline", "serving/bundle", "serving/engine", "serving/onnx", "serving/texts", "serving/v2", "worker/op", "worker/program", "worker/translate"},
	"serving/baseline":                   {"serving"},
	"serving/bundle":                     {"internal/sys/disk", "internal/storage/mirror", "internal/storage/store", "serving", "serving/baseline", "serving/onnx", "worker/checkpoint"},
	"serving/signature":                  {"internal/text/bom", "serving/bundle"},
	"serving/registry":                   {"internal/storage/location", "serving/bundle", "serving/signature"},
	"serving/evaluate":                   {"internal/formats/tablefile", "internal/ml/metric", "serving", "serving/bundle", "serving/engine", "serving/onnx", "serving/predict", "serving/tabular", "serving/texts"},
	"serving/promotion":                  {"serving/canary", "serving/engine", "serving/loader", "serving/repository", "serving/bundle", "serving/evaluate", "serving/onnx", "serving/registry", "serving/signature"},
	"serving/image":                      {"serving/bundle", "serving/signature"},
	"serving/loader":                     {"internal/text/bom", "serving", "serving/baseline", "serving/texts", "serving/bundle", "serving/engine", "serving/queue", "serving/repository", "serving/signature", "serving/tabular", "serving/explain"},
	"serving/quantize":                   {"kernels", "serving", "serving/baseline", "serving/bundle", "serving/engine", "serving/export", "serving/onnx", "serving/predict", "worker/nn", "worker/op", "serving/tabular"},
	"serving/predict":                    {"internal/storage/location", "internal/formats/tablefile", "internal/text", "serving", "serving/texts", "serving/baseline", "serving/bundle", "serving/engine", "serving/signature", "serving/rows", "serving/v2", "worker/data", "worker/data/parquet", "serving/tabular", "serving/onnx", "serving/explain"},
	"worker/data":                        {"internal/ml/settings", "internal/platform", "internal/storage/mirror", "internal/text", "internal/text/bom", "kernels", "worker/checkpoint"},
	"internal/storage/store":             {"internal/sys/disk", "internal/storage/location", "internal/storage/store/credentials"},
	"internal/storage/store/credentials": {},
	"internal/storage/store/storetest":   {},
	"worker/checkpoint":                  {"internal/sys/access", "internal/sys/disk", "worker/internal/cut", "kernels", "internal/storage/location", "internal/storage/store"},
	"worker/data/images":                 {"internal/storage/mirror", "worker/data"},
	"worker/data/parquet":                {"internal/storage/mirror", "internal/text", "kernels", "worker/data"},
	"worker":                             {"internal/sys/checksum", "internal/cost/sizing", "worker/internal/segment", "worker/internal/cut", "internal/control/seat", "internal/net/address", "internal/sys/ram", "internal/sys/awake", "internal/sys/startup", "collective", "collective/transport", "internal/platform", "internal/rendezvous", "internal/control", "kernels", "topology", "worker/checkpoint", "worker/device", "worker/probe", "worker/program"},
	"worker/device":                      {"kernels", "worker/op", "worker/program"},
	"worker/probe":                       {"collective/transport", "kernels", "topology"},
	"worker/optimizer":                   {"worker", "kernels"},
	"worker/op":                          {"kernels"},
	"worker/cukernel":                    {"kernels", "worker", "worker/op"},
	"worker/op/optest":                   {"internal/testutil/approx", "worker/op"},
	"worker/program":                     {"worker/op"},
	"worker/translate":                   {"kernels", "serving", "serving/onnx", "worker/op", "worker/program"},
	"worker/pretrained":                  {"internal/ml/settings", "internal/storage/mirror", "internal/storage/store", "internal/sys/disk", "internal/compute/family", "internal/formats/hub", "internal/sys/ram", "internal/text/bom", "internal/formats/weights", "kernels", "serving/bundle", "worker", "worker/checkpoint", "worker/data", "worker/model", "worker/nn", "worker/optimizer"},
	"worker/imported":                    {"internal/net/ports", "kernels", "serving", "serving/engine", "serving/export", "serving/onnx", "worker", "worker/checkpoint", "worker/model", "worker/nn", "worker/op", "worker/optimizer", "worker/program", "worker/translate"},
	"worker/nn":                          {"worker/internal/cut", "worker/op"},
	"worker/model":                       {"internal/cost/sizing", "collective", "worker/internal/cut", "worker/internal/autodiff", "worker", "worker/checkpoint", "kernels", "worker/op", "worker/program", "worker/nn", "internal/control", "internal/control/seat", "worker/optimizer"},
	"worker/dist":                        {"collective", "collective/transport", "kernels", "worker", "worker/checkpoint", "worker/internal/inside", "internal/control", "internal/control/seat"}, // the last two for its tests
	"worker/internal/inside":             {},
	"worker/graph":                       {"worker/internal/inside", "worker/checkpoint", "worker/internal/autodiff", "internal/net/ports", "worker", "kernels", "worker/model", "worker/op", "worker/program", "worker/nn"},
	"python":                             {"collective", "collective/transport", "internal/net/address", "internal/control", "kernels", "topology", "worker", "worker/checkpoint", "worker/probe"},
	"launcher/hosts":                     {"internal/text/bom"},
	"launcher/membership":                {"internal/rendezvous"},
	"launcher/queue":                     {"launcher/hosts", "launcher/words"},
	"launcher/reach":                     {"internal/net/address", "internal/sys/awake", "internal/sys/checksum", "internal/control", "internal/net/pinned", "internal/platform", "launcher/hosts", "launcher/words"},
	"launcher/kube":                      {"internal/control"},
	"launcher/private":                   {},
	"launcher/words":                     {"internal/control"},
	"launcher/steer":                     {"internal/control", "launcher/job", "launcher/joblist", "launcher/journal", "launcher/process", "launcher/words", "launcher/trace"},
	"launcher/trace":                     {"internal/control", "launcher/journal"},
	"launcher/machine":                   {"internal/sys/ram", "internal/net/address", "internal/control", "kernels", "internal/sys/cgroup", "launcher/words"},
	"launcher/cgroup":                    {"internal/sys/cgroup"},
	"internal/sys/cgroup":                {},
	"internal/sys/ram":                   {"internal/sys/cgroup"},
	"launcher/process":                   {"internal/sys/cgroup", "internal/control", "launcher/job", "launcher/words"},
	"launcher/journal":                   {"internal/control", "internal/sys/disk", "launcher/internal/logs", "launcher/job", "launcher/words"},
	"launcher/view":                      {"launcher/internal/display", "internal/control", "internal/plot", "launcher/job", "launcher/journal", "launcher/words"},
	"launcher/view/page":                 {"internal/control", "internal/net/gate", "launcher/job", "launcher/journal", "launcher/view"},
	"launcher/job":                       {"internal/rendezvous", "internal/control", "launcher/words"},
	"launcher/sweep":                     {"launcher/internal/display", "launcher/internal/subjob", "internal/control", "internal/plot", "internal/storage/store", "launcher/hosts", "launcher/job", "launcher/journal", "launcher/private", "launcher/words"},
	"launcher/internal/jobstore":         {"internal/control", "internal/sys/disk", "launcher/job", "launcher/private"},
	"launcher/internal/display":          {"launcher/journal", "launcher/words"},
	"launcher/internal/subjob":           {"internal/control", "launcher/job", "launcher/journal", "launcher/process"},
	"launcher/internal/scaling":          {"internal/control", "internal/cost/forecast", "internal/plot", "launcher/internal/display", "launcher/internal/subjob", "launcher/job", "launcher/journal", "launcher/words", "topology"},
	"launcher/joblist":                   {"launcher/private"},
	"launcher/cluster":                   {"internal/net/address", "internal/sys/checksum", "launcher/hosts", "internal/rendezvous", "internal/control", "internal/net/pinned", "internal/net/gate", "launcher/joblist", "launcher/membership", "launcher/private", "launcher/queue", "launcher/words"},
	"launcher":                           {"launcher/internal/jobstore", "internal/sys/access", "internal/platform", "internal/sys/disk", "launcher/internal/spot", "internal/storage/mirror", "internal/sys/awake", "internal/net/address", "launcher/internal/logs", "internal/net/ports", "internal/sys/checksum", "internal/storage/location", "internal/rendezvous", "internal/control", "internal/net/pinned", "launcher/internal/replica", "kernels", "topology", "internal/sys/cgroup", "launcher/hosts", "internal/storage/store", "launcher/job", "launcher/journal", "launcher/process", "launcher/joblist", "launcher/machine", "launcher/membership", "launcher/private", "launcher/steer", "launcher/view", "launcher/view/mlflow", "launcher/view/otel", "launcher/view/tensorboard", "launcher/words", "launcher/view/page", "internal/text/bom"},
	// Views that other programs read.
	"launcher/view/scalars":     {"internal/control", "launcher/job", "launcher/journal"},
	"launcher/view/tensorboard": {"internal/control", "internal/storage/location", "internal/storage/store", "launcher/job", "launcher/journal", "launcher/view", "launcher/view/scalars", "launcher/words"},
	"launcher/view/mlflow":      {"internal/storage/mirror", "internal/sys/checksum", "internal/control", "launcher/job", "launcher/view", "launcher/view/scalars", "launcher/words"},
	"launcher/view/otel":        {"internal/control", "launcher/job", "launcher/journal", "launcher/view", "launcher/view/scalars"},
	// Helpers for linear models, k-means and PCA, and for their tests.
	"learn/internal/ranks":      {"kernels", "worker"},
	"learn/internal/memory":     {"internal/sys/ram", "kernels", "learn/internal/ranks", "worker"},
	"learn/internal/drifttest":  {"kernels", "learn", "learn/learntest", "learn/neighbours", "learn/table", "learn/trees", "serving", "serving/drift", "serving/engine", "serving/loader", "serving/repository", "worker"},
	"learn/internal/matrixtest": {"internal/testutil/approx", "kernels", "learn", "learn/learntest", "learn/table", "serving", "serving/engine", "worker"},
	// The test suite shared by all transports.
	"collective/transport/transporttest": {"collective/transport", "internal/testutil/late"},
	// gorun includes the benchmark so that any installation can run it. It re-executes itself as the ranks, and
	// only those processes use the worker.
	"launcher/gorun":             {"internal/formats/hub", "internal/formats/tablefile", "serving/rows", "launcher/internal/scaling", "launcher/internal/jobstore", "internal/sys/disk", "serving/canary", "serving/follow", "serving/drift", "serving/access", "serving/audit", "launcher/view/notify", "internal/sys/ram", "internal/cost/sizing", "learn", "learn/cluster", "learn/encode", "learn/factors", "learn/linear", "learn/neighbours", "learn/table", "learn/trees", "internal/storage/mirror", "launcher/kube", "internal/storage/store", "internal/net/address", "internal/storage/location", "launcher/sweep", "internal/plot", "launcher/internal/logs", "internal/net/ports", "internal/sys/startup", "internal/text", "internal/text/bom", "launcher", "internal/sys/checksum", "internal/platform", "internal/control", "launcher/cluster", "launcher/hosts", "launcher/journal", "launcher/machine", "launcher/queue", "launcher/reach", "launcher/steer", "launcher/view", "launcher/words", "topology", "worker", "worker/checkpoint", "benchmarks/allreduce/bench", "serving/baseline", "serving/bundle", "serving/chat", "serving/generate", "worker/pretrained", "serving/engine", "serving/export", "serving/image", "serving/kept", "serving/loader", "serving/predict", "serving/promotion", "serving/evaluate", "serving/quantize", "serving/registry", "serving/repository", "serving/server", "serving/signature", "serving/trace", "launcher/trace", "internal/text/near", "serving/explain"},
	"examples":                   {"worker/dist", "serving", "serving/engine", "worker", "worker/graph", "worker/model", "worker/nn", "worker/op", "kernels", "worker/optimizer", "worker/data", "worker/checkpoint", "internal/net/ports", "serving/bundle", "serving/export", "serving/onnx", "worker/imported", "serving/texts", "worker/pretrained", "serving/generate", "worker/cukernel"},
	"examples/flights":           {"learn", "learn/table", "learn/trees", "serving/bundle", "serving/export", "worker"},
	"examples/retrain":           {"serving/bundle", "serving/export", "worker", "worker/data", "worker/data/parquet", "worker/model", "worker/nn", "worker/optimizer"},
	"benchmarks/tables":          {"internal/plot", "kernels", "learn/cluster", "learn/factors", "learn/linear", "learn/neighbours", "learn/table", "learn/trees", "serving/onnx", "worker"},
	"benchmarks/allreduce/bench": {"worker", "collective", "collective/transport", "kernels", "topology"},
	"benchmarks/onnx":            {"internal/testutil/approx", "kernels", "serving", "serving/engine", "serving/export", "serving/onnx", "serving/v2", "worker/model", "worker/nn"},
	"benchmarks/generate":        {"serving/generate", "worker/pretrained"},
	"benchmarks/finetune":        {"internal/plot", "worker", "worker/checkpoint", "worker/data", "worker/model", "worker/nn", "worker/optimizer", "worker/pretrained"},
	"benchmarks/parallel":        {"internal/testutil/approx", "internal/cost/sizing", "collective", "kernels", "topology", "worker", "worker/model", "worker/nn", "worker/op", "worker/optimizer"},
	"benchmarks/sweep":           {"worker", "worker/data", "worker/data/idx", "worker/model", "worker/nn", "worker/optimizer"},
	"benchmarks/serve":           {"kernels", "serving/bundle", "serving/export", "worker/checkpoint", "worker/model", "worker/nn"},
	"benchmarks":                 {"internal/cost/forecast", "internal/plot", "benchmarks/allreduce/bench", "worker", "worker/graph", "worker/model", "worker/nn", "worker/optimizer", "collective", "collective/transport", "kernels", "topology"},
}

// forTests lists the directories that any test may import, but non-test code may not.
var forTests = []string{"collective/transport/transporttest", "internal/testutil/approx", "internal/testutil/browser", "internal/testutil/late", "learn/internal/matrixtest", "learn/learntest", "internal/ml/settings/settingstest", "internal/storage/store/storetest", "internal/testutil/stranger", "internal/testutil/testsize", "worker/op/optest"}

// inTests lists imports that only tests may use, because they run against the dependency order.
var inTests = rules{
	"worker/graph": {"serving", "serving/engine", "serving/export", "serving/onnx"}, // every operator is exported and served

	// Runnable examples.
	"worker":           {"worker/data", "worker/model", "worker/nn", "worker/optimizer"},
	"worker/optimizer": {"worker/model", "worker/nn"},
	"serving/engine":   {"serving/export", "worker/nn"},
}

// outside restricts third-party modules to the directories that may import them.
var outside = rules{
	// serving/export is listed for its tests of hand-written graphs.
	"gorgonia.org/":                   {"worker/graph", "worker/dist", "worker/internal/inside", "worker/cukernel", "examples", "serving/export"},
	"github.com/nats-io/":             {"internal/control", "launcher"},
	"github.com/hashicorp/memberlist": {"launcher/membership"},
	"github.com/hashicorp/raft":       {"launcher/internal/replica"},
	"github.com/spf13/":               {"launcher/gorun"},
	"github.com/rs/zerolog":           {"launcher/internal/logs", "launcher", "launcher/gorun", "launcher/journal"},
	// learn/table for its tests, which write metadata.
	"github.com/parquet-go/":      {"worker/data/parquet", "serving/kept", "learn/table"},
	"github.com/xuri/":            {"internal/formats/tablefile"},
	"github.com/mmcloughlin/avo/": {"kernels"},
	"github.com/aws/":             {"internal/storage/store/credentials", "internal/storage/store"}, // the latter for its tests
	"golang.org/x/oauth2":         {"internal/storage/store/credentials"},
	"github.com/johannesboyne/":   {"internal/storage/store/storetest"},
	"github.com/coreos/go-oidc":   {"serving/server", "internal/testutil/deployment"},
	"go.opentelemetry.io/":        {"launcher/view/otel"},
	"github.com/ardanlabs/jinja":  {"serving/chat"},
	"golang.org/x/image/":         {"worker/data/images"},
	"oras.land/":                  {"serving/registry"},
	// launcher/gorun, serving/follow and serving/promotion are listed for their tests, which run a registry.
	"github.com/google/go-containerregistry": {"serving/registry", "serving/image", "serving/follow", "serving/promotion", "launcher/gorun", "internal/testutil/deployment"},
}

// entries lists the files outside main packages that may read the environment and exit the process.
var entries = []string{"internal/storage/mirror/environment.go", "internal/platform/environment.go", "internal/ml/settings/environment.go", "internal/ml/settings/settingstest/settingstest.go", "learn/table/environment.go", "worker/data/images/environment.go", "worker/main.go", "worker/dist/job.go", "worker/pretrained/environment.go"}

// TestLayout checks every Go file in the module, regardless of build constraints.
func TestLayout(t *testing.T) {
	root := moduleRoot(t)
	c := checker{module: "github.com/gorun-ml/gorun", layout: layout, forTests: forTests, inTests: inTests, outside: outside, entries: entries}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := d.Name()
		if d.IsDir() && path != root && (strings.HasPrefix(name, ".") || name == "testdata" || name == "bin" || name == "out") {
			return fs.SkipDir
		}
		if d.IsDir() || filepath.Ext(name) != ".go" {
			return nil
		}
		source, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		return c.add(filepath.ToSlash(rel), source)
	})
	if err != nil {
		t.Fatal(err)
	}
	if c.files < 20 {
		t.Errorf("only %d files found under %s", c.files, root)
	}
	for _, complaint := range c.end() {
		t.Error(complaint)
	}
}

// moduleRoot returns the directory of go.mod. It also checks that go.mod replaces no module with a local directory.
func moduleRoot(t *testing.T) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for {
		mod, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err == nil {
			for _, path := range localReplacements(string(mod)) {
				t.Errorf("go.mod replaces a module by the folder %s: require a version", path)
			}
			return dir
		}
		if dir == filepath.Dir(dir) {
			t.Fatal("no go.mod above this test")
		}
		dir = filepath.Dir(dir)
	}
}
