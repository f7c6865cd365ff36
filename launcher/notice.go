package launcher

import (
	"context"
	"os"
	"sync"

	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/internal/spot"
)

// watchPreemption polls this host's cloud provider for a spot instance preemption notice. If one arrives, it passes
// the notice's text to the callback goes. The parameter asked is the value of the --spot flag: if it is false,
// nothing is polled. Polling stops when the returned function is called.
func watchPreemption(asked bool, environ []string, warn, goes func(line string)) (end func()) {
	if !asked {
		return func() {}
	}
	cloud, found := spot.Find(envlist.Lookup(environ), os.ReadFile)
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
