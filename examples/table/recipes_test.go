package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// TestRecipes builds one program with all recipes of the docs, and runs each on the irises, in their order.
func TestRecipes(t *testing.T) {
	testsize.Long(t)
	must := func(text []byte, err error) string {
		t.Helper()
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		return string(text)
	}
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```\n\n(?:The job prints `(.*?)`)?").FindAllStringSubmatch(must(os.ReadFile("../../docs/guides/recipes.md")), -1)
	frame, recipes := strings.Replace(blocks[0][1], "func train", "func", 1), blocks[1:]
	var functions strings.Builder
	for _, recipe := range recipes {
		before, after, _ := strings.Cut(recipe[1], "// after")
		functions.WriteString(strings.TrimSpace(strings.NewReplacer("// before", before, "// after", after).Replace(frame)) + ",\n")
	}
	dir := t.TempDir()
	program := filepath.Join(dir, "recipes")
	source := strings.Replace(must(os.ReadFile("testdata/recipes.go.txt")), "RECIPES", functions.String(), 1)
	must(nil, os.WriteFile(program+".go", []byte(source), 0o600))
	must(nil, os.WriteFile(filepath.Join(dir, "iris.csv"), []byte(must(os.ReadFile("iris.csv"))), 0o600))
	must(exec.Command("go", "build", "-buildvcs=false", "-ldflags", "-s -w", "-o", program, program+".go").CombinedOutput())
	for i, recipe := range recipes {
		run := exec.Command(program, fmt.Sprint("-recipe=", i))
		run.Dir = dir
		if said := must(run.CombinedOutput()); !strings.Contains(said, recipe[2]) || !strings.Contains(said, "model saved") || strings.Contains(said, "warning") {
			t.Errorf("%s\nsays %q, want %q and a saved model", recipe[1], said, recipe[2])
		}
	}
}
