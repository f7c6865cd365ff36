package job

import (
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

const fallbackLine = control.CPUFallback + "no kernel"

func TestCPUFallbackEndsTheLastLine(t *testing.T) {
	p := started(t, nil)
	p.tell(Said{"1.1", fallbackLine}, Said{"2.1", control.CPUFallback + "a later reason"}).finish(1, "0.1", "1.1", "2.1")
	v := p.exit("0.1", Ending{}).exit("1.1", Ending{}).exit("2.1", Ending{}).verdict()
	failed := Verdict{Cause: &Cause{Kind: control.KindError}, CPUFallback: v.CPUFallback}
	if !v.OK || !strings.HasSuffix(v.Line(), fallbackLine) || !strings.HasSuffix(failed.Line(), fallbackLine) {
		t.Errorf("last lines %q and %q, want %q at the end", v.Line(), failed.Line(), fallbackLine)
	}
}

func TestHistoryKeepsCPUFallback(t *testing.T) {
	var h History
	h.Add(RecordOf(Said{"0.1", fallbackLine}, time.UnixMicro(1)), true)
	for range maxSaid + 1 {
		h.Add(RecordOf(Said{"1.1", fallbackLine}, time.UnixMicro(2)), false)
	}
	if len(h) != maxSaid+1 || h[0].Said.Member != "0.1" {
		t.Errorf("%d records, the first from %s; want the first warning and %d repetitions", len(h), h[0].Said.Member, maxSaid)
	}
}
