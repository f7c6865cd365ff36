package graph

import (
	"errors"
	"fmt"
	"reflect"

	G "gorgonia.org/gorgonia"
)

// wrong lists operators of gorgonia v0.9.18 that can't be trained with, by their Go type,
// and what to do instead. Found by comparing 63 operators with finite differences.
var wrong = map[string]string{
	"*gorgonia.dropoutOp":           "Dropout divides by the wrong probability and draws from the clock, so that ranks and runs differ",
	"*gorgonia.dropoutDiffOp":       "Dropout divides by the wrong probability and draws from the clock, so that ranks and runs differ",
	"*gorgonia.avgPoolOp":           "AveragePool2D has a wrong gradient; use MaxPool2D or a strided Conv2d",
	"*gorgonia.globalAveragePoolOp": "GlobalAveragePool2D panics; use Mean along axes 2 and 3",
	"gorgonia.randomOp":             "random nodes draw from the clock, so that ranks and runs differ; feed the numbers as an input",
	"*gorgonia.BatchNormOp":         "BatchNorm keeps its running statistics inside the operator, where they reach neither other ranks nor checkpoints",
}

// reused lists operators of gorgonia that overwrite all of the memory they are given, so
// that it can be the same at every run. Others add to it, or alias their input.
var reused = map[string]bool{"gorgonia.linAlgBinOp": true}

// refuse reports the first of the nodes whose operator is known to be wrong.
func refuse(needed G.Nodes) error {
	for _, n := range needed {
		if n.Op() == nil {
			continue
		}
		why, ok := wrong[fmt.Sprintf("%T", n.Op())]
		if !ok {
			why = misused(n)
		}
		if why != "" {
			return fmt.Errorf("gorgonia's %s", why)
		}
	}
	return nil
}

// misused says what is wrong with an operator whose Go type is right elsewhere, or nothing.
func misused(n *G.Node) string {
	switch prints := n.Op().String(); fmt.Sprintf("%T", n.Op()) {
	case "gorgonia.elemUnaryOp":
		if prints == "invSqrt" {
			return "InverseSqrt has a wrong gradient; use Sqrt and Inverse"
		}
	case "gorgonia.linAlgBinOp":
		if prints == "a ⊗ b" {
			return "OuterProd has a wrong gradient; use Mul of a column and a row"
		}
	case "*gorgonia.sparsemaxOp":
		if axis := axisOf(n.Op()); n.Dims() != 2 || axis == 0 {
			return "Sparsemax is right along the last axis of a matrix only; use Transpose or Reshape"
		}
	case "*gorgonia.ctcLossOp":
		if s := childrenOf(n)[0].Shape(); len(s) != 3 || s[1] != 1 {
			return "CTCLoss adds up the rows of a batch, so that padding counts; use it on one row at a time"
		}
	}
	return ""
}

// distrust reports what is right when it is lowered, and wrong on gorgonia's own operators.
func distrust(l *schedule) error {
	for _, e := range l.Entries {
		switch n := e.Node; fmt.Sprintf("%T", n.Op()) {
		case "*gorgonia.byIndicesOp":
			if axisOf(n.Op()) != 0 {
				return errors.New("gorgonia's ByIndices has a wrong gradient along any axis but 0")
			}
		case "*gorgonia.softmaxOp":
			if axisOf(n.Op()) == -1 && n.Shape().IsColVec() {
				return errors.New("gorgonia's SoftMax of a column has a wrong gradient; use it on a vector")
			}
		}
	}
	return nil
}

// axisOf is an attribute that gorgonia doesn't print for all operators.
func axisOf(o G.Op) int { return int(reflect.Indirect(reflect.ValueOf(o)).FieldByName("axis").Int()) }

func reuses(op G.Op) bool {
	_, ours := op.(*opAdapter)
	return ours || reused[fmt.Sprintf("%T", op)]
}
