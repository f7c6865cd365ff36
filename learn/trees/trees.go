// Package trees trains distributed, histogram-based gradient-boosted decision trees on a table (Friedman 2001,
// "Greedy function approximation"; Chen and Guestrin 2016, "XGBoost"; Ke et al. 2017, "LightGBM"). Start with
// [Fit].
//
// Gradients are quantized to integers, whose sums do not depend on order. The trees are therefore bit-identical on
// any number of ranks and threads. Each boosting round is one training step of the worker session. A rank builds
// histograms from its own rows, and searches its own range of columns for splits:
//
//	on each rank's rows         between ranks               on each rank's columns
//	quantize gradients
//	┌► build histograms ─────── reduce-scatter by column ─► subtract for siblings, find best splits
//	└─ move rows to children ◄─ all-gather of the splits ◄──┘
//	update scores, losses ───── Session.Sum
package trees

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/gorun-ml/gorun/learn/internal/memory"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// Fit trains trees to predict the table's target. It is collective. After a failure, a resize or a restart from a
// checkpoint, it resumes from the boosting rounds that were already completed with the same table and options.
func Fit(s *worker.Session, t *table.Table, o Options) (*Model, error) {
	return fit(s, t, o, usualBudget)
}

// budget limits memory use and the work lost in a failure. It does not affect the result.
type budget struct {
	batch    int // bytes of histograms that are built and reduced together; sized for the CPU cache
	kept     int // bytes of parent histograms that a rank caches for subtraction
	replayed int // rows times trees between a rank's snapshots
}

var usualBudget = budget{batch: 8 << 20, kept: 256 << 20, replayed: 12 << 20}

func fit(s *worker.Session, t *table.Table, o Options, b budget) (*Model, error) {
	if err := o.Check(); err != nil {
		return nil, worker.BadInput(err)
	}
	name, err := objectiveFor(t, o)
	if err != nil {
		return nil, worker.BadInput(err)
	}
	o = o.filled()
	o.Objective = name
	f, err := newFitter(newExecutor(s), t, o, b)
	if err != nil {
		return nil, err
	}
	if f, err = f.withEffects(); err != nil {
		return nil, err
	}
	if !f.history.over(o) {
		if err := f.run(); err != nil {
			return nil, err
		}
	}
	return f.model()
}

// digestOf hashes everything that affects the trees, except the number of rounds. Checkpoints store the digest. To
// keep existing checkpoints valid, an option that is added later must affect the digest only when it is set.
func digestOf(t *table.Table, o Options) string {
	validation := ""
	if o.Validation != nil {
		validation = o.Validation.ID()
	}
	fields := fmt.Sprintln(o.Objective, o.Delta, 0, o.Depth, o.Leaves, o.Rate, o.Bins, o.L1, o.L2, cmp.Or(o.LeastWeight, 1),
		o.LeastRows, o.LeastGain, o.SampleRows, o.SampleColumns, o.Seed, o.Increasing, o.Decreasing, nil, 0)
	text := fmt.Appendf(nil, "%s %s %q %q {%s}", t.ID(), validation, o.Increasing, o.Decreasing, strings.TrimSpace(fields))
	if o.Quantile != 0 {
		text = fmt.Append(text, o.Quantile)
	}
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:12])
}

// fitter holds the state of one call to Fit. A new one is built from the session state after each failure or
// resize.
type fitter struct {
	executor
	table   *table.Table
	effects []effect // target encodings, which are the last columns of table
	o       Options
	budget  budget
	digest  string
	bins    *table.Bins
	grid    *grid
	history *history

	training, validation *rows // with the scores of the whole history; nil unless run has grown trees
}

// newFitter returns the state for training on t. It chooses the histogram bins, and loads any completed boosting
// rounds from the session's checkpointed state. It is collective.
func newFitter(tm executor, t *table.Table, o Options, b budget) (f *fitter, err error) {
	f = &fitter{executor: tm, table: t, o: o, budget: b, digest: digestOf(t, o)}
	if f.bins, err = t.Bins(f.Session, o.Bins); err != nil {
		return nil, err
	}
	if f.grid, err = newGrid(f.bins, t.Columns(), o); err != nil {
		return nil, worker.BadInput(err)
	}
	kept, err := f.Kept(f.name())
	if err != nil {
		return nil, err
	}
	outputs := 1
	if o.Objective == Softmax {
		target, _ := t.Target()
		outputs = len(target.Categories)
	}
	f.history, err = readHistory(kept, outputs, len(t.Columns()), o)
	return f, worker.BadInput(err)
}

func (f *fitter) name() string { return "trees " + f.digest }

// open returns this rank's binned rows of t, with their scores after all rounds of h. The second argument names the
// table, and is "training" or "validation". It is collective.
func (f *fitter) open(t *table.Table, which string, h *history) (*rows, error) {
	trained := which == "training"
	var share []table.BinnedBlock
	var err error
	if trained || t.Sparse() {
		share, err = t.Arranged(f.Session, f.bins, "trees", f.grid.arrange)
	} else {
		share, err = t.Binned(f.Session, f.bins)
	}
	if err != nil {
		return nil, err
	}
	rows := 0
	for _, b := range share {
		rows += b.Rows
	}
	need := memory.Need{What: fmt.Sprintf("scoring %d %s rows", rows, which), Bytes: int64(rows) * int64(8+4*len(h.base))}
	if trained {
		need.Bytes += int64(rows) * int64(8*len(h.base))
	}
	need.Advice = "use more hosts (-H) or fewer rows"
	if len(h.base) > 1 {
		need.Advice += fmt.Sprintf(", or fewer than %d classes (--task numbers if the target is a number)", len(h.base))
	}
	if _, err := memory.Check(f.Session, need); err != nil {
		return nil, err
	}
	r := newRows(f.grid, t.Sparse(), share, len(f.history.base), trained)
	work := t.Rows() / f.Size() * len(f.history.base)
	if t.Sparse() {
		work *= 8 // a split searches each row
	}
	r.snapshots = snapshots{folder: t.Folder(), prefix: "scores-" + f.digest + "-" + which + "-", every: max(1, f.budget.replayed/(work+1))}
	if len(h.rounds) == 0 {
		return r, r.checkTargets(f.executor, f.o.Objective, t, which)
	}
	return r, r.replay(f.executor, r.snapshots.load(r, h), h)
}

