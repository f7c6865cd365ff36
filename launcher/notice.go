package launcher

import (
	"context"
	"os"
	"sync"

	"github.com/gorun-ml/gorun/internal/spot"
)

// watchPreemption polls this host's cloud for a preemption notice, if asked is set, and calls goes when one
// arrives. It stops when end is called.
func watchPreemption(asked bool, environ []string, warn, goes func(line string)) (end func()) {
	if !asked {
		return func() {}
	}
	cloud, found := spot.Find(lookIn(environ), os.ReadFile)
	if !found {
		warn("--spot: this host is not an AWS, Google Cloud or Azure instance, so it gets no preemption notices")
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var waiting sync.WaitGroup
	waiting.Go(func() {
		if notice := cloud.Wait(ctx, spot.Every, warn); notice != "" {
			goes(notice)
		}
	})
	return func() {
		cancel()
		waiting.Wait()
	}
}
