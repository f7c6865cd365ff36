package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// Progress describes a step of Session.Sum for progress reports.
type Progress struct {
	What     string // the unit of work, such as "trees"
	Done, Of int    // units done and in total; Of is 0 if unknown
	Loss     float64
	NoLoss   bool
	Samples  int // over all ranks
}

// Sum runs one step of an algorithm without gradients, such as k-means or boosted trees. It sums vectors over all
// ranks in place, and then calls apply, which updates State.Extra or calls Keep. apply must make the same changes
// on every rank and must not communicate. The ranks compare those changes, and the job fails if they differ. Sum is
// collective.
//
// As with Train, the step is either applied on all ranks or, after a failure, repeated by the job's next set of
// ranks. The step is reported to the launcher. Any pending checkpoint, stop or resize takes place after it. A stop
// or a resize ends the session with an error.
func (s *Session) Sum(vectors []kernels.Vector, apply func() Progress) error {
	if s.err != nil {
		return s.err
	}
	if s.replay != nil {
		return s.fail(BadInput(errors.New("Sum was called after the last step of its phase: make the program continue from StepsDone")))
	}
	if s.st.Model != nil || s.st.Foreign != nil {
		return s.fail(errors.New("Sum needs a State without a Model: Train and Sum count the same steps"))
	}
	if err := s.checkUnusedGPU(); err != nil {
		return s.fail(err)
	}
	s.reporter.flush()
	if s.atMaxSteps() {
		return s.fail(s.pause())
	}
	s.comm.At(s.st.step + 1)
	if err := s.AllSum(vectors...); err != nil {
		return err
	}
	all := s.vote()
	if err := s.runCollectives(func() error { return s.comm.AllReduce(kernels.Of(all[:]), kernels.Max) }); err != nil {
		return err
	}
	do := s.decide(all, protocol.Step{Number: s.st.step + 1})
	s.st.kept = s.st.kept.including(s.asked)
	s.applying = true
	progress := s.sumReplica.watch(do, apply)
	s.applying = false
	s.st.step++
	s.p.at.Store(int64(s.jobStep()))
	s.ownTimings.Record(steptime.Optimizer)

	err := s.sumReplica.checkIfDue(&s.verifier)
	if err == nil && s.at.Resumes != protocol.Overtaken { // the first step of this generation
		err = s.saving.begin()
	}
	r := progress.report(s.st.step)
	if err != nil {
		s.reporter.queue(r, &s.ownTimings)
		return s.fail(err)
	}
	return cmp.Or(s.concludeStep(do, r, &s.ownTimings), s.leaveIfDue())
}

// AllSum sums vectors over all ranks in place, without ending the step. Use it for intermediate sums in a step that
// a call to [Session.Sum] completes. It is collective.
func (s *Session) AllSum(vectors ...kernels.Vector) error {
	s.p.phases.collective.Store(true)
	s.offerWhole(false)
	return s.runCollectives(func() error {
		for _, v := range vectors {
			if len(v.Bytes) == 0 {
				continue
			}
			if err := s.comm.AllReduce(v, kernels.Sum); err != nil {
				return err
			}
		}
		return nil
	})
}

// runCollectives calls collectives and records its duration as communication time. The time before the call is
// recorded as compute time.
func (s *Session) runCollectives(collectives func() error) error {
	if s.err != nil {
		return s.err
	}
	if s.ctx.Err() != nil { // a single rank has no collective that would fail
		return s.fail(context.Cause(s.ctx))
	}
	b := &s.ownTimings
	b.Record(steptime.Compute)
	s.p.doing.Set(steptime.Waits)
	err := collectives()
	s.p.doing.Set(steptime.Works)
	b.Record(steptime.Comm)
	if err != nil {
		return s.fail(err)
	}
	return nil
}

// report returns the report of the given step, counted from 1.
func (p Progress) report(step int) control.Report {
	r := control.Report{What: p.What, StepOfEpoch: p.Done, StepsPerEpoch: p.Of, Samples: p.Samples, Loss: p.Loss, NoLoss: p.NoLoss}
	if p.Of > 0 && !p.NoLoss { // steps without a loss are preparation, so the total is unknown
		r.Steps = step + max(p.Of-p.Done, 0)
	}
	return r
}