// prepare returns a tree grower for the training rows. The caller must close the grower's exchange. If fresh is
// set, prepare also computes the objective's base scores. It is collective.
func (f *fitter) prepare(training *rows, loss *objective, o Options, fresh bool) (g *grower, err error) {
	if loss.name == Squared || loss.name == Huber {
		if loss.bulk, err = training.findBulk(f.executor, f.table); err != nil {
			return nil, err
		}
	}
	if fresh {
		target, _ := f.table.Target()
		if err := training.settle(f.executor, loss, target); err != nil {
			return nil, err
		}
	}
	typical, weighted, err := training.typicalWeight(f.executor)
	if err != nil {
		return nil, err
	}
	if o.LeastWeight == 0 {
		o.LeastWeight = typical
		if weighted { // a single typical row must suffice even after its weight is quantized
			o.LeastWeight *= 0.999
		}
	}
	unitHessians := !weighted && (loss.name == Squared || loss.name == Huber || loss.name == Quantile)
	histogram := 8 * int64(f.grid.cells)
	if !unitHessians && o.LeastRows > 1 {
		histogram *= 2
	}
	if training.sparse {
		histogram += 8 * int64(f.grid.cells)
	}
	spare, err := memory.Check(f.Session, memory.Need{
		What: fmt.Sprintf("a histogram of %d columns", len(f.grid.columns)), Bytes: histogram,
		Advice: fmt.Sprintf("use fewer --bins than %d, or fewer columns (--columns, --ignore)", o.Bins),
	})
	if err != nil {
		return nil, err
	}
	b := f.budget
	b.kept = int(min(int64(b.kept), spare/4)) // histograms that aren't kept are counted again
	return newGrower(f.executor, o, training, unitHessians, b), nil
}

// run trains the remaining rounds.
func (f *fitter) run() (err error) {
	h := f.history
	training, err := f.open(f.table, "training", h)
	if err != nil {
		return err
	}
	all := []*rows{training}
	var validation *rows
	if f.o.Validation != nil {
		if validation, err = f.open(f.o.Validation, "validation", h); err != nil {
			return err
		}
		all = append(all, validation)
	}
	g, err := f.prepare(training, &h.objective, f.o, len(h.rounds) == 0)
	if err != nil {
		return err
	}
	defer func() {
		failed := g.exchange.close()
		if err == nil {
			err = failed
		}
	}()

	_, scales, err := f.derive(training, &h.objective, len(h.rounds))
	for err == nil && !h.over(f.o) {
		for _, r := range all {
			r.snapshots.save(r, h)
		}
		scales, err = f.round(g, scales, validation)
	}
	if err != nil {
		return err
	}
	for _, r := range all {
		r.snapshots.drop(math.MaxInt)
	}
	f.training, f.validation = training, validation
	return nil
}

// derive evaluates the loss of r and computes the gradients for the given boosting round (see rows.derive). It
// returns an error if the loss is NaN.
func (f *fitter) derive(r *rows, o *objective, round int) (measure, []scale, error) {
	o.limit = float64(round%2) * ignoredSpreads * o.bulk.spread
	m, scales, err := r.derive(f.executor, o)
	if err == nil && math.IsNaN(m.loss) {
		err = worker.BadInput(errors.New("the loss is not a number: scale down huge targets or weights, and give some validation rows a weight"))
	}
	return m, scales, err
}

// round runs one boosting round: it grows one tree per output, evaluates the model, and commits the trees to the
// session state. It returns the gradient quantization scales for the next round.
func (f *fitter) round(g *grower, scales []scale, validation *rows) (next []scale, err error) {
	h, l := f.history, roundResult{trees: make([]tree, len(scales))}
	for output, s := range scales {
		if l.trees[output], err = g.grow(&h.objective, len(h.rounds), output, s); err != nil {
			return nil, err
		}
	}
	if l.training, next, err = f.derive(g.rows, &h.objective, len(h.rounds)+1); err != nil {
		return nil, err
	}
	if validation != nil {
		err := f.each(len(validation.stretches), func(i, _ int) {
			s := &validation.stretches[i]
			validation.apply(s, s.all(), l.trees)
		})
		if err != nil {
			return nil, err
		}
		if l.validation, _, err = f.derive(validation, &h.objective, 0); err != nil {
			return nil, err
		}
	}
	return next, f.Sum(nil, func() worker.Progress {
		h.add(l)
		f.Keep(f.name(), h.bytes)
		if validation != nil {
			f.Report("val_loss", l.validation.loss)
			f.Report("val_"+h.second(), l.validation.second)
		}
		p := worker.Progress{What: "trees", Done: len(h.rounds), Of: f.o.Trees, Loss: l.training.loss, Samples: f.table.Rows()}
		if h.over(f.o) {
			p.Of = p.Done
		}
		return p
	})
}
