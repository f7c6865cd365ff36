package main

import (
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strings"

	"golang.org/x/tools/go/types/typeutil"
)

// A listing holds the features of a module that programs outside the module can rely on. Each feature is a line that
// starts with its subject:
//
//	./p package p
//	./p.C const untyped int = 3
//	./p.V var error
//	./p.F func[$0 any]($0) error
//	./p.A alias = ./p.T
//	./p.T type struct
//	./p.T comparable
//	./p.T field X int
//	./p.T promoted field Y int
//	./p.T method M() int
//	./p.T pointer method N()
//	./p.T implements ./p.Sealed
//	./p.I requires only {M, N}
//
// Internal and unexported types are listed if another feature mentions them.
type listing struct {
	module *module
	// features maps each feature to whether it is stated. The others follow from stated ones, as "pointer method M"
	// does from "method M". They are not printed, but they satisfy an earlier release that stated them.
	features map[string]bool
	names    *typeutil.Map           // the names that an earlier release had for types
	types    map[string]*types.Named // the types that are listed, by name
	queue    []string                // keys of types whose features are still to be added
}

// list returns the stated features of m, sorted.
func list(m *module) []string {
	features := newListing(m, &typeutil.Map{}).features
	maps.DeleteFunc(features, func(_ string, stated bool) bool { return !stated })
	return slices.Sorted(maps.Keys(features))
}

// newListing lists m. The types in names are always listed, and under those names.
func newListing(m *module, names *typeutil.Map) *listing {
	l := &listing{module: m, features: map[string]bool{}, names: names, types: map[string]*types.Named{}}
	names.Iterate(func(t types.Type, name any) { l.enqueue(name.(string), t.(*types.Named)) })
	for path, p := range m.packages {
		if m.contains(path) && !isInternal(path) {
			l.addPackage(p)
		}
	}
	for i := 0; i < len(l.queue); i++ { // addType appends to the queue
		l.addType(l.queue[i], l.types[l.queue[i]])
	}
	l.addImplementations()
	return l
}

func (l *listing) add(stated bool, format string, args ...any) {
	feature := fmt.Sprintf(format, args...)
	l.features[feature] = l.features[feature] || stated
}

func (l *listing) enqueue(name string, t *types.Named) {
	if l.types[name] == nil {
		l.types[name] = t
		l.queue = append(l.queue, name)
	}
}

func (l *listing) addPackage(p *types.Package) {
	dir := l.module.shorten(p.Path())
	if p.Name() == "main" {
		l.add(true, "%s command", dir)
		return
	}
	l.add(true, "%s package %s", dir, p.Name())
	for _, name := range p.Scope().Names() {
		if o := p.Scope().Lookup(name); o.Exported() {
			l.addObject(dir+"."+name, o)
		}
	}
}

func (l *listing) addObject(name string, o types.Object) {
	switch o := o.(type) {
	case *types.Const:
		l.add(true, "%s const %s = %s", name, l.format(o.Type()), o.Val().ExactString())
	case *types.Var:
		l.add(true, "%s var %s", name, l.format(o.Type()))
		if _, ok := types.Unalias(o.Type()).(*types.Signature); ok {
			l.add(false, "%s %s", name, l.format(o.Type())) // a variable can replace a function
		}
	case *types.Func:
		l.add(true, "%s %s", name, l.format(o.Type()))
	case *types.TypeName:
		params := ""
		if alias, ok := o.Type().(*types.Alias); ok {
			params = l.formatTypeParams(alias.TypeParams())
		}
		if target := l.format(o.Type()); target != name {
			l.add(true, "%s alias%s = %s", name, params, target)
		}
	}
}

func (l *listing) addType(name string, t *types.Named) {
	params := l.formatTypeParams(t.TypeParams())
	if t.TypeArgs().Len() > 0 { // an instance that replaces a plain type
		params = ""
	}
	switch u := t.Underlying().(type) {
	case *types.Struct:
		l.add(true, "%s type%s struct", name, params)
		l.addFields(name, u)
	case *types.Interface:
		l.add(true, "%s type%s interface%s", name, params, braces(l.formatTypeSet(u), "; "))
		if !isSealed(u) {
			var methods []string
			for m := range u.Methods() {
				methods = append(methods, m.Name())
			}
			l.add(true, "%s requires only {%s}", name, strings.Join(methods, ", "))
		}
	default:
		l.add(true, "%s type%s %s", name, params, l.format(u))
	}
	switch t.Underlying().(type) {
	case *types.Struct, *types.Array: // for other types, the line above decides this
		if types.Comparable(t) {
			l.add(true, "%s comparable", name)
		}
	}
	l.addMethods(name, t)
}

// addFields adds the exported fields that a selector can reach. Only direct fields can be keys in a literal.
func (l *listing) addFields(name string, s *types.Struct) {
	for _, candidate := range fieldNames(s, map[*types.Struct]bool{}) {
		o, index, _ := types.LookupFieldOrMethod(l.types[name], true, nil, candidate)
		field, ok := o.(*types.Var)
		if !ok {
			continue // ambiguous, or hidden by a method
		}
		direct := len(index) == 1
		if direct {
			l.add(true, "%s field %s %s", name, candidate, l.format(field.Type()))
		}
		l.add(!direct, "%s promoted field %s %s", name, candidate, l.format(field.Type()))
	}
}

// fieldNames returns the names of the exported fields of s and of all structs that it embeds.
func fieldNames(s *types.Struct, seen map[*types.Struct]bool) (names []string) {
	seen[s] = true
	for f := range s.Fields() {
		if f.Exported() {
			names = append(names, f.Name())
		}
		t := f.Type().Underlying()
		if p, ok := t.(*types.Pointer); ok {
			t = p.Elem().Underlying()
		}
		if inner, ok := t.(*types.Struct); ok && f.Embedded() && !seen[inner] {
			names = append(names, fieldNames(inner, seen)...)
		}
	}
	return names
}

// addMethods adds the exported methods of t and *t, including promoted ones.
func (l *listing) addMethods(name string, t *types.Named) {
	values := types.NewMethodSet(t)
	for m := range values.Methods() {
		if m.Obj().Exported() {
			l.add(true, "%s method %s%s", name, m.Obj().Name(), l.formatSignature(m.Type().(*types.Signature)))
		}
	}
	for m := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if m.Obj().Exported() {
			stated := values.Lookup(nil, m.Obj().Name()) == nil
			l.add(stated, "%s pointer method %s%s", name, m.Obj().Name(), l.formatSignature(m.Type().(*types.Signature)))
		}
	}
}

// addImplementations adds which types implement which interfaces. That is stated only for sealed interfaces, because
// the listed methods decide it for the others.
func (l *listing) addImplementations() {
	for interfaceName, candidate := range l.types {
		iface, ok := candidate.Underlying().(*types.Interface)
		if !ok {
			continue
		}
		for name, t := range l.types {
			value := name != interfaceName && types.Implements(t, iface)
			if value {
				l.add(isSealed(iface), "%s implements %s", name, interfaceName)
			}
			if types.Implements(types.NewPointer(t), iface) {
				l.add(isSealed(iface) && !value, "%s pointer implements %s", name, interfaceName)
			}
		}
	}
}

// isSealed reports whether t has an unexported method. Programs cannot implement such an interface, so it may grow.
func isSealed(t *types.Interface) bool {
	return slices.ContainsFunc(slices.Collect(t.Methods()), func(m *types.Func) bool { return !m.Exported() })
}
