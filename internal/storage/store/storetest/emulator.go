package storetest

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// emulators is the directory of the programs that scripts/e2e/stores installs.
var emulators = flag.String("emulators", "", "use versitygw, fake-gcs-server and azurite-blob from this `directory` as the test object stores")

// An emulator is an object store process that keeps its objects in a directory.
type emulator struct {
	scheme, dir string
	address     string

	mu     sync.RWMutex // held while it restarts
	cmd    *exec.Cmd
	output bytes.Buffer
}

// startEmulator starts an emulator and returns once its bucket exists.
func startEmulator(scheme, dir string) *emulator {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	must(l.Close())
	e := &emulator{scheme: scheme, dir: filepath.Join(dir, "objects"), address: l.Addr().String()}
	must(os.MkdirAll(filepath.Join(e.dir, Bucket), 0o700)) // this creates the bucket for versitygw and fake-gcs-server
	e.start()
	if scheme == "az" {
		r, err := http.NewRequest(http.MethodPut, "http://"+e.address+"/"+account+"/"+Bucket+"?restype=container&"+SAS(time.Now().Add(time.Hour)), nil)
		must(err)
		resp, err := http.DefaultClient.Do(r)
		must(err)
		must(resp.Body.Close())
		if resp.StatusCode != http.StatusCreated {
			must(fmt.Errorf("azurite did not create the container: %s", resp.Status))
		}
	}
	return e
}

func (e *emulator) command() *exec.Cmd {
	host, port, _ := strings.Cut(e.address, ":")
	program := func(name string) string { return filepath.Join(*emulators, name) }
	switch e.scheme {
	case "gs":
		return exec.Command(program("fake-gcs-server"), "-scheme", "http", "-host", host, "-port", port, "-log-level", "error",
			"-backend", "filesystem", "-filesystem-root", e.dir, "-data", filepath.Join(e.dir, "none"))
	case "az":
		cmd := exec.Command(program("azurite-blob"), "--blobHost", host, "--blobPort", port, "--location", e.dir, "--silent", "--disableTelemetry")
		cmd.Env = append(cmd.Environ(), "AZURITE_ACCOUNTS="+account+":"+encode([]byte(accountKey)))
		return cmd
	}
	return exec.Command(program("versitygw"), "--port", e.address, "--access", key, "--secret", secret, "--region", region, "--quiet", "posix", e.dir)
}

// start starts the process and waits until it is listening.
func (e *emulator) start() {
	e.output.Reset()
	e.cmd = e.command()
	e.cmd.Stdout, e.cmd.Stderr = &e.output, &e.output
	must(e.cmd.Start())
	const patience = time.Minute
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(patience); time.Now().Before(end); <-tick.C {
		if c, err := net.Dial("tcp", e.address); err == nil {
			must(c.Close())
			return
		}
	}
	e.kill(os.Kill)
	must(fmt.Errorf("%s is not listening after %v: %s", e.cmd.Path, patience, &e.output))
}

func (e *emulator) kill(signal os.Signal) {
	must(e.cmd.Process.Signal(signal))
	_ = e.cmd.Wait() // it was killed
}

// restart kills the store mid-operation and starts it again. New connections wait until it is back.
func (e *emulator) restart() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.scheme == "az" {
		e.kill(os.Interrupt) // azurite saves its index only every 5 s, and would lose acknowledged writes
	} else {
		e.kill(os.Kill)
	}
	e.start()
}

// handler returns a proxy that forwards requests unchanged, since a signature may cover the host name. If the store
// is down, the connection is aborted.
func (e *emulator) handler() http.Handler {
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", e.address
			r.Out.Host = r.In.Host
		},
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
				e.mu.RLock()
				defer e.mu.RUnlock()
				return new(net.Dialer).DialContext(ctx, network, address)
			},
			DisableCompression: true, DisableKeepAlives: true,
		},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		ErrorLog:     quiet(),
	}
}

// Bare gives benchmarks direct access to the external object store emulator, bypassing the Server's validation of
// requests. It returns the environment variables for a client, and the curl arguments that upload an object with
// the given name.
func (s *Server) Bare(name string) (env Environment, curl []string) {
	at := "http://" + s.emulator.address
	switch s.scheme {
	case "gs":
		return Environment{"STORAGE_EMULATOR_HOST": at}, []string{"-X", "POST", at + "/upload/storage/v1/b/" + Bucket + "/o?uploadType=media&name=" + name}
	case "az":
		sas := SAS(time.Now().Add(time.Hour))
		return Environment{"AZURE_STORAGE_CONNECTION_STRING": "BlobEndpoint=" + at + "/" + account + ";SharedAccessSignature=" + sas},
			[]string{"-H", "x-ms-blob-type: BlockBlob", at + "/" + account + "/" + Bucket + "/" + name + "?" + sas}
	}
	return s.Login("").With("AWS_ENDPOINT_URL", at),
		[]string{
			"--aws-sigv4", "aws:amz:" + region + ":s3", "--user", key + ":" + secret,
			"-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", at + "/" + Bucket + "/" + name,
		}
}
