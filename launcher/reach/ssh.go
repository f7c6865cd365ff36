package reach

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/net/transfer"
	"github.com/gorun-ml/gorun/internal/sys/checksum"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
)

//go:embed remote.sh
var remote string

// bootstrap is the only command that the account's login shell has to parse. bash, dash, zsh, fish, csh and tcsh
// all parse it the same way, because the quoted part contains no newline, single quote, backslash or exclamation
// mark. The script is sent on standard input after the shell prints "gorun: shell". The first echo terminates any
// partial line that a startup file has printed.
const bootstrap = `exec /bin/sh -c 'echo; echo "gorun: shell"; read -r size && eval "$(head -c "$size")"'`

// SSH starts gorun on a host with a single login. The host needs only a shell. The gorun binary is uploaded unless
// the host already has a copy with the same digest.
type SSH struct {
	Command []string // command and options; defaults to ssh
	Program string   // path of this gorun binary
	Args    []string
	Connect time.Duration // login timeout; 0 for 5 s

	bounds timeouts
}

const (
	loginWithin = 5 * time.Second
	outputBytes = 1 << 20
)

// Number of ssh keepalive probes, two seconds apart, that may go unanswered. The limit for agents is very high,
// because a paused host's sshd doesn't respond and closing the connection would kill its ranks. The job itself
// decides when an agent's host is lost.
const (
	commandProbes = 2
	agentProbes   = 24 * 60 * 60 / 2
)

// Start starts gorun on host, and returns once it has received config and is ready.
func (s SSH) Start(ctx context.Context, host string, config []byte) (*Agent, error) {
	a, err := s.login(ctx, host, agentProbes, func(a *Agent) error { return a.serve(config, 1) })
	if err != nil {
		return nil, err
	}
	a.watch()
	return a, nil
}

