package trace

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
)

// process is all that the records have of one rank's process.
type process struct {
	head       control.FlightHead // of the newest record
	operations []control.FlightOperation
	spans      []control.FlightSpan
	began      int64 // Unix microseconds, on the common clock once it is aligned
}

// at is a time of the records on the common clock.
func (p *process) at(seconds float64) int64 { return p.began + micros(seconds) }

// until is how long an operation that never ended is drawn: until the next on its lane, the next generation, or the record.
func (p *process) until(o control.FlightOperation) float64 {
	for _, later := range p.operations {
		if later.Generation > o.Generation || later.Generation == o.Generation && later.Group == o.Group && later.Lane == o.Lane && later.Seq > o.Seq {
			return later.Begun
		}
	}
	return p.head.Age
}

// processes joins the records of each process, and orders processes by rank.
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

// align puts all processes on one clock. Those of a host have one already. A host's clock is first moved
// so that its records were taken while they were asked for, and then so that it agrees with common operations.
func align(j Job) []*process {
	all := processes(j.Flights)
	var clocks [][]*process
	ofHost := map[string]int{}
	for _, p := range all {
		clock := p.head.Host
		if p.head.Age == 0 { // an older release: the record was taken some time after its last operation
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
		if t := clock[0].head.T; j.Answered > 0 {
			move(clock, micros(min(max(t, j.Asked), j.Answered))-micros(t))
		}
	}
	placed := map[meeting]moments{}
	for len(clocks) > 0 {
		next := max(0, slices.IndexFunc(clocks, func(clock []*process) bool { return hasMet(clock, placed) }))
		move(clocks[next], offset(meetings(clocks[next]), placed))
		maps.Insert(placed, maps.All(meetings(clocks[next])))
		clocks = slices.Delete(clocks, next, next+1)
	}
	return all
}

func move(clock []*process, by int64) {
	for _, p := range clock {
		p.began += by
	}
}

// meeting names an all-reduce of all ranks: none ends it before all have begun it.
type meeting struct {
	generation uint64
	lane       int
	seq        uint32
}

// moments is when the last of some processes began a meeting, and when the first of them ended it.
type moments struct{ begun, ended int64 }

func meetings(clock []*process) map[meeting]moments {
	all := map[meeting]moments{}
	for _, p := range clock {
		for _, o := range p.operations {
			if o.Operation != "all-reduce" || o.Group != 0 || o.Bytes == 0 || o.Ended == nil {
				continue
			}
			key, m := meeting{o.Generation, o.Lane, o.Seq}, moments{p.at(o.Begun), p.at(*o.Ended)}
			if other, ok := all[key]; ok {
				m = moments{max(m.begun, other.begun), min(m.ended, other.ended)}
			}
			all[key] = m
		}
	}
	return all
}

func hasMet(clock []*process, placed map[meeting]moments) bool {
	for key := range meetings(clock) {
		if _, ok := placed[key]; ok {
			return true
		}
	}
	return false
}

// offset is how far a clock must move. It stays where no meeting ends before it has begun for all.
// Otherwise it moves so that the median meeting ends at the same time on both clocks.
func offset(own, placed map[meeting]moments) int64 {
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
