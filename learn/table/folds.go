package table

import (
	"bytes"
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/worker"
)

// maxFolds is the maximum number of cross-validation folds, chosen so that a row's fold fits in a byte.
const maxFolds = 256

// A Fold is the training and held-out table for one round of cross-validation.
type Fold struct{ Train, Held *Table }

// Folds divides the rows into k folds for cross-validation, so that each row is held out once. Groups are never
// split. Without groups, folds are stratified by class if the target is categorical. Every rank needs one byte per
// row of the table. Folds is collective.
func (t *Table) Folds(s *worker.Session, k int, seed uint64) ([]Fold, error) {
	units, name := t.Rows(), "rows"
	if t.groups != nil {
		units, name = t.Groups(), "groups"
	}
	if k < 2 || k > maxFolds {
		return nil, worker.BadInput(fmt.Errorf("%d folds: use 2 to %d", k, maxFolds))
	}
	if k > units {
		return nil, worker.BadInput(fmt.Errorf("%d folds need at least %[1]d %s, and the table has %d: use fewer folds", k, name, units))
	}
	foldOf, err := t.assignFolds(s, k, units, mix(seed))
	if err != nil {
		return nil, err
	}
	folds := make([]Fold, k)
	for fold := range folds {
		side := func(held bool) *Table {
			return t.subset(digest(t.id, "fold", fold, k, seed, held), func(first int) bool { return int(foldOf[first]) == fold == held })
		}
		folds[fold] = Fold{Train: side(false), Held: side(true)}
	}
	return folds, nil
}

// stratum assigns a sequence of items to k cross-validation folds. The items are the rows of one class or, without
// stratification, all rows or ranking groups of a table. They are dealt round-robin, k at a time, and each round
// starts at a random fold. If fewer than k items remain for the last round, the field rest gives its starting fold.
type stratum struct {
	seed        uint64
	size, dealt int
	rest        int
}

func (s *stratum) deal(k int) byte {
	start := s.rest
	if run := s.dealt / k; run < s.size/k {
		start = int(mix(s.seed+uint64(run)) % uint64(k))
	}
	fold := (start + s.dealt) % k
	s.dealt++
	return byte(fold)
}

// assignFolds returns the fold of each row, or of each group's first row. It is collective.
func (t *Table) assignFolds(s *worker.Session, k, units int, seed uint64) ([]byte, error) {
	if t.groups != nil || t.target == nil || t.target.Categories == nil {
		foldOf, all := make([]byte, t.Rows()), stratum{seed: seed, size: units}
		t.eachGroup(func(_, first, _ int) { foldOf[first] = all.deal(k) })
		return foldOf, nil
	}
	blocks, err := t.Share(s)
	if err != nil {
		return nil, err
	}
	classes := len(t.target.Categories)
	counts := make([]int64, s.Size()*classes)
	for _, b := range blocks {
		for _, class := range b.Target {
			counts[s.Rank()*classes+int(class)]++
		}
	}
	if err := s.AllSum(kernels.Of(counts)); err != nil {
		return nil, err
	}
	strata, rest := make([]stratum, classes), 0
	for class := range strata {
		of := stratum{seed: mix(seed + uint64(class)), rest: rest}
		for rank := range s.Size() {
			if rank == s.Rank() {
				of.dealt = of.size // the rows of lower ranks come first
			}
			of.size += int(counts[rank*classes+class])
		}
		strata[class], rest = of, (rest+of.size)%k
	}
	var own []byte
	for _, b := range blocks {
		for _, class := range b.Target {
			own = append(own, strata[int(class)].deal(k))
		}
	}
	all, err := ranks.Gather(s, own)
	return bytes.Join(all, nil), err
}
