package main

import (
	"go/build"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const moduleRoot = "../../.."

func TestOverviewSortsEveryPublicPackage(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(moduleRoot, overviewFile))
	if err != nil {
		t.Fatal(err)
	}
	const marker = "(implementation detail)"
	overview := parseOverview(text, "github.com/gorun-ml/gorun")
	unlisted := publicSynopses(t)
	for _, kind := range []string{userAPI, extensionPoints, implementation} {
		for _, dir := range overview[kind] {
			synopsis, ok := unlisted[dir]
			delete(unlisted, dir)
			switch marked := strings.Contains(synopsis, marker); {
			case !ok:
				t.Errorf("%s: %s is listed twice, or is not a public package", overviewFile, dir)
			case kind == implementation && !marked:
				t.Errorf("%s: add %q after the package's name in its doc comment", dir, marker)
			case kind != implementation && marked:
				t.Errorf("%s: the synopsis says %q, but %s lists it under %q", dir, marker, overviewFile, kind)
			}
		}
	}
	for dir := range unlisted {
		t.Errorf("%s is public: list it in the module's %s, or move it to an internal directory", dir, overviewFile)
	}
}

// publicSynopses returns the synopsis of each package that other modules can import, by directory. It walks the tree
// itself, so that go test notices a new package and does not reuse a cached result.
func publicSynopses(t *testing.T) map[string]string {
	t.Helper()
	synopses := map[string]string{}
	tree := os.DirFS(moduleRoot)
	err := fs.WalkDir(tree, ".", func(dir string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() || dir == "." {
			return err
		}
		if isInternal(dir) || d.Name() == "testdata" || strings.ContainsAny(d.Name()[:1], "._") {
			return fs.SkipDir
		}
		if _, err := fs.Stat(tree, dir+"/go.mod"); err == nil {
			return fs.SkipDir
		}
		p, _ := build.ImportDir(filepath.Join(moduleRoot, dir), 0) // the compiler reports broken packages
		if !p.IsCommand() && len(p.GoFiles)+len(p.CgoFiles) > 0 {
			synopses[dir] = p.Doc
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return synopses
}
