package main

import (
	"strings"
	"testing"
)

func TestNewExports(t *testing.T) {
	const moved = `import "@/internal/p"; type T = p.T; func F(T) {}` + "\n-- internal/p --\ntype T struct{ X, Y int }"
	for _, c := range []struct{ name, before, after, want string }{
		{"declarations", "", "const C = 1; func F() {}; type T int; var V int", "./p.C ./p.F ./p.T ./p.V"},
		{"field", "type T struct{ X int }", "type T struct{ X, Y int }", "./p.T.Y"},
		{"promoted field", "type T struct{}", "type T struct{ u }; type u struct{ X int }", "./p.T.X"},
		{"methods", "type T int", "type T int; func (T) M() {}; func (*T) N() {}", "./p.T.M ./p.T.N"},
		{"alias", "type T int", "type T int; type A = T", "./p.A"},
		{"unexported names", "type T struct{}", "type T struct{ x int }; func f() {}", ""},
		{"renamed unexported type", "type t int; var V t", "type u int; var V u", ""},
		{"another package", "", "\n-- p/q --\nfunc F() {}", ""},
		{"growth after a move to internal", "type T struct{ X int }; func F(T) {}", moved, ""},
	} {
		added := newExports(list(compile(t, c.before)), list(compile(t, c.after)), []string{"p"})
		if got := strings.Join(added, " "); got != c.want {
			t.Errorf("%s: new exports %q, want %q", c.name, got, c.want)
		}
	}
}

func TestRefuseExports(t *testing.T) {
	added, allowed := []string{"./p.F"}, []string{"# The reason.", "./p.F"}
	if err := refuseExports(added, allowed); err != nil {
		t.Errorf("an allowed export was refused: %v", err)
	}
	if refuseExports(added, nil) == nil {
		t.Error("a new export was accepted")
	}
	if refuseExports(nil, allowed) == nil {
		t.Error("an exception without effect was accepted")
	}
}