// kept holds the named data that the program has stored with Session.Keep. This is training state whose size is not
// known in advance, such as the trees of a gradient boosting model. The most recently changed entry is last. An
// entry without data stands for a name that the program has asked for with Session.Kept.
type kept []keptEntry

type keptEntry struct {
	name string
	data []byte
}

// A checkpoint stores the data from Session.Keep as tensors whose names start with keptPrefix. The order of the
// entries is in its metadata, under the key keptNote.
const (
	keptPrefix = "kept."
	keptNote   = "kept"
)

func (k kept) find(name string) int {
	return slices.IndexFunc(k, func(e keptEntry) bool { return e.name == name })
}

// Kept returns the data that [Session.Keep] stored under name, even before a recovery or restart, or nil if there
// is none. All ranks must request the same names in the same order.
//
// The name should encode the settings of the computation, so that a job that resumes with different settings
// requests a different name. Kept then fails instead of mixing the results. Specifically, it fails if name has no
// entry and the program has not yet requested the name that was stored most recently.
func (s *Session) Kept(name string) ([]byte, error) {
	if s.err != nil {
		return nil, s.err
	}
	k := s.st.kept
	at := k.find(name)
	if last := len(k) - 1; at < 0 && last >= 0 && k[last].data != nil && !slices.Contains(s.asked, k[last].name) {
		return nil, s.fail(BadInput(fmt.Errorf("step %d was reached with different data or settings (%s, but this run has %s): "+
			"resume with the same ones, or start without --resume", s.st.step, k[last].name, name)))
	}
	if !slices.Contains(s.asked, name) {
		s.asked = append(s.asked, name)
	}
	if at < 0 {
		return nil, nil
	}
	return k[at].data, nil
}

// Keep adds data to the state under name, so that it is sent to new ranks and saved in checkpoints. It may be
// called only from the apply function of Sum, with the same bytes on all ranks. Only a later apply function may
// modify data.
func (s *Session) Keep(name string, data []byte) {
	if !s.applying {
		s.fail(errors.New("Keep was called between steps: call it in the function that Sum applies"))
		return
	}
	k := s.st.kept
	if at := k.find(name); at >= 0 {
		k = slices.Delete(k, at, at+1)
	}
	if len(data) == 0 {
		data = nil
	}
	s.st.kept = append(k, keptEntry{name, data})
	if !slices.Contains(s.asked, name) {
		s.asked = append(s.asked, name)
	}
}

// including returns k with an empty entry added at the front for each of the names that k lacks.
func (k kept) including(names []string) kept {
	for _, name := range names {
		if k.find(name) < 0 {
			k = slices.Insert(k, 0, keptEntry{name: name})
		}
	}
	return k
}

// tensors returns k as checkpoint tensors that alias the live memory.
func (k kept) tensors() (ts []checkpoint.Tensor) {
	for _, e := range k {
		if e.data != nil {
			ts = append(ts, checkpoint.Tensor{Name: keptPrefix + e.name, Shape: []int{len(e.data)}, Data: kernels.Of(e.data)})
		}
	}
	return ts
}

func (k kept) names() []byte {
	names := make([]string, len(k))
	for i, e := range k {
		names[i] = e.name
	}
	text, _ := json.Marshal(names) // cannot fail for strings
	return text
}

func keptNamed(text []byte) (kept, error) {
	var names []string
	err := json.Unmarshal(text, &names)
	k := make(kept, len(names))
	for i, name := range names {
		k[i].name = name
	}
	return k, err
}

// keptIn separates the data stored with Session.Keep from a checkpoint's other tensors.
func keptIn(m checkpoint.Meta, all []checkpoint.Tensor) (k kept, rest []checkpoint.Tensor, err error) {
	text, ok := m.Extra[keptNote]
	if !ok {
		return nil, all, nil
	}
	if k, err = keptNamed([]byte(text)); err != nil {
		return nil, nil, fmt.Errorf("reading the names of the Session.Keep data: %w", err)
	}
	for _, t := range all {
		name, prefixed := strings.CutPrefix(t.Name, keptPrefix)
		if at := k.find(name); prefixed && at >= 0 {
			k[at].data = slices.Clone(t.Data.Bytes)
		} else {
			rest = append(rest, t)
		}
	}
	return k, rest, nil
}
