package worker

import (
	"context"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/worker/internal/fingerprint"
)

var verifying = control.Guards{VerifyEvery: control.DefaultVerifyEvery}

// rowsOf adapts a Row to the Data interface.
type rowsOf struct {
	samples int
	read    Row
}

func (d rowsOf) Len() int                              { return d.samples }
func (d rowsOf) Row(sample int, in ...[]float32) error { return d.read(sample, in...) }

// twoClasses reads samples with alternating classes, numbered from first.
func twoClasses(first int) Row {
	return func(sample int, in ...[]float32) error {
		for i := range in[0] {
			in[0][i] = float32(math.Sin(float64(5*sample + i)))
		}
		in[1][0] = float32((sample + first) % 2)
		return nil
	}
}

// dataProgram holds the training setup of one process in a test job.
type dataProgram struct {
	state   *State
	sampler Sampler
	reader  func(step Step) Row // nil for the sampler's Data
}

// dataJob returns a job that trains for 8 steps. change customizes each process's program. Processes are numbered
// in the order in which they start.
func dataJob(ranks int, change func(process int, p *dataProgram)) *seattest.Job {
	var started atomic.Int64
	return &seattest.Job{Ranks: ranks, Guards: verifying, Main: func(ctx context.Context) error {
		p := dataProgram{
			state:   &State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(1e-3)},
			sampler: Sampler{Data: rowsOf{96, twoClasses(0)}, Batch: 12, Epochs: 1, Seed: 1},
		}
		change(int(started.Add(1))-1, &p)
		if p.reader != nil {
			p.sampler.Data, p.sampler.Samples = nil, 96
		}
		return Run(ctx, p.state, func(_ context.Context, s *Session) error {
			for step := range s.Steps(p.sampler) {
				var read []Row
				if p.reader != nil {
					read = append(read, p.reader(step))
				}
				if _, err := s.Train(step, read...); err != nil {
					return err
				}
			}
			return s.Err()
		})
	}}
}

// altering returns a reader of twoClasses(0) that passes each sample through change.
func altering(change func(x, y []float32)) func(Step) Row {
	return func(Step) Row {
		return func(sample int, in ...[]float32) error {
			err := twoClasses(0)(sample, in...)
			change(in[0], in[1])
			return err
		}
	}
}

func wantRefusal(t *testing.T, err error, status int, want string) {
	t.Helper()
	if _, got := classify(err); err == nil || got != status || !strings.Contains(err.Error(), want) {
		t.Errorf("status %d: %v\nwant status %d and %q", got, err, status, want)
	}
}

func TestDifferentDataIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		change func(process int, p *dataProgram)
		want   string
	}{
		"classes of Data": {
			func(process int, p *dataProgram) { p.sampler.Data = rowsOf{96, twoClasses(process)} },
			"input y of training sample 0 differs between rank 0 and rank",
		},
		"classes of a reader": {
			func(process int, p *dataProgram) { p.reader = func(Step) Row { return twoClasses(process) } },
			"iteration over a Go map",
		},
		"shuffled": {func(process int, p *dataProgram) {
			order := rand.New(rand.NewPCG(uint64(process), 1)).Perm(96)
			p.sampler.Data = rowsOf{96, func(sample int, in ...[]float32) error { return twoClasses(0)(order[sample], in...) }}
		}, "input x of training sample"},
		"a category beside a large value": {func(process int, p *dataProgram) {
			p.reader = altering(func(x, _ []float32) { x[0], x[1] = 1e6, float32(process%2) })
		}, "input x of training sample"},
		"classes beside augmentation": {func(process int, p *dataProgram) {
			random := noiseOf(process)
			p.reader = altering(func(x, y []float32) { x[0], y[0] = random(), float32((int(y[0])+process)%2) })
		}, "input y of training sample"},
		"validation": {
			func(process int, p *dataProgram) { p.state.Validation = validationOn(rowsOf{10, twoClasses(process)}) },
			"input y of validation sample 0",
		},
		"lengths": {
			func(process int, p *dataProgram) { p.sampler.Data = rowsOf{95 + process%2, twoClasses(0)} },
			"has 95 training samples and rank",
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := dataJob(3, c.change)
			j.Heard = func(*seattest.Job, control.Report) { t.Error("a step was applied") }
			wantRefusal(t, j.Run(), control.StatusUsage, c.want)
		})
	}
}

// noiseOf returns a generator of a process's own fixed sequence of random values. It is safe for concurrent use.
func noiseOf(process int) func() float32 {
	var calls atomic.Uint64
	return func() float32 { return rand.New(rand.NewPCG(uint64(process), calls.Add(1))).Float32() }
}

func validationOn(d Data) Validation {
	return Validation{Data: d, Metrics: Metrics{"error": AbsoluteError}}
}

// ownShare returns a reader of the step's share that calls other for all other samples.
func ownShare(other func() error) func(Step) Row {
	return func(step Step) Row {
		return func(sample int, in ...[]float32) error {
			if !slices.Contains(step.Samples, sample) {
				return other()
			}
			return twoClasses(0)(sample, in...)
		}
	}
}

