package inside

import (
	"errors"
	"log"
	"reflect"

	G "gorgonia.org/gorgonia"
)

// Tape describes what a tape machine was asked to do.
type Tape struct {
	Nodes G.Nodes // those that it runs, which G.WithPrecompiled may limit to a part of the graph
	Trace bool    // G.TraceExec
	Debug string  // the name of an option that inspects every instruction, or ""

	bindsDuals bool
	duals      G.Nodes
}

// Bits of a tape machine's runFlags.
const (
	watchNaN     = 1 << 2
	watchInf     = 1 << 3
	watchPointer = 1 << 4
	traceExec    = 1 << 6
	bindDuals    = 1 << 7
)

// OpenTape describes a result of G.NewTapeMachine.
func OpenTape(vm G.VM) (*Tape, error) {
	m, nodesType := reflect.ValueOf(vm).Elem(), reflect.TypeFor[G.Nodes]()
	program, err := field(m, "p", nil)
	if err != nil {
		return nil, err
	}
	nodes, err1 := field(program.Elem(), "sorted", nodesType)
	duals, err2 := field(m, "bindNodesDV", nodesType)
	runFlags, err3 := field(m, "runFlags", reflect.TypeFor[uint16]())
	logger, err4 := field(m, "logger", reflect.TypeFor[*log.Logger]())
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return nil, err
	}
	flags := runFlags.Uint()
	t := &Tape{
		Nodes: nodes.Interface().(G.Nodes), Trace: flags&traceExec != 0,
		duals: duals.Interface().(G.Nodes), bindsDuals: flags&bindDuals != 0,
	}
	switch {
	case flags&watchNaN != 0:
		t.Debug = "G.WithNaNWatch"
	case flags&watchInf != 0:
		t.Debug = "G.WithInfWatch"
	case flags&watchPointer != 0:
		t.Debug = "G.WithPointerWatch"
	case !logger.IsNil():
		t.Debug = "G.WithLogger"
	}
	return t, nil
}

// Accumulates reports whether a run adds to the gradient of n, as G.BindDualValues requests, instead of replacing it.
func (t *Tape) Accumulates(n *G.Node) bool {
	return t.bindsDuals && (len(t.duals) == 0 || t.duals.Contains(n))
}
