package main

import (
	"archive/zip"
	"bytes"
	"fmt"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"strings"

	"golang.org/x/tools/go/gcexportdata"
)

// An api is the content of an apidiff archive. That is a zip file with the module path in the entry "module", and the
// export data of each package in the entry IMPORTPATH.x.
type api struct {
	module   string
	fset     *token.FileSet
	packages map[string]*types.Package // by import path
}

// readAPI reads an archive. Wherever the archive mentions a path that is a key of moved, the result has the
// corresponding value instead.
func readAPI(file string, moved map[string]string) (*api, error) {
	z, err := zip.OpenReader(file)
	if err != nil {
		return nil, err
	}
	defer z.Close()
	a := &api{fset: token.NewFileSet(), packages: map[string]*types.Package{}}
	for _, entry := range z.File {
		data, err := fs.ReadFile(z, entry.Name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if entry.Name == "module" {
			a.module = string(data)
			continue
		}
		imports := map[string]*types.Package{} // each entry has its own copies of the packages that it mentions
		p, err := gcexportdata.Read(bytes.NewReader(data), a.fset, imports, strings.TrimSuffix(entry.Name, ".x"))
		if err != nil {
			return nil, fmt.Errorf("%s: %s: %w", file, entry.Name, err)
		}
		for from, to := range moved {
			if imports[from] != nil {
				setPath(imports[from], to)
			}
		}
		a.packages[p.Path()] = p
	}
	return a, nil
}

// setPath changes the import path of p, for which go/types has no setter. It overwrites p in place, because every
// object of the package points to it.
func setPath(p *types.Package, path string) {
	scope := p.Scope()
	*p = *types.NewPackage(path, p.Name())
	for _, name := range scope.Names() {
		p.Scope().Insert(scope.Lookup(name))
	}
}

// write writes a as an archive.
func (a *api) write(w io.Writer) error {
	z := zip.NewWriter(w)
	entry, err := z.Create("module")
	if err != nil {
		return err
	}
	if _, err := io.WriteString(entry, a.module); err != nil {
		return err
	}
	for path, p := range a.packages {
		entry, err := z.Create(path + ".x")
		if err != nil {
			return err
		}
		if err := gcexportdata.Write(entry, a.fset, p); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return z.Close()
}
