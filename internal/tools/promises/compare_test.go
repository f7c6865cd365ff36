package main

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/tools/txtar"
)

const testModule = "example.org/m"

// parseTree returns the files of a module. text starts with the body of package p. A line "-- DIR --" starts another
// package, and "@" stands for the module's path.
func parseTree(text string) fstest.MapFS {
	archive := txtar.Parse([]byte("-- p --\n" + strings.ReplaceAll(text, "@", testModule)))
	tree := fstest.MapFS{}
	for _, f := range archive.Files {
		name := f.Name[strings.LastIndex(f.Name, "/")+1:]
		tree[f.Name+"/x.go"] = &fstest.MapFile{Data: append([]byte("package "+name+"\n"), f.Data...)}
	}
	return tree
}

func compile(t *testing.T, text string) *module {
	t.Helper()
	s, err := readSources(parseTree(text))
	if err != nil {
		t.Fatal(err)
	}
	packages, err := s.check(testModule, nil)
	if err != nil {
		t.Fatal(err)
	}
	return &module{path: testModule, packages: packages}
}

// exposing returns a module whose function p.F returns the type T of the package in dir, which has the given body.
func exposing(dir, body string) string {
	return `import x "@/` + dir + `"; func F() (t x.T) { return }` + "\n-- " + dir + " --\n" + body
}

// forwarding returns a module in which p.T is an alias of q.U.
func forwarding(p, q string) string {
	return `import "@/q"; type T = q.U; ` + p + "\n-- q --\n" + q
}

