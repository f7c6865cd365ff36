package worker

import (
	"cmp"
	"errors"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// Evaluate runs the model on samples 0 to samples-1, divided among the ranks, and returns the mean of score over
// those samples. It is collective.
//
// After a recovery or a resize, the training function runs again from the top, and may repeat a call of Evaluate
// that it made after an earlier epoch. The model has changed since then, so Evaluate returns the recorded result of
// the original call.
func (s *Session) Evaluate(samples int, read Row, score func(sample int, output []float32) float64) (float64, error) {
	return s.recorded(func() (float64, error) { return s.evaluate(samples, read, score) })
}

func (s *Session) evaluate(samples int, read Row, score func(sample int, output []float32) float64) (float64, error) {
	s.offerWhole(false)
	if s.err != nil {
		return 0, s.err
	}
	switch {
	case s.p.planning != nil: // gorun plan only needs the program to reach Steps
		return 0, nil
	case s.st.Model == nil:
		return 0, s.fail(errors.New("Evaluate needs a State with a Model"))
	}
	defer s.whole.setWorking(s.whole.setWorking(true))
	call := s.at.Calls
	s.at.Calls++
	if s.at.Past {
		if value, known, err := s.recall(call); known || err != nil {
			return value, err
		}
	}
	means, err := s.evaluator.computeMeans(evalPass{samples: samples, read: read, weights: s.chosen(), values: 1, add: func(sums weightedSums, of scored) {
		sums.add(0, score(of.sample, of.output), 1)
	}})
	if err != nil {
		return 0, s.fail(err)
	}
	if !s.at.Past {
		s.remember(call, means[0])
	}
	return means[0], nil
}

// An evalPass describes one evaluation: a forward pass over a data set that averages one or more values, such as
// the loss and metrics.
type evalPass struct {
	samples int
	read    Row
	weights shardstore.Version
	losses  bool // compute losses; requires a Scorer
	values  int  // number of values that add accumulates
	target  *int // index of the input that add gets as the target; may be nil
	add     func(sums weightedSums, of scored)

	targetsOnly bool // add reads a sequence's outputs only at the positions that have a target
}

// weightedSums holds two elements for each value of an evalPass: its weighted sum, and the sum of its weights.
type weightedSums []float64

func (s weightedSums) add(i int, value, weight float64) {
	if weight != 0 {
		s[2*i] += weight * value
		s[2*i+1] += weight
	}
}

// scored is the model's result for one sample.
type scored struct {
	sample         int
	output, target []float32
	loss, weight   float64 // weight is the fraction of the sample's targets that are not ignored
}

// An evaluator runs forward passes over a data set, for Session.Evaluate and for validation.
type evaluator struct {
	*rankGroup
	p        *process
	st       *State
	parallel *parallelism
	compiler *compiler
	saving   *checkpointer
	reporter *reporter
}

// computeMeans runs the evaluation w and returns each of its values averaged over the samples of all ranks. A mean is
// NaN if there are samples but their total weight is 0. It is collective.
func (e *evaluator) computeMeans(w evalPass) (_ []float64, err error) {
	if err := e.saving.publishSoon(); err != nil {
		return nil, err
	}
	if err := e.compileForEvaluation(); err != nil {
		return nil, err
	}
	if w.weights != shardstore.Trained {
		undo, failed := e.substituteWeights(w.weights)
		defer func() { err = cmp.Or(undo(), err) }()
		if failed != nil {
			return nil, failed
		}
	}
	end, err := e.st.placement.BeginReadOnly()
	if err != nil {
		return nil, err
	}
	defer end()
	sums, err := e.sumShare(w)
	if err != nil {
		return nil, err
	}
	e.waiting(true)
	defer e.waiting(false)
	if err := e.comm.AllReduce(kernels.Of(sums), kernels.Sum); err != nil {
		return nil, err
	}
	means := make([]float64, w.values)
	if w.samples > 0 {
		for i := range means {
			means[i] = sums[2*i] / sums[2*i+1]
		}
	}
	return means, nil
}

// interrupted returns an error if an evaluation should be abandoned, because its generation has ended or because
// the job was asked to stop and has unsaved steps.
func (e *evaluator) interrupted() error {
	if emergency := &e.p.emergency; emergency.possible && e.p.stopping() && emergency.covered.Load() != int64(e.p.jobStep(e.st)) {
		return errInterrupted
	}
	return e.superseded()
}

// compileForEvaluation compiles the model for an evaluation. It keeps the model's batch size, or uses a default if
// the model has not been compiled yet. The forward pass of a partitioned model is collective, so in that case all
// ranks use the largest of their batch sizes. A rank that has just joined would otherwise use a different size.
func (e *evaluator) compileForEvaluation() error {
	const evaluationRows = 64
	rows := []int64{int64(e.st.Model.Rows())}
	if e.st.partitioned() {
		e.waiting(true)
		err := e.comm.AllReduce(kernels.Of(rows), kernels.Max)
		e.waiting(false)
		if err != nil {
			return err
		}
	}
	if n := cmp.Or(int(rows[0]), evaluationRows); n != e.st.Model.Rows() {
		if err := e.compiler.compile(n); err != nil {
			return err
		}
	}
	e.compiler.describeChunks()
	return e.p.checkCompiledDevice(e.st)
}

// sumShare runs the model on this rank's share of the evaluation's samples, and returns the accumulated values in the
// layout of weightedSums. With FSDP or row-sharded embedding tables, each batch needs collectives, so every rank
// runs as many batches as the model replica with the most samples.
func (e *evaluator) sumShare(w evalPass) ([]float64, error) {
	m, p := e.st.Model, e.parallel
	f, err := newFeed(m)
	if err != nil {
		return nil, err
	}
	if scorer, ok := m.(interface{ ScoreTargetsOnly(only bool) }); ok && w.targetsOnly {
		scorer.ScoreTargetsOnly(true)
		defer scorer.ScoreTargetsOnly(false)
	}
	replica, replicas := p.Replica, len(p.mesh.Replicas)
	lo, hi := w.samples*replica/replicas, w.samples*min(replica+1, replicas)/replicas
	end := hi
	if p.fsdp != nil || p.tables != nil {
		end = lo + (w.samples+replicas-1)/replicas
	}
	sums, batch := make([]float64, 2*w.values), make([]int, 0, m.Rows())
	for at := lo; at < end; at += m.Rows() {
		if err := e.interrupted(); err != nil {
			return nil, err
		}
		e.doing.Set(steptime.Works)
		batch = batch[:0]
		for i := at; i < min(at+m.Rows(), hi); i++ {
			batch = append(batch, i)
		}
		if err := f.Fill(batch, w.read); err != nil {
			return nil, err
		}
		outputs, losses, err := e.predict(w, len(batch) > 0 || p.fsdp != nil)
		if err != nil {
			return nil, err
		}
		width := len(outputs) / m.Rows()
		for i := 0; i < len(batch) && p.scores(); i++ {
			of := scored{sample: batch[i], output: outputs[i*width : (i+1)*width]}
			if w.target != nil {
				of.target = f.Row(*w.target, i)
			}
			if w.losses {
				of.loss, of.weight = float64(losses[i]), f.LossWeight(i)
			}
			w.add(sums, of)
		}
	}
	return sums, nil
}

// predict runs the forward pass on the model's current inputs. If needed is false, this rank skips the pass, and
// only answers other ranks' requests for rows of sharded embedding tables.
func (e *evaluator) predict(w evalPass, needed bool) (outputs, losses []float32, err error) {
	if t := e.parallel.tables; t != nil {
		err = t.Fetch(w.weights, needed)
	}
	var out Tensor
	switch {
	case err != nil || !needed:
		return nil, nil, err
	case e.parallel.stage != nil:
		return e.parallel.stage.Predict(w.losses)
	case w.losses:
		out, losses, err = e.st.Model.(Scorer).Score()
	default:
		out, err = e.st.Model.Forward()
	}
	if err != nil {
		return nil, nil, err
	}
	return kernels.As[float32](out.Data), losses, nil
}

// substituteWeights makes the model compute with the averaged or the best weights, and returns a function that undoes
// this.
func (e *evaluator) substituteWeights(v shardstore.Version) (undo func() error, err error) {
	st := e.st
	show := func(shown shardstore.Version) error {
		for i, t := range st.weights(v) {
			if st.host == nil || i >= st.store.Module().Params {
				shardstore.Swap(t.Data.Bytes, st.model[i].Data.Bytes)
			}
		}
		if e.parallel.fsdp != nil {
			e.parallel.fsdp.Version = shown
		}
		if st.host != nil {
			return st.host.Show(shown)
		}
		return nil
	}
	if err := st.placement.MoveToHost(); err != nil {
		return func() error { return nil }, err
	}
	return func() error { return show(shardstore.Trained) }, show(v)
}
