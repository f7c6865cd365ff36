package topology

import "time"

// Memory is the cost model for operations in the shared memory of one host. Its fields come from these
// measurements:
//
//	Tick      the time of a barrier among the host's ranks
//	GBps      total bytes read and written while all cores copy concurrently
//	CoreGBps  bytes read and written while only one core copies
//	Cache     the same rates for data that fits in the caches, if measured
//	Sums      all-reduce times for Ranks ranks, in ascending order of bytes per rank
//
// A zero rate means unlimited.
type Memory struct {
	Tick     time.Duration // barrier latency
	GBps     float64       // total bandwidth of all cores
	CoreGBps float64       // bandwidth of one core
	Cache    Cache
	Ranks    int
	Sums     []Sample
}

// measured estimates the time of an all-reduce by linear interpolation between the measurements in m.Sums. Above
// the largest measured size, it assumes that size's time per byte. ok is false if there are too few measurements
// for this number of ranks.
func (m *Memory) measured(ranks int, bytes int64) (ns float64, ok bool) {
	if ranks != m.Ranks || len(m.Sums) < 2 {
		return 0, false
	}
	if last := m.Sums[len(m.Sums)-1]; bytes > last.Bytes {
		return float64(last.Time) / float64(last.Bytes) * float64(bytes), true
	}
	to := 1
	for m.Sums[to].Bytes < bytes {
		to++
	}
	a, b := m.Sums[to-1], m.Sums[to]
	slope := float64(b.Time-a.Time) / float64(b.Bytes-a.Bytes)
	return float64(a.Time) + slope*float64(bytes-a.Bytes), true
}

// Cache holds the memory bandwidths for operations whose data fits in a host's caches.
type Cache struct {
	Bytes          int64 // maximum total size of all ranks' data; 0 if not measured
	GBps, CoreGBps float64
}

// SharedTime predicts the time of an all-reduce among the ranks of one host, which reduce directly from each
// other's memory:
//
//	barrier   all ranks have started
//	reduce    each rank reads its share of all ranks' data and writes the sum to all ranks
//	barrier   all ranks have finished
//
// With n ranks, a share is 1/n of the data, so each rank reads and writes the data size once. If there are more
// ranks than cores, the ranks take turns.
//
// If copies is set, the data is in private memory. Each rank then first copies its data to shared memory, writes
// the sum of its share once, and copies the whole result out after the second barrier.
//
// If l has measured all-reduce times for this number of ranks, SharedTime uses them and adds only the copies.
func SharedTime(ranks int, bytes int64, l Links, copies bool) time.Duration {
	if ranks <= 1 {
		return 0
	}
	n, m := float64(ranks), l.Memory
	all, one := m.GBps, m.CoreGBps
	if c := m.Cache; c.Bytes > 0 && int64(ranks)*bytes <= c.Bytes {
		all, one = c.GBps, c.CoreGBps
	}
	turns := 1
	if l.Cores > 0 {
		turns = (ranks + l.Cores - 1) / l.Cores
	}
	each := max(n*gap(all), float64(turns)*gap(one)) // byte that every rank reads or writes
	took, ok := m.measured(ranks, bytes)
	if !ok {
		took = 2*float64(m.Tick) + 2*float64(bytes)*each
	}
	if copies {
		took += (1 + 1/n + 2) * float64(bytes) * each
	}
	return duration(took)
}
