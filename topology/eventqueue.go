package topology

// eventQueue is the simulator's priority queue of pending events. It is a min-heap ordered by time. Ties are broken
// by the events' actor numbers, so that simulations are deterministic.
type eventQueue []moment

type moment struct {
	at    float64
	actor int32
}

func (m moment) before(o moment) bool { return m.at < o.at || m.at == o.at && m.actor < o.actor }

func (a *eventQueue) add(m moment) {
	h := append(*a, m)
	i := len(h) - 1
	for i > 0 && m.before(h[(i-1)/2]) {
		h[i] = h[(i-1)/2]
		i = (i - 1) / 2
	}
	h[i] = m
	*a = h
}

func (a *eventQueue) next() moment {
	h := *a
	first, last := h[0], h[len(h)-1]
	h = h[:len(h)-1]
	*a = h
	i := 0
	for c := 1; c < len(h); c = 2*i + 1 {
		if c+1 < len(h) && h[c+1].before(h[c]) {
			c++
		}
		if !h[c].before(last) {
			break
		}
		h[i] = h[c]
		i = c
	}
	if len(h) > 0 {
		h[i] = last
	}
	return first
}
