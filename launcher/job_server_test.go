package launcher

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/broker/brokertest"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// served is a Server behind a broker, as commands in other processes see it.
type served struct {
	*journal.Server
	out    *journal.Output
	hub    *control.Hub
	told   chan job.Event
	job    steer.Found
	shown  bytes.Buffer
	ending job.Verdict
}

func serve(t *testing.T) *served {
	t.Helper()
	secret := [control.SecretBytes]byte{1, 2, 3}
	b, hub := brokertest.Start(t, secret)
	s := &served{hub: hub, told: make(chan job.Event, 16), ending: job.Verdict{Job: "j1", Status: 3, Cause: &job.Cause{Rank: 1, Host: "h1", Kind: control.KindExit, Detail: "exited with status 3"}}}
	var err error
	if s.out, err = journal.NewOutput(&journal.Sink{W: &s.shown}, &journal.Sink{W: &s.shown}, journal.Manner{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.out.Close() })
	tell := func(e job.Event) error { s.told <- e; return nil }
	if s.Server, err = journal.NewServer(filepath.Join(t.TempDir(), "output"), "j1", s.out, 3*time.Second, tell, s.may, func(control.DrainRequest) (bool, error) { return false, nil }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Backlog.Close)
	if err := errors.Join(hub.ServeSteering(s.Steering()), hub.ServePS(func() any { return []job.RankState{} })); err != nil {
		t.Fatal(err)
	}
	nobody := "127.0.0.1:9" // some of a job's brokers may be down
	s.job = steer.Found{Entry: joblist.Entry{Job: "j1", PID: os.Getpid(), Broker: nobody + "," + b.Addr(), Seed: control.BrokerSeed(secret)}, Host: "h1", Here: true}
	return s
}

// following waits until the server has n followers.
func (s *served) following(t *testing.T, n int) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for began := time.Now(); ; <-tick.C {
		there := s.Followers()
		if there == n {
			return
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("%d follow, want %d", there, n)
		}
	}
}

// lineWriter collects output and signals each write.
type lineWriter struct {
	mu   sync.Mutex
	text bytes.Buffer
	came chan struct{}
}

func newLineWriter() *lineWriter { return &lineWriter{came: make(chan struct{}, 1)} }

func (w *lineWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	select {
	case w.came <- struct{}{}:
	default:
	}
	return w.text.Write(p)
}

func (w *lineWriter) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.String()
}

func (w *lineWriter) await(t *testing.T, text string) {
	t.Helper()
	late := time.NewTimer(time.Minute)
	defer late.Stop()
	for !strings.Contains(w.String(), text) {
		select {
		case <-w.came:
		case <-late.C:
			t.Fatalf("no %q in %q", text, w.String())
		}
	}
}

func (s *served) write(rank int, stderr bool, lines ...string) {
	for _, line := range lines {
		s.out.Lines(stderr, rank, []byte(line+"\n"), fmt.Appendf(nil, "[%d] %s\n", rank, line))
	}
}

func TestLogsOfAJob(t *testing.T) {
	s := serve(t)
	s.write(0, false, "a", "b")
	s.write(1, true, "c")
	s.out.Note("something is up")
	s.write(1, false, "d")
	number := func(n int) *int { return &n }
	for _, c := range []struct {
		name           string
		o              steer.LogOptions
		stdout, stderr string
	}{
		{"all", steer.LogOptions{}, "[0] a\n[0] b\n[1] d\n", "[1] c\n"},
		{"of one rank", steer.LogOptions{Rank: number(1)}, "[1] d\n", "[1] c\n"},
		{"the last", steer.LogOptions{Last: number(2)}, "[1] d\n", "[1] c\n"},
		{"the last of one rank", steer.LogOptions{Last: number(1), Rank: number(0)}, "[0] b\n", ""},
		{"none", steer.LogOptions{Last: number(0)}, "", ""},
	} {
		var stdout, stderr bytes.Buffer
		if err := steer.Logs(t.Context(), s.job, c.o, &stdout, &stderr); err != nil || stdout.String() != c.stdout || stderr.String() != c.stderr {
			t.Errorf("%s: %q and %q (%v), want %q and %q", c.name, &stdout, &stderr, err, c.stdout, c.stderr)
		}
	}
	s.Server.Close(s.ending) // returns immediately without followers
	var stdout, stderr bytes.Buffer
	if err := steer.Logs(t.Context(), s.job, steer.LogOptions{Follow: true}, &stdout, &stderr); err != nil || stdout.String() != "[0] a\n[0] b\n[1] d\n" {
		t.Errorf("after the end: %q (%v)", &stdout, err)
	}
}

