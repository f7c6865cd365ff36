package experiment

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/gorun-ml/gorun/launcher/internal/build"
)

var (
	importStatement = regexp.MustCompile(`(?m)^[ \t]*(?:from[ \t]+(\.*)([\w.]*)[ \t]+)?import[ \t]+(\([^)]*\)|[\w., \t*]+)`)
	dottedName      = regexp.MustCompile(`\w[\w.]*`)
)

// pythonDigest returns a digest of the Python scripts and modules that a command names, and of the modules that they
// import from a script's directory or the working directory. Installed packages are left out.
func pythonDigest(c build.Command) string {
	words := append([]string{c.Program}, c.Args...)
	w := importWalk{roots: []string{"."}, seen: map[string]bool{}, sum: sha256.New()}
	for i, word := range words {
		switch {
		case i == 0 && c.Module, i > 0 && words[i-1] == "-m":
			w.addModule(".", word+".__main__")
		case filepath.Ext(word) == ".py":
			w.roots = append(w.roots, filepath.Dir(word))
			w.addFile(word)
		}
	}
	return fmt.Sprintf("%x", w.sum.Sum(nil))
}

// An importWalk hashes Python files and, recursively, the files that they import.
type importWalk struct {
	roots []string // where absolute imports are looked up
	seen  map[string]bool
	sum   hash.Hash
}

func (w *importWalk) addFile(path string) {
	if w.seen[path] {
		return
	}
	w.seen[path] = true
	source, _ := os.ReadFile(path) // most candidates don't exist
	w.sum.Write(source)
	for _, m := range importStatement.FindAllStringSubmatch(string(source), -1) {
		dots, from, names := m[1], m[2], m[3]
		roots := w.roots
		if dots != "" {
			roots = []string{filepath.Join(path, strings.Repeat("../", len(dots)))}
		}
		for _, root := range roots {
			w.addModule(root, from)
			for _, name := range dottedName.FindAllString(names, -1) {
				w.addModule(root, from+"."+name)
			}
		}
	}
}

// addModule adds a module with a dotted name, and the packages that contain it.
func (w *importWalk) addModule(dir, name string) {
	for part := range strings.FieldsFuncSeq(name, func(r rune) bool { return r == '.' }) {
		dir = filepath.Join(dir, part)
		w.addFile(dir + ".py")
		w.addFile(filepath.Join(dir, "__init__.py"))
	}
}
