package handover

import (
	"bufio"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/affinity"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/process"
)

// hangUpAfter is the time from the caller's death until the command gets SIGHUP. If a scheduler killed the caller,
// its own signal arrives first, and the command reports that as the cause.
const hangUpAfter = time.Second

// Serve is the proxy. It reads the configuration of Start from in, connects to the caller and calls ready. Then it
// runs the caller's command to its end, and forwards both its own signals and the caller's to the command.
func Serve(in io.Reader, ready func(), signals <-chan os.Signal) error {
	socket, err := bufio.NewReader(in).ReadString('\n')
	if err != nil {
		return fmt.Errorf("no socket name on standard input: %w", err)
	}
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: strings.TrimSuffix(socket, "\n")})
	if err != nil {
		return err
	}
	p := &proxy{conn: conn, in: gob.NewDecoder(conn), out: gob.NewEncoder(conn)}
	defer p.relays.Wait()
	defer func() { _ = conn.Close() }() // nothing to flush
	ready()
	stdio, err := p.receiveFiles()
	if err != nil {
		return err
	}
	var r request
	if err := p.in.Decode(&r); err != nil {
		return err
	}
	if r.Mounts != mounts() {
		return p.out.Encode("it would leave its container")
	}
	// The thread stays locked while the command runs, as the parent-death signal requires.
	affinity.With(r.Command.CPUs, func() { err = p.run(r.Command, stdio, signals) })
	return err
}

type proxy struct {
	conn   *net.UnixConn
	in     *gob.Decoder
	out    *gob.Encoder
	relays sync.WaitGroup
}

func (p *proxy) receiveFiles() (stdio []*os.File, err error) {
	control := make([]byte, syscall.CmsgSpace(3*4))
	_, n, _, _, err := p.conn.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil, err
	}
	messages, err := syscall.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) != 1 {
		return nil, errors.New("the caller sent no files")
	}
	fds, err := syscall.ParseUnixRights(&messages[0])
	for _, fd := range fds {
		stdio = append(stdio, os.NewFile(uintptr(fd), "stdio"))
	}
	return stdio, err
}

// run starts c, and reports to the caller whether it started and how it exited. The caller may be gone by then.
func (p *proxy) run(c Command, stdio []*os.File, signals <-chan os.Signal) error {
	for _, name := range c.Adopt {
		if value, set := os.LookupEnv(name); set {
			c.Environ = envlist.Merge(c.Environ, []string{name + "=" + value})
		}
	}
	child, err := os.StartProcess(c.Path, c.Args, &os.ProcAttr{Dir: c.Dir, Env: c.Environ, Files: stdio, Sys: process.GroupOfItsOwn()})
	for _, f := range stdio {
		_ = f.Close() // the child has its own copy
	}
	if err != nil {
		return p.out.Encode(err.Error())
	}
	_ = p.out.Encode("")
	exited := make(chan struct{})
	defer close(exited)
	p.relay(child, signals, exited)
	state, err := child.Wait()
	if err != nil {
		return err
	}
	status := state.ExitCode()
	if wait, ok := state.Sys().(syscall.WaitStatus); ok && wait.Signaled() {
		status = 128 + int(wait.Signal())
	}
	_ = p.out.Encode(status)
	return nil
}

// relay forwards signals to child in the background. Sending one fails only if the child has exited.
func (p *proxy) relay(child *os.Process, signals <-chan os.Signal, exited <-chan struct{}) {
	p.relays.Go(func() {
		for {
			select {
			case s := <-signals:
				_ = child.Signal(s)
			case <-exited:
				return
			}
		}
	})
	p.relays.Go(func() {
		var s syscall.Signal
		for p.in.Decode(&s) == nil {
			_ = child.Signal(s)
		}
		select {
		case <-time.After(hangUpAfter):
			_ = child.Signal(syscall.SIGHUP)
		case <-exited:
		}
	})
}
