package collective

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/collective/transport"
)

// A disagreement is the error for ranks that called different operations. It wraps a transport.ErrMismatch with a
// human-readable explanation.
type disagreement struct {
	text string
	err  error // the transport's error
}

func (d *disagreement) Error() string { return d.text }

// Is makes errors.Is(err, transport.ErrMismatch) true.
func (d *disagreement) Is(target error) bool { return target == transport.ErrMismatch }

// Unwrap returns the transport's error.
func (d *disagreement) Unwrap() error { return d.err }

// explain adds a readable description to err if it reports that ranks called different operations, whether this
// rank or a peer detected that. Other errors are returned unchanged.
//
// The callback look may refine the mismatch from this rank's history of operations. It returns the name of the
// lane, if known, and an optional note to append to the message.
func explain(err error, look func(m *transport.MismatchError) (where, note string)) error {
	if _, ok := errors.AsType[*disagreement](err); ok {
		return err
	}
	if m, ok := errors.AsType[*transport.MismatchError](err); ok {
		found := *m
		where, note := look(&found)
		return &disagreement{text: differ(where, &found) + note, err: err}
	}
	if a, ok := errors.AsType[*transport.AbortError](err); ok && a.Mismatch != nil {
		found := *a.Mismatch
		where, note := look(&found)
		return &disagreement{text: fmt.Sprintf("rank %d reports: %s%s", a.By, differ(where, &found), note), err: err}
	}
	return err
}

// differ returns an error message that describes how the operations of the two ranks in m differ. The argument
// where is a phrase such as " on lane 2", or is empty.
func differ(where string, m *transport.MismatchError) string {
	a, want, b, got := m.Self, m.Want, m.Peer, m.Got
	mine, theirs := describe(want), describe(got)
	switch {
	case want.Kind == uint8(grouping) && got.Kind == want.Kind:
		return fmt.Sprintf("ranks disagree on a group: rank %d and rank %d create groups with different members, or in a different order", a, b)
	case want.Kind == uint8(leaving):
		return fmt.Sprintf("ranks disagree at operation %d%s: rank %d runs %s, which all ranks must call, but rank %d has finished",
			got.Seq, where, b, theirs, a)
	case got.Kind == uint8(leaving):
		return fmt.Sprintf("ranks disagree at operation %d%s: rank %d runs %s, which all ranks must call, but rank %d has finished",
			want.Seq, where, a, mine, b)
	case want.Seq != got.Seq:
		return fmt.Sprintf("ranks disagree on the order of operations%s: rank %d runs operation %d, %s, rank %d operation %d, %s",
			where, a, want.Seq, mine, b, got.Seq, theirs)
	case mine != theirs:
		return fmt.Sprintf("ranks disagree at operation %d%s: rank %d runs %s, rank %d %s", want.Seq, where, a, mine, b, theirs)
	case want.Algo != got.Algo:
		return fmt.Sprintf("ranks disagree at operation %d%s, %s: rank %d runs it as %s, rank %d as %s; give all ranks the same Options and World",
			want.Seq, where, mine, a, algorithmName(want.Algo), b, algorithmName(got.Algo))
	case want.Bytes != got.Bytes && want.Kind == uint8(allReduce):
		return fmt.Sprintf("ranks disagree at operation %d%s, %s: rank %d and rank %d were called with several vectors that differ in names, types or lengths",
			want.Seq, where, mine, a, b)
	case want.Bytes != got.Bytes:
		return fmt.Sprintf("ranks disagree at operation %d%s, %s: rank %d and rank %d were called with different counts", want.Seq, where, mine, a, b)
	case want.Root != got.Root: // in an unrooted operation, Root carries the history hash
		return fmt.Sprintf("ranks disagree: rank %d and rank %d have run different operations before operation %d%s, %s", a, b, want.Seq, where, mine)
	case want.Step != got.Step:
		return fmt.Sprintf("ranks disagree at operation %d%s, %s: rank %d expects message %d, rank %d sends message %d; give all ranks the same World",
			want.Seq, where, mine, a, want.Step, b, got.Step)
	default:
		return fmt.Sprintf("ranks disagree at operation %d%s, %s: rank %d expects %d bytes from rank %d, which sends %d",
			want.Seq, where, mine, a, m.WantBytes, b, m.GotBytes)
	}
}
