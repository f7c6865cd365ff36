package page

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
)

// stage is a Page with a fake job behind it.
type stage struct {
	*Page
	t      testing.TB
	url    string
	out    *journal.Backlog
	began  time.Time
	random *rand.Rand
	closed sync.Once

	mu     sync.Mutex
	living []job.RankState
}

func open(t testing.TB, address, token string, ranks int) *stage {
	server, err := journal.NewServer(t.TempDir()+"/output", "7f3a", new(journal.Output), 0, nil, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Backlog.Close)
	s := &stage{t: t, out: server.Backlog, began: time.Now(), random: rand.New(rand.NewPCG(1, 2))}
	for r := range ranks {
		s.living = append(s.living, job.RankState{Rank: r, Host: fmt.Sprint("node", 1+r/8), PID: 4000 + r, Generation: 1})
	}
	s.Page = Open(Config{
		Address: address, Token: token, Log: server.Steering().Log, Listening: func(url string, _ error) { s.url = url },
		Ranks: func() []job.RankState {
			s.mu.Lock()
			defer s.mu.Unlock()
			return slices.Clone(s.living)
		},
	}, view.Run{Job: "7f3a", Program: "train.go", Command: "gorun --listen :9400 train.go <b>", Ranks: ranks, Started: s.began})
	t.Cleanup(s.close)
	s.happen(control.Event{Event: control.EventGeneration, Generation: 1, Size: ranks, Detail: "all have joined"})
	return s
}

func (s *stage) close() { s.Close(context.Background()) }

// Close closes the page only once, since both the test and a view.Set may call it.
func (s *stage) Close(ctx context.Context) (err error) {
	s.closed.Do(func() { err = s.Page.Close(ctx) })
	return err
}

func (s *stage) opened(context.Context, view.Run) (view.View, error) { return s, nil }

func (s *stage) show(b view.Batch) {
	if err := s.Show(context.Background(), b); err != nil {
		s.t.Fatal(err)
	}
}

// at returns the time at which a step completes. Each step takes 2 ms.
func (s *stage) at(step int) float64 { return float64(s.began.UnixMicro())/1e6 + float64(step)/500 }

func (s *stage) happen(e control.Event) {
	e.T = s.at(e.Step)
	s.show(view.Batch{Events: []control.Event{e}})
}

// steps returns metrics for a range of steps, with a falling loss and an occasional accuracy.
func (s *stage) steps(generation uint64, from, to int) (all []journal.Metrics) {
	for step := from; step <= to; step++ {
		loss := (0.05 + 2/math.Sqrt(1+float64(step)/2000)) * math.Exp(s.random.NormFloat64()/10)
		m := journal.Metrics{T: s.at(step), Generation: generation, Step: step, Epoch: 1 + step/50_000, Loss: &loss, Samples: 64, ComputeMS: 1.25, CommMS: 0.5, WaitMS: 0.25, Slowest: new(1)}
		if step%50_000 == 0 {
			m.Values = &control.Values{"accuracy": 1 - loss/4}
		}
		all = append(all, m)
	}
	return all
}

func (s *stage) train(generation uint64, from, to int) {
	for ; from <= to; from += 1000 {
		s.show(view.Batch{Steps: s.steps(generation, from, min(from+999, to))})
	}
}

func (s *stage) request(path, host, token string) *http.Response {
	s.t.Helper()
	r, _ := http.NewRequest("GET", s.url+path, nil)
	r.Host, r.Close = host, true
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { answer.Body.Close() })
	return answer
}

// got is an update as the browser decodes it.
type got struct {
	update
	Curves []struct {
		Name   string
		Points [][6]float64
	} `json:"curves"`
	bytes int
}

// watch opens the update stream. The returned function reads updates until one satisfies wanted.
func (s *stage) watch() func(wanted func(got) bool) got {
	lines := bufio.NewReader(s.request("live", "", "").Body)
	return func(wanted func(got) bool) got {
		s.t.Helper()
		for deadline := time.Now().Add(time.Minute); ; {
			text, err := lines.ReadString('\n')
			u := got{bytes: len(text)}
			if err == nil && text != "\n" {
				err = json.Unmarshal([]byte(strings.TrimPrefix(text, "data: ")), &u)
			}
			switch {
			case err != nil || time.Now().After(deadline):
				s.t.Fatalf("no such update: %v: %.500s", err, text)
			case text != "\n" && wanted(u):
				return u
			}
		}
	}
}