// Output runs gorun on host and returns its standard output.
func (s SSH) Output(ctx context.Context, host string) (out []byte, err error) {
	a, err := s.login(ctx, host, commandProbes, func(a *Agent) (err error) {
		_ = a.in.Close() // the command takes no input
		if out, err = io.ReadAll(io.LimitReader(a.out, outputBytes)); err == nil && len(out) == 0 {
			err = errors.New("exited without output")
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	a.watch()
	return out, a.Close()
}

// login starts gorun on host and calls talk to communicate with it.
func (s SSH) login(ctx context.Context, host string, probes int, talk func(*Agent) error) (*Agent, error) {
	program, err := s.program()
	if err != nil {
		return nil, err
	}
	defer func() { _ = program.Close() }() // read-only
	connect := s.Connect
	if connect <= 0 {
		connect = loginWithin
	}
	words := append(s.command(), "-T",
		"-o", "BatchMode=yes", "-o", fmt.Sprintf("ConnectTimeout=%d", max(1, int(connect.Seconds()))),
		"-o", "ServerAliveInterval=2", "-o", fmt.Sprintf("ServerAliveCountMax=%d", probes),
		"--", host, bootstrap)
	bounds := s.bounds.orDefault()
	a, err := start(host, ignoringSignals(words), nil, bounds.leave)
	if err != nil {
		return nil, err
	}
	stalled := fmt.Errorf("ssh timed out after %v without progress", bounds.stall)
	within, watchdog := transfer.NewWatchdog(ctx, bounds.stall, stalled)
	defer watchdog.Stop()
	began := false
	err = a.within(within, func() error {
		if err := s.converse(within, a, program, watchdog, &began); err != nil {
			return err
		}
		return talk(a)
	})
	if !began && (errors.Is(err, stalled) || errors.Is(err, context.DeadlineExceeded)) {
		err = fmt.Errorf("%w: the login shell did not run gorun's command: "+
			"check whether a startup file on that host waits for input or starts another shell", err)
	}
	if err != nil {
		return nil, explainSSHError(host, err)
	}
	return a, nil
}

// ignoringSignals returns a command that runs words with a scheduler's signals ignored. Schedulers send them to all of
// a job's processes, and the ranks need the connection in order to save. ssh leaves ignored signals ignored.
func ignoringSignals(words []string) []string {
	if _, err := exec.LookPath(words[0]); err != nil {
		return words // start explains the error
	}
	return append([]string{"/bin/sh", "-c", `trap '' HUP INT QUIT TERM USR1 USR2 ALRM XCPU; exec "$@"`, "sh"}, words...)
}

// script returns the script that the host's /bin/sh runs.
func (s SSH) script(p *program) string {
	return fmt.Sprintf("DIGEST=%s SIZE=%d\n%s\nexec \"$self\" %s", p.digest, p.size, remote, quoted(s.Args))
}

func (s SSH) command() []string {
	if len(s.Command) == 0 {
		return []string{"ssh"}
	}
	return append([]string{}, s.Command...)
}

// converse answers the prompts of the bootstrap script on the remote host, uploading the gorun binary if needed.
// It returns once gorun starts there. It sets *began once the login shell has run the bootstrap command.
func (s SSH) converse(ctx context.Context, a *Agent, p *program, watchdog *transfer.Watchdog, began *bool) error {
	last := ""
	for {
		line, err := a.line()
		if err != nil {
			return err
		}
		said, ours := strings.CutPrefix(line, "gorun: ") // other lines may be a login banner
		if ours && said != last {                        // a "received" line repeats while the upload is stalled
			last = said
			watchdog.Reset()
		}
		switch {
		case !ours:
		case said == "shell":
			*began = true
			script := s.script(p)
			if _, err := fmt.Fprintf(a.in, "%d\n%s", len(script), script); err != nil {
				return fmt.Errorf("sending the script that starts gorun: %w", err)
			}
		case strings.HasPrefix(said, "platform "):
			if theirs := strings.TrimPrefix(said, "platform "); !runsHere(theirs) {
				return fmt.Errorf("runs %s, but this gorun is built for %s/%s", theirs, runtime.GOOS, runtime.GOARCH)
			}
		case said == "need":
			to := io.MultiWriter(a.in, watchdog, logs.BeginUpload(ctx, a.name, p.size))
			if _, err := io.Copy(to, io.NewSectionReader(p, 0, p.size)); err != nil {
				return fmt.Errorf("sending gorun: %w", err)
			}
		case said == "have" || said == "kept":
			return nil
		}
	}
}

// program is the gorun binary to upload.
type program struct {
	*os.File
	size   int64
	digest string
}

func (s SSH) program() (*program, error) {
	f, err := os.Open(s.Program)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil {
		var sum string
		if sum, err = checksum.Program(s.Program); err == nil {
			return &program{f, info.Size(), sum}, nil
		}
	}
	_ = f.Close() // read-only
	return nil, err
}

// runsHere reports whether the output of uname -sm matches the platform that this binary was built for.
func runsHere(platform string) bool {
	machine, ok := map[string]string{
		"x86_64": "amd64", "amd64": "amd64", "aarch64": "arm64", "arm64": "arm64",
	}[strings.ToLower(platform[strings.LastIndexByte(platform, ' ')+1:])]
	system, _, _ := strings.Cut(strings.ToLower(platform), " ")
	return ok && machine == runtime.GOARCH && system == runtime.GOOS
}

// explainSSHError rewrites common ssh errors to include a remedy.
func explainSSHError(host string, err error) error {
	var f *Failure
	if !errors.As(err, &f) || f.Status != 255 { // ssh itself fails with status 255
		return err
	}
	switch said := f.Text; {
	case strings.Contains(said, "Permission denied"):
		f.Text = fmt.Sprintf("ssh cannot log in without a password (%s): set up a key, for example with ssh-copy-id %s", strings.TrimRight(said, "."), host)
	case strings.Contains(said, "Host key verification failed"):
		f.Text = fmt.Sprintf("its host key is unknown or has changed: log in once with ssh %s and verify it", host)
	case strings.Contains(said, "Could not resolve hostname"):
		f.Text = "its name does not resolve: " + strings.TrimPrefix(said, "ssh: Could not resolve hostname ")
	default:
		f.Text = strings.TrimPrefix(said, "ssh: ")
	}
	return f
}

// Way resolves host, which may be an alias, through the ssh configuration. It returns the real host name, the port,
// and the proxy (ProxyJump or ProxyCommand). port and via are "" if ssh doesn't report them.
func (s SSH) Way(host string) (name, port, via string) {
	name = host[strings.LastIndexByte(host, '@')+1:]
	ctx, cancel := context.WithTimeout(context.Background(), loginWithin)
	defer cancel()
	words := append(s.command(), "-G", "--", host)
	out, err := exec.CommandContext(ctx, words[0], words[1:]...).Output()
	if err != nil {
		return name, "", ""
	}
	for line := range strings.Lines(string(out)) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), " "); key {
		case "hostname":
			name = value
		case "port":
			port = value
		case "proxyjump", "proxycommand":
			if value != "none" {
				via = value
			}
		}
	}
	return name, port, via
}

// Addr returns the IP address of host, which may be an ssh alias.
func (s SSH) Addr(host string) (string, error) {
	name, _, _ := s.Way(host)
	ctx, cancel := context.WithTimeout(context.Background(), loginWithin)
	defer cancel()
	addrs, err := net.DefaultResolver.LookupHost(ctx, name)
	if err != nil {
		return "", fmt.Errorf("host %s: its name does not resolve: %w", host, err)
	}
	return addrs[0], nil
}

// quoted quotes words for a POSIX shell.
func quoted(words []string) string {
	all := make([]string, len(words))
	for i, w := range words {
		all[i] = "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
	}
	return strings.Join(all, " ")
}