// Followers receive all output up to the end of the job. The launcher waits for them, but not for followers that
// have left.
func TestFollowersSeeTheEnd(t *testing.T) {
	s := serve(t)
	s.write(0, false, "first")
	logs, events := newLineWriter(), newLineWriter()
	var following sync.WaitGroup
	following.Go(func() {
		if err := steer.Logs(t.Context(), s.job, steer.LogOptions{Follow: true}, logs, logs); err != nil {
			t.Error(err)
		}
	})
	following.Go(func() {
		if err := steer.Events(t.Context(), s.job, true, false, events, events); err != nil {
			t.Error(err)
		}
	})
	s.following(t, 2)
	s.EventLog.Begin(2, 1, "gorun -np 2 x", time.Now())
	logs.await(t, "first")
	events.await(t, "gorun -np 2 x")
	for n := range 1000 {
		s.write(n%2, false, fmt.Sprintf("line %d", n))
	}
	s.Server.Close(s.ending)
	following.Wait()
	for n := range 1000 {
		if want := fmt.Sprintf("[%d] line %d\n", n%2, n); !strings.Contains(logs.String(), want) {
			t.Fatalf("no %q among %d bytes", want, len(logs.String()))
		}
	}
	events.await(t, "ended with status 3: job j1 failed: rank 1 (host h1) exited with status 3\n")
	s.following(t, 0)
}

// may simulates a job of three ranks that can grow to five.
func (s *served) may(np int) (was int, err error) {
	if np > 5 {
		return 3, refuse("its hosts have slots for 5")
	}
	return 3, nil
}

