package membership

import (
	"net"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/testutil/late"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// decider returns a member that probes all other members directly, once it has probed each of them.
func decider(t *testing.T, others ...string) *Membership {
	t.Helper()
	return deciderWith(t, false, others...)
}

// deciderWith is like decider, but also sets Config.Pauses.
func deciderWith(t *testing.T, pauses bool, others ...string) *Membership {
	t.Helper()
	m, err := Start(Config{Group: "j1", Host: "h1", Bind: "127.0.0.1", Key: append([]byte{1}, make([]byte, 31)...), Decides: true, Pauses: pauses})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	if err := m.Join(t.Context(), others...); err != nil {
		t.Fatal(err)
	}
	for range others {
		if s := <-m.Sightings(); s.State != rendezvous.Registered {
			t.Fatalf("%+v", s)
		}
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for began := time.Now(); len(m.observer.near()) < len(others); <-tick.C {
		if time.Since(began) > late.Bound(10*time.Second) {
			t.Fatal("it has not looked at all others in time")
		}
	}
	return m
}

func TestWhoDecidesMissesADeadProcessWithinASecond(t *testing.T) {
	b, c := startTestMember(t, "h2", 1), startTestMember(t, "h3", 1)
	a := decider(t, b.Addr(), c.Addr())
	died, lateness := time.Now(), late.Watch()
	if err := b.Vanish(); err != nil {
		t.Fatal(err)
	}
	expect(t, a, "h2", rendezvous.Dead)
	took, by := time.Since(died), lateness()
	t.Logf("missed after %v, on a machine that was late by %v", took, by)
	if took > late.Bound(time.Second)+by {
		t.Errorf("missed after %v, want under 1 s on a machine that is late by %v", took, by)
	}
}

// A process that pauses for a second, as on a busy machine, is not declared dead, because its kernel still
// responds.
func TestWhoDecidesWaitsForAProcessThatStandsStill(t *testing.T) {
	testsize.Long(t)
	a, still := stoppable(t)
	still(true)
	quiet := time.After(time.Second)
	select {
	case s := <-a.Sightings():
		t.Fatalf("%s is seen in state %d though it only stands still", s.Host, s.State)
	case <-quiet: // the pause under test
	}
	still(false)
	select {
	case s := <-a.Sightings():
		t.Fatalf("%s is seen in state %d once it goes on", s.Host, s.State)
	case <-time.After(2 * time.Second): // long enough for an unrefuted suspicion to expire
	}
	still(true)
	expect(t, a, "h2", rendezvous.Dead)
}

// A TCP probe distinguishes a listening process, an exited process and a host that drops packets.
func TestKnock(t *testing.T) {
	open, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = open.Close() }()
	if probeTCP(t.Context(), open.Addr().String()) != present {
		t.Error("a process that listens is taken for absent")
	}
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := closed.Close(); err != nil {
		t.Fatal(err)
	}
	if probeTCP(t.Context(), closed.Addr().String()) != ended {
		t.Error("a process that has ended is taken for present")
	}
	// A full accept queue makes the kernel drop connection attempts.
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Close(fd) }()
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Listen(fd, 0); err != nil {
		t.Fatal(err)
	}
	at, err := syscall.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(at.(*syscall.SockaddrInet4).Port))
	for range 4 {
		if c, err := net.DialTimeout("tcp", addr, 50*time.Millisecond); err == nil {
			defer func() { _ = c.Close() }()
		}
	}
	lateness := late.Watch()
	if answer := probeTCP(t.Context(), addr); answer != absent && lateness() < maxLocalDelay {
		t.Error("a host that loses packets is taken for present")
	}
}
