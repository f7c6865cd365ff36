package optest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/worker/op"
)

// square is x², right but for what its fault says.
type square struct{ fault string }

func (square) Shape(in []op.Shape) (op.Shape, error) { return in[0], nil }

func (s square) Backward([]op.Shape) op.Backward {
	return op.Backward{Steps: []op.Step{{Op: slope(s), To: []op.Ref{0, op.Given}}}, Of: []int{0}}
}

func (s square) Run(c *op.Call) {
	for i, v := range c.In[0].Data {
		switch s.fault {
		case "adds":
			c.Out.Data[i] += v * v
		case "overwrites":
			c.Out.Data[i], c.In[0].Data[i] = v*v, 0
		case "allocates":
			c.Out.Data[i] = *sink(v * v)
		default:
			c.Out.Data[i] = v * v
		}
	}
}

// slope is 2·x·given.
type slope struct{ fault string }

func (slope) Shape(in []op.Shape) (op.Shape, error) { return in[0], nil }

func (slope) Backward(in []op.Shape) op.Backward {
	return op.Backward{Of: []int{op.None, op.None}}
}

func (s slope) Run(c *op.Call) {
	for i, v := range c.In[0].Data {
		c.Out.Data[i] = 2 * v * c.In[1].Data[i]
		if s.fault == "slope" {
			c.Out.Data[i] *= 1.02
		}
	}
}

//go:noinline
func sink(v float32) *float32 { return &v }

// listener is a test that may fail.
type listener struct {
	testing.TB
	said []string
}

func (l *listener) Helper() {}
func (l *listener) Errorf(format string, a ...any) {
	l.said = append(l.said, fmt.Sprintf(format, a...))
}

func (l *listener) Fatalf(format string, a ...any) {
	l.Errorf(format, a...)
	panic(l)
}

func TestCheckFindsFaults(t *testing.T) {
	for fault, want := range map[string]string{
		"": "", "slope": "differences give", "adds": "a second run", "overwrites": "a second run", "allocates": "allocates",
	} {
		l := &listener{TB: t}
		func() {
			defer func() {
				if p := recover(); p != nil && p != any(l) {
					panic(p)
				}
			}()
			Check(l, square{fault}, Normal(1, 3, 4))
		}()
		if said := strings.Join(l.said, "\n"); want == "" && said != "" || !strings.Contains(said, want) {
			t.Errorf("with the fault %q Check said %q, want %q in it", fault, said, want)
		}
	}
}
