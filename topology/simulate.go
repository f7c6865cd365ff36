package topology

// simulate returns the predicted run time of algorithm a in nanoseconds, or infinity if it exceeds limit. It
// simulates all ranks if that is cheap. Otherwise it exploits symmetry and simulates only representative ranks. If
// there is no symmetry and the plans are very long, it extrapolates from a subset of the hosts.
func simulate(w World, a Algorithm, bytes int64, l Links, limit float64) float64 {
	w = w.indexed()
	if w.Size() == 0 {
		return 0
	}
	first := a(w, w.order()[0])
	if all := w.Size() * first.steps(); all > wholeSteps {
		if turn, near, ok := findSymmetry(w, a, first, bytes, &l); ok {
			t := play(w, a, first, near, &l, turn)
			took := t.run(limit)
			if t.last > limit || t.complete() {
				return took
			}
		}
		if all > maxSteps && first.steps() >= w.Size()-1 {
			return extrapolate(w, a, bytes, l, limit)
		}
	}
	return play(w, a, first, bytes, &l, symmetry{}).run(limit)
}

// play returns a simulation of algorithm a that is ready to run. The argument first is any one rank's plan, and
// turn selects the ranks to simulate.
func play(w World, a Algorithm, first Plan, bytes int64, l *Links, turn symmetry) *timeline {
	return start(buildScript(w, a, first, bytes, l, turn))
}

// buildScript builds the plans of algorithm a and converts them to the simulator's input. It includes only the
// ranks that the symmetry selects for simulation. The argument first is any one rank's plan.
func buildScript(w World, a Algorithm, first Plan, bytes int64, l *Links, turn symmetry) *script {
	s := newScript(w, l, bytes, first, turn)
	n := turn.size(w)
	s.reserve(n, a(w, w.order()[n/2]))
	for number := range turn.size(w) {
		rank := number
		if turn.few > 0 {
			rank = turn.order[number]
		}
		s.add(a(w, rank))
	}
	return s
}

// complete reports whether the simulation has executed all steps of all ranks. After a full run, it is false only
// if the ranks' plans do not match each other.
func (t *timeline) complete() bool {
	for n := range t.progress {
		if c, length := &t.progress[n], t.tracks[n].hi-t.tracks[n].lo; c.sends < length || c.recvs < length {
			return false
		}
	}
	return true
}

// extrapolate approximates the run time of an algorithm that is too large to simulate in full. Its plans must have
// one chunk per rank, and a length that grows with the number of ranks. extrapolate simulates a subset of the hosts
// with the same chunk size, and scales the time by the ratio of the rank counts.
func extrapolate(w World, a Algorithm, bytes int64, l Links, limit float64) float64 {
	hosts := w.ByHost()
	stride := 2
	for n := w.Size() / stride; 2*n*n > maxSteps; n = w.Size() / stride {
		stride++
	}
	largest := 0
	for h := range hosts {
		if len(hosts[h]) > len(hosts[largest]) {
			largest = h
		}
	}
	var fewer World
	for h := range hosts {
		if h%stride == largest%stride {
			for _, rank := range hosts[h] {
				fewer.Hosts = append(fewer.Hosts, w.Hosts[rank])
			}
		}
	}
	n := fewer.Size()
	if n < 2 || n == w.Size() {
		return play(w, a, a(w, w.order()[0]), bytes, &l, symmetry{}).run(limit)
	}
	times := float64(w.Size()-1) / float64(n-1)
	return times * simulate(fewer, a, max(4, bytes/int64(w.Size())*int64(n)), l, limit/times)
}
