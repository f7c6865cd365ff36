package dist

import (
	"bytes"
	"slices"
)

// stepImplicit implements Solver.Step in a loop that the job doesn't control, such as a library's Fit. Each call is
// a loop of one step. A process that is catching up cannot skip the library's iterations, so it runs them all, and
// their gradients are dropped.
func (s *Solver) stepImplicit(params []parameter) {
	j := s.job
	l := &loop{kind: implicit, samples: 1, batchSize: 1, epochs: 1}
	j.open(l)
	current, stale := true, false
	if j.behind.Load() || j.implicitVariables != len(j.state.variables) {
		j.state.adoptOperators()
		j.implicitVariables = len(j.state.variables)
		current, stale = l.enterWithGradients(params)
	} else { // the ranks already have the same weights
		l.at, l.entered = j.snapshotProgress().nextLoop(false), true
	}
	switch {
	case !current:
		l.skip()
		clearGradients(params)
	case l.at.loopEnded():
		clearGradients(params)
	default:
		l.beginPass()
		l.pass.stale = stale
		s.update(params)
		l.endPass(false)
	}
	j.state.seed(batchKey(-l.number, j.rank))
	j.loop = nil
}

// enterWithGradients calls enter, and preserves the gradients of params. stale reports whether they were computed
// with other weights than the snapshot's, as happens in the first step if each rank has its own random weights.
func (l *loop) enterWithGradients(params []parameter) (current, stale bool) {
	var weights, grads [][]byte
	for _, p := range params {
		weights, grads = append(weights, slices.Clone(p.Data.Bytes)), append(grads, slices.Clone(p.grad.Bytes))
	}
	current = l.enter()
	for i, p := range params {
		if !l.unapplied || p.gradient().Len() == 0 { // otherwise enter has loaded it
			copy(p.grad.Bytes, grads[i])
		}
		stale = stale || !bytes.Equal(p.Data.Bytes, weights[i])
	}
	return current, stale
}
