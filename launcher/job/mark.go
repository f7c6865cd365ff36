package job

// A Mark records the newest step and event that a view (a dashboard or notifier) has received. Marks are
// replicated, so that a new leader among the coordinator replicas continues from there.
type Mark struct {
	Generation uint64  `json:"generation,omitempty"` // generation of the newest step
	Step       int     `json:"step,omitempty"`
	Event      float64 `json:"event,omitempty"` // time of the newest event, in Unix seconds
}

// Covers reports whether the given step is no newer than the one that m records. Steps are ordered by generation,
// and then by number.
func (m Mark) Covers(generation uint64, step int) bool {
	return generation < m.Generation || generation == m.Generation && step <= m.Step
}

// Max merges the marks m and o. The result has the newer of their steps and, independently, the newer of their
// events.
func (m Mark) Max(o Mark) Mark {
	if !m.Covers(o.Generation, o.Step) {
		m.Generation, m.Step = o.Generation, o.Step
	}
	m.Event = max(m.Event, o.Event)
	return m
}
