package main

import (
	"fmt"
	"go/types"
	"slices"
	"strconv"
	"strings"
)

// format returns t in a form that is the same for identical types. It resolves aliases, omits the names of parameters,
// and numbers type parameters as $0, $1 and so on. It adds the module's types that t mentions to the listing.
func (l *listing) format(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		if t.Kind() == types.UnsafePointer {
			return "unsafe.Pointer"
		}
		return types.Typ[t.Kind()].Name() // uint8 for byte, and int32 for rune
	case *types.Named:
		return l.formatNamed(t)
	case *types.TypeParam:
		return "$" + strconv.Itoa(t.Index())
	case *types.Pointer:
		return "*" + l.format(t.Elem())
	case *types.Slice:
		return "[]" + l.format(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), l.format(t.Elem()))
	case *types.Map:
		return fmt.Sprintf("map[%s]%s", l.format(t.Key()), l.format(t.Elem()))
	case *types.Chan:
		kind := map[types.ChanDir]string{types.SendRecv: "chan", types.SendOnly: "chan<-", types.RecvOnly: "<-chan"}
		return kind[t.Dir()] + " " + l.format(t.Elem())
	case *types.Signature:
		return "func" + l.formatTypeParams(t.TypeParams()) + l.formatSignature(t)
	case *types.Struct:
		return l.formatStruct(t)
	case *types.Interface:
		return l.formatInterface(t)
	case *types.Union:
		var terms []string
		for term := range t.Terms() {
			text := l.format(term.Type())
			if term.Tilde() {
				text = "~" + text
			}
			terms = append(terms, text)
		}
		slices.Sort(terms)
		return strings.Join(terms, " | ")
	}
	panic(fmt.Sprintf("unknown kind of type %T", t))
}

func (l *listing) formatNamed(t *types.Named) string {
	if name, ok := l.names.At(t).(string); ok {
		return name
	}
	if t.TypeArgs().Len() > 0 {
		var args []string
		for arg := range t.TypeArgs().Types() {
			args = append(args, l.format(arg))
		}
		return l.formatNamed(t.Origin()) + "[" + strings.Join(args, ", ") + "]"
	}
	p := t.Obj().Pkg()
	if p == nil { // error or comparable
		return t.Obj().Name()
	}
	name := l.module.shorten(p.Path()) + "." + t.Obj().Name()
	if l.module.contains(p.Path()) {
		l.enqueue(name, t)
	}
	return name
}

func (l *listing) formatTypeParams(params *types.TypeParamList) string {
	if params.Len() == 0 {
		return ""
	}
	var parts []string
	for p := range params.TypeParams() {
		parts = append(parts, l.format(p)+" "+l.format(p.Constraint()))
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

// formatSignature returns the parameters and results of s.
func (l *listing) formatSignature(s *types.Signature) string {
	var params, results []string
	for v := range s.Params().Variables() {
		params = append(params, l.format(v.Type()))
	}
	if last := len(params) - 1; s.Variadic() {
		params[last] = "..." + strings.TrimPrefix(params[last], "[]")
	}
	for v := range s.Results().Variables() {
		results = append(results, l.format(v.Type()))
	}
	text := "(" + strings.Join(params, ", ") + ")"
	switch len(results) {
	case 0:
		return text
	case 1:
		return text + " " + results[0]
	}
	return text + " (" + strings.Join(results, ", ") + ")"
}

// formatStruct formats an unnamed struct. All its fields and tags are part of its identity.
func (l *listing) formatStruct(s *types.Struct) string {
	var fields []string
	for i := range s.NumFields() {
		f := s.Field(i)
		text := f.Name() + " " + l.format(f.Type())
		if f.Embedded() {
			text = "embedded " + text
		}
		if s.Tag(i) != "" {
			text += " " + strconv.Quote(s.Tag(i))
		}
		fields = append(fields, text)
	}
	return "struct{" + strings.Join(fields, "; ") + "}"
}

func (l *listing) formatInterface(t *types.Interface) string {
	parts := l.formatTypeSet(t)
	for m := range t.Methods() {
		parts = append(parts, m.Name()+l.formatSignature(m.Signature()))
	}
	if len(parts) == 0 {
		return "any"
	}
	return "interface" + braces(parts, "; ")
}

// formatTypeSet returns the restrictions of a constraint other than its methods.
func (l *listing) formatTypeSet(t *types.Interface) (parts []string) {
	if t.IsMethodSet() {
		return nil
	}
	if t.NumEmbeddeds() == 0 {
		return []string{"comparable"}
	}
	for e := range t.EmbeddedTypes() {
		if inner, ok := e.Underlying().(*types.Interface); ok {
			parts = append(parts, l.formatTypeSet(inner)...)
		} else {
			parts = append(parts, l.format(e))
		}
	}
	return parts
}

// braces returns the sorted parts in braces, or "" if there are none.
func braces(parts []string, separator string) string {
	if len(parts) == 0 {
		return ""
	}
	return "{" + strings.Join(slices.Sorted(slices.Values(parts)), separator) + "}"
}
