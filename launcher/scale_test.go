package launcher

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/internal/broker"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/machine"
)

// scaleVariable makes the test binary simulate the ranks of BenchmarkScale. It holds the broker's address and the
// number of ranks.
const scaleVariable = "GORUN_TEST_SCALE"

// BenchmarkScale measures the launcher of a job with 8 ranks per host: its CPU time to start the job and to replace a
// rank, and the bytes that all ranks send and receive meanwhile. The engine, the job, the hub and the broker are real.
// The ranks are simulated in a second process, so that their CPU time doesn't count. It needs two open files per rank.
func BenchmarkScale(b *testing.B) {
	if spec := os.Getenv(scaleVariable); spec != "" {
		simulateRanks(b, spec)
		return
	}
	for _, np := range []int{8, 32, 128, 512, 2048, 4096, 8192, 10240} {
		b.Run(fmt.Sprint(np), func(b *testing.B) {
			if files := machine.Here().Files; files < 2*uint64(np+8) {
				b.Skipf("the limit of %d open files is too low", files)
			}
			for b.Loop() {
				measureLauncher(b, np)
			}
		})
	}
}

func cpuTime() time.Duration {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

func measureLauncher(b *testing.B, np int) {
	must := func(err error) {
		if b.Helper(); err != nil {
			b.Fatal(err)
		}
	}
	began := cpuTime()
	out, err := journal.NewOutput(&journal.Sink{W: io.Discard}, &journal.Sink{W: io.Discard}, journal.Manner{})
	must(err)
	server, err := broker.Start(b.Context(), broker.Config{Bind: DefaultBind})
	must(err)
	defer server.Close()
	l := &launch{Options: Options{Bind: DefaultBind}, job: "j1", host: "launcher", sites: &sites{}, out: out}
	e := newEngine()
	queue := func(ev job.Event) error { e.post(ev); return nil }
	endpoints, err := l.open(e, server, b.TempDir(), func() control.Role { return control.Leads }, queue, queue)
	must(err)
	defer endpoints.close()
	e.agent = &stage{starts: make(chan string, np+1)}
	rules := job.Rules{Job: l.job, Host: l.host, NP: np, Restarts: 1, Source: true, StartTimeout: time.Hour}
	for slot := range np {
		if slot%8 == 0 {
			rules.Sites, rules.Capacity = append(rules.Sites, fmt.Sprintf("node-%04d", slot/8)), append(rules.Capacity, 8)
		}
		rules.Placed = append(rules.Placed, slot/8)
	}
	go e.supervise(b.Context(), job.New(rules, time.Now()))

	ranks := exec.CommandContext(b.Context(), os.Args[0], "-test.run=^$", "-test.bench=^BenchmarkScale$", "-test.benchtime=1x")
	ranks.Env, ranks.Stderr = append(os.Environ(), fmt.Sprint(scaleVariable, "=", server.Addr(), " ", np)), os.Stdout
	proceed, err := ranks.StdinPipe()
	must(err)
	pipe, err := ranks.StdoutPipe()
	must(err)
	must(ranks.Start())
	defer func() { _, _ = ranks.Process.Kill(), ranks.Wait() }()
	lines := bufio.NewScanner(pipe)
	report := func(phase string) {
		var sent float64
		for lines.Scan() {
			if _, err := fmt.Sscanf(lines.Text(), "bytes %g", &sent); err == nil {
				b.ReportMetric((cpuTime() - began).Seconds(), phase+"-cpu-s")
				b.ReportMetric(sent/1e6, phase+"-MB")
				began = cpuTime()
				return
			}
		}
		must(lines.Err())
		b.Fatalf("the ranks have exited before the %s was complete", phase)
	}
	report("start")
	e.post(job.Exited{Member: "0.1", End: killed})
	e.post(job.Drained{Member: "0.1"})
	for member := range e.agent.(*stage).starts {
		if member == "0.2" {
			break
		}
	}
	must(proceed.Close())
	report("death")
}

// A simulatedRank makes the requests of a control.Client on its own connection. It doesn't decode the list of members,
// because 10,240 copies of that list would not fit into one process.
type simulatedRank struct{ *nats.Conn }

func (r simulatedRank) ask(subject string, request any) []byte {
	body, _ := json.Marshal(request)
	for {
		m, err := r.Request("gorun.j1."+subject, body, time.Minute)
		if err != nil {
			panic(err)
		}
		if subject != "watch" || !bytes.Equal(m.Data, []byte("{}")) {
			return m.Data
		}
	}
}

func (r simulatedRank) await(generation int) {
	if data := r.ask("watch", map[string]int{"after": generation - 1, "has": generation - 1}); bytes.HasPrefix(data, []byte(`{"code"`)) {
		panic(string(data))
	}
}

func joinSimulated(addr string, slot, start int) simulatedRank {
	nc, err := nats.Connect("nats://"+addr, control.Login(control.BrokerSeed([control.SecretBytes]byte{})), nats.Timeout(time.Minute))
	if err != nil {
		panic(err)
	}
	id := fmt.Sprint(slot, ".", start)
	for _, subject := range []string{"command", "turn", "turn", "again." + id} {
		_, _ = nc.Subscribe("gorun.j1."+subject, func(*nats.Msg) {})
	}
	r := simulatedRank{nc}
	r.ask("order", nil)
	r.ask("up.register", map[string]any{"from": id, "seq": 1, "body": rendezvous.Member{
		ID: id, Host: fmt.Sprintf("node-%04d", slot/8), PID: rand.IntN(1 << 22),
		Addr: fmt.Sprintf("10.20.%d.%d:%d", slot/2048, slot/8%256, 32768+rand.IntN(28000)),
	}})
	return r
}

// simulateRanks joins the job, and replaces rank 0 when standard input is closed. After each of the two, it prints the
// payload bytes that the ranks have sent and received.
func simulateRanks(b *testing.B, spec string) {
	var addr string
	var np int
	if _, err := fmt.Sscan(spec, &addr, &np); err != nil {
		b.Fatal(err)
	}
	ranks, counted := make([]simulatedRank, np), uint64(0)
	complete := func(generation int) {
		var all sync.WaitGroup
		for _, r := range ranks {
			all.Go(func() { r.await(generation) })
		}
		all.Wait()
		total := uint64(0)
		for _, r := range ranks {
			total += r.Stats().InBytes + r.Stats().OutBytes
		}
		fmt.Printf("\nbytes %d\n", total-counted)
		counted = total
	}
	var logins sync.WaitGroup
	for first := range 8 {
		logins.Go(func() {
			for slot := first; slot < np; slot += 8 {
				ranks[slot] = joinSimulated(addr, slot, 1)
			}
		})
	}
	logins.Wait()
	complete(1)
	_, _ = io.Copy(io.Discard, os.Stdin)
	counted -= ranks[0].Stats().InBytes + ranks[0].Stats().OutBytes
	ranks[0].Close()
	ranks[0] = joinSimulated(addr, 0, 2)
	ranks[0].ask("watch", map[string]int{"after": 1, "has": 0}) // it needs all members
	complete(2)
}