func TestResizeIsPassedOnOrRefused(t *testing.T) {
	s := serve(t)
	v, err := s.job.Visit(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(v.Close)
	if r, err := v.Resize(t.Context(), control.ResizeRequest{Ranks: 6, By: "ann"}); err != nil || r.Refused != "its hosts have slots for 5" || r.Ranks != 3 {
		t.Errorf("6 ranks: %+v, %v", r, err)
	}
	if r, err := v.Resize(t.Context(), control.ResizeRequest{Ranks: 5, By: "ann"}); err != nil || r.Refused != "" || r.Ranks != 3 {
		t.Errorf("5 ranks: %+v, %v", r, err)
	}
	if e := <-s.told; e != (job.ResizeAsked{NP: 5, By: "ann"}) {
		t.Errorf("the launcher was told %+v", e)
	}
}

// A reader that falls behind is told how many lines it missed.
func TestASlowReaderIsToldWhatItMissed(t *testing.T) {
	s := serve(t)
	small, err := journal.NewBacklog(filepath.Join(t.TempDir(), "output"), 128<<10)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(small.Close)
	s.Backlog, s.out.Kept = small, small
	for n := range 20_000 {
		if err := small.Add(control.FromStdout, 0, fmt.Appendf(nil, "[0] line %d\n", n)); err != nil {
			t.Fatal(err)
		}
	}
	var stdout, stderr bytes.Buffer
	if err := steer.Logs(t.Context(), s.job, steer.LogOptions{}, &stdout, &stderr); err != nil {
		t.Fatal(err)
	}
	there := strings.Count(stdout.String(), "\n")
	if want := fmt.Sprintf("gorun: %d lines missing here: ", 20_000-there); there == 0 || !strings.HasPrefix(stderr.String(), want) {
		t.Errorf("%d lines, and %q, want %q", there, &stderr, want)
	}
	if !strings.HasSuffix(stdout.String(), "[0] line 19999\n") {
		t.Errorf("the last is missing")
	}
}

func TestStopAJob(t *testing.T) {
	s := serve(t)
	folder := t.TempDir()
	file := func(name string) *os.File {
		f, err := os.Create(filepath.Join(folder, name))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		e, ok := (<-s.told).(job.StopAsked)
		if !ok || e.Signal != syscall.SIGTERM || e.By != "ann@h2" || !e.Now || e.Relayed {
			t.Errorf("told %+v", e)
		}
		s.EventLog.Add(control.Event{T: 1, Job: "j1", Event: control.EventSaved, Step: 9, Detail: "ck/step-9"})
		s.Server.Close(s.ending)
	}()
	stdout, stderr := file("out"), file("err")
	if err := steer.Stop(t.Context(), s.job, true, "ann@h2", stdout, stderr); err != nil {
		t.Fatal(err)
	}
	<-ended
	for name, want := range map[string]string{"out": "job j1 failed: rank 1 (host h1) exited with status 3\n", "err": "gorun: checkpoint of step 9 saved: ck/step-9\n"} {
		if got, err := os.ReadFile(filepath.Join(folder, name)); string(got) != want {
			t.Errorf("std%s: %q (%v), want %q", name, got, err, want)
		}
	}
}

// Each way in which a job can be unreachable has its own exit status and message.
func TestJobsThatCannotBeAsked(t *testing.T) {
	s := serve(t)
	status := func(f steer.Found, want int, text string) {
		t.Helper()
		err := steer.Logs(t.Context(), f, steer.LogOptions{}, &bytes.Buffer{}, &bytes.Buffer{})
		var r *Refusal
		if !errors.As(err, &r) || r.Status != want || !strings.Contains(r.Text, text) || strings.Contains(r.Text, "\n") {
			t.Errorf("%v, want status %d and %q", err, want, text)
		}
	}
	elsewhere := s.job
	elsewhere.Here, elsewhere.Broker = false, "127.0.0.1:4711"
	status(elsewhere, control.StatusNoHost, "job j1 listens only on 127.0.0.1:4711 of host h1; run this command there, or start the job with --bind")
	gone := s.job
	gone.Broker = "127.0.0.1:9"
	status(gone, control.StatusNoHost, "can't be reached at 127.0.0.1:9")
	stranger := s.job
	_, stranger.Broker, _ = strings.Cut(s.job.Broker, ",")
	stranger.Seed = control.BrokerSeed([control.SecretBytes]byte{9})
	status(stranger, control.StatusAuth, "refused")
	other := s.job
	other.Job, other.Broker = "j2", stranger.Broker
	status(other, control.StatusTemporary, "doesn't answer")

	if _, err := steer.Pick(nil, "j1"); err == nil || err.Error() != "job j1: no jobs are running" {
		t.Error(err)
	}
	other.Seed = "another"
	all := steer.Add([]steer.Found{s.job}, []steer.Found{s.job, other})
	if len(all) != 2 {
		t.Fatalf("%d jobs, want 2: %v", len(all), all)
	}
	if f, err := steer.Pick(all, "j2"); err != nil || f.Seed != "another" {
		t.Errorf("%v (%v)", f, err)
	}
	if _, err := steer.Pick(all, "j"); err == nil || err.Error() != "job j: matches 2 jobs; choose one of j1 on h1, j2 on h1" {
		t.Error(err)
	}
	if _, err := steer.Pick(all, "k"); err == nil || err.Error() != "job k: no such job; running jobs: j1 on h1, j2 on h1" {
		t.Error(err)
	}
}

// Ctrl-C detaches immediately, whatever the job is doing.
func TestAttachLetsGo(t *testing.T) {
	s := serve(t)
	s.write(0, false, "hello")
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = out.Close() }() // the test reads it by name
	signals := make(chan os.Signal, 1)
	status := 0
	over := make(chan struct{})
	go func() {
		defer close(over)
		status, err = steer.Attach(context.Background(), s.job, signals, out, out)
	}()
	s.following(t, 1)
	signals <- os.Interrupt
	<-over
	if err != nil || status != steer.StatusDetached {
		t.Errorf("status %d (%v), want %d", status, err, steer.StatusDetached)
	}
	got, err := os.ReadFile(out.Name())
	if want := "gorun: job j1 is still running: gorun attach j1 shows it again, gorun stop j1 stops it\n"; err != nil || !strings.HasSuffix(string(got), want) {
		t.Errorf("%q (%v), want %q", got, err, want)
	}
}
