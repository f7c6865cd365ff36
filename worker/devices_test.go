package worker

import (
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

func TestStateThatStaysOnTheProcessorRefusesAGPUByName(t *testing.T) {
	for field, st := range map[string]*State{"ShareState": {ShareState: true}, "ShardParameters": {ShardParameters: true}} {
		st.Model = newRegression(2, 2, 1)
		p := &process{device: control.Device{Kind: control.DeviceCUDA}}
		if err, want := p.openDevice(st), field+" cannot be combined with --device cuda"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
