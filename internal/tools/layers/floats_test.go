package layers

import (
	"go/ast"
	"go/token"
	"slices"
)

// unsafeComparison returns the call of math.Abs in n that lets NaN pass a check, or nil.
//
// math.Abs(a-b) > bound is rejected everywhere. In code that checks results, any other math.Abs(a-b) is rejected
// too, since a variable or a running maximum can carry it to such a comparison. So is math.Abs(x) > bound as the
// condition for failing a test.
func unsafeComparison(n ast.Node, checksResults bool) (found *ast.CallExpr) {
	switch n := n.(type) {
	case *ast.CallExpr:
		if checksResults && isAbs(n) && isDifference(n.Args[0]) {
			return n
		}
	case *ast.BinaryExpr:
		if abs, bound := exceeds(n); !checksResults && abs != nil && isDifference(abs.Args[0]) && !isAbs(bound) {
			return abs
		}
	case *ast.IfStmt:
		if checksResults && slices.ContainsFunc(n.Body.List, failsTest) {
			ast.Inspect(n.Cond, func(n ast.Node) bool {
				if comparison, ok := n.(*ast.BinaryExpr); ok {
					if abs, _ := exceeds(comparison); abs != nil && !isDifference(abs.Args[0]) {
						found = abs
					}
				}
				not, ok := n.(*ast.UnaryExpr)
				return !ok || not.Op != token.NOT
			})
		}
	}
	return found
}

// exceeds matches math.Abs(x) > bound, written either way round.
func exceeds(e *ast.BinaryExpr) (abs *ast.CallExpr, bound ast.Expr) {
	switch {
	case (e.Op == token.GTR || e.Op == token.GEQ) && isAbs(e.X):
		return ast.Unparen(e.X).(*ast.CallExpr), e.Y
	case (e.Op == token.LSS || e.Op == token.LEQ) && isAbs(e.Y):
		return ast.Unparen(e.Y).(*ast.CallExpr), e.X
	}
	return nil, nil
}

func isAbs(e ast.Expr) bool {
	receiver, name, args := callee(e)
	return receiver == "math" && name == "Abs" && len(args) == 1
}

// isDifference reports whether e is a subtraction, possibly converted to float64.
func isDifference(e ast.Expr) bool {
	if _, name, args := callee(e); name == "float64" && len(args) == 1 {
		return isDifference(args[0])
	}
	binary, ok := ast.Unparen(e).(*ast.BinaryExpr)
	return ok && binary.Op == token.SUB
}

func failsTest(s ast.Stmt) bool {
	e, ok := s.(*ast.ExprStmt)
	if !ok {
		return false
	}
	_, name, _ := callee(e.X)
	return slices.Contains([]string{"Error", "Errorf", "Fatal", "Fatalf", "Fail", "FailNow"}, name)
}

// callee takes apart a call of the form name(args) or receiver.name(args).
func callee(e ast.Expr) (receiver, name string, args []ast.Expr) {
	call, ok := ast.Unparen(e).(*ast.CallExpr)
	if !ok {
		return "", "", nil
	}
	switch f := call.Fun.(type) {
	case *ast.Ident:
		name = f.Name
	case *ast.SelectorExpr:
		name = f.Sel.Name
		if x, ok := f.X.(*ast.Ident); ok {
			receiver = x.Name
		}
	}
	return receiver, name, call.Args
}
