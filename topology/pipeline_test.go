package topology

import (
	"bytes"
	"encoding/xml"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

func pipelineOf(t testing.TB, kind PipelineKind, stages, chunks, micro int) Schedule {
	t.Helper()
	s, err := Pipeline(kind, stages, chunks, micro)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Bubbles match the published formulas. Per stage and micro-batch, the forward pass takes 3 time units, the input
// gradients 4 and the weight gradients 2.
func TestPipelinesAreVerifiedAndIdleAsThePapersSay(t *testing.T) {
	const f, b, w = 3, 4, 2
	for _, c := range []struct {
		kind   PipelineKind
		chunks int
		bubble float64 // multiplied by the number of stages minus one
	}{
		{GPipe, 1, f + b + w},
		{OneForwardOneBackward, 1, f + b + w},
		{Interleaved, 2, (f + b + w) / 2.0},
		{Interleaved, 3, (f + b + w) / 3.0},
		{ZeroBubble, 1, f + b - w},
	} {
		for p := 1; p <= 16; p++ {
			for _, m := range []int{1, 2, 3, max(p-1, 1), p, p + 1, 2*p - 1, 2 * p, 3*p + 2} {
				s := pipelineOf(t, c.kind, p, c.chunks, m)
				if err := s.Verify(); err != nil {
					t.Fatal(err)
				}
				unit := 6 * time.Millisecond / time.Duration(s.Chunks)
				priced, err := s.Price(slices.Repeat([]Work{{Forward: f * unit, BackwardInput: b * unit, BackwardWeights: w * unit}}, p*s.Chunks))
				if err != nil {
					t.Fatal(err)
				}
				bubble := float64(p-1) * c.bubble
				want := bubble / (bubble + float64(m*(f+b+w)))
				if full := m >= p || c.kind <= GPipe; full && !approx.Equal(priced.Idle(), want, 1e-9) {
					t.Errorf("%v: idle for %.4f of the time, want %.4f", s, priced.Idle(), want)
				}
			}
		}
	}
}

func TestPipelinesKeepNoMoreThanThePapersSay(t *testing.T) {
	for kind, want := range map[PipelineKind][]int{GPipe: {12, 12, 12, 12}, OneForwardOneBackward: {4, 3, 2, 1}, ZeroBubble: {4, 4, 4, 4}} {
		s := pipelineOf(t, kind, 4, 0, 12)
		if got := []int{s.Slots(0), s.Slots(1), s.Slots(2), s.Slots(3)}; !slices.Equal(got, want) {
			t.Errorf("%v: slots %v, want %v", s, got, want)
		}
	}
}

func TestMessagesAndSlowStagesCostTime(t *testing.T) {
	s := pipelineOf(t, GPipe, 2, 1, 3)
	priced, err := s.Price([]Work{{Forward: 1, BackwardInput: 2, Message: 100}, {Forward: 10, BackwardInput: 20}})
	if want := time.Duration(1 + 100 + 3*30 + 100 + 2); err != nil || priced.Time != want {
		t.Errorf("%v and %v, want %v", priced.Time, err, want)
	}
}

func TestWrongPipelinesAreRejected(t *testing.T) {
	for kind := range ZeroBubble + 1 {
		for stage, actions := range pipelineOf(t, kind, 3, 0, 4).Actions {
			for i := range actions {
				for what, change := range map[string]func(a []Action) []Action{
					"without":             func(a []Action) []Action { return slices.Delete(a, i, i+1) },
					"with twice":          func(a []Action) []Action { return slices.Insert(a, i, a[i]) },
					"with another slot":   func(a []Action) []Action { a[i].Slot++; return a },
					"with another number": func(a []Action) []Action { a[i].Micro++; return a },
				} {
					s := pipelineOf(t, kind, 3, 0, 4)
					s.Actions[stage] = change(s.Actions[stage])
					if s.Verify() == nil {
						t.Errorf("%v passes %s: stage %d, %v", s, what, stage, actions[i])
					}
				}
			}
		}
	}
	for want, change := range map[string]func(s *Schedule){
		"the slot still holds micro-batch 0": func(s *Schedule) {
			for i := range s.Actions[0] {
				s.Actions[0][i].Slot = 0
			}
		},
		// The first stage waits for a gradient before it sends the activations that the second stage needs first.
		"waits forever to receive": func(s *Schedule) {
			*s = pipelineOf(t, OneForwardOneBackward, 2, 1, 8)
			s.Actions[1] = pipelineOf(t, GPipe, 2, 1, 8).Actions[1]
		},
		"waits forever to send": func(s *Schedule) { s.Buffers, s.Actions = 1, breadthFirst(*s) },
		"but gets micro-batch":  func(s *Schedule) { s.Actions[0] = breadthFirst(*s)[0] },
	} {
		s := pipelineOf(t, Interleaved, 2, 2, 8)
		change(&s)
		if err := s.Verify(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// breadthFirst runs all micro-batches through one chunk before the next chunk, which needs many buffers.
func breadthFirst(s Schedule) (all [][]Action) {
	stages := s.Stages
	for stage := range stages {
		s.Stages = s.MicroBatches // forces a single round
		forward, backward, _ := s.rounds()
		s.Stages = stages
		all = append(all, s.withMessages(stage, s.assignSlots(append(forward, backward...))))
	}
	return all
}

func TestPipelineRefusesWhatIsNone(t *testing.T) {
	for _, c := range []struct {
		kind                  PipelineKind
		stages, chunks, micro int
		want                  string
	}{
		{GPipe, 0, 1, 1, "must be at least 1"},
		{GPipe, 2, 1, 0, "must be at least 1"},
		{GPipe, 2, 2, 4, "use interleaved"},
		{9, 2, 1, 4, "choose one of 1f1b, gpipe"},
		{Interleaved, 1 << 30, 1 << 30, 1 << 30, "use fewer"},
	} {
		if _, err := Pipeline(c.kind, c.stages, c.chunks, c.micro); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func FuzzPipeline(f *testing.F) {
	f.Add("interleaved", uint8(5), uint8(4), uint8(23))
	f.Add("1F1B", uint8(16), uint8(0), uint8(200))
	f.Fuzz(func(t *testing.T, name string, stages, chunks, micro uint8) {
		var kind PipelineKind
		if kind.UnmarshalText([]byte(name)) != nil {
			return
		}
		if s, err := Pipeline(kind, int(stages%33), int(chunks%6), int(micro)); err == nil {
			if err := s.Verify(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestPipelinesLookAsTheyDid(t *testing.T) {
	for kind := range ZeroBubble + 1 {
		s := pipelineOf(t, kind, 3, 0, 4)
		p, err := s.Price(slices.Repeat([]Work{{Forward: time.Second, BackwardInput: time.Second, BackwardWeights: time.Second}}, 3*s.Chunks))
		var text, svg bytes.Buffer
		if err := errors.Join(err, p.Describe(&text), p.DrawSVG(&svg)); err != nil {
			t.Fatal(err)
		}
		golden(t, kind.String()+".txt", text.Bytes())
		var drawn struct {
			Bars []string `xml:"rect>title"`
		}
		if err := xml.Unmarshal(svg.Bytes(), &drawn); err != nil || len(drawn.Bars) != 3*len(p.Passes[0]) {
			t.Errorf("%v: %d bars and %v, want one for each of %d passes", s, len(drawn.Bars), err, 3*len(p.Passes[0]))
		}
	}
}
