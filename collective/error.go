package collective

import (
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/text/bytesize"
	"github.com/gorun-ml/gorun/kernels"
)

// An Error describes a failed collective operation or [Pipe] transfer.
type Error struct {
	Operation string // kind and sequence number, such as "all-reduce 17"
	Name      string // optional label from the caller, such as "bucket conv2.w"
	Step      int    // step of this rank's plan, or -1 for a failure outside any step
	Err       error  // the first cause

	detail string // such as "64 KiB float32 sum"
}

func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString(e.Operation)
	switch {
	case e.Name != "" && e.detail != "":
		fmt.Fprintf(&b, " (%s, %s)", e.Name, e.detail)
	case e.Name != "" || e.detail != "":
		fmt.Fprintf(&b, " (%s)", e.Name+e.detail)
	}
	if e.Step >= 0 {
		fmt.Fprintf(&b, ": step %d", e.Step)
	}
	fmt.Fprintf(&b, ": %v", e.Err)
	return b.String()
}

// Unwrap returns the first cause.
func (e *Error) Unwrap() error { return e.Err }

// detail formats an operation's size, element type and reduction for an error message.
func detail(t transport.Tag) string {
	ty := kernels.Type(t.Type)
	if !ty.Known() {
		return ""
	}
	words := []string{ty.String()}
	if kind(t.Kind) != allToAllV {
		words = []string{bytesize.Binary(sizeOf(t), bytesize.FourDigits), ty.String()}
	}
	if op := kernels.Op(t.Op); op >= kernels.Sum && op <= kernels.Average {
		words = append(words, op.String())
	}
	if kind(t.Kind).rooted() {
		words = append(words, fmt.Sprintf("root %d", t.Root))
	}
	return strings.Join(words, " ")
}
