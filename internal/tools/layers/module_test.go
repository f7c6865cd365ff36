package layers

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

const (
	module     = "github.com/gorun-ml/gorun"
	moduleRoot = "../../.."
)

// TestModule applies all rules to every Go file in the module, regardless of build constraints.
func TestModule(t *testing.T) {
	files := parseAll(t, os.DirFS(moduleRoot))
	for _, violation := range slices.Concat(architecture.check(files), checkConventions(files, entries), checkMechanisms(files, renamers)) {
		t.Error(violation)
	}
	for _, pattern := range architecture.unused(files) {
		t.Errorf("the pattern %s matches no package: remove it from its layer", pattern)
	}
}

func TestNoLocalReplacements(t *testing.T) {
	for _, dir := range localReplacements(readFile(t, "go.mod")) {
		t.Errorf("go.mod replaces a module with the directory %s: require a version", dir)
	}
}

// A file is a parsed Go source file.
type file struct {
	name   string // slash-separated and relative to the module root
	syntax *ast.File
	fset   *token.FileSet
}

func (f file) dir() string  { return path.Dir(f.name) }
func (f file) isTest() bool { return strings.HasSuffix(f.name, "_test.go") }

// position returns the file name and line number of n.
func (f file) position(n ast.Node) string {
	return fmt.Sprintf("%s:%d", f.name, f.fset.Position(n.Pos()).Line)
}

func importPath(spec *ast.ImportSpec) string { return strings.Trim(spec.Path.Value, "\"`") }

// parseAll parses the Go files under root. It skips test data, build output and hidden directories.
func parseAll(t *testing.T, root fs.FS) []file {
	t.Helper()
	var files []file
	fset := token.NewFileSet()
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if d.IsDir() && (strings.HasPrefix(d.Name(), ".") || slices.Contains([]string{"testdata", "bin", "out"}, d.Name())) {
			return fs.SkipDir
		}
		if d.IsDir() || path.Ext(name) != ".go" {
			return nil
		}
		source, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		syntax, err := parser.ParseFile(fset, name, source, parser.ParseComments|parser.SkipObjectResolution)
		files = append(files, file{name, syntax, fset})
		return err
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d Go files: %v", len(files), err)
	}
	return files
}

// readFile returns the text of a file, given its path from the module root.
func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(path.Join(moduleRoot, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// localReplacements returns the local directories in the replace directives of a go.mod file.
func localReplacements(mod string) (paths []string) {
	for line := range strings.Lines(mod) {
		line, _, _ = strings.Cut(line, "//")
		if _, to, ok := strings.Cut(line, "=>"); ok {
			to = strings.TrimSpace(to)
			if strings.HasPrefix(to, ".") || strings.HasPrefix(to, "/") {
				paths = append(paths, to)
			}
		}
	}
	return paths
}
