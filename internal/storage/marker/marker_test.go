package marker

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func inEachLocation(t *testing.T, test func(*testing.T, Set)) {
	t.Run("directory", func(t *testing.T) { test(t, Set{dir: t.TempDir()}) })
	for _, scheme := range storetest.Schemes() {
		t.Run(scheme, func(t *testing.T) {
			server := storetest.Start(scheme)
			defer server.Close()
			s, err := Open(server.Address("ck"), server.Lookup)
			must(t, err)
			defer s.Close()
			test(t, s)
		})
	}
}

func TestFinishedAppliesToOneStep(t *testing.T) {
	inEachLocation(t, func(t *testing.T, s Set) {
		must(t, s.MarkFinished(t.Context(), "4bd1", 200))
		for _, step := range []int{20, 200, 400} {
			if got, err := s.Finished(t.Context(), "4bd1", step); got != (step == 200) || err != nil {
				t.Errorf("step %d: finished is %v, with error %v", step, got, err)
			}
		}
	})
}

func TestAwaitSavedWaitsOnlyWhileMarkerIsHeld(t *testing.T) {
	inEachLocation(t, func(t *testing.T, s Set) {
		done := make(chan struct{})
		var holder sync.WaitGroup
		holder.Go(func() { s.HoldSaving(done) })
		for waited := false; !waited; {
			must(t, s.AwaitSaved(t.Context(), func() {
				waited = true
				close(done)
				holder.Wait()
				must(t, s.AwaitSaved(t.Context(), func() { t.Error("the holder has left its marker") }))
			}))
		}
	})
}

func TestSavingMarkerExpiresAfterLastRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := Set{dir: t.TempDir()}, time.Now()
		must(t, s.touch(t.Context(), savingPrefix+"x"))
		for at := renewEvery; at <= time.Minute; at += renewEvery {
			time.AfterFunc(at, func() {
				skewed := time.Now().Add(-time.Hour)
				if err := os.Chtimes(filepath.Join(s.dir, savingPrefix+"x"), skewed, skewed); err != nil {
					t.Error(err)
				}
			})
		}
		must(t, s.AwaitSaved(t.Context(), func() {}))
		if got, want := time.Since(began).Truncate(time.Second), time.Minute+expiresAfter; got != want {
			t.Errorf("waited for %v, want %v", got, want)
		}
		must(t, s.AwaitSaved(t.Context(), func() { t.Error("the expired marker is still there") }))
	})
}
