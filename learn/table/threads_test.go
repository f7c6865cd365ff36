package table

import (
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/worker"
)

// TestMain gives every rank two threads, so that all tests also merge the results of threads.
func TestMain(m *testing.M) {
	parallel.SetThreads(2)
	m.Run()
}

// Each of the table's two blocks waits for the other, so the test ends only if the rank uses two threads.
func TestTheThreadCountOfTheRankApplies(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	path := saved(t, "a.csv", "x\n"+strings.Repeat("1\n2\n", BlockRows-1))
	learntest.Run(t, 1, func(s *worker.Session) error {
		table, err := Open(s, Options{pieceBytes: 1 << 10}, path)
		if err != nil {
			return err
		}
		bins, err := table.Bins(s, 4)
		if err != nil {
			return err
		}
		var both sync.WaitGroup
		both.Add(2)
		_, err = table.Arranged(s, bins, "both", func(b BinnedBlock) []uint8 {
			both.Done()
			both.Wait()
			return b.Bins
		})
		return err
	})
}
