package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/inproc"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/transfer"
)

// mostResults is the maximum number of results of Evaluate and Mean that are stored per call to Run, for processes
// that later replay that call.
const mostResults = 10_000

// Replaying reports whether the program is catching up by repeating work that the job has already finished. That
// work is either an earlier call to Run, or the code after a loop over an earlier data set. During a replay,
// Evaluate returns its earlier results, and Save, Log and exports do nothing. The program should skip its other
// side effects too.
func (s *Session) Replaying() bool {
	return s.replay != nil || s.sampler != nil && s.at.Series < s.st.position.Series.Number
}

// recorded runs a collective call, such as Evaluate or Mean, and returns its result. Outside of loops over Steps,
// it also stores the result. A process that later replays the finished call to Run gets the stored result, and does
// not run the collective.
func (s *Session) recorded(call func() (float64, error)) (float64, error) {
	if s.replay == nil {
		x, err := call()
		if err == nil && s.at.Place == protocol.BetweenLoops && len(s.results) < mostResults {
			s.results = append(s.results, x)
		}
		return x, err
	}
	if s.at.Calls == len(s.replay.Results) {
		return 0, s.fail(BadInput(fmt.Errorf("phase %d has finished with %d results of Evaluate and Mean, and the program asks for more: "+
			"resume with the same program and flags", s.p.phases.at+1, s.at.Calls)))
	}
	s.at.Calls++
	return math.Float64frombits(s.replay.Results[s.at.Calls-1]), nil
}

func (f *phase) validated() map[string]float64 {
	named := map[string]float64{}
	for name, bits := range f.Validated {
		named[name] = math.Float64frombits(bits)
	}
	return named
}

// agreeOnPhase makes the ranks agree on which call to Run (phase) the job is in. If some ranks are behind, the most
// advanced rank sends them the results of the finished phases, and agreeOnPhase returns errBehind on all ranks. It
// is collective.
func (r *recovery) agreeOnPhase() error {
	if r.gen.ID == 1 {
		return nil
	}
	h := &r.p.phases
	ends := []int64{int64(h.at)<<32 | int64(r.size-r.rank), -int64(h.at)}
	if err := r.comm.AllReduce(kernels.Of(ends), kernels.Max); err != nil {
		return err
	}
	furthest, root := int(ends[0]>>32), r.size-int(int32(ends[0]))
	if furthest == int(-ends[1]) {
		return nil
	}
	known, err := h.broadcast(r.comm, root, h.at < furthest)
	if err != nil {
		return fmt.Errorf("the phases that have finished: %w", err)
	}
	if h.at < furthest {
		h.history = known
	}
	// The barrier keeps any rank from requesting the next generation, which would end this one, before all ranks
	// have the history.
	return cmp.Or(r.comm.Barrier(), error(errBehind))
}

// broadcast sends root's history of finished phases to all ranks and returns it. A receiving rank discards the
// phases' tensors unless keep is true.
func (h history) broadcast(c *collective.Comm, root int, keep bool) (history, error) {
	received, err := transfer.Value(c, root, h)
	for i := 0; i < len(received.Finished) && err == nil; i++ {
		var own []checkpoint.Tensor
		if c.Rank() == root {
			own = h.Finished[i].tensors
		}
		err = transfer.EachTensor(c, root, own, func(t checkpoint.Tensor) {
			if f := received.Finished[i]; keep {
				f.tensors = append(f.tensors, t)
			}
		})
	}
	return received, err
}

// replay calls train for a call to Run (phase) that the job has already finished, without communicating with other
// ranks. If the program ran its own collectives in that phase, the replay runs as a single-rank job, so that those
// collectives give complete results.
func (p *process) replay(ctx context.Context, st *State, train func(context.Context, *Session) error) error {
	f := p.phases.Finished[p.phases.at]
	p.phases.replayed = true
	p.doing.Set(steptime.Works)
	shadow, err := f.restore(st)
	if err != nil {
		return fmt.Errorf("phase %d: %w", p.phases.at+1, err)
	}
	fabric := inproc.NewNetwork().Fabric(p.self.ID)
	mesh, err := fabric.Mesh(ctx, 1, 0, []transport.Peer{{ID: p.self.ID, Host: p.self.Host, Addr: p.self.ID}})
	if err != nil {
		return errors.Join(err, fabric.Close())
	}
	comm := collective.New(mesh, topology.World{Hosts: []int{0}}, 0, collective.Options{Lanes: lanes})
	s := newSession(p, shadow, rankGroup{ctx: ctx, gen: p.next, size: 1, comm: comm}, mesh, topology.Links{})
	s.at.Past, s.replay = true, f
	if rank, ranked := p.next.Rank(p.self.ID); ranked && !f.Collective {
		s.rank, s.size = rank, len(p.next.Members)
	}
	err = train(ctx, s)
	mesh.Close(nil)
	return errors.Join(cmp.Or(s.err, err), comm.Close(), fabric.Close())
}

// restore sets the program's model and State.Extra to the values that they had when the call to Run that f records
// ended. It returns a read-only view of them as a State.
func (f *phase) restore(st *State) (*State, error) {
	with := func(prefix string) (ts []checkpoint.Tensor) {
		for _, t := range f.tensors {
			if name, ok := strings.CutPrefix(t.Name, prefix); ok {
				t.Name = name
				ts = append(ts, t)
			}
		}
		return ts
	}
	shadow := &State{Model: st.Model, step: f.Steps, ready: true}
	for _, t := range with(keptPrefix) {
		shadow.kept = append(shadow.kept, keptEntry{t.Name, t.Data.Bytes})
	}
	if trained := with(trainedPrefix); st.Model != nil && len(trained) > 0 {
		shadow.model = modelTensors(st.Model)
		if err := checkpoint.Restore(stored(shadow.model), shadow.withBoundNodes(trained)); err != nil {
			return nil, err
		}
	}
	if chosen := with(chosenPrefix); len(chosen) > 0 {
		shadow.average = loaded(chosen)
	}
	return shadow, checkpoint.Restore(stored(st.Extra), with(extraPrefix))
}