func anyUpdate(got) bool { return true }

func states(u got) (all []string) {
	for _, r := range u.Ranks {
		all = append(all, r.State)
	}
	return all
}

func TestLongRunsAreThinned(t *testing.T) {
	s := open(t, "127.0.0.1:0", "", 64)
	s.train(1, 1, 123_455)
	s.show(view.Batch{Steps: []journal.Metrics{{Generation: 1, Step: 123_456, Loss: new(1000.0)}}})
	s.train(1, 123_457, 200_000)
	next := s.watch()
	u := next(anyUpdate)
	loss := u.Curves[0].Points
	if u.Step != 200_000 || len(u.Ranks) != 64 || len(loss) < maxPoints/2 || u.bytes > 100<<10 || loss[len(loss)-1][1] != 200_000 {
		t.Errorf("step %d, %d ranks, %d points, %d bytes", u.Step, len(u.Ranks), len(loss), u.bytes)
	}
	if !slices.ContainsFunc(loss, func(p [6]float64) bool { return p[5] == 1000 }) {
		t.Error("the spike is lost")
	}
	s.train(1, 200_001, 200_010)
	if u := next(func(u got) bool { return u.Step == 200_010 }); len(u.Curves[0].Points) > 2 {
		t.Errorf("ten more steps cost %d points", len(u.Curves[0].Points))
	}
}

func TestARankIsLostAndTheJobGoesBack(t *testing.T) {
	s := open(t, "127.0.0.1:0", "", 3)
	s.train(1, 1, 100)
	s.train(1, 91, 100) // a new leader may repeat steps
	next := s.watch()
	if u := next(anyUpdate); u.Whole.Steps != 100 || u.Lately.Parts[0] != 125 || u.Ranks[1].Waited != 0.125 {
		t.Errorf("whole %+v, lately %+v, ranks %+v", u.Whole, u.Lately, u.Ranks)
	}
	are := func(want ...string) { next(func(u got) bool { return slices.Equal(states(u), want) }) }
	live := func(ranks ...job.RankState) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.living = ranks
	}
	s.happen(control.Event{Event: control.EventSlow, Rank: 1, Step: 100})
	s.happen(control.Event{Event: control.EventRankLost, Rank: 2, Step: 100})
	live(s.living[:2]...)
	are("training", "slow", "lost")
	live(job.RankState{Rank: 0, Generation: 2}, job.RankState{Rank: 1})
	s.happen(control.Event{Event: control.EventGeneration, Generation: 2, Size: 2})
	are("training", "starting")
	s.train(2, 41, 50)
	if u := next(func(u got) bool { return u.Step == 50 }); len(u.Curves[0].Points) != 50 || u.Whole.Steps != 110 {
		t.Errorf("%d points after %d steps, want 50 after 110", len(u.Curves[0].Points), u.Whole.Steps)
	}
	s.show(view.Batch{End: &job.Verdict{OK: true, Summary: "done"}})
	s.close() // the verdict still arrives
	if u := next(func(u got) bool { return u.End != nil }); u.End.Line != "done" || states(u)[0] != "finished" {
		t.Errorf("end %+v, ranks %v", u.End, states(u))
	}
}

func TestMuchOutputIsLeftOut(t *testing.T) {
	s := open(t, "127.0.0.1:0", "", 1)
	s.out.Add(control.FromStdout, 0, []byte(strings.Repeat("old\n", 1000)+strings.Repeat("\xff", 1<<16)+"\nnew\n"))
	lines := s.watch()(anyUpdate).Lines
	if n := len(lines); n != maxLines+1 || !strings.Contains(lines[0].Text, "802 lines omitted") || len(lines[n-2].Text) > 4*lineBytes || lines[n-1].Text != "new" {
		t.Errorf("%d lines: %.300v", n, lines)
	}
}

