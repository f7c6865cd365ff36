package journal

import "testing"

func TestThroughputLeavesOutStartUpAndRecovery(t *testing.T) {
	var rate Throughput
	for _, m := range []Metrics{
		{Generation: 1, Samples: 64, OtherMS: 5000},
		{Generation: 1, Samples: 64, ComputeMS: 60, CommMS: 40},
		{Generation: 1, ComputeMS: 900},
		{Generation: 2, Samples: 64, WaitMS: 3000},
		{Generation: 2, Samples: 36, ComputeMS: 50, InputMS: 50},
	} {
		rate.Add(m)
		if m.OtherMS > 0 && rate.SamplesPerSecond() != 0 {
			t.Errorf("%v samples/s after the first step", rate.SamplesPerSecond())
		}
	}
	if got := rate.SamplesPerSecond(); got != 500 {
		t.Errorf("%v samples/s, want 500", got)
	}
}
