package job

// A Mark records the newest step and event that a view (a dashboard or notifier) has received. Marks are
// replicated, so that a new leader among the coordinator replicas continues from there.
type Mark struct {
	Generation uint64  `json:"generation,omitempty"` // generation of the newest step
	Step       int     `json:"step,omitempty"`
	Event      float64 `json:"event,omitempty"` // time of the newest event, in Unix seconds
}

// Covers reports whether a step is at or before the mark.
func (m Mark) Covers(generation uint64, step int) bool {
	return generation < m.Generation || generation == m.Generation && step <= m.Step
}

// Max returns a mark with the later step and the later event of m and o.
func (m Mark) Max(o Mark) Mark {
	if !m.Covers(o.Generation, o.Step) {
		m.Generation, m.Step = o.Generation, o.Step
	}
	m.Event = max(m.Event, o.Event)
	return m
}
