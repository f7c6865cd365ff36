package reach

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestMain lets the test binary act as ssh, srun, and the agent that they start.
func TestMain(m *testing.M) {
	if len(os.Args) > 2 {
		play := map[string]func([]string) error{"as-ssh": asSSH, "as-srun": asSrun, "as-agent": asAgent}[os.Args[1]]
		if play != nil {
			err := play(os.Args[2:])
			var s status
			if errors.As(err, &s) {
				os.Exit(int(s))
			}
			if err != nil {
				fmt.Fprintln(os.Stderr, err)
				os.Exit(70)
			}
			os.Exit(0)
		}
	}
	os.Exit(m.Run())
}

type status int

func (s status) Error() string { return strconv.Itoa(int(s)) }

// asSSH imitates ssh MODE OPTIONS -- HOST COMMAND by running COMMAND locally.
func asSSH(args []string) error {
	command := args[len(args)-1]
	login := cmp.Or(os.Getenv("LOGIN_SHELL"), "/bin/sh")
	shell := exec.Command(login, "-c", command)
	shell.Stdout, shell.Stderr = os.Stdout, os.Stderr
	var input io.Reader = os.Stdin
	switch mode := args[0]; mode {
	case "near":
		return syscall.Exec(login, []string{filepath.Base(login), "-c", command}, os.Environ())
	case "greets":
		fmt.Println("Welcome! " + strings.Repeat("All that you do is watched. ", 1000))
		fmt.Fprintln(os.Stderr, "Authorized users only.")
	case "far": // the shell outlives this process, like one started by sshd
		shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	case "cut":
		input = io.LimitReader(os.Stdin, int64(len(remote))+1000)
	default:
		fmt.Fprintln(os.Stderr, mode)
		return status(255)
	}
	in, err := shell.StdinPipe()
	if err != nil {
		return err
	}
	if err := shell.Start(); err != nil {
		return err
	}
	go func() { // runs until this process exits with its shell
		_, _ = io.Copy(in, input) // fails if the shell has exited
		_ = in.Close()
	}()
	err = shell.Wait()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return status(exit.ExitCode())
	}
	return err
}

// asSrun imitates srun VERSION OPTIONS -- PROGRAM ARGS by running PROGRAM once per task.
func asSrun(args []string) error {
	version := args[0]
	if args[1] == "--version" {
		fmt.Println("slurm-wlm " + version)
		return nil
	}
	at := slices.Index(args, "--")
	for _, a := range args[:at] { // 17.02 has neither option, and 17.11 lacks --overlap
		name, _, _ := strings.Cut(a, "=")
		if version < "20.11" && name == "--overlap" || version < "17.11" && name == "--cpu-bind" {
			fmt.Fprintf(os.Stderr, "srun: unrecognized option '%s'\n", a)
			return status(1)
		}
	}
	if os.Getenv("SLURM_CPUS_PER_TASK") != "" {
		fmt.Fprintln(os.Stderr, "srun: Implicitly setting --exact, because -c/--cpus-per-task given.")
		return status(1)
	}
	tasks := 0
	for _, a := range args[:at] {
		if n, found := strings.CutPrefix(a, "--ntasks="); found {
			tasks, _ = strconv.Atoi(n)
		}
	}
	var all []io.Writer
	var commands []*exec.Cmd
	for range tasks {
		c := exec.Command(args[at+1], args[at+2:]...)
		c.Stdout, c.Stderr = os.Stdout, os.Stderr
		in, err := c.StdinPipe()
		if err != nil {
			return err
		}
		if err := c.Start(); err != nil {
			return err
		}
		all, commands = append(all, in), append(commands, c)
	}
	_, err := io.Copy(io.MultiWriter(all...), os.Stdin)
	for i, c := range commands {
		err = errors.Join(err, all[i].(io.Closer).Close(), c.Wait())
	}
	return err
}

// asAgent imitates an agent with the arguments MODE ADDR. It connects to the test at ADDR and sends its process ID
// and configuration. The connection stays open until it exits.
func asAgent(args []string) error {
	mode, addr := args[0], args[1]
	if mode == "dies" {
		fmt.Fprint(os.Stderr, "one\ntwo\n\nno room for a socket")
		return status(71)
	}
	config, err := bufio.NewReader(os.Stdin).ReadString('\n')
	if err != nil {
		return err
	}
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(conn, "%d %q %s", os.Getpid(), args[len(args)-1], config); err != nil {
		return err
	}
	if mode != "silent" {
		fmt.Println(Ready)
	}
	switch mode {
	case "later": // exits when the test tells it to
		if _, err := bufio.NewReader(conn).ReadString('\n'); err != nil {
			return err
		}
		fmt.Fprintln(os.Stderr, "lost the broker")
		return status(76)
	case "stubborn":
		never := make(chan os.Signal, 1) // keeps the runtime from reporting a deadlock
		signal.Notify(never, syscall.SIGUSR1)
		<-never
	}
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

const long = 2 * time.Minute // timeout for operations that should take milliseconds

// stage accepts connections from fake agents.
type stage struct {
	t      *testing.T
	self   string
	calls  *net.TCPListener
	caches string
}

func newStage(t *testing.T) *stage {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	s := &stage{t, self, l.(*net.TCPListener), t.TempDir()}
	t.Setenv("XDG_CACHE_HOME", s.caches)
	t.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0") // make child processes exit without delay
	return s
}

// ssh returns an SSH that starts a fake agent through the fake ssh.
func (s *stage) ssh(mode, agent string) SSH {
	return SSH{
		Command: []string{s.self, "as-ssh", mode},
		Program: s.self,
		Args:    []string{"as-agent", agent, s.calls.Addr().String()},
	}
}

// call is a connection from a fake agent.
type call struct {
	*net.TCPConn
	pid    int
	last   string // its last argument
	config string
}

func (s *stage) answer() call {
	s.t.Helper()
	_ = s.calls.SetDeadline(time.Now().Add(long)) // it is open
	conn, err := s.calls.AcceptTCP()
	if err != nil {
		s.t.Fatalf("no agent calls: %v", err)
	}
	s.t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(long)) // it is open
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		s.t.Fatal(err)
	}
	c := call{TCPConn: conn}
	if _, err := fmt.Sscanf(line, "%d %q %s", &c.pid, &c.last, &c.config); err != nil {
		s.t.Fatalf("%q: %v", line, err)
	}
	c.config += "\n"
	return c
}

// ended waits for the agent to exit.
func (c call) ended(t *testing.T) {
	t.Helper()
	n, err := c.Read(make([]byte, 1))
	if n != 0 || err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("agent %d lives: read %d bytes, %v", c.pid, n, err)
	}
}

// kept returns the files in the remote host's program cache.
func (s *stage) kept() []string {
	s.t.Helper()
	all, err := filepath.Glob(filepath.Join(s.caches, "gorun/bin/*/*"))
	hidden, _ := filepath.Glob(filepath.Join(s.caches, "gorun/bin/*/.*"))
	if err != nil {
		s.t.Fatal(err)
	}
	return append(all, hidden...)
}

// tools sets PATH to a directory with only the named commands, and scripts given as name=text.
func (s *stage) tools(names ...string) {
	s.t.Helper()
	dir := s.t.TempDir()
	for _, name := range names {
		var err error
		if name, text, script := strings.Cut(name, "="); script {
			err = os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+text+"\n"), 0o700)
		} else if path, found := exec.LookPath(name); found == nil {
			err = os.Symlink(path, filepath.Join(dir, name))
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
	s.t.Setenv("PATH", dir)
}
