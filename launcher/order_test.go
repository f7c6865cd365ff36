package launcher

import (
	"slices"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/launcher/job"
)

// The timeouts passed to ranks must cover the timeouts that the user gave the launcher.
func TestRanksAreAsPatientAsTheLauncher(t *testing.T) {
	l := &launch{Options: Options{Bind: DefaultBind, StartTimeout: 10 * time.Minute, ElasticTimeout: time.Minute, Grace: 40 * time.Second}, host: "h", sites: &sites{}}
	o, err := l.order(job.Start{Member: "0.1", Place: job.Place{Host: "h", First: "h"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"GORUN_PATIENCE=11m0s", "GORUN_GRACE=40s"} {
		if !slices.Contains(o.Env, want) {
			t.Errorf("no %s in %q", want, o.Env)
		}
	}
}
