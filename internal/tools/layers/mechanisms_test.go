package layers

import (
	"go/ast"
	"go/token"
	"maps"
	"path"
	"slices"
	"testing"
)

const nodeBuilder = "internal/formats/onnxbuild"

// checkMechanisms returns the places in files that duplicate a shared mechanism, sorted. Only the files in renamers may
// call os.Rename, and only package onnxbuild may create the nodes of an ONNX graph. Tests are exempt.
func checkMechanisms(files []file, renamers map[string]string) (violations []string) {
	unused := maps.Clone(renamers)
	for _, f := range files {
		if f.isTest() {
			continue
		}
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			if f.refersTo(n, "os", "Rename") {
				delete(unused, f.name)
				if renamers[f.name] == "" {
					violations = append(violations, f.position(n)+": os.Rename: use internal/sys/atomicfile, or add the file to renamers in rules_test.go")
				}
			}
			return true
		})
		if f.dir() != nodeBuilder {
			for _, literal := range nodeLiterals(f) {
				violations = append(violations, f.position(literal)+": onnx.Node literal: add the node with "+nodeBuilder)
			}
		}
	}
	for name := range unused {
		violations = append(violations, name+" does not call os.Rename: remove it from renamers")
	}
	slices.Sort(violations)
	return violations
}

// nodeLiterals returns the composite literals of type onnx.Node in f, including the elements of slice literals. It
// omits those of the form &onnx.Node{...}: a graph holds its nodes by value, so these stand outside any graph.
func nodeLiterals(f file) (literals []ast.Expr) {
	isNode := func(typ ast.Expr) bool { return f.refersTo(typ, module+"/serving/onnx", "Node") }
	var addressed ast.Expr
	ast.Inspect(f.syntax, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.UnaryExpr:
			if n.Op == token.AND {
				addressed = n.X
			}
		case *ast.CompositeLit:
			if isNode(n.Type) && n != addressed {
				literals = append(literals, n)
			}
			if list, ok := n.Type.(*ast.ArrayType); ok && isNode(list.Elt) {
				for _, element := range n.Elts {
					if elided, ok := element.(*ast.CompositeLit); ok && elided.Type == nil {
						literals = append(literals, elided)
					}
				}
			}
		}
		return true
	})
	return literals
}

// refersTo reports whether n is a qualified identifier for name in the package with the import path pkg.
func (f file) refersTo(n ast.Node, pkg, name string) bool {
	selector, ok := n.(*ast.SelectorExpr)
	if !ok || selector.Sel.Name != name {
		return false
	}
	qualifier, ok := selector.X.(*ast.Ident)
	return ok && slices.ContainsFunc(f.syntax.Imports, func(spec *ast.ImportSpec) bool {
		local := path.Base(pkg)
		if spec.Name != nil {
			local = spec.Name.Name
		}
		return importPath(spec) == pkg && local == qualifier.Name
	})
}

func TestMechanismViolations(t *testing.T) {
	const (
		withOS   = "package p\nimport \"os\"\n"
		withONNX = "package p\nimport \"" + module + "/serving/onnx\"\n"
		rename   = ": os.Rename: use internal/sys/atomicfile, or add the file to renamers in rules_test.go"
		node     = ": onnx.Node literal: add the node with " + nodeBuilder
	)
	files := parseSources(t, map[string]string{
		"a/listed.go":      withOS + "var _ = os.Rename(a, b)",
		"a/rename.go":      withOS + "var _ = os.Rename(a, b)",
		"a/rename_test.go": withOS + "var _ = os.Rename(a, b)",
		"a/renamed.go":     "package p\nimport sys \"os\"\nvar move = sys.Rename",
		"a/stale.go":       withOS + "var _ = columns.Rename(a, b)",

		"b/append.go":      withONNX + "var _ = append(nodes, onnx.Node{Op: op})",
		"b/append_test.go": withONNX + "var _ = append(nodes, onnx.Node{Op: op})",
		"b/copy.go":        withONNX + "var _ = append([]onnx.Node{}, n)",
		"b/pointer.go":     withONNX + "var _ = &onnx.Node{Op: op}",
		"b/slice.go":       withONNX + "var _ = &onnx.Model{Nodes: []onnx.Node{n, {Op: op}}}",

		nodeBuilder + "/a.go": withONNX + "var _ = append(nodes, onnx.Node{Op: op})",
	})
	expectViolations(t, checkMechanisms(files, map[string]string{"a/listed.go": "a directory", "a/stale.go": "a directory"}), []string{
		"a/rename.go:3" + rename,
		"a/renamed.go:3" + rename,
		"a/stale.go does not call os.Rename: remove it from renamers",
		"b/append.go:3" + node,
		"b/slice.go:3" + node,
	})
}
