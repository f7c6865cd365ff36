//go:build !race

package graph

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// A Machine agrees with the reference for every call that gorgonia can build, in both types. Where gorgonia's value
// differs from the reference, a Machine has gorgonia's, like an exported model.
func TestMachineConformance(t *testing.T) {
	compiled, onTape := 0, []string{"CTCLoss", "ApplyOp", "ApplyOpWithName", "Grad", "Backpropagate", "OuterProd"}
	for _, f := range functions() {
		for _, c := range f.calls {
			if c.refused != "" {
				continue
			}
			trial := c.trial(severalRows)
			trial.differentiate()
			for _, dt := range []tensor.Dtype{G.Float32, G.Float64} {
				switch err := trial.onMachine(dt); {
				case err == nil:
					compiled++
				case errors.Is(err, errNotBuilt), strings.Contains(err.Error(), errWrongValues.Error()):
				case slices.Contains(onTape, f.name) && strings.Contains(err.Error(), "tape machine"):
				default:
					t.Errorf("%s %v in %v: %v", f.name, trial, dt, err)
				}
			}
		}
	}
	if compiled < 1500 {
		t.Errorf("only %d calls were compiled", compiled)
	}
}

var errNotBuilt = errors.New("gorgonia can't build the graph")

// graphWithGrad builds the trial as a program for the tape machine would. It returns no learnables if G.Grad fails.
func (t *trial) graphWithGrad(dt tensor.Dtype, grad bool) (result *G.Node, learnables G.Nodes) {
	defer func() {
		if recover() != nil {
			if result, learnables = nil, nil; grad {
				result, _ = t.graphWithGrad(dt, false)
			}
		}
	}()
	g := G.NewGraph()
	leaf := func(name string, x array) *G.Node {
		return G.NodeFromAny(g, typed(dt, x.data, x.shape...), G.WithName(name))
	}
	for i, x := range t.operands {
		learnables = append(learnables, leaf(fmt.Sprint("x", i), x))
	}
	if result = G.Must(t.build(learnables)); !grad {
		return result, nil
	}
	cost := G.Must(G.HadamardProd(result, leaf("given", array{result.Shape(), t.given})))
	if !cost.IsScalar() {
		cost = G.Must(G.Sum(cost))
	}
	if _, err := G.Grad(cost, learnables...); err != nil {
		panic(err)
	}
	return result, learnables
}

func (t *trial) onMachine(dt tensor.Dtype) (err error) {
	result, learnables := t.graphWithGrad(dt, !t.flat)
	if result == nil {
		return errNotBuilt
	}
	vm := NewMachine(result.Graph(), MachineConfig{Float32: true, Notify: func(line string) { err = errors.New(line) }}, G.BindDualValues(learnables...))
	defer vm.Close()
	if err != nil {
		return err
	}
	if err := vm.RunAll(); err != nil {
		return err
	}
	if got := elementsOf(result.Value()); differs("result", got, t.result.data) != nil {
		result, _ = t.graphWithGrad(G.Float64, false) // gorgonia's float32 softmax overflows
		noError(G.NewTapeMachine(result.Graph(), G.TraceExec()).RunAll())
		for i, want := range elementsOf(result.Value()) {
			if a, b := float64(got[i]), float64(want); !approx.Close(a, b, 1e-5) && !(math.IsNaN(a) && math.IsNaN(b)) {
				return fmt.Errorf("result[%d] = %v, want %v or the tape machine's %v", i, a, t.result.data[i], b)
			}
		}
		return nil
	}
	for i, n := range learnables {
		err = errors.Join(err, differs(fmt.Sprint("gradient ", i), gradientOf(n), t.grads[i]))
	}
	return err
}
