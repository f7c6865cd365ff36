package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
)

// soakedHost is a simulated host: a loopback address with its own agent.
type soakedHost struct {
	name, bind string
	port       string // "0" before its first start
	kills      int
	slots      int
	gorun      string
	env        []string
	dir        string // the root of its directories
	away       bool   // its agent is not running
	drained    bool
	agent      *exec.Cmd
	gone       chan struct{}
}

func (h *soakedHost) addr() string { return h.bind + ":" + h.port }

func (h *soakedHost) runtime() string { return filepath.Join(h.dir, "run", "gorun") }

// offer starts a host's agent, and waits until the agent has printed its address.
func (s *soaked) offer(h *soakedHost, others []*soakedHost) {
	s.Helper()
	args := []string{"agent", "--name", h.name, "--bind", h.bind, "--port", h.port, "--slots", strconv.Itoa(h.slots)}
	for _, o := range others {
		if o != h {
			args = append(args, "--join", o.addr())
			break
		}
	}
	path := filepath.Join(s.dir, h.name+".log")
	log, err := os.Create(path)
	if err != nil {
		s.Fatal(err)
	}
	defer log.Close()
	h.agent, h.gone = exec.Command(h.gorun, args...), make(chan struct{})
	h.agent.Env, h.agent.Stdout, h.agent.Stderr = h.env, log, log
	h.agent.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // like a service: Linux shares CPU time between sessions
	if err := h.agent.Start(); err != nil {
		s.Fatal(err)
	}
	agent, gone := h.agent, h.gone
	go func() {
		_ = agent.Wait() // the agent is usually killed
		close(gone)
	}()
	s.Cleanup(func() {
		_ = agent.Process.Signal(syscall.SIGTERM) // fails if it has already exited
		select {
		case <-gone:
		case <-time.After(time.Minute):
			_ = agent.Process.Kill()
			<-gone
		}
	})
	s.await("an agent's address", func() bool {
		said, err := os.ReadFile(path)
		_, at, found := strings.Cut(string(said), " at ")
		addr, _, whole := strings.Cut(at, ";")
		if found && whole {
			h.port = addr[strings.LastIndex(addr, ":")+1:]
		}
		select {
		case <-gone:
			s.Fatalf("the agent of %s has ended: %s", h.name, said)
		default:
		}
		return err == nil && found && whole
	})
}

// living returns the PIDs of all processes of the host.
func (h *soakedHost) living() (all []int) {
	own := []byte("XDG_RUNTIME_DIR=" + h.dir + "/run\x00")
	files, _ := filepath.Glob("/proc/[0-9]*/environ") // the pattern is valid
	for _, file := range files {
		if text, err := os.ReadFile(file); err == nil && bytes.Contains(append(text, 0), own) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file))) // the pattern matches only PIDs
			all = append(all, pid)
		}
	}
	return all
}

// join adds a host.
func (c *soakedCluster) join() {
	n := len(c.hosts) + 1
	h := &soakedHost{name: fmt.Sprintf("soak%d", n), bind: fmt.Sprintf("127.0.0.%d", n+30), port: "0", slots: 2, gorun: c.gorun}
	h.dir = filepath.Join(c.dir, h.name)
	for _, sub := range []string{"run", "cache", "state", "tmp"} {
		if err := os.MkdirAll(filepath.Join(h.dir, sub), 0o700); err != nil {
			c.Fatal(err)
		}
	}
	h.env = append(slices.Clone(c.env), "XDG_RUNTIME_DIR="+h.dir+"/run", "XDG_CACHE_HOME="+h.dir+"/cache",
		"XDG_STATE_HOME="+h.dir+"/state", "TMPDIR="+h.dir+"/tmp")
	c.hosts, c.lists = append(c.hosts, h), append(c.lists, h.runtime())
	c.Cleanup(func() { c.wipe(h) })
	c.up(h)
}

// up starts the agent of a host, and waits until the other agents have discovered it.
func (c *soakedCluster) up(h *soakedHost) {
	c.offer(h, slices.DeleteFunc(slices.Clone(c.hosts), func(o *soakedHost) bool { return o.away }))
	h.away, h.drained = false, false
	c.known()
}

// known waits until all running agents have discovered each other.
func (c *soakedCluster) known() {
	c.Helper()
	there := c.there()
	for _, h := range there {
		c.await(h.name+" to know the others", func() bool { return len(c.look(h)) == len(there) })
	}
}

// there returns the hosts whose agents are running.
func (c *soakedCluster) there() []*soakedHost {
	return slices.DeleteFunc(slices.Clone(c.hosts), func(h *soakedHost) bool { return h.away })
}

// look returns h's view of the running hosts.
func (c *soakedCluster) look(h *soakedHost) (all []cluster.HostInfo) {
	found, err := cli.FindCluster(c.Context(), []string{h.addr()}, filepath.Join(c.dir, "gorun", "cluster.key"), "")
	if err != nil {
		return nil
	}
	all = found.Hosts()
	return slices.DeleteFunc(all, func(o cluster.HostInfo) bool {
		return !slices.ContainsFunc(c.there(), func(h *soakedHost) bool { return h.name == o.Name })
	})
}

// end stops a host's agent, and with it everything that runs on the host.
func (c *soakedCluster) end(h *soakedHost) {
	c.Helper()
	c.signal(h.agent.Process.Pid, syscall.SIGTERM)
	select {
	case <-h.gone:
	case <-time.After(time.Minute):
		c.Fatalf("the agent of %s has not ended a minute after SIGTERM", h.name)
	}
	h.away = true
}

// wipe kills all processes of a host.
func (c *soakedCluster) wipe(h *soakedHost) {
	c.await("the end of all on "+h.name, func() bool {
		all := h.living()
		for _, pid := range all {
			c.signal(pid, syscall.SIGKILL)
		}
		return len(all) == 0
	})
}
