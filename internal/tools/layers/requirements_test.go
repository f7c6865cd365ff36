package layers

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// A module that requires nothing yet looks for packages in every module of the graph. gorgonia's dependencies bring in
// old versions of modules that have been split since, so a package can be found twice unless go.mod requires newer ones.
func TestTidyInNewModule(t *testing.T) {
	testsize.Long(t)
	if os.Getenv("GOPROXY") == "off" {
		t.Skip("go mod tidy needs a module proxy")
	}
	root, err := filepath.Abs(moduleRoot)
	if err != nil {
		t.Fatal(err)
	}
	program := "package main\n\nimport _ \"gorgonia.org/gorgonia\"\n"
	for _, pkg := range []string{"worker/dist", "worker/graph", "serving/export", "serving/server"} {
		program += "import _ \"" + module + "/" + pkg + "\"\n"
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"mod", "init", "example.org/new"}, {"mod", "edit", "-replace", module + "=" + root}, {"mod", "tidy"}} {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %v: %v\n%s", args, err, out)
		}
	}
}
