package worker

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/probe"
)

// Links can slow down and recover while a job runs:
//
//	step wait time changes a lot ──► control vector ──► all ranks measure ──► a log line names the link
//	                                                    └─► the next generation measures all costs again

// efforts lists three levels of link measurement: a quick check, a measurement long enough to outlast other
// activity on a host, and a confirmation before a link is reported as slow. The confirmation is needed because on
// an overloaded host the second level completes few round trips, and all of them may be delayed.
var efforts = []probe.Effort{
	{Least: 1, Most: 3, For: 5 * time.Millisecond},
	{Least: 2, Most: 64, For: 250 * time.Millisecond},
	{Least: 2, Most: 256, For: time.Second},
}

// A linkFinding is rank 0's conclusion from a bandwidth measurement of the links between hosts, which it sends to
// all ranks.
type linkFinding struct {
	Doubts  bool // a longer measurement is needed
	Changed bool
	Known   linkRecords
}

// watchLinks starts monitoring the links between hosts, and reports slow links at job start. It is collective.
func (s *Session) watchLinks() error {
	hosts := hostNames(s.comm.World(), s.gen.Members)
	if len(hosts) == 1 {
		return nil
	}
	measured, slow := s.p.rates.among(hosts)
	s.watch = &linkWatch{predict: s.predictSums, unknown: !measured, slow: slow, again: time.Now().Add(againLeast)}
	if s.gen.ID > 1 || len(s.links.Pairs) == 0 {
		return nil
	}
	_, err := s.measureLinks() // the costs were just measured, so ignore changes
	return err
}

// predictSums returns the expected time to all-reduce all gradients.
func (s *Session) predictSums() time.Duration {
	return topology.Select(s.comm.World(), topology.Collective{Kind: topology.AllReduce}, int64(bucketBytes(s.st)), s.links).Time
}

// markLinks sets the flag in this rank's control vector that makes all ranks measure the links between hosts after
// the step, if a measurement is due.
func (s *Session) markLinks(w *controlVector) {
	if s.watch != nil && s.watch.due {
		w[wordLinks] = 1
	}
}

// timeLinks records, on rank 0, how long this step spent communicating and waiting for other ranks. The link
// monitor uses these times to detect a slow network link.
func (s *Session) timeLinks(b *steptime.Timer) {
	if s.watch != nil && s.rank == 0 {
		s.watch.step(b.Blocked())
	}
}

// checkLinks measures the bandwidth between hosts. It runs between two steps. If a link has changed speed and the
// collective algorithms were chosen from measured costs, checkLinks marks those costs as outdated. Session.replan
// then ends the session after the loop body. It is collective.
func (s *Session) checkLinks() {
	s.p.doing.Set(steptime.Waits)
	defer s.p.doing.Set(steptime.Works)
	changed, err := s.measureLinks()
	if err != nil {
		s.fail(err)
	}
	if changed {
		s.p.outdated, s.p.fits, s.p.before = true, nil, nil
	}
}

// replan ends the session if checkLinks has found that a link between hosts changed speed. The next session then
// measures the communication costs and selects its collective algorithms again. It is collective.
func (s *Session) replan() {
	if !s.p.outdated || s.err != nil {
		return
	}
	s.p.doing.Set(steptime.Waits)
	err := s.comm.Barrier() // the next generation would interrupt a rank that is still in the loop's body
	if err == nil {
		err = restartError{"a link has changed: the ranks select their algorithms again"}
	}
	s.fail(err)
}

// measureLinks measures the bandwidth between hosts, and reports whether it has changed so that the ranks should
// select their algorithms again. It is collective.
func (s *Session) measureLinks() (changed bool, err error) {
	began, hosts := time.Now(), hostNames(s.comm.World(), s.gen.Members)
	found := linkFinding{Doubts: true}
	for i := 0; found.Doubts && i < len(efforts); i++ {
		rates, err := probe.Rates(s.mesh, s.comm.World(), s.rank, efforts[i])
		if err != nil {
			return false, err
		}
		var said []byte
		if s.rank == 0 {
			if found.Doubts = i == 0 && s.p.rates.doubts(rates, hosts) || i == 1 && s.p.rates.accuses(rates, hosts); !found.Doubts {
				found = s.judgeLinks(rates, hosts)
			}
			said, _ = json.Marshal(found) // stored rates are finite
		}
		if said, err = probe.Tell(s.mesh, s.rank, s.size, said); err == nil {
			err = json.Unmarshal(said, &found)
		}
		if err != nil {
			return false, fmt.Errorf("agreeing on the links between hosts: %w", err)
		}
	}
	s.p.rates = found.Known // any rank may be rank 0 later
	_, slow := found.Known.among(hosts)
	s.watch.measured(slow, time.Since(began), time.Now())
	return found.Changed, nil
}

// judgeLinks compares measured bandwidths with earlier ones, logs the links that have slowed down or recovered, and
// returns the result to send to all ranks.
func (s *Session) judgeLinks(rates []probe.Rate, hosts []string) linkFinding {
	known := s.p.rates.clone()
	slowed, mended := known.judge(rates, hosts)
	if slowed != "" {
		s.Log("warning: %s", slowed)
	}
	if mended != "" {
		s.Log("%s", mended)
	}
	replans := s.p.elastic && s.p.cache != "" && !s.p.network.Deterministic
	return linkFinding{Changed: replans && slowed+mended != "", Known: known}
}

// Links returns the cost model for communication between the session's ranks. It is the same on all ranks, and
// determines the choice of algorithms and bucket sizes.
func (s *Session) Links() topology.Links { return s.links }