func TestWhoMayLook(t *testing.T) {
	plain, locked := open(t, "127.0.0.1:0", "", 1), open(t, "127.0.0.1:0", "sesame", 1)
	for _, c := range []struct {
		page              *stage
		path, host, token string
		status            int
	}{
		{plain, "", "", "", 200},
		{plain, "live", "localhost:8000", "", 200},
		{plain, "live", "[::1]", "", 200},
		{plain, "live", "site.example:9400", "", 403},
		{plain, "metrics", "127.0.0.1.site.example", "", 403},
		{plain, "none", "", "", 404},
		{locked, "", "node1", "", 200},
		{locked, "live", "", "", 401},
		{locked, "metrics", "", "sesam", 401},
		{locked, "live", "node1:9400", "sesame", 200},
	} {
		if got := c.page.request(c.path, c.host, c.token).StatusCode; got != c.status {
			t.Errorf("/%s at %q with token %q: status %d, want %d", c.path, c.host, c.token, got, c.status)
		}
	}
}

func TestOpenPagesAreBounded(t *testing.T) {
	s := open(t, "127.0.0.1:0", "", 1)
	for i := range maxClients + 1 {
		if got := s.request("live", "", "").StatusCode; (got == 200) != (i < maxClients) {
			t.Fatalf("page %d: status %d", i+1, got)
		}
	}
}

func TestAPortThatComesLate(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := open(t, other.Addr().String(), "", 1)
	s.train(1, 1, 10)
	if err := Free(other.Addr().String()); s.url != "" || !strings.Contains(fmt.Sprint(err), "is in use") {
		t.Fatalf("it listens at %q; %v", s.url, err)
	}
	other.Close()
	s.show(view.Batch{})
	if u := s.watch()(anyUpdate); u.Whole.Steps != 10 {
		t.Errorf("%d steps, want all 10", u.Whole.Steps)
	}
}

func TestAddress(t *testing.T) {
	for _, c := range []struct {
		typed string
		token bool
		want  string
	}{
		{":9400", false, "127.0.0.1:9400"},
		{"9400", false, "127.0.0.1:9400"},
		{"localhost:1", true, "127.0.0.1:1"},
		{"[::1]:9400", false, "[::1]:9400"},
		{":9400", true, ":9400"},
		{"192.0.2.1:9400", true, "192.0.2.1:9400"},
		{"0.0.0.0:9400", false, "add --token-file"},
		{"[::]:9400", false, "add --token-file"},
		{"node1:9400", true, "is not an IP address"},
		{":70000", false, "want [IP]:PORT"},
		{"train.go", false, "want [IP]:PORT"},
		{"http://localhost:9400", false, "want [IP]:PORT"},
	} {
		if got, err := Address(c.typed, c.token); got != c.want && !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %q, %v: want %q", c.typed, got, err, c.want)
		}
	}
}

func TestPrometheus(t *testing.T) {
	s := open(t, "127.0.0.1:0", "", 3)
	s.train(1, 1, 1000)
	s.show(view.Batch{Steps: []journal.Metrics{{Generation: 1, Step: 1001, Loss: new(0.5), Values: &control.Values{`a"} 1`: 7}}}})
	s.happen(control.Event{Event: control.EventRankLost})
	text, err := io.ReadAll(s.request("metrics", "", "").Body)
	for _, want := range []string{
		"gorun_steps_total 1001", "gorun_samples_total 64000", `gorun_step_seconds_total{part="compute"} 1.25`, "gorun_loss 0.5", "gorun_ranks 3",
		"gorun_generation 1", "gorun_ranks_lost_total 1", `gorun_rank_wait_seconds_total{rank="1"} 0.25`, `gorun_value{name="a\"} 1"} 7`,
	} {
		if !strings.Contains(string(text), "\n"+want+"\n") {
			t.Errorf("no line %s in\n%s%v", want, text, err)
		}
	}
}

// BenchmarkStep measures the page's overhead in the launcher for a batch of one step.
func BenchmarkStep(b *testing.B) {
	s := open(b, "127.0.0.1:0", "", 64)
	steps := s.steps(1, 1, 1)
	b.ReportAllocs()
	for b.Loop() {
		steps[0].Step++
		s.show(view.Batch{Steps: steps})
	}
}
