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

	"github.com/gorun-ml/gorun/internal/checksum"
)

//go:embed remote.sh
var remote string

// bootstrap is all that the account's login shell has to understand: bash, dash, zsh, fish, csh and
// tcsh read it alike, because between its quotes is no newline, quote, backslash or exclamation mark.
// The script follows on standard input once the shell has said that it reads there. The empty line
// ends what a start file may have printed without one.
const bootstrap = `exec /bin/sh -c 'echo; echo "gorun: shell"; read -r size && eval "$(head -c "$size")"'`

// SSH starts gorun on a host in one login. The host needs no more than a shell: gorun is
// sent there unless it is there already, under its digest.
type SSH struct {
	Command []string // with its options; ssh where empty
	Program string   // this gorun
	Args    []string
	Connect time.Duration // for the login; 5 s where zero

	bounds bounds
}

const (
	loginWithin = 5 * time.Second
	outputBytes = 1 << 20
)

// How many of ssh's probes, two seconds apart, may go unanswered. A paused host's sshd answers none, and
// ending the connection would end its ranks. So the job decides when an agent's host is lost.
const (
	commandProbes = 2
	agentProbes   = 24 * 60 * 60 / 2
)

// Start returns when gorun runs on the host and has its configuration, or says why it doesn't.
func (s SSH) Start(ctx context.Context, host string, config []byte) (*Agent, error) {
	a, err := s.login(ctx, host, agentProbes, func(a *Agent) error { return a.serve(config, 1) })
	if err != nil {
		return nil, err
	}
	a.watch()
	return a, nil
}

// Output is what gorun, run on the host, writes to standard output.
func (s SSH) Output(ctx context.Context, host string) (out []byte, err error) {
	a, err := s.login(ctx, host, commandProbes, func(a *Agent) (err error) {
		_ = a.in.Close() // there is nothing for it to read
		if out, err = io.ReadAll(io.LimitReader(a.out, outputBytes)); err == nil && len(out) == 0 {
			err = errors.New("ended without a word")
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	a.watch()
	return out, a.Close()
}

// login has the host run gorun, and talk do what there is to do with it.
func (s SSH) login(ctx context.Context, host string, probes int, talk func(*Agent) error) (*Agent, error) {
	program, err := s.program()
	if err != nil {
		return nil, err
	}
	defer func() { _ = program.Close() }() // only read from
	connect := s.Connect
	if connect <= 0 {
		connect = loginWithin
	}
	words := append(s.command(), "-T",
		"-o", "BatchMode=yes", "-o", fmt.Sprintf("ConnectTimeout=%d", max(1, int(connect.Seconds()))),
		"-o", "ServerAliveInterval=2", "-o", fmt.Sprintf("ServerAliveCountMax=%d", probes),
		"--", host, bootstrap)
	bounds := s.bounds.orDefault()
	a, err := start(host, words, nil, bounds.leave)
	if err != nil {
		return nil, err
	}
	within, cancel := context.WithTimeoutCause(ctx, connect+bounds.send+bounds.ready, errors.New("ssh takes too long"))
	defer cancel()
	began := false
	err = a.within(within, func() error { return s.converse(a, program, &began, talk) })
	if err != nil && !began && errors.Is(within.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("%w: its login shell has not run gorun's command: does a start file there wait for input, or start another shell?", err)
	}
	if err != nil {
		return nil, plain(host, err)
	}
	return a, nil
}

// script is what the host's /bin/sh runs.
func (s SSH) script(p *program) string {
	return fmt.Sprintf("DIGEST=%s SIZE=%d\n%s\nexec \"$self\" %s", p.digest, p.size, remote, quoted(s.Args))
}

func (s SSH) command() []string {
	if len(s.Command) == 0 {
		return []string{"ssh"}
	}
	return append([]string{}, s.Command...)
}

// converse answers the shell until gorun runs, and then talks to that. It sets began when the shell
// has run the first command.
func (s SSH) converse(a *Agent, p *program, began *bool, talk func(*Agent) error) error {
	for {
		line, err := a.line()
		if err != nil {
			return err
		}
		said, ours := strings.CutPrefix(line, "gorun: ") // a login may greet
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
				return fmt.Errorf("is %s, this gorun is for %s/%s", theirs, runtime.GOOS, runtime.GOARCH)
			}
		case said == "need":
			if _, err := io.Copy(a.in, io.NewSectionReader(p, 0, p.size)); err != nil {
				return fmt.Errorf("sending gorun: %w", err)
			}
		case said == "have" || said == "kept":
			return talk(a)
		}
	}
}

// program is the gorun to be sent.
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
	_ = f.Close() // only read from
	return nil, err
}

// runsHere compares what uname -sm says with what this program was built for.
func runsHere(platform string) bool {
	machine, ok := map[string]string{
		"x86_64": "amd64", "amd64": "amd64", "aarch64": "arm64", "arm64": "arm64",
	}[strings.ToLower(platform[strings.LastIndexByte(platform, ' ')+1:])]
	system, _, _ := strings.Cut(strings.ToLower(platform), " ")
	return ok && machine == runtime.GOARCH && system == runtime.GOOS
}

// plain turns what ssh says into what to do about it.
func plain(host string, err error) error {
	var f *Failure
	if !errors.As(err, &f) || f.Status != 255 { // ssh's own
		return err
	}
	switch said := f.Text; {
	case strings.Contains(said, "Permission denied"):
		f.Text = fmt.Sprintf("ssh may not log in without a password (%s): set up a key, for example with ssh-copy-id %s", strings.TrimRight(said, "."), host)
	case strings.Contains(said, "Host key verification failed"):
		f.Text = fmt.Sprintf("its host key is not the one that is known, or none is: log in once with ssh %s and look at it", host)
	case strings.Contains(said, "Could not resolve hostname"):
		f.Text = "its name does not resolve: " + strings.TrimPrefix(said, "ssh: Could not resolve hostname ")
	default:
		f.Text = strings.TrimPrefix(said, "ssh: ")
	}
	return f
}

// Way is where ssh connects to for a name, which may be an alias: a host and a port, and via
// what, if that is not this host itself. What ssh doesn't say is "".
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

// Addr is the address behind a name that ssh may know as an alias.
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

// quoted writes words so that a shell reads the same.
func quoted(words []string) string {
	all := make([]string, len(words))
	for i, w := range words {
		all[i] = "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
	}
	return strings.Join(all, " ")
}
