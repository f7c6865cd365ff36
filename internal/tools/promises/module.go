package main

import (
	"errors"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// A module is one version of a Go module.
type module struct {
	path     string
	packages map[string]*types.Package // by import path; it may include packages of other modules
}

// loadModule loads the module in the current directory, and the packages of other modules that imports names. It reads
// the compiler's export data, so it is fast if the build cache has the packages.
func loadModule(imports []string) (*module, error) {
	own, err := packages.Load(&packages.Config{Mode: packages.NeedName | packages.NeedModule}, "./...")
	if err != nil {
		return nil, err
	}
	if len(own) == 0 || own[0].Module == nil {
		return nil, errors.New("the current directory has no Go module")
	}
	m := &module{path: own[0].Module.Path, packages: map[string]*types.Package{}}
	patterns := slices.DeleteFunc(slices.Clone(imports), m.contains)
	for _, p := range own {
		if p.Name == "main" { // nothing can import a command, so only its path matters
			m.packages[p.PkgPath] = types.NewPackage(p.PkgPath, p.Name)
		} else {
			patterns = append(patterns, p.PkgPath)
		}
	}
	slices.Sort(patterns)
	loaded, err := packages.Load(&packages.Config{Mode: packages.NeedName | packages.NeedTypes}, slices.Compact(patterns)...)
	if err != nil {
		return nil, err
	}
	var problems []error
	for _, p := range loaded {
		m.packages[p.PkgPath] = p.Types
		for _, problem := range p.Errors {
			problems = append(problems, problem)
		}
	}
	return m, errors.Join(problems...)
}

// contains reports whether an import path belongs to m.
func (m *module) contains(importPath string) bool {
	return strings.HasPrefix(importPath+"/", m.path+"/")
}

// shorten returns an import path as listings write it: "./worker" inside m, and unchanged outside.
func (m *module) shorten(importPath string) string {
	if m.contains(importPath) {
		return "./" + strings.TrimPrefix(importPath[len(m.path):], "/")
	}
	return importPath
}

// lookupType returns the defined type that a name such as "./worker.State" refers to, directly or as an alias. It
// returns nil if there is no such type.
func (m *module) lookupType(name string) *types.Named {
	dir, base := splitName(name)
	p := m.packages[strings.TrimSuffix(m.path+dir[1:], "/")]
	if p == nil {
		return nil
	}
	o, ok := p.Scope().Lookup(base).(*types.TypeName)
	if !ok || isGenericAlias(o) {
		return nil
	}
	t, _ := types.Unalias(o.Type()).(*types.Named)
	return t
}

// splitName splits "./worker.State" into "./worker" and "State".
func splitName(name string) (dir, base string) {
	dot := strings.LastIndexByte(name, '.')
	return name[:dot], name[dot+1:]
}

func isGenericAlias(o *types.TypeName) bool {
	alias, ok := o.Type().(*types.Alias)
	return ok && alias.TypeParams().Len() > 0
}

func isInternal(importPath string) bool {
	return slices.Contains(strings.Split(importPath, "/"), "internal")
}
