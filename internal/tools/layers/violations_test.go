package layers

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// The tests in this file show on synthetic modules that each rule can fail.

func TestImportViolations(t *testing.T) {
	r := rules{
		layers: []layer{
			{name: "helpers", packages: patterns{testHelpers}},
			{name: "top", packages: patterns{"a/cmd"}},
			{name: "middle", packages: patterns{"{a,b,c}/..."}},
			{name: "bottom", packages: patterns{"low/...", "b/format"}},
		},
		separations: []separation{{"middle", patterns{"a/..."}, patterns{"b/..."}, "a is independent"}},
		thirdParty:  map[string]patterns{"big.org": {"b", "c"}, "big.org/gpu": {"c"}},
	}
	const down = ": imports must point down, so move the shared code to a lower layer"
	for _, c := range []struct {
		name    string
		imports []string // "FILE IMPORT", where a leading slash stands for the module's path
		want    []string
	}{
		{"down and within a layer", []string{"a/cmd/x.go /low", "b/x.go /c", "c/x.go /b/format", "b/format/x.go /low"}, nil},
		{"new subdirectory", []string{"c/internal/new/x.go /low/new"}, nil},
		{"up", []string{"low/x.go /c"}, []string{"low/x.go:2: low (bottom layer) imports c (middle layer)" + down}},
		{"up on another system", []string{"low/x_plan9.go /c"}, []string{"low/x_plan9.go:2: low (bottom layer) imports c (middle layer)" + down}},
		{"up in a test", []string{"low/x_test.go /a/cmd"}, nil},
		{"most specific pattern", []string{"b/format/x.go /b"}, []string{"b/format/x.go:2: b/format (bottom layer) imports b (middle layer)" + down}},
		{"test helper", []string{"c/x.go /low/lowtest", "low/lowtest/x.go /a"}, []string{"c/x.go:2: c (middle layer) imports low/lowtest (helpers layer)" + down}},
		{"no layer", []string{"new/x.go /low", "c/x.go /new"}, []string{"new belongs to no layer: add it to one in internal/tools/layers/rules_test.go"}},
		{"separation", []string{"a/sub/x.go /b"}, []string{"a/sub must not link b: a is independent"}},
		{"indirect separation", []string{"a/x.go /c", "c/x.go /b/format"}, []string{"a must not link c -> b/format: a is independent"}},
		{"separation in another layer", []string{"a/cmd/x.go /b"}, nil},
		{"separation through a test", []string{"a/x.go /c", "c/x_test.go /b"}, nil},
		{"third party", []string{"b/x.go big.org/v2", "a/x.go big.org/v2"}, []string{"a/x.go:2: a imports big.org/v2: only b, c may"}},
		{"third party in a test", []string{"a/x_test.go big.org"}, []string{"a/x_test.go:2: a imports big.org: only b, c may"}},
		{"longest third-party path", []string{"c/x.go big.org/gpu", "b/x.go big.org/gpu/blas"}, []string{"b/x.go:2: b imports big.org/gpu/blas: only c may"}},
		{"unrestricted third party", []string{"a/x.go big.organic/x"}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			expectViolations(t, r.check(parseImports(t, c.imports...)), c.want)
		})
	}
}

// The declared rules reject the imports that they exist to prevent.
func TestArchitectureViolations(t *testing.T) {
	for _, forbidden := range []string{
		"launcher/job/x.go /worker/checkpoint",
		"serving/server/x.go /launcher/words",
		"learn/x.go /launcher",
		"launcher/x.go /launcher/internal/cli",
		"launcher/gorun/x.go /benchmarks/step",
		"worker/x.go /serving/export",
		"worker/x.go /internal/testutil/approx",
		"worker/x.go /collective/collectivetest",
		"serving/engine/x.go /worker",
		"worker/checkpoint/x.go /worker/nn",
		"internal/new/x.go /serving",
		"kernels/x.go /topology",
		"worker/x.go gorgonia.org/gorgonia",
		"worker/graph/x.go gorgonia.org/cu",
		"worker/x.go github.com/nats-io/nats.go",
		"kernels/gemm/x.go C",
	} {
		if got := architecture.check(parseImports(t, forbidden)); len(got) != 1 {
			t.Errorf("%s: violations %q, want one", forbidden, got)
		}
	}
}

func TestUnusedPatterns(t *testing.T) {
	r := rules{layers: []layer{{packages: patterns{"a/{b,gone}", "a/...", "c"}}}}
	expectViolations(t, r.unused(parseImports(t, "a/b/x.go os", "c/d/x.go os")), []string{"a/gone", "c"})
}

