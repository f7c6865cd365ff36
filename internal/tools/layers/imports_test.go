package layers

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// rules restricts the imports of a module's packages.
type rules struct {
	// layers is ordered from the top to the bottom. A package may import its own layer and those below it. Test files
	// are not linked into any program, so they may import every layer.
	layers []layer

	separations []separation

	// thirdParty maps an import path, with everything below it, to the packages that may import it, even in tests. The
	// longest path applies. Any package may import a module that is not listed.
	thirdParty map[string]patterns
}

// A layer is a set of packages. A package belongs to the layer that has the most specific pattern for it.
type layer struct {
	name, purpose string
	packages      patterns
}

// A separation forbids dependencies, direct or indirect, that the order of the layers would allow.
type separation struct {
	layer    string // the layer of the packages in from that the rule applies to
	from, to patterns
	why      string
}

// layerOf returns the index of the layer that dir belongs to, or -1 if there is none.
func (r rules) layerOf(dir string) int {
	for _, pattern := range covering(dir) {
		if i := slices.IndexFunc(r.layers, func(l layer) bool { return l.packages.has(pattern) }); i >= 0 {
			return i
		}
	}
	return -1
}

// check returns the violations of the rules in files, sorted.
func (r rules) check(files []file) []string {
	var violations []string
	g := graphOf(files)
	for dir := range g {
		violations = append(violations, r.checkPackage(g, dir)...)
	}
	for _, f := range files {
		for _, spec := range f.syntax.Imports {
			if why := r.forbids(f, importPath(spec)); why != "" {
				violations = append(violations, f.position(spec)+": "+why)
			}
		}
	}
	slices.Sort(violations)
	return violations
}

// checkPackage checks that the package in dir has a layer and respects the separations.
func (r rules) checkPackage(g graph, dir string) (violations []string) {
	own := r.layerOf(dir)
	if own < 0 {
		return []string{dir + " belongs to no layer: add it to one in internal/tools/layers/rules_test.go"}
	}
	for _, s := range r.separations {
		if r.layers[own].name != s.layer || !s.from.match(dir) {
			continue
		}
		if chain := g.chain(dir, s.to); chain != nil {
			violations = append(violations, fmt.Sprintf("%s must not link %s: %s", dir, strings.Join(chain[1:], " -> "), s.why))
		}
	}
	return violations
}

// forbids returns the reason why f may not import target, or "" if it may.
func (r rules) forbids(f file, target string) string {
	dir, ours := strings.CutPrefix(target, module+"/")
	if !ours {
		if users, ok := r.usersOf(target); ok && !users.match(f.dir()) {
			return fmt.Sprintf("%s imports %s: only %s may", f.dir(), target, strings.Join(users, ", "))
		}
		return ""
	}
	from, to := r.layerOf(f.dir()), r.layerOf(dir)
	if f.isTest() || to < 0 || from <= to {
		return ""
	}
	return fmt.Sprintf("%s (%s layer) imports %s (%s layer): imports must point down, so move the shared code to a lower layer",
		f.dir(), r.layers[from].name, dir, r.layers[to].name)
}

// usersOf returns the packages that may import a third-party package, and whether its use is restricted at all.
func (r rules) usersOf(target string) (patterns, bool) {
	for ; target != "." && target != "/"; target = path.Dir(target) {
		if users, ok := r.thirdParty[target]; ok {
			return users, true
		}
	}
	return nil, false
}

// unused returns the patterns of the layers that match none of the files.
func (r rules) unused(files []file) []string {
	used := map[string]bool{}
	for _, f := range files {
		for _, pattern := range covering(f.dir()) {
			used[pattern] = true
		}
	}
	var all []string
	for _, l := range r.layers {
		all = append(all, l.packages.expand()...)
	}
	return slices.DeleteFunc(all, func(pattern string) bool { return used[pattern] })
}

// A graph maps each package of the module to the set of the module's packages that it imports outside its tests.
type graph map[string]map[string]bool

func graphOf(files []file) graph {
	g := graph{}
	for _, f := range files {
		if g[f.dir()] == nil {
			g[f.dir()] = map[string]bool{}
		}
		for _, spec := range f.syntax.Imports {
			if dir, ours := strings.CutPrefix(importPath(spec), module+"/"); ours && !f.isTest() {
				g[f.dir()][dir] = true
			}
		}
	}
	return g
}

// chain returns a shortest chain of imports that starts at from and ends at a package in to, or nil if there is none.
func (g graph) chain(from string, to patterns) []string {
	seen := map[string]bool{from: true}
	for queue := [][]string{{from}}; len(queue) > 0; queue = queue[1:] {
		chain := queue[0]
		for _, next := range slices.Sorted(maps.Keys(g[chain[len(chain)-1]])) {
			if seen[next] {
				continue
			}
			seen[next] = true
			longer := append(slices.Clone(chain), next)
			if to.match(next) {
				return longer
			}
			queue = append(queue, longer)
		}
	}
	return nil
}
