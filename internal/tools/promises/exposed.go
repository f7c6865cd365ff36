package main

import "go/types"

// typeNames holds a set of type names for each import path.
type typeNames map[string]map[string]bool

// exposedTypes returns the types of a's internal packages that a program can reach from the public packages, through
// aliases, signatures, and exported or embedded fields.
func exposedTypes(a *api) typeNames {
	w := walker{api: a, seen: map[types.Type]bool{}, exposed: typeNames{}}
	for path, p := range a.packages {
		if isInternal(path) {
			continue
		}
		for _, name := range p.Scope().Names() {
			w.object(p.Scope().Lookup(name))
		}
	}
	return w.exposed
}

// A walker visits everything that a program can reach from an object.
type walker struct {
	api     *api
	seen    map[types.Type]bool
	exposed typeNames
}

func (w *walker) object(o types.Object) {
	if v, ok := o.(*types.Var); o.Exported() || ok && v.Embedded() {
		w.visit(o.Type())
	}
}

func (w *walker) visit(t types.Type) {
	if w.seen[t] {
		return
	}
	w.seen[t] = true
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		w.named(t)
	case *types.Struct:
		for f := range t.Fields() {
			w.object(f)
		}
	case *types.Interface:
		for m := range t.Methods() {
			w.object(m)
		}
	case *types.Signature:
		w.visit(t.Params())
		w.visit(t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			w.visit(v.Type())
		}
	case *types.Map:
		w.visit(t.Key())
		w.visit(t.Elem())
	case interface{ Elem() types.Type }: // a pointer, slice, array or channel
		w.visit(t.Elem())
	}
}

func (w *walker) named(t *types.Named) {
	for arg := range t.TypeArgs().Types() {
		w.visit(arg)
	}
	p := t.Obj().Pkg()
	if p == nil || w.api.packages[p.Path()] == nil {
		return // declared outside the module
	}
	if isInternal(p.Path()) {
		if w.exposed[p.Path()] == nil {
			w.exposed[p.Path()] = map[string]bool{}
		}
		w.exposed[p.Path()][t.Obj().Name()] = true
	}
	w.visit(t.Origin().Underlying())
	for m := range t.Origin().Methods() {
		w.object(m)
	}
}
