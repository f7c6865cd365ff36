package hostsel

import (
	"context"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/internal/platform"
)

// The tasks of srun that launch nothing must outlast the job, because Slurm may be configured to end a step soon
// after any task exits. Each holds a connection to the launching task, which the kernel closes however that task
// ends. The connection carries only the step's name.

const (
	tasksArriveWithin = 5 * time.Second // how long the launch waits for idle tasks
	greetWithin       = 2 * time.Second
	redialEvery       = 50 * time.Millisecond
)

// idleTasks is the launching task's end of the connections.
type idleTasks struct {
	listener  net.Listener // nil if no port was free
	conns     []net.Conn
	accepting sync.WaitGroup
}

// holdTasks keeps the step's other tasks waiting until this process exits or closes the result. It waits briefly for
// them to connect, so that none misses a short job. The port is closed once all have.
func holdTasks(step platform.Step) io.Closer {
	t := &idleTasks{}
	for _, port := range step.Ports {
		if l, err := net.Listen("tcp", net.JoinHostPort(address.ToListen(step.Host), strconv.Itoa(port))); err == nil {
			t.listener = l
			break
		}
	}
	if t.listener == nil {
		return t
	}
	waiting, arrived := context.WithTimeout(context.Background(), tasksArriveWithin)
	t.accepting.Go(func() {
		defer arrived()
		defer func() { _ = t.listener.Close() }() // nothing to flush
		for len(t.conns) < step.Tasks-1 {
			conn, err := t.listener.Accept()
			if err != nil {
				return
			}
			if greet(conn, step) {
				t.conns = append(t.conns, conn)
			}
		}
	})
	<-waiting.Done()
	return t
}

// Close releases the tasks.
func (t *idleTasks) Close() error {
	if t.listener != nil {
		_ = t.listener.Close() // it may be closed already
	}
	t.accepting.Wait()
	for _, conn := range t.conns {
		_ = conn.Close() // nothing to flush
	}
	return nil
}

// awaitLauncher returns when the launching task has exited, could not be reached within step.Within, or ctx is done.
func awaitLauncher(ctx context.Context, step platform.Step) {
	dialing, cancel := context.WithTimeout(ctx, step.Within)
	defer cancel()
	dialer := net.Dialer{Timeout: greetWithin}
	for dialing.Err() == nil {
		for _, port := range step.Ports {
			conn, err := dialer.DialContext(dialing, "tcp", net.JoinHostPort(step.Host, strconv.Itoa(port)))
			if err != nil || !greet(conn, step) {
				continue
			}
			stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
			_, _ = conn.Read(make([]byte, 1)) // nothing more is sent
			stop()
			_ = conn.Close() // nothing to flush
			return
		}
		select {
		case <-time.After(redialEvery):
		case <-dialing.Done():
		}
	}
}

// greet reports whether the peer is a task of the same step. If not, it closes conn.
func greet(conn net.Conn, step platform.Step) bool {
	own := "gorun task of step " + step.Name + "\n"
	peer := make([]byte, len(own))
	// Any failure leaves peer incomplete.
	_ = conn.SetDeadline(time.Now().Add(greetWithin))
	_, _ = io.WriteString(conn, own)
	_, _ = io.ReadFull(conn, peer)
	if string(peer) != own || conn.SetDeadline(time.Time{}) != nil {
		_ = conn.Close()
		return false
	}
	return true
}