func TestConventionViolations(t *testing.T) {
	files := parseSources(t, map[string]string{
		"top/doc.go":      "// Package top is top.\npackage top\n",
		"mid/entry.go":    "package mid\n\nimport \"os\"\n\nfunc f() { os.Exit(len(os.Getenv(\"X\"))) }\n",
		"top/a_test.go":   "package top\n\nimport (\n\t\"os\"\n)\n\nfunc f() { os.Exit(1) }\n",
		"top/exit.go":     "package top\n\nimport (\n\tsys \"os\"\n\t\"log\"\n)\n\nfunc f() {\n\tsys.Exit(1)\n\tlog.Fatal()\n\tlog.Print(sys.Getenv)\n}\n",
		"top/cmd/main.go": "// Command cmd ends.\npackage main\n\nimport \"os\"\n\nfunc main() { os.Exit(1) }\n",
		"top/init.go":     "package top\n\ntype t int\n\nfunc (t) init() {}\nfunc init() {}\n",
		"top/sleep.go":    "package top\n\nimport \"time\"\n\nvar f = time.Sleep\n",
		"top/fine.go":     "package top\n\nvar time, os s\n\nfunc g() { time.Sleep(); os.Exit() }\n",
		"top/place.go":    "package top\n\nimport (\n\t. \"strings\"\n\t\"../x\"\n)\n\nvar a, b = \"/home/ann/x\", \"/homely\"\n",

		"launcher/internal/cli/a.go": "// Package cli is a subcommand.\npackage cli\n\nimport \"os\"\n\nfunc f() { os.Exit(len(os.Getenv(\"X\"))) }\n",
	})
	expectViolations(t, checkConventions(files, []string{"mid/entry.go"}), []string{
		"launcher/internal/cli/a.go:6: os.Exit outside a main package: return an error",
		"mid: the package has no doc comment",
		"top/exit.go:10: log.Fatal outside a main package: return an error",
		"top/exit.go:11: os.Getenv outside a command: take the value as an argument, or add the file to entries in rules_test.go",
		"top/exit.go:9: os.Exit outside a main package: return an error",
		"top/init.go:6: init function: initialize the value where it is needed, or in main",
		"top/place.go:4: strings is imported as \".\": give it a name",
		"top/place.go:5: import of the directory ../x: use its path in a module",
		"top/place.go:8: \"/home/ann/x\" is a path in someone's home directory",
		"top/sleep.go:5: time.Sleep: wait on a channel, or on a timer that a context can cancel",
	})
}

func TestComparisonsThatPassOnNaN(t *testing.T) {
	for _, c := range []struct {
		file, code string
		refused    bool
	}{
		{"a_test.go", "if math.Abs(got-want) > tol { t.Error() }", true},
		{"a_test.go", "if tol < math.Abs(float64(got-want)) { t.Error() }", true},
		{"a_test.go", "d := math.Abs(got/want - 1)", true},
		{"a_test.go", "if err != nil || math.Abs(gap) >= tol { t.Fatalf(``) }", true},
		{"benchmarks/a_test.go", "if math.Abs(x) > huge { continue }", false},
		{"a_test.go", "if !approx.Equal(got, want, tol*math.Abs(want)) { t.Error() }", false},
		{"benchmarks/a.go", "worst = max(worst, math.Abs(got-want))", true},
		{"a.go", "if math.Abs(got-want) > tol { return err }", true},
		{"a.go", "if !(math.Abs(got-want) <= tol) { return err }", false},
		{"a.go", "sum += math.Abs(output - target)", false},
	} {
		files := parseSources(t, map[string]string{c.file: "// Package p is p.\npackage p\nfunc f() { " + c.code + " }"})
		if got := checkConventions(files, nil); (len(got) == 1) != c.refused {
			t.Errorf("%s in %s: violations %q, want one: %t", c.code, c.file, got, c.refused)
		}
	}
}

func TestLocalReplacements(t *testing.T) {
	got := localReplacements("replace a => ../a\nreplace (\n\tb v1 => /src/b // why\n\tc => example.org/c v1.2.3\n)\n")
	if want := []string{"../a", "/src/b"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// parseSources parses a module that is given as source text by file name.
func parseSources(t *testing.T, sources map[string]string) []file {
	t.Helper()
	root := fstest.MapFS{}
	for name, source := range sources {
		root[name] = &fstest.MapFile{Data: []byte(source)}
	}
	return parseAll(t, root)
}

// parseImports parses a module whose files have one import each, given as "FILE IMPORT". A leading slash in IMPORT
// stands for the module's path.
func parseImports(t *testing.T, imports ...string) []file {
	t.Helper()
	sources := map[string]string{}
	for _, line := range imports {
		name, target, _ := strings.Cut(line, " ")
		if strings.HasPrefix(target, "/") {
			target = module + target
		}
		sources[name] = fmt.Sprintf("package p\nimport %q\n", target)
	}
	return parseSources(t, sources)
}

func expectViolations(t *testing.T, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