func TestBreakingChanges(t *testing.T) {
	const sealed = "type I interface{ m() }; type T int; "
	for _, c := range []struct{ name, before, after, gone string }{
		{"package removed", "\n-- q --", "", "./q package q"},
		{"command removed", "\n-- cmd/main --\nfunc main() {}", "", "./cmd/main command"},
		{"function removed", "func F() {}", "func G() {}", "./p.F func()"},
		{"parameter changed", "func F(int) {}", "func F(int64) {}", "./p.F func(int)"},
		{"result added", "func F() {}", "func F() error { return nil }", "./p.F func()"},
		{"variadic parameter added", "func F() {}", "func F(...int) {}", "./p.F func()"},
		{"variadic becomes slice", "func F(...int) {}", "func F([]int) {}", "./p.F func(...int)"},
		{"variable becomes function", "var F func()", "func F() {}", "./p.F var func()"},
		{"variable becomes constant", "var V = 1", "const V int = 1", "./p.V var int"},
		{"map key changed", "var V map[int]bool", "var V map[uint]bool", "./p.V var map[int]bool"},
		{"array length changed", "var V [2]int", "var V [3]int", "./p.V var [2]int"},
		{"channel direction added", "var V chan int", "var V <-chan int", "./p.V var chan int"},
		{"unnamed struct grows", "var V struct{ A int }", "var V struct{ A, b int }", "./p.V var struct{A int}"},
		{"unnamed struct gets a tag", "var V struct{ A int }", "var V struct{ A int `a` }", "./p.V var struct{A int}"},
		{"unnamed interface grows", "var V interface{ M() }", "var V interface{ M(); N() }", "./p.V var interface{M()}"},
		{"constant value", "const C = 1", "const C = 2", "./p.C const untyped int = 1"},
		{"constant's last digit", "const C = 0.5", "const C = 0.50000000000000000001", "./p.C const untyped float = 1/2"},
		{"constant type", "const C = 1", "const C int = 1", "./p.C const untyped int = 1"},
		{"underlying type", "type T int", "type T string", "./p.T type int"},

		{"constraint narrowed", "func F[T any]() {}", "func F[T comparable]() {}", "./p.F func[$0 any]()"},
		{"type parameters swapped", "func F[A, B any](A) {}", "func F[A, B any](B) {}", "./p.F func[$0 any, $1 any]($0)"},
		{"type parameter added", "type T struct{}", "type T[A any] struct{}", "./p.T type struct"},
		{"type argument changed", "type G[A any] int; var V G[int]", "type G[A any] int; var V G[bool]", "./p.V var ./p.G[int]"},
		{"union narrowed", "type n interface{ int | uint }; func F[T n]() {}", "type n interface{ int }; func F[T n]() {}", "./p.n type interface{int | uint}"},
		{"tilde removed", "func F[T ~int]() {}", "func F[T int]() {}", "./p.F func[$0 interface{~int}]()"},
		{"generic method", "type T[A any] int; func (T[A]) M(A) {}", "type T[A any] int; func (T[A]) M(*A) {}", "./p.T method M($0)"},
		{"generic alias", "type S[A any] = []A", "type S[A comparable] = []A", "./p.S alias[$0 any] = []$0"},

		{"field removed", "type T struct{ A int }", "type T struct{}", "./p.T field A int"},
		{"field changed", "type T struct{ A int }", "type T struct{ A bool }", "./p.T field A int"},
		{"field becomes promoted", "type T struct{ A int }", "type e struct{ A int }; type T struct{ e }", "./p.T field A int"},
		{"promoted field removed", "type e struct{ A int }; type T struct{ *e }", "type e struct{}; type T struct{ *e }", "./p.T promoted field A int"},
		{"promoted field ambiguous", "type e struct{ A int }; type T struct{ e }", "type e struct{ A int }; type f e; type T struct{ e; f }", "./p.T promoted field A int"},
		{"struct not comparable", "type T struct{}", "type T struct{ a []int }", "./p.T comparable"},
		{"nested struct not comparable", "type e struct{}; type T struct{ a e }", "type e struct{ f func() }; type T struct{ a e }", "./p.T comparable"},

		{"method removed", "type T int; func (*T) M() {}", "type T int", "./p.T pointer method M()"},
		{"method changed", "type T int; func (T) M() {}", "type T int; func (T) M(int) {}", "./p.T method M()"},
		{"receiver becomes pointer", "type T int; func (T) M() {}", "type T int; func (*T) M() {}", "./p.T method M()"},
		{"promoted method removed", "type T struct{ error }", "type T struct{}", "./p.T method Error() string"},
		{
			"promoted method hidden by pointer method", "type T struct{ error }",
			`type T struct{ error }; func (*T) Error() string { return "" }`, "./p.T method Error() string",
		},

		{"interface grows", "type I interface{ M() }", "type I interface{ M(); N() }", "./p.I requires only {M}"},
		{"embedded interface grows", "type e interface{}; type I interface{ e }", "type e interface{ M() }; type I interface{ e }", "./p.I requires only {}"},
		{"interface sealed", "type I interface{ M() }", "type I interface{ M(); m() }", "./p.I requires only {M}"},
		{"sealed interface shrinks", "type I interface{ M(); m() }", "type I interface{ m() }", "./p.I method M()"},
		{"no longer implements", sealed + "func (T) m() {}", sealed + "func (*T) m() {}", "./p.T implements ./p.I"},
		{"pointer no longer implements", sealed + "func (*T) m() {}", sealed, "./p.T pointer implements ./p.I"},

		{"alias removed", "type T int; type A = T", "type T int", "./p.A alias = ./p.T"},
		{"alias becomes a type", "type T int; type A = T", "type T int; type A T", "./p.A alias = ./p.T"},
		{"types merged", "type A int; type B int", "type A = B; type B int", "./p.A type int"},
		{"forwarded type loses a field", "type T struct{ A int }", forwarding("", "type U struct{}"), "./p.T field A int"},
		{"moved without forwarding", "type T int; var V T", `import "@/q"; type T int; var V q.T` + "\n-- q --\ntype T int", "./p.V var ./p.T"},
		{"unexported type loses a method", "type t int; func (t) M() {}; var V t", "type u int; var V u", "./p.t method M()"},
		{"unexported type split", "type t int; var V, W t", "type u int; type w int; var V u; var W w", "./p.W var ./p.t"},

		{"exposed type loses a field", exposing("internal/a", "type T struct{ A int }"), exposing("internal/a", "type T struct{}"), "./internal/a.T field A int"},
		{
			"moved type's field loses a method", exposing("internal/a", "type T struct{ A []U }; type U int; func (U) M() {}"),
			exposing("internal/b/a", "type T struct{ A []U }; type U int"), "./internal/a.U method M()",
		},
		{"exposed package renamed", exposing("internal/a", "type T int"), exposing("internal/b", "type T int"), "./p.F func() ./internal/a.T"},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := compile(t, c.before)
			if gone := missing(list(before), before); len(gone) > 0 {
				t.Errorf("without a change, these features are gone: %q", gone)
			}
			if gone := missing(list(before), compile(t, c.after)); !slices.Contains(gone, c.gone) {
				t.Errorf("gone: %q, want %q among them", gone, c.gone)
			}
		})
	}
}

