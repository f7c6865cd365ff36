package worker

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
)

// maxFlights is the number of flight records (logs of a rank's last collectives) kept per job and host. Older ones
// are removed.
const maxFlights = 128

// errPanicked is the error recorded for a training function that panicked instead of returning.
var errPanicked = errors.New("panicked")

// recordFailure writes a flight record with the last operations of a session that failed with err.
func (s *Session) recordFailure(err error) {
	if errors.Is(err, errPanicked) {
		s.writeFlightNow(err.Error()) // synchronously, because the process is about to exit
		return
	}
	if err == nil || s.p.flight == "" || errors.Is(err, ErrStopped) || errors.Is(err, errInterrupted) ||
		errors.Is(err, errPlanned) || errors.As(err, new(preflightError)) || s.gen.Emergency {
		return
	}
	// Write in the background, so that the next generation does not wait for the disk.
	if s.p.flying.CompareAndSwap(false, true) {
		f := s.flight(err.Error())
		s.p.joined.Go(func() {
			defer s.p.flying.Store(false)
			s.p.warnFlight(writeFlight(s.p.flight, f))
		})
	}
}

// writeFlightNow synchronously writes the session's flight record, a log of its last collectives. The argument is
// the reason for writing it, which is included in the record.
func (s *Session) writeFlightNow(why string) {
	if s.p.flight == "" {
		return
	}
	s.p.warnFlight(writeFlight(s.p.flight, s.flight(why)))
}

// flight returns the session's flight record: its last collectives and step timings, and the reason why the record
// was taken.
func (s *Session) flight(why string) control.Flight {
	f := control.Flight{Head: s.p.flightHead(s.gen.ID, s.rank, s.size), Operations: operations(s.comm, s.gen.ID, &s.p.doing)}
	f.Head.Steps, f.Head.Why = s.st.step, why
	s.p.complete(&f)
	return f
}

// flightHead returns the header of a flight record, which identifies the job, the generation and this rank.
func (p *process) flightHead(generation uint64, rank, size int) control.FlightHead {
	return control.FlightHead{
		Job: p.name, Rank: rank, Size: size, Generation: generation, Member: p.self.ID, Host: p.self.Host, PID: p.self.PID,
	}
}

// warnFlight prints a warning if a flight record could not be written. Training does not depend on it.
func (p *process) warnFlight(err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "warning: flight record: %v\n", err)
	}
}

// writeFlight atomically writes flight record f to dir, and removes the oldest records if there are too many.
func writeFlight(dir string, f control.Flight) error {
	if len(f.Operations) == 0 {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	name := filepath.Join(dir, fmt.Sprintf("rank-%d-generation-%d", f.Head.Rank, f.Head.Generation))
	if err := writeLines(name+control.FlightFile, &f.Head, f.Operations); err != nil {
		return err
	}
	defer trimFlights(dir)
	if len(f.Spans) == 0 {
		return nil
	}
	return writeLines(name+control.SpansFile, nil, f.Spans)
}

// writeLines atomically writes a JSON Lines file. head may be nil.
func writeLines[T any](path string, head *control.FlightHead, all []T) error {
	var text bytes.Buffer
	lines := json.NewEncoder(&text)
	lines.SetEscapeHTML(false)
	if head != nil {
		if err := lines.Encode(head); err != nil {
			return err
		}
	}
	for _, line := range all {
		if err := lines.Encode(line); err != nil {
			return err
		}
	}
	// The rank may be about to exit or to recover, and neither should wait for the disk.
	return atomicfile.WriteBytes(path, atomicfile.Options{Perm: 0o600, Durability: atomicfile.SyncNone}, text.Bytes())
}

// maxStackBytes limits the size of a stack dump.
const maxStackBytes = 8 << 20

// writeStacks writes the stacks of all goroutines to the flight record directory. It may be called at any time.
func (p *process) writeStacks() error {
	if p.flight == "" {
		return nil
	}
	text := make([]byte, 64<<10)
	n := runtime.Stack(text, true)
	for n == len(text) && n < maxStackBytes {
		text = make([]byte, 2*n)
		n = runtime.Stack(text, true)
	}
	if err := os.MkdirAll(p.flight, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(p.flight, fmt.Sprintf("rank-%d-stacks.txt", p.rank.Load())), text[:n], 0o600)
}

// trimFlights removes the oldest flight records in dir beyond maxFlights. It ignores errors, because other ranks
// trim the same directory, possibly concurrently.
func trimFlights(dir string) {
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) <= maxFlights {
		return
	}
	type file struct {
		name string
		at   time.Time
	}
	var files []file
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasPrefix(e.Name(), "rank-") && strings.HasSuffix(e.Name(), control.FlightFile) {
			files = append(files, file{e.Name(), info.ModTime()})
		}
	}
	slices.SortFunc(files, func(a, b file) int { return a.at.Compare(b.at) })
	for _, old := range files[:max(0, len(files)-maxFlights)] {
		_ = os.Remove(filepath.Join(dir, strings.TrimSuffix(old.name, control.FlightFile)+control.SpansFile))
		_ = os.Remove(filepath.Join(dir, old.name))
	}
}
