// Package trees learns gradient-boosted decision trees from a table (Friedman 2001, "Greedy function
// approximation"; Chen and Guestrin 2016, "XGBoost"; Ke et al. 2017, "LightGBM").
//
// Gradients are rounded to integers, whose sums have no order. So the trees are the same, bit for bit,
// on any number of ranks and threads. A round is one step of the session:
//
//	each rank's rows        between ranks               each rank's columns
//	gradients, rounded
//	┌► histograms ───────── reduce-scatter by column ─► siblings by subtraction, best splits
//	└─ rows to children ◄── all-gather of the splits ◄──┘
//	scores, losses ──────── Session.Sum
package trees

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// Fit grows trees that predict a table's target. It is collective, and goes on from the rounds
// that earlier generations or a checkpoint have made with the same table and options.
func Fit(s *worker.Session, t *table.Table, o Options) (*Model, error) {
	return fit(s, t, o, usualBudget)
}

// budget bounds memory and lost work. The result doesn't depend on it.
type budget struct {
	batch    int // bytes of the histograms that are counted and added up together, within the cache
	kept     int // bytes of a rank's parts of histograms that wait to be subtracted from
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
	f := &fitting{team: newTeam(s), table: t, o: o, budget: b, digest: digestOf(t, o)}
	if f.bins, err = t.Bins(s, o.Bins); err != nil {
		return nil, err
	}
	if f.grid, err = newGrid(f.bins, t.Columns(), o); err != nil {
		return nil, worker.BadInput(err)
	}
	kept, err := s.Kept(f.name())
	if err != nil {
		return nil, err
	}
	outputs := 1
	if target, _ := t.Target(); name == Softmax {
		outputs = len(target.Categories)
	}
	if f.history, err = readHistory(kept, outputs, len(t.Columns()), o); err != nil {
		return nil, worker.BadInput(err)
	}
	if !f.history.over(o) {
		if err := f.run(); err != nil {
			return nil, err
		}
	}
	return f.model(), nil
}

// digestOf tells apart all that gives other trees. The number of rounds doesn't.
func digestOf(t *table.Table, o Options) string {
	validation := ""
	if o.Validation != nil {
		validation = o.Validation.ID()
	}
	o.Trees, o.Patience, o.Validation = 0, 0, nil
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %q %q %v", t.ID(), validation, o.Increasing, o.Decreasing, o))
	return fmt.Sprintf("%x", sum[:12])
}

// fitting is one generation's part of a Fit.
type fitting struct {
	team
	table   *table.Table
	o       Options
	budget  budget
	digest  string
	bins    *table.Bins
	grid    *grid
	history *history
}

func (f *fitting) name() string { return "trees " + f.digest }

// open returns this rank's rows of a table, with the scores of the history. It is collective.
func (f *fitting) open(t *table.Table, which string) (*rows, error) {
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
	r := newRows(f.grid, t.Sparse(), share, len(f.history.base), trained)
	work := t.Rows() / f.Size() * len(f.history.base)
	if t.Sparse() {
		work *= 8 // a split searches each row
	}
	r.snapshots = snapshots{folder: t.Folder(), prefix: "scores-" + f.digest + "-" + which + "-", every: max(1, f.budget.replayed/(work+1))}
	if len(f.history.lessons) == 0 {
		return r, r.checkTargets(f.team, f.o.Objective, t, which)
	}
	return r, r.replay(f.team, r.snapshots.load(r, f.history), f.history)
}

// run makes the rounds that are left.
func (f *fitting) run() (err error) {
	h := f.history
	training, err := f.open(f.table, "training")
	if err != nil {
		return err
	}
	all := []*rows{training}
	var validation *rows
	if f.o.Validation != nil {
		if validation, err = f.open(f.o.Validation, "validation"); err != nil {
			return err
		}
		all = append(all, validation)
	}
	if len(h.lessons) == 0 {
		target, _ := f.table.Target()
		if err := training.settle(f.team, &h.objective, target); err != nil {
			return err
		}
	}
	weighted, err := training.weighted(f.team)
	if err != nil {
		return err
	}
	g := newGrower(f.team, f.o, training, h.largestStep(), !weighted && (h.name == Squared || h.name == Huber), f.budget)
	defer func() {
		if failed := g.exchange.close(); err == nil {
			err = failed
		}
	}()

	_, scales, err := f.derive(training)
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
	return nil
}

// derive is that of rows, but refuses a loss that is no number.
func (f *fitting) derive(r *rows) (measure, []scale, error) {
	m, scales, err := r.derive(f.team, &f.history.objective)
	if err == nil && math.IsNaN(m.loss) {
		err = worker.BadInput(errors.New("the loss is no number: scale down huge targets or weights, and give some validation rows a weight"))
	}
	return m, scales, err
}

// round grows a tree for each output, measures the model with them, and makes them state.
// It returns the scales of the next round.
func (f *fitting) round(g *grower, scales []scale, validation *rows) (next []scale, err error) {
	h, l := f.history, lesson{trees: make([]tree, len(scales))}
	for output, s := range scales {
		if l.trees[output], err = g.grow(len(h.lessons), output, len(scales), s); err != nil {
			return nil, err
		}
	}
	if l.training, next, err = f.derive(g.rows); err != nil {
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
		if l.validation, _, err = f.derive(validation); err != nil {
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
		p := worker.Progress{What: "trees", Done: len(h.lessons), Of: f.o.Trees, Loss: l.training.loss, Samples: f.table.Rows()}
		if h.over(f.o) {
			p.Of = p.Done
		}
		return p
	})
}
