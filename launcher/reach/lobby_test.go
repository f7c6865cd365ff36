package reach

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/words"
)

// lobbyOf opens the lobby of a job with count nodes. It also returns node 1, whose agent is a shell script.
func lobbyOf(t *testing.T, count int, agent string) (*Lobby, Node) {
	a := Arrival{Nodes: platform.Nodes{Count: count, First: "127.0.0.1"}, Key: make([]byte, 32), Cores: 2, Say: func(string) {}, Warn: func(string) {}}
	l, err := a.Listen("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	a.Nodes.Index, a.Nodes.Port = 1, l.listener.Addr().(*net.TCPAddr).Port
	return l, Node{Arrival: a, Agent: []string{"/bin/sh", "-c", agent}, Start: time.Minute, Return: time.Millisecond}
}

func served(ctx context.Context, n Node) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- n.Serve(ctx, ctx) }()
	return ended
}

func gathered(t *testing.T, l *Lobby) {
	t.Helper()
	if _, err := l.Gather(t.Context(), time.Minute, func([]hosts.Host) bool { return false }); err != nil {
		t.Fatal(err)
	}
}

func wantEnd(t *testing.T, err error, status int, text string) {
	t.Helper()
	if r := (*words.Refusal)(nil); !errors.As(err, &r) || r.Status != status || !strings.Contains(r.Text, text) {
		t.Errorf("%v, want status %d and %q", err, status, text)
	}
}

func TestANodeRunsOneAgentAfterAnother(t *testing.T) {
	l, n := lobbyOf(t, 2, `read -r letter; [ "$letter" = good ] || { echo "no room" >&2; exit 69; }; echo `+Ready+`; read -r _`)
	ended := served(t.Context(), n)
	for range 2 {
		if _, err := l.Start(t.Context(), "node-1", []byte("bad\n")); err == nil || err.Error() != "node-1: no room" {
			t.Fatalf("an agent that fails: %v", err)
		}
		r, err := l.Start(t.Context(), "node-1", []byte("good\n"))
		if err != nil {
			t.Fatal(err)
		}
		if idle, _ := l.Idle(); len(idle) != 0 {
			t.Errorf("%v is idle, and runs an agent", idle)
		}
		if err := errors.Join(r.Close(), r.Err()); err != nil {
			t.Error(err)
		}
	}
	l.End(74, "the store is full")
	wantEnd(t, <-ended, 74, "the store is full")
}

func TestANodeWaitsForItsPredecessorToGo(t *testing.T) {
	l, n := lobbyOf(t, 2, "")
	old, remove := context.WithCancel(t.Context())
	removed := served(old, n)
	gathered(t, l)
	if _, _, err := n.connect(t.Context(), t.Context()); err == nil || err.Error() != "node-1 is already connected from 127.0.0.1" {
		t.Errorf("a second node 1: %v", err)
	}
	n.Cores = 5
	ended := served(t.Context(), n)
	remove()
	wantEnd(t, <-removed, 75, "node-1 has left the job")
	if err := l.until(t.Context(), func() bool { return l.nodes[1] != nil && l.nodes[1].cores == 5 }); err != nil {
		t.Fatal(err)
	}
	l.End(0, "")
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func TestLeavingSucceedsWherePlatformsDontRestartNodes(t *testing.T) {
	for _, arrived := range []bool{true, false} {
		l, n := lobbyOf(t, 2, "")
		n.Nodes.NoRestarts = true
		leave, ask := context.WithCancel(t.Context())
		if !arrived {
			ask()
		}
		ended := served(leave, n)
		if arrived {
			gathered(t, l)
		}
		ask()
		if err := <-ended; err != nil {
			t.Errorf("arrived %v: %v, want success", arrived, err)
		}
	}
}

func TestNodesDontWaitForEverForNodeZeroToReturn(t *testing.T) {
	l, n := lobbyOf(t, 2, "read -r _; echo "+Ready+"; read -r _")
	ended := served(t.Context(), n)
	if _, err := l.Start(t.Context(), "node-1", []byte("\n")); err != nil {
		t.Fatal(err)
	}
	l.Close()
	wantEnd(t, <-ended, 75, "node-1 has waited 1ms for node-0")
}

func TestAJobBeginsWithEnoughNodes(t *testing.T) {
	l, _ := lobbyOf(t, 12, "")
	if there, err := l.Gather(t.Context(), time.Millisecond, func([]hosts.Host) bool { return true }); err != nil || len(there) != 0 {
		t.Errorf("%v, %v", there, err)
	}
	if got, want := l.missing([]hosts.Host{{Name: "node-2"}}), "node-1, node-3, node-4, node-5, node-6, node-7, node-8, node-9 and 2 more"; got != want {
		t.Errorf("%s are missing, want %s", got, want)
	}
}

func FuzzHello(f *testing.F) {
	f.Add(`{"kind":"hello","hello":{"job":"j","nodes":2,"node":1,"cores":1}}`)
	f.Add(`{"kind":"hello","hello":{"job":"j\n","nodes":2,"node":-1}}`)
	f.Fuzz(func(t *testing.T, line string) {
		near, far := net.Pipe()
		defer func() { _ = near.Close() }()
		go func() {
			_, _ = far.Write([]byte(line))
			_ = far.Close()
		}()
		m, err := newLink(near).receive()
		if err != nil {
			return
		}
		switch r := (hello{Job: "j", Nodes: 2}).refuses(m.Hello); {
		case r == nil && (m.Hello.Node != 1 || m.Hello.Job != "j"):
			t.Errorf("%+v is let in", m.Hello)
		case r != nil && strings.Contains(r.Text, "\n"):
			t.Errorf("%q is no line", r.Text)
		}
	})
}
