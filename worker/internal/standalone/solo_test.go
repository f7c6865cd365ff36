package standalone

import (
	"errors"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// Each call to Run gets a generation, which starts when all ranks have registered and ends when all have finished.
func TestSoloRunsOnePhaseAfterAnother(t *testing.T) {
	var log []string
	job, ctx := NewSolo(2, func(line string) { log = append(log, line) }), t.Context()
	for _, after := range []uint64{0, 2} {
		err := errors.Join(job.Register(ctx, rendezvous.Member{ID: "a", After: after}), job.Register(ctx, rendezvous.Member{ID: "b", After: after}))
		if err != nil {
			t.Fatal(err)
		}
		gen, err := job.Watch(ctx, after)
		if err != nil || gen.ID != after+1 || len(gen.Members) != 2 || gen.Done {
			t.Fatalf("got %+v, %v; want generation %d with two ranks", gen, err, after+1)
		}
		err = errors.Join(job.Finish(ctx, control.Finish{Generation: gen.ID, Summary: []string{"x", "y"}}), job.Finish(ctx, control.Finish{Generation: gen.ID}))
		if err != nil {
			t.Fatal(err)
		}
		if end, err := job.Watch(ctx, gen.ID); err != nil || !end.Done {
			t.Fatalf("got %+v, %v; want the end of the job", end, err)
		}
	}
	if want := []string{"x · y", "x · y"}; !slices.Equal(log, want) {
		t.Errorf("printed %q, want %q", log, want)
	}
}
