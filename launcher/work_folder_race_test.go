package launcher

import (
	"os"
	"sync"
	"testing"
)

// Each job that starts removes the folders of killed ones, and must leave those of others that start.
func TestFoldersOfJobsThatStartTogether(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	var jobs sync.WaitGroup
	for range 8 {
		jobs.Go(func() {
			for range 100 {
				path, remove, err := workFolder("7f3a")
				if err == nil {
					_, err = os.Stat(path)
					remove()
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	jobs.Wait()
}