func TestUnusualReadersAreAccepted(t *testing.T) {
	for name, change := range map[string]func(process int, p *dataProgram){
		"noise": func(process int, p *dataProgram) {
			random := noiseOf(process)
			p.reader = altering(func(x, _ []float32) { x[0] += random() })
		},
		"an augmentation that two reads miss": func(process int, p *dataProgram) {
			reads := 0
			p.reader = altering(func(x, _ []float32) {
				reads++
				if process == 1 && (reads == 5 || reads == 6) { // the first two reads after the rank's share of 4 samples
					x[0]++
				}
			})
		},
		"rounding": func(process int, p *dataProgram) {
			p.reader = altering(func(x, _ []float32) { x[0], x[1] = 1e3+float32(process)*1e-3, x[1]+float32(process)*1e-6 })
		},
		"an error for other samples": func(_ int, p *dataProgram) { p.reader = ownShare(func() error { return io.EOF }) },
		"a panic for other samples":  func(_ int, p *dataProgram) { p.reader = ownShare(func() error { panic("no") }) },
		"zeros for other samples":    func(_ int, p *dataProgram) { p.reader = ownShare(func() error { return nil }) },
		"a cursor into the share": func(_ int, p *dataProgram) {
			p.reader = func(step Step) Row {
				next := -1
				return func(_ int, in ...[]float32) error {
					next++
					return twoClasses(0)(step.Samples[next], in...)
				}
			}
		},
		"SkipDataCheck": func(process int, p *dataProgram) {
			p.state.SkipDataCheck, p.sampler.Data = true, rowsOf{96, twoClasses(process)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := dataJob(3, change)
			if err := j.Run(); err != nil || len(j.Said()) > 0 {
				t.Errorf("%v, and the job said %q", err, j.Said())
			}
		})
	}
}

func TestDataIsCheckedInOneStepOnly(t *testing.T) {
	var reads atomic.Int64
	err := dataJob(2, func(_ int, p *dataProgram) { p.reader = altering(func(_, _ []float32) { reads.Add(1) }) }).Run()
	if most := int64(96 + 2*2*fingerprint.MaxProbes); err != nil || reads.Load() > most {
		t.Errorf("%d reads, want at most %d: %v", reads.Load(), most, err)
	}
}

func TestDifferentSeedsAreReported(t *testing.T) {
	j := dataJob(2, func(process int, p *dataProgram) { p.sampler.Seed = uint64(process) })
	if err := j.Run(); err != nil || !strings.Contains(strings.Join(j.Said(), "\n"), "different values of Sampler.Seed") {
		t.Errorf("%v, and the job said %q", err, j.Said())
	}
}

func TestDataOfNewRanksIsChecked(t *testing.T) {
	for name, disturb := range map[string]func(j *seattest.Job){
		"replaced": func(j *seattest.Job) { j.Kill(1) },
		"added":    func(j *seattest.Job) { j.Resize(4) },
	} {
		t.Run(name, func(t *testing.T) {
			j := dataJob(3, func(process int, p *dataProgram) { p.sampler.Data = rowsOf{96, twoClasses(process / 3)} })
			var once atomic.Bool
			j.Heard = func(j *seattest.Job, r control.Report) {
				if r.Generation > 1 && r.Step > 4 {
					t.Errorf("step %d was applied with the new rank", r.Step)
				}
				if r.Step == 2 && !once.Swap(true) {
					disturb(j)
					<-time.After(time.Millisecond) // simulated time passes once all ranks know, so the job cannot finish first
				}
			}
			synctest.Test(t, func(t *testing.T) {
				wantRefusal(t, j.Run(), control.StatusUsage, "input y of training sample 0 differs between rank 0 and rank ")
			})
		})
	}
}

func TestDataIsComparedWithTheCheckpoint(t *testing.T) {
	const difference = "input y of training sample 0 is not what it was before the checkpoint of step "
	saves, epochs := control.Checkpointing{Dir: t.TempDir(), Keep: 1, Resume: true}, 0
	resume := func(ranks, firstClass int, guards control.Guards, byReader bool) (said string, err error) {
		epochs++
		j := dataJob(ranks, func(_ int, p *dataProgram) {
			p.sampler.Data, p.sampler.Epochs = rowsOf{96, twoClasses(firstClass)}, epochs
			if byReader {
				p.reader = func(Step) Row { return twoClasses(firstClass) }
			}
		})
		j.Saves, j.Guards = saves, guards
		err = j.Run()
		return strings.Join(j.Said(), "\n"), err
	}
	accepted := func(what string, ranks, firstClass int, guards control.Guards) {
		t.Helper()
		if said, err := resume(ranks, firstClass, guards, false); err != nil || strings.Contains(said, difference) {
			t.Fatalf("%s: %v, and the job said %q", what, err, said)
		}
	}
	accepted("a new job", 1, 0, verifying)
	accepted("the same data", 2, 0, verifying)
	for _, ranks := range []int{1, 3} {
		_, err := resume(ranks, 1, verifying, false)
		wantRefusal(t, err, control.StatusUsage, difference+"16")
	}
	accepted("other data, unchecked", 2, 1, control.Guards{})
	accepted("a checkpoint without digests", 1, 1, verifying)
	if said, err := resume(2, 0, verifying, true); err != nil || !strings.Contains(said, "warning: "+difference) {
		t.Errorf("another reader: %v, and the job said %q", err, said)
	}
}
