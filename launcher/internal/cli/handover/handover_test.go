package handover

import (
	"bufio"
	"bytes"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
)

// served stands for a proxy process. Close waits for it.
type served chan error

func (s served) Close() error { return <-s }

func serve(signals <-chan os.Signal) func([]byte) (io.Closer, error) {
	return func(config []byte) (io.Closer, error) {
		done := make(served, 1)
		go func() { done <- Serve(bytes.NewReader(config), func() {}, signals) }()
		return done, nil
	}
}

func pipe(t *testing.T) (r, w *os.File) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	return r, w
}

// startShell starts a command that waits for a line of input, and exits with that status.
func startShell(t *testing.T, signals <-chan os.Signal) (p *Process, input io.Writer) {
	t.Setenv("KEPT", "proxy")
	t.Setenv("ADOPTED", "proxy")
	stdin, input := pipe(t)
	output, stdout := pipe(t)
	p, err := Start(Command{
		Path: "/bin/sh", Args: []string{"sh", "-c", "echo $KEPT $ADOPTED; read status; exit $status"},
		Environ: []string{"KEPT=caller", "ADOPTED=caller"}, Adopt: []string{"ADOPTED"},
	}, [3]*os.File{stdin, stdout, stdout}, serve(signals))
	if err != nil {
		t.Fatal(err)
	}
	if line, _ := bufio.NewReader(output).ReadString('\n'); line != "caller proxy\n" {
		t.Errorf("the command printed %q, want the caller's variable and the proxy's", line)
	}
	return p, input
}

func TestWaitReturnsExitStatus(t *testing.T) {
	p, input := startShell(t, nil)
	_, _ = io.WriteString(input, "7\n")
	if status, err := p.Wait(nil); status != 7 || err != nil {
		t.Errorf("status %d, %v; want 7", status, err)
	}
}

func TestSignalsReachCommand(t *testing.T) {
	for _, to := range []string{"caller", "proxy"} {
		signals := map[string]chan os.Signal{to: make(chan os.Signal, 1)}
		p, _ := startShell(t, signals["proxy"])
		signals[to] <- syscall.SIGTERM
		if status, err := p.Wait(signals["caller"]); status != 143 || err != nil {
			t.Errorf("SIGTERM to the %s: status %d, %v; want 143", to, status, err)
		}
	}
}

func TestCallersDeathHangsUpCommand(t *testing.T) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // under nohup, the command would inherit an ignored signal
	defer signal.Stop(hangups)
	p, _ := startShell(t, nil)
	_ = p.conn.CloseWrite()
	if status, err := p.Wait(nil); status != 129 || err != nil {
		t.Errorf("status %d, %v; want 129", status, err)
	}
}

func TestStartReportsMissingProgram(t *testing.T) {
	r, w := pipe(t)
	if _, err := Start(Command{Path: "/missing"}, [3]*os.File{r, w, w}, serve(nil)); err == nil || !strings.Contains(err.Error(), "/missing") {
		t.Errorf("error is %v, want one that names the program", err)
	}
}
