package checkpoint

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/formats/manifestnote"
)

// saveAs publishes a checkpoint of the given generation, with the given notes.
func (j *testJob) saveAs(generation uint64, step int, notes map[string]string, current func(context.Context) error) error {
	m := ranked(step, 1)
	m.Run, m.Lineage, m.Generation, m.Extra = j.run, j.lineage, generation, notes
	shard, err := Cut(sample(step), Own{}, 0, 1)
	if err != nil {
		return err
	}
	sums, err := j.a.put(j.t.Context(), Try{m.Run, generation, step}, shard, shard.live())
	if err == nil {
		_, err = j.a.Publish(j.t.Context(), m, sums, current)
	}
	return err
}

// Generation 2 of job aaaa saves step 10, loses its launcher, and saves step 30. A rival saves before or after that.
func TestUnconfirmedCheckpointYields(t *testing.T) {
	unconfirmed := map[string]string{manifestnote.Unconfirmed: time.Now().Format(time.RFC3339Nano)}
	for name, c := range map[string]struct {
		rival         string
		resumes       bool
		before, after int // the rival's step, or 0
		err           error
	}{
		"no rival":                    {rival: "aaaa"},
		"newer generation before":     {rival: "aaaa", before: 20, err: ErrFenced},
		"newer generation, same step": {rival: "aaaa", before: 30, err: ErrFenced},
		"newer generation after":      {rival: "aaaa", after: 20},
		"restarted job before":        {rival: "bbbb", resumes: true, before: 20},
		"restarted job, same step":    {rival: "bbbb", resumes: true, before: 30},
		"restarted job after":         {rival: "bbbb", resumes: true, after: 20},
		"job from scratch before":     {rival: "bbbb", before: 20},
	} {
		for where, a := range archives(t) {
			t.Run(name+"/"+where, func(t *testing.T) {
				orphan := startJob(t, a, "aaaa", false)
				orphan.save(10)
				rival := startJob(t, a, c.rival, c.resumes)
				want := Try{"aaaa", 2, 30}
				rivalSaves := func(step int) {
					if step == 0 {
						return
					}
					want = Try{c.rival, 3, step}
					if err := rival.saveAs(3, step, nil, always); err != nil {
						t.Fatal(err)
					}
				}
				rivalSaves(c.before)
				if err := orphan.saveAs(2, 30, unconfirmed, always); !errors.Is(err, c.err) {
					t.Fatalf("publishing: %v, want %v", err, c.err)
				}
				rivalSaves(c.after)
				f, err := a.Latest(t.Context(), "")
				if got := (Try{f.Meta.Run, f.Meta.Generation, f.Meta.Step}); err != nil || got != want || f.file != manifestName {
					t.Errorf("resumes from %v in %s, %v; want %v in %s", got, f.file, err, want, manifestName)
				}
			})
		}
	}
}
