package table

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/worker"
)

// foldsOfRows returns the fold that holds out each row of m, whose one column is the row's number.
func foldsOfRows(t *testing.T, m Memory, k, ranks int) []int {
	t.Helper()
	m.Columns = []Column{{Name: "row"}}
	for row := range m.Target {
		m.Dense = append(m.Dense, float32(row))
	}
	all, err := Of(m)
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	foldOf, trained, held := make([]int, all.Rows()), make([]int, all.Rows()), make([]int, all.Rows())
	learntest.Run(t, ranks, func(s *worker.Session) error {
		folds, err := all.Folds(s, k, 1)
		for i, fold := range folds {
			for _, side := range []*Table{fold.Train, fold.Held} {
				blocks, err := side.Share(s)
				if err != nil {
					return err
				}
				mu.Lock()
				for _, b := range blocks {
					for _, row := range b.Dense {
						if side == fold.Train {
							trained[int(row)] |= 1 << i
						} else {
							held[int(row)] |= 1 << i
							foldOf[int(row)] = i
						}
					}
				}
				mu.Unlock()
			}
		}
		return err
	})
	for row, fold := range foldOf {
		if held[row] != 1<<fold || trained[row] != 1<<k-1-held[row] {
			t.Fatalf("row %d is held out in the folds %b and trained on in %b", row, held[row], trained[row])
		}
	}
	return foldOf
}

func TestFoldsAreStratifiedOnAnyRanks(t *testing.T) {
	const k = 5
	m := Memory{Target: make([]float32, 3003), Classes: []string{"a", "b", "c"}}
	for row := range m.Target {
		if row%450 == 0 {
			m.Target[row] = 2
		} else if row%5 == 0 {
			m.Target[row] = 1
		}
	}
	foldOf := foldsOfRows(t, m, k, 1)
	if !slices.Equal(foldOf, foldsOfRows(t, m, k, 3)) {
		t.Error("3 ranks have other folds than 1")
	}
	var counts [4][k]int // of each class, and of all
	for row, fold := range foldOf {
		counts[int(m.Target[row])][fold]++
		counts[3][fold]++
	}
	for _, byFold := range counts {
		if slices.Max(byFold[:])-slices.Min(byFold[:]) > 1 {
			t.Errorf("the folds have %v rows, want them even", counts)
		}
	}
}

func TestFoldsKeepGroupsWhole(t *testing.T) {
	m := Memory{Target: make([]float32, 2100)}
	for row := range m.Target {
		m.Group = append(m.Group, int32(row/7))
	}
	foldOf, counts := foldsOfRows(t, m, 3, 2), make([]int, 3)
	for row, fold := range foldOf {
		counts[fold]++
		if fold != foldOf[row/7*7] {
			t.Fatalf("row %d is in another fold than its group", row)
		}
	}
	if got := fmt.Sprint(counts); got != "[700 700 700]" {
		t.Errorf("the folds have %s rows, want 700 each", got)
	}
}