func TestCompatibleChanges(t *testing.T) {
	const implemented = "type T int; func (T) m() {}; func (T) M() {}; "
	for _, c := range []struct{ name, before, after string }{
		{"names added", "", "const C = 1; var V int; type T int; func F() {}\n-- q --"},
		{"unexported names removed", "type t struct{ A int }; func f() {}", ""},
		{"parameters renamed", "func F[A any](a A) {}", "func F[B any](b B) {}"},
		{"same types respelled", "func F(byte, rune, interface{}) {}", "type b = uint8; func F(b, int32, any) {}"},
		{"union reordered", "func F[T int | uint]() {}", "func F[T uint | int]() {}"},
		{"function becomes variable", "func F() {}", "var F func()"},
		{"fields added and reordered", "type T struct{ A, B int }", "type T struct{ c, B, A, D int }"},
		{"promoted field becomes direct", "type e struct{ A int }; type T struct{ e }", "type T struct{ A int }"},
		{"struct becomes comparable", "type T struct{ a []int }", "type T struct{}"},
		{"receiver becomes value", "type T int; func (*T) M() {}", "type T int; func (T) M() {}"},
		{"method becomes promoted", `type T struct{}; func (T) Error() string { return "" }`, "type T struct{ error }"},
		{"interface embeds its methods", "type I interface{ Error() string }", "type I interface{ error }"},
		{"sealed interface grows", implemented + "type I interface{ m() }", implemented + "type I interface{ m(); M() }"},
		{"interface unsealed", implemented + "type I interface{ m(); M() }", implemented + "type I interface{ M() }"},
		{"type renamed with an alias", "type T int; var V T", "type U int; type T = U; var V U"},
		{"alias and type swapped", "type T int; type A = T", "type A int; type T = A"},
		{"type becomes an instance", "type T struct{ A int }", "type G[X any] struct{ A X }; type T = G[int]"},
		{"type forwarded", "type T struct{ Next *T }; func F(T) {}", forwarding("func F(q.U) {}", "type U struct{ Next *U }")},
		{"unexported types renamed", "type s int; type t struct{ A s }; var V t", "type r int; type U struct{ A r }; var V U"},
		{"hidden internal names removed", exposing("internal/a", "type T struct{ u U }; type U int; func G() {}"), exposing("internal/a", "type T struct{}")},
		{
			"exposed package moved", exposing("internal/a", "type T struct{ A U }; type U int"),
			exposing("internal/b/a", "type T struct{ A U }; type U int"),
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if gone := missing(list(compile(t, c.before)), compile(t, c.after)); len(gone) > 0 {
				t.Errorf("these features are gone: %q", gone)
			}
		})
	}
}

func TestCheckRelease(t *testing.T) {
	m := compile(t, "func F() {}\n-- internal/a --")
	const kept, broken = "./p.F func()\n", "./p.G func()\n"
	for _, c := range []struct{ name, listing, exceptions, program, want string }{
		{"compatible", kept, "", `import "@/p"; func main() { p.F() }`, ""},
		{"break", kept + broken, "", "", "these features are gone"},
		{"exception", kept + broken, "# reason\n" + broken, "", ""},
		{"exception without a reason", broken, broken, "", "exception without a reason: ./p.G"},
		{"exception without effect", kept, "# reason\n" + kept, "", "exception without effect: ./p.F"},
		{"empty listing", "", "", "", "api.txt is empty"},
		{"program does not compile", kept, "", `import "@/p"; func main() { p.F(1) }`, "examples/x/x.go:1:"},
		{"program imports an internal package", kept, "", `import _ "@/internal/a"`, "no public package"},
	} {
		t.Run(c.name, func(t *testing.T) {
			release := fstest.MapFS{
				"api.txt":         {Data: []byte(c.listing)},
				"exceptions":      {Data: []byte(c.exceptions)},
				"examples/x/x.go": {Data: []byte("package main; " + strings.ReplaceAll(c.program, "@", testModule))},
			}
			programs, err := readSources(release)
			if err != nil {
				t.Fatal(err)
			}
			err = checkRelease(m, release, programs)
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("error %v, want %q", err, c.want)
			}
		})
	}
}
