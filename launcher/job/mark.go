package job

// Mark is how far a view of the job has come. Keepers tell each other, so that the next leader goes on there.
type Mark struct {
	Generation uint64  `json:"generation,omitempty"` // of the newest step
	Step       int     `json:"step,omitempty"`
	Event      float64 `json:"event,omitempty"` // time of the newest event, in Unix seconds
}

// Covers says whether a step is the mark's or comes before it.
func (m Mark) Covers(generation uint64, step int) bool {
	return generation < m.Generation || generation == m.Generation && step <= m.Step
}

// Max has the later step and the later event of two marks.
func (m Mark) Max(o Mark) Mark {
	if !m.Covers(o.Generation, o.Step) {
		m.Generation, m.Step = o.Generation, o.Step
	}
	m.Event = max(m.Event, o.Event)
	return m
}
