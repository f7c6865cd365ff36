package graph

import (
	"cmp"
	"fmt"
	"slices"
	"weak"

	"github.com/gorun-ml/gorun/worker/model"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// read records one call of gorgonia.Read: the node to read, and the variable that receives its value.
type read struct {
	node *G.Node
	into *G.Value
	key  readKey
}

// readOf returns the call of gorgonia.Read that has made n.
func readOf(n *G.Node) read {
	return read{node: childrenOf(n)[0], into: (*G.Value)(stockNode{n}.field("into").UnsafePointer())}
}

// readKey identifies a call of gorgonia.Read by its position among a graph's Read calls and by their total count.
// The same call therefore has the same key each time the graph is built.
type readKey struct{ position, count int }

// findReads lists the calls of gorgonia.Read that can be supported, and adds a notice for each unsupported call.
func (d *description) findReads() {
	var all []read
	for _, n := range d.graph.AllNodes() {
		if typeOf(n) == "readOp" {
			all = append(all, readOf(n))
		}
	}
	known := d.listed()
	for _, n := range ancestors(d.needed()...) {
		known[n] = true
	}
	for i, r := range all {
		r.key = readKey{i, len(all)}
		if why := unreadable(r.node, known); why != "" {
			d.skipRead(r, why)
		} else if r.into != nil {
			d.reads = append(d.reads, r)
		}
	}
}

// unreadable returns the reason why G.Read of n is not supported, or "" if it is. known holds the nodes whose
// values the forward and backward passes have even without that G.Read.
func unreadable(n *G.Node, known map[*G.Node]bool) string {
	if n.Dtype() != tensor.Float32 && !isInteger(n) {
		return fmt.Sprintf("it is %v", n.Dtype())
	}
	if known[n] {
		return ""
	}
	for _, e := range ancestors(n) {
		switch {
		case known[e]:
		case len(childrenOf(e)) > 0 && len(e.DerivOf()) > 0:
			return "it depends on a result of G.Grad"
		case e.IsVar() && e.Value() == nil && givenName(e) != maskName:
			return cmp.Or(givenName(e), "a node that it depends on") + " has no value"
		}
	}
	if err := refuse(ancestors(n)); err != nil {
		return err.Error()
	}
	return ""
}

func (d *description) skipRead(r read, why string) {
	d.notices = append(d.notices, fmt.Sprintf("G.Read of %s sets nothing: %s", r.node.Name(), why))
}

// wantReads makes the training pass compute all nodes that were passed to G.Read.
func (d *description) wantReads(train *schedule) error {
	computed := ancestors(d.needed()...)
	for _, r := range d.reads {
		if r.node == d.cost {
			continue
		}
		var err error
		if !slices.Contains(computed, r.node) {
			err = d.checkCompiles(r.node)
		}
		if err != nil {
			d.skipRead(r, err.Error())
			continue
		}
		if _, err := train.Want(r.node); err != nil {
			return err
		}
	}
	return nil
}

// checkCompiles returns the error of compiling n by itself.
func (d *description) checkCompiles(n *G.Node) error {
	alone := newSchedule()
	if _, err := alone.Want(n); err != nil {
		return err
	}
	_, err := lower(alone, d.memory)
	return err
}

// keepReads makes a pass retain the values of the nodes that were passed to G.Read, if it computes them anyway.
func (d *description) keepReads(l *schedule) error {
	computed := ancestors(l.Wanted...)
	for _, r := range d.reads {
		n := r.node
		if n == d.cost {
			n = d.Losses
		}
		if !slices.Contains(computed, n) {
			continue
		}
		if _, err := l.Want(n); err != nil {
			return err
		}
	}
	return nil
}

// addReads registers the destination variables of the G.Read calls from one call of the user's build function.
func (b *bindings) addReads(reads []read) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.readers == nil {
		b.readers = make(map[readKey][]weak.Pointer[G.Value])
	}
	for _, r := range reads {
		into := weak.Make(r.into)
		others := slices.DeleteFunc(b.readers[r.key], func(p weak.Pointer[G.Value]) bool { return p == into || p.Value() == nil })
		b.readers[r.key] = append(others, into)
	}
}

// deliver copies the results of a pass into the variables that the user's program has passed to gorgonia.Read. It
// updates those from every call of the user's build function, not only the call that created d.
func (s *source) deliver(d *description, l *schedule, p model.Pass) error {
	for _, r := range d.reads {
		n := r.node
		if n == d.cost {
			n = d.Losses
		}
		i := slices.Index(l.Wanted, n)
		if i < 0 {
			continue
		}
		data, err := p.Read(i)
		if err != nil {
			return fmt.Errorf("G.Read of %s: %w", r.node.Name(), err)
		}
		if r.node == d.cost {
			data = []float32{d.meanLoss(data)}
		}
		s.bindings.store(r.key, valueLike(r.node, data))
	}
	return nil
}

func (b *bindings) store(key readKey, value G.Value) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range b.readers[key] {
		if into := p.Value(); into != nil {
			*into = value
		}
	}
}
