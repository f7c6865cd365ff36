// Package aliasing tracks whether the user's program may hold the memory of a model's parameters. If it may, training
// on a GPU has to keep that memory current.
package aliasing

import "sync/atomic"

// A Tracker is embedded in a model. Its zero value means that only gorun holds the parameters.
type Tracker struct {
	returned uint32 // 1 once Params has returned them to the program; not an atomic.Bool, because models are copied
	inSource bool
}

// A Model embeds a Tracker.
type Model interface{ tracking() *Tracker }

func (t *Tracker) tracking() *Tracker { return t }

// MarkReturned records a call of the model's Params method. It is not a method, because the model would export it.
func MarkReturned(t *Tracker) { atomic.StoreUint32(&t.returned, 1) }

// SetInSource records whether the program can reach the parameters through the code that defines the network.
func SetInSource(m Model, reachable bool) { m.tracking().inSource = reachable }

// Params calls m.Params for gorun's own use.
func Params[T any](m interface{ Params() []T }) []T {
	if tracked, ok := m.(Model); ok {
		returned := &tracked.tracking().returned
		defer atomic.StoreUint32(returned, atomic.LoadUint32(returned))
	}
	return m.Params()
}

// Reason returns why the program may hold the parameters of m, or "" if it can't.
func Reason(m any) string {
	switch tracked, ok := m.(Model); {
	case !ok:
		return "implements its own Model"
	case tracked.tracking().inSource:
		return "keeps nodes of its graph"
	case atomic.LoadUint32(&tracked.tracking().returned) != 0:
		return "has called Model.Params"
	}
	return ""
}
