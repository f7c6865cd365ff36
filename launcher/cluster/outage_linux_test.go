package cluster

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// dropIncoming makes an agent's connection discard all packets from its daemon, until heal is called.
func dropIncoming(t *testing.T, a *Agent) (heal func()) {
	t.Helper()
	raw, err := a.conn.NetConn().(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	_ = raw.Control(func(fd uintptr) {
		dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	})
	if err != nil {
		t.Skipf("socket filters: %v", err)
	}
	return func() {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0) })
	}
}

// The outage lasts for as long as it takes Close to give up on another agent.
func TestOutageEndsOnlyAConnectionThatIsClosing(t *testing.T) {
	t.Parallel()
	c := find(t, start(t, options("h1", "127.0.0.1")).Addr())
	var agents [2]*Agent
	var heal [2]func()
	for i := range agents {
		var err error
		if agents[i], err = c.Start(t.Context(), "h1", 1, []byte("{}")); err != nil {
			t.Fatal(err)
		}
		heal[i] = dropIncoming(t, agents[i])
	}
	if err := agents[1].Close(); !errors.Is(err, syscall.ETIMEDOUT) {
		t.Errorf("Close during the outage: %v, want the kernel's timeout", err)
	}
	heal[0]()
	if err := agents[0].Close(); err != nil {
		t.Errorf("the connection did not survive the outage: %v", err)
	}
}
