package trace

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
)

// A process holds the operations and step timings of one rank process, merged from all of its flight records.
type process struct {
	head       control.FlightHead // from the latest record
	operations []control.FlightOperation
	spans      []control.FlightSpan
	began      int64 // Unix microseconds, on the common clock once it is aligned
}

// at converts a time in p's flight records, in seconds since p began, to Unix microseconds on the trace's common
// clock.
func (p *process) at(seconds float64) int64 { return p.began + micros(seconds) }

// until returns the end time to draw for an operation that never finished. That is the start of the next operation
// on the same lane (a sequence of collectives), or of the first operation after the set of ranks changed. If there
// is neither, it is the time at which the flight record was taken.
func (p *process) until(o control.FlightOperation) float64 {
	for _, later := range p.operations {
		if later.Generation > o.Generation || later.Generation == o.Generation && later.Group == o.Group && later.Lane == o.Lane && later.Seq > o.Seq {
			return later.Begun
		}
	}
	return p.head.Age
}

// processes groups flight records by the rank process that wrote them, merges each group, and returns the results
// sorted by rank.
func processes(flights []control.Flight) []*process {
	flights = slices.Clone(flights)
	slices.SortStableFunc(flights, func(a, b control.Flight) int { return cmp.Compare(a.Head.Generation, b.Head.Generation) })
	var all []*process
	byMember := map[string]*process{}
	for _, f := range flights {
		p := byMember[f.Head.Member]
		if p == nil {
			p = new(process)
			byMember[f.Head.Member], all = p, append(all, p)
		}
		p.head, p.operations = f.Head, append(p.operations, f.Operations...)
		for _, s := range f.Spans { // records of one process overlap
			if n := len(p.spans); n == 0 || s.Ended > p.spans[n-1].Ended || s.Part == "" && p.spans[n-1].Part != "" && s.Ended == p.spans[n-1].Ended {
				p.spans = append(p.spans, s)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b *process) int { return cmp.Compare(a.head.Rank, b.head.Rank) })
	return all
}

// align returns the job's rank processes with their times shifted to a common clock. Processes on the same host
// already share a clock, so it shifts whole hosts, in two passes. The first makes the time at which a host's flight
// records (logs of recent operations) were taken fall between the request for them and the response, j.Asked and
// j.Answered. The second makes the host's times consistent with the all-reduces that it shares with other hosts.
func align(j Job) []*process {
	all := processes(j.Flights)
	var clocks [][]*process
	ofHost := map[string]int{}
	for _, p := range all {
		clock := p.head.Host
		if p.head.Age == 0 { // written by an older release; all we know is that the record postdates its last operation
			clock += "\n" + p.head.Member
			for _, o := range p.operations {
				p.head.Age = max(p.head.Age, o.Begun, *cmp.Or(o.Ended, &o.Begun))
			}
		}
		p.began = micros(p.head.T) - micros(p.head.Age)
		if _, known := ofHost[clock]; !known {
			ofHost[clock], clocks = len(clocks), append(clocks, nil)
		}
		clocks[ofHost[clock]] = append(clocks[ofHost[clock]], p)
	}
	for _, clock := range clocks {
		t := clock[0].head.T
		if j.Answered > 0 {
			move(clock, micros(min(max(t, j.Asked), j.Answered))-micros(t))
		}
	}
	placed := map[syncPoint]syncTimes{}
	for len(clocks) > 0 {
		next := max(0, slices.IndexFunc(clocks, func(clock []*process) bool { return hasMet(clock, placed) }))
		move(clocks[next], offset(syncPoints(clocks[next]), placed))
		maps.Insert(placed, maps.All(syncPoints(clocks[next])))
		clocks = slices.Delete(clocks, next, next+1)
	}
	return all
}

func move(clock []*process, by int64) {
	for _, p := range clock {
		p.began += by
	}
}

// A syncPoint identifies an all-reduce over all ranks. No rank finishes it before all ranks have started it.
type syncPoint struct {
	generation uint64
	lane       int
	seq        uint32
}

// syncTimes holds the latest start time and the earliest end time of one all-reduce among a set of processes, in
// microseconds.
type syncTimes struct{ begun, ended int64 }

func syncPoints(clock []*process) map[syncPoint]syncTimes {
	all := map[syncPoint]syncTimes{}
	for _, p := range clock {
		for _, o := range p.operations {
			if o.Operation != "all-reduce" || o.Group != 0 || o.Bytes == 0 || o.Ended == nil {
				continue
			}
			key, m := syncPoint{o.Generation, o.Lane, o.Seq}, syncTimes{p.at(o.Begun), p.at(*o.Ended)}
			if other, ok := all[key]; ok {
				m = syncTimes{max(m.begun, other.begun), min(m.ended, other.ended)}
			}
			all[key] = m
		}
	}
	return all
}

func hasMet(clock []*process, placed map[syncPoint]syncTimes) bool {
	for key := range syncPoints(clock) {
		if _, ok := placed[key]; ok {
			return true
		}
	}
	return false
}

// offset returns the microseconds by which to shift one host's clock to match the hosts that are already aligned.
// The first map holds the all-reduce times on that host, and the second those on the aligned hosts.
//
// No all-reduce can end before all ranks have started it. If the clocks already agree with that rule, the offset is
// 0. Otherwise it is based on the median difference between an all-reduce's end times on the two clocks.
func offset(own, placed map[syncPoint]syncTimes) int64 {
	least, most := int64(math.MinInt64), int64(math.MaxInt64)
	var apart []int64
	for key, m := range own {
		if other, ok := placed[key]; ok {
			least, most = max(least, other.begun-m.ended), min(most, other.ended-m.begun)
			apart = append(apart, other.ended-m.ended)
		}
	}
	if least <= 0 && most >= 0 {
		return 0
	}
	slices.Sort(apart)
	median := apart[len(apart)/2]
	if least > most { // the clocks drift
		return median
	}
	return min(max(median, least), most)
}
