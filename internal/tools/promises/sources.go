package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
)

// sources holds the parsed packages of a directory tree.
type sources struct {
	fset  *token.FileSet
	files map[string][]*ast.File // by directory
}

// readSources parses the Go files in tree that a build without tags would compile.
func readSources(tree fs.FS) (sources, error) {
	s := sources{fset: token.NewFileSet(), files: map[string][]*ast.File{}}
	builder := build.Default
	builder.JoinPath = path.Join
	builder.OpenFile = func(name string) (io.ReadCloser, error) { return tree.Open(name) }
	err := fs.WalkDir(tree, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".go" {
			return err
		}
		dir := path.Dir(name)
		if ok, err := builder.MatchFile(dir, path.Base(name)); !ok {
			return err
		}
		text, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		f, err := parser.ParseFile(s.fset, name, text, parser.SkipObjectResolution)
		s.files[dir] = append(s.files[dir], f)
		return err
	})
	return s, err
}

// imports returns the import paths in all files.
func (s sources) imports() (paths []string) {
	for _, files := range s.files {
		for _, f := range files {
			for _, spec := range f.Imports {
				importPath, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
				paths = append(paths, importPath)
			}
		}
	}
	return paths
}

// check type-checks the sources, and returns their packages by import path. The directory D has the path root/D. Other
// imports come from outside, and must not be internal.
func (s sources) check(root string, outside map[string]*types.Package) (map[string]*types.Package, error) {
	c := &checker{sources: s, root: root, outside: outside, checked: map[string]*types.Package{}}
	for _, dir := range slices.Sorted(maps.Keys(s.files)) {
		_, _ = c.Import(root + "/" + dir) // the errors are in c.problems
	}
	return c.checked, errors.Join(c.problems...)
}

// A checker is a [types.Importer] that type-checks each package of its sources once.
type checker struct {
	sources
	root     string
	outside  map[string]*types.Package
	checked  map[string]*types.Package
	problems []error
}

// Import returns the package with the given path.
func (c *checker) Import(importPath string) (*types.Package, error) {
	if p := c.checked[importPath]; p != nil {
		return p, nil
	}
	dir, inside := strings.CutPrefix(importPath, c.root+"/")
	if files := c.files[dir]; inside && files != nil {
		config := types.Config{Importer: c, Error: func(err error) { c.problems = append(c.problems, err) }}
		c.checked[importPath], _ = config.Check(importPath, c.fset, files, nil) // config.Error gets every error
		return c.checked[importPath], nil
	}
	if p := c.outside[importPath]; p != nil && p.Name() != "main" && !isInternal(importPath) {
		return p, nil
	}
	return nil, fmt.Errorf("no public package %s", importPath)
}
