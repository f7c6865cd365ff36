package launcher

import (
	"context"
	"os"
	"sync"

	"github.com/gorun-ml/gorun/internal/spot"
)

// heedNotice calls goes if this host's cloud gives notice, where that is asked for, until end is called.
func heedNotice(asked bool, environ []string, warn, goes func(line string)) (end func()) {
	if !asked {
		return func() {}
	}
	cloud, found := spot.Find(lookIn(environ), os.ReadFile)
	if !found {
		warn("--spot: this host is no machine of AWS, Google Cloud or Azure, so that no notice comes")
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
