// Package handover runs a command on this host as the child of a proxy process that something else, such as Slurm,
// has started. The command has the caller's open files, environment and CPUs, but the proxy's cgroup and lifetime.
//
//	caller ── srun ── Slurm ── proxy ── command
//	   └────── Unix socket ──────┘      files and signals go right, and the exit status goes left
//
// The command writes directly to the caller's files, so its output is complete even if the caller is killed.
package handover

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// A Command describes the process that the proxy starts.
type Command struct {
	Path    string
	Args    []string // including the program's name
	Dir     string
	Environ []string
	Adopt   []string // names of the variables that take the proxy's values
	CPUs    []int    // nil for the proxy's
}

// request is the caller's first message. All later ones are signals.
type request struct {
	Command Command
	Mounts  string // the caller's mount namespace
}

// acceptWithin bounds the wait for a proxy that is ready, and has therefore connected already.
const acceptWithin = 10 * time.Second

// A Process is a command that a proxy has started.
type Process struct {
	proxy io.Closer
	conn  *net.UnixConn
	out   *gob.Encoder
	in    *gob.Decoder
}

// Start starts c with the given standard input, output and error. startProxy must start a process that calls Serve
// with config as its input, and return when that process is ready.
func Start(c Command, stdio [3]*os.File, startProxy func(config []byte) (io.Closer, error)) (*Process, error) {
	dir, err := os.MkdirTemp("/tmp", "gorun-") // TMPDIR may be too long for a socket's name; only this user has access
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // a leftover is harmless
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(dir, "socket")})
	if err != nil {
		return nil, err
	}
	defer func() { _ = listener.Close() }() // nothing to flush
	p := &Process{}
	if p.proxy, err = startProxy([]byte(listener.Addr().String() + "\n")); err != nil {
		return nil, err
	}
	_ = listener.SetDeadline(time.Now().Add(acceptWithin)) // the listener is open
	if p.conn, err = listener.AcceptUnix(); err != nil {
		return nil, errors.Join(err, p.proxy.Close())
	}
	p.out, p.in = gob.NewEncoder(p.conn), gob.NewDecoder(p.conn)
	if err := p.send(c, stdio); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *Process) send(c Command, stdio [3]*os.File) error {
	files := syscall.UnixRights(int(stdio[0].Fd()), int(stdio[1].Fd()), int(stdio[2].Fd()))
	if _, _, err := p.conn.WriteMsgUnix([]byte{0}, files, nil); err != nil {
		return err
	}
	if err := p.out.Encode(request{c, mounts()}); err != nil {
		return err
	}
	var refusal string
	if err := p.in.Decode(&refusal); err != nil || refusal == "" {
		return err
	}
	return errors.New(refusal)
}

// Wait forwards signals to the command until it exits, and returns its exit status as a shell would.
func (p *Process) Wait(signals <-chan os.Signal) (int, error) {
	defer p.close()
	status, exited := 0, make(chan error)
	go func() { exited <- p.in.Decode(&status) }()
	for {
		select {
		case s := <-signals:
			_ = p.out.Encode(s) // the reader reports a broken connection
		case err := <-exited:
			if err != nil {
				return 0, fmt.Errorf("no exit status: %w", err)
			}
			return status, nil
		}
	}
}

func (p *Process) close() {
	_ = p.conn.Close()  // nothing to flush
	_ = p.proxy.Close() // its work is done
}

// mounts identifies this process's view of the file system, or returns "" if that is unknown.
func mounts() string {
	namespace, _ := os.Readlink("/proc/self/ns/mnt")
	return namespace
}
