package job

import (
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

func TestMarksDontLengthenAHistory(t *testing.T) {
	var h History
	for step := range 1000 {
		h.Add(Record{Reported: &control.Report{Member: "a", Step: step}}, false)
		h.Add(Record{Shown: map[string]Mark{"view": {Generation: 1, Step: step}}}, false)
	}
	if len(h) != 2 || h[0].Reported.Step != 999 || h[1].Shown["view"].Step != 999 {
		t.Fatalf("%d records, want the last report and the last marks", len(h))
	}
}
