package deployment

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/google/go-containerregistry/pkg/registry"
)

var (
	programs = flag.String("programs", "", "`folder` with gorun, mnist, retrain and alertmanager")
	tools    = flag.String("tools", "", "`folder` usr/bin of Debian's unpacked packages")
)

// patience bounds each wait.
const patience = 3 * time.Minute

// world is what surrounds a server: a folder, a registry, an issuer of tokens, and a receiver of webhooks.
type world struct {
	*testing.T
	dir, repository, issuer, hooks string
	tokens                         map[string]string // by group
	began                          time.Time

	mu    sync.Mutex
	heard []string // path and body of each webhook
}

func newWorld(t *testing.T) *world {
	w := &world{T: t, dir: t.TempDir(), tokens: make(map[string]string), began: time.Now()}
	serve := func(h http.Handler) string {
		s := httptest.NewServer(h)
		t.Cleanup(s.Close)
		return s.URL
	}
	oci := serve(registry.New(registry.Logger(log.New(io.Discard, "", 0)), registry.WithReferrersSupport(true)))
	w.repository = strings.TrimPrefix(oci, "http://") + "/digits"
	w.hooks = serve(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // half a body matches nothing
		w.mu.Lock()
		defer w.mu.Unlock()
		w.heard = append(w.heard, r.URL.Path+" "+string(body))
	}))
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	w.check(err)
	keys := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: oidc.ES256}}, Algorithms: []string{oidc.ES256}}
	w.issuer = serve(keys)
	keys.SetIssuer(w.issuer)
	for group, name := range map[string]string{"shop": "till", "monitoring": "prometheus", "science": "ada"} {
		claims := fmt.Sprintf(`{"iss":%q,"aud":"models","sub":%q,"groups":[%q],"exp":%d}`, w.issuer, name, group, time.Now().Add(time.Hour).Unix())
		w.tokens[group] = oidctest.SignIDToken(key, "k", oidc.ES256, claims)
	}
	return w
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) tell(format string, args ...any) {
	w.Helper()
	w.Logf("%4.1f s  %s", time.Since(w.began).Seconds(), fmt.Sprintf(format, args...))
}

func (w *world) write(name, text string) {
	w.Helper()
	w.check(os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o600))
}

func (w *world) read(name string) string {
	w.Helper()
	text, err := os.ReadFile(filepath.Join(w.dir, name))
	w.check(err)
	return string(text)
}

// has wants a text to match each pattern.
func (w *world) has(text string, patterns ...string) {
	w.Helper()
	for _, p := range patterns {
		if !regexp.MustCompile(p).MatchString(text) {
			w.Fatalf("want %s in:\n%s", p, text)
		}
	}
}

// hasHeard says whether a webhook has arrived that holds all of some texts.
func (w *world) hasHeard(texts ...string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.heard, func(hook string) bool {
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(hook, text) })
	})
}

// until waits for what other processes bring about.
func (w *world) until(what string, holds func() bool) {
	w.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(patience); !holds(); <-tick.C {
		if time.Now().After(end) {
			w.Fatalf("no %s within %v", what, patience)
		}
	}
}

// gorun runs a command line, wants an exit status, and returns the output.
func (w *world) gorun(status int, format string, args ...any) string {
	w.Helper()
	line := fmt.Sprintf(format, args...)
	cmd := exec.CommandContext(w.Context(), filepath.Join(*programs, "gorun"), strings.Fields(line)...)
	cmd.Dir = w.dir
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != status {
		w.Fatalf("gorun %s: %v, want status %d\n%s", line, err, status, out)
	}
	return string(out)
}

// start starts a server, and returns the address that it says. stop ends it, at the latest with the test.
func (w *world) start(program, line string) (address string, stop func() error) {
	w.Helper()
	name := filepath.Base(program) + ".log"
	out, err := os.Create(filepath.Join(w.dir, name))
	w.check(err)
	cmd := exec.Command(program, strings.Fields(line)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = w.dir, out, out
	w.check(errors.Join(cmd.Start(), out.Close()))
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	stop = sync.OnceValue(func() error {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended
		defer time.AfterFunc(patience, func() { _ = cmd.Process.Kill() }).Stop()
		return <-ended
	})
	w.Cleanup(func() {
		if err := stop(); w.Failed() {
			w.Logf("%s (%v):\n%s", name, err, w.read(name))
		}
	})
	listening := regexp.MustCompile(`(?i)listening on(?:" address=| http://)(127\.0\.0\.1:[1-9]\d*)\D`)
	w.until("address in "+name, func() bool {
		if len(ended) > 0 {
			w.Fatalf("%s has ended", program)
		}
		return listening.MatchString(w.read(name))
	})
	return listening.FindStringSubmatch(w.read(name))[1], stop
}

// monitor has Prometheus scrape a server and evaluate the manual's rules. Alerts arrive at /alertmanager.
func (w *world) monitor(server string) (prometheus string) {
	w.write("alertmanager.yml", fmt.Sprintf(`
route: {receiver: test, group_by: [alertname, version], group_wait: 0s}
receivers: [{name: test, webhook_configs: [{url: "%s/alertmanager"}]}]
`, w.hooks))
	w.check(os.Symlink(filepath.Dir(*tools), filepath.Join(w.dir, "usr"))) // for its templates
	alertmanager, _ := w.start(filepath.Join(*programs, "alertmanager"),
		"--config.file alertmanager.yml --storage.path alerts --web.listen-address 127.0.0.1:0 --cluster.listen-address=")
	rules, err := filepath.Abs("../../../docs/prometheus/drift.yml")
	w.check(err)
	w.write("token", w.tokens["monitoring"])
	w.write("prometheus.yml", fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
alerting: {alertmanagers: [{static_configs: [{targets: [%q]}]}]}
scrape_configs: [{job_name: gorun, authorization: {credentials_file: token}, static_configs: [{targets: [%q]}]}]
`, rules, alertmanager, server))
	prometheus, _ = w.start(filepath.Join(*tools, "prometheus"),
		"--config.file prometheus.yml --storage.tsdb.path tsdb --web.listen-address 127.0.0.1:0 --rules.alert.resend-delay 1s")
	return prometheus
}
