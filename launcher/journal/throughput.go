package journal

// Throughput measures how many samples a job trains on per second. It leaves out steps that report no samples. It
// also leaves out the first step of each generation (period with a fixed set of ranks), which includes start-up or
// recovery. It adds up the durations that ranks report, so it does not depend on the hosts' clocks agreeing.
//
// The zero value is ready to use.
type Throughput struct {
	generation uint64
	samples    int
	ms         float64
}

// Add records the next completed step.
func (t *Throughput) Add(m Metrics) {
	first := m.Generation != t.generation
	t.generation = m.Generation
	if first || m.Samples == 0 {
		return
	}
	t.samples += m.Samples
	for _, ms := range m.Parts() {
		t.ms += ms
	}
}

// SamplesPerSecond returns the throughput so far, or 0 if no step has counted.
func (t *Throughput) SamplesPerSecond() float64 {
	if t.ms <= 0 {
		return 0
	}
	return 1000 * float64(t.samples) / t.ms
}
