// Package browser drives Chromium for tests of web pages.
package browser

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/net/websocket"
)

var screenshot = flag.String("screenshot", "", "file name `prefix` for the PNG screenshots that page tests take")

// A Page is a Chromium tab, controlled through the DevTools protocol.
type Page struct {
	t      *testing.T
	conn   *websocket.Conn
	id     int
	loaded bool
}

// Open starts Chromium and loads url. It skips the test if Chromium is not installed.
func Open(t *testing.T, url string) *Page {
	t.Helper()
	program, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("chromium is missing: apt-get install chromium")
	}
	data, err := os.MkdirTemp("", "chromium")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, "--headless", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--window-size=900,900",
		"--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", // a page under test must not load external resources
		"--remote-debugging-port=0", "--remote-allow-origins=*", "--user-data-dir="+data, "about:blank")
	if os.Geteuid() == 0 { // Chromium can't run as root with its sandbox
		cmd.Args = append(cmd.Args, "--no-sandbox")
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // kill the whole process group
		cmd.Wait()
		for os.RemoveAll(data) != nil { // a dying process may still be writing
			runtime.Gosched()
		}
	})
	lines := bufio.NewScanner(stderr)
	address := ""
	for address == "" && lines.Scan() {
		_, address, _ = strings.Cut(lines.Text(), "DevTools listening on ")
	}
	if err := lines.Err(); err != nil {
		t.Fatal(err)
	}
	go io.Copy(io.Discard, stderr) // ends when Chromium exits
	host, _, _ := strings.Cut(strings.TrimPrefix(address, "ws://"), "/")
	var pages []struct{ Type, WebSocketDebuggerURL string }
	for {
		answer, err := http.Get("http://" + host + "/json/list")
		if err == nil {
			err = errors.Join(json.NewDecoder(answer.Body).Decode(&pages), answer.Body.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range pages {
			if p.Type != "page" {
				continue
			}
			conn, err := websocket.Dial(p.WebSocketDebuggerURL, "", "http://"+host)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			b := &Page{t: t, conn: conn}
			b.Call("Page.enable", nil, new(any))
			b.Call("Page.navigate", map[string]any{"url": url}, new(any))
			for !b.loaded {
				b.Call("Page.getFrameTree", nil, new(any))
			}
			return b
		}
	}
}

// Call calls a DevTools method and decodes its result into result.
func (b *Page) Call(method string, params map[string]any, result any) {
	b.t.Helper()
	b.id++
	if err := websocket.JSON.Send(b.conn, map[string]any{"id": b.id, "method": method, "params": params}); err != nil {
		b.t.Fatal(err)
	}
	for {
		var answer struct {
			ID     int
			Method string
			Result json.RawMessage
			Error  any
		}
		if err := websocket.JSON.Receive(b.conn, &answer); err != nil {
			b.t.Fatal(err)
		}
		if answer.ID != b.id {
			b.loaded = b.loaded || answer.Method == "Page.loadEventFired"
			continue
		}
		if answer.Error != nil {
			b.t.Fatal(answer.Error)
		}
		if err := json.Unmarshal(answer.Result, result); err != nil {
			b.t.Fatal(err)
		}
		return
	}
}

// Do evaluates JavaScript and returns its value, awaiting it if it is a promise.
func (b *Page) Do(script string) (value any) {
	b.t.Helper()
	var r struct {
		ExceptionDetails any
		Result           struct{ Value any }
	}
	b.Call("Runtime.evaluate", map[string]any{"awaitPromise": true, "returnByValue": true, "expression": script}, &r)
	if r.ExceptionDetails != nil {
		b.t.Fatalf("%s: %v", script, r.ExceptionDetails)
	}
	return r.Result.Value
}

// Until waits until a JavaScript condition is true. On timeout, it fails the test and prints the page's text.
func (b *Page) Until(condition string) {
	b.t.Helper()
	shown := b.Do(fmt.Sprintf(`(async () => {
		for (let i = 0; i < 6000; i++) {
			if (%s) return ''
			await new Promise((go) => setTimeout(go, 20))
		}
		return document.body.innerText
	})()`, condition))
	if shown != "" {
		b.t.Fatalf("%s is still false:\n%v", condition, shown)
	}
}

// Resize sets the window size, in pixels.
func (b *Page) Resize(width, height int) {
	b.t.Helper()
	b.Call("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, new(any))
}

// Shoot saves a screenshot of the window if the -screenshot flag is set.
func (b *Page) Shoot(name string) {
	b.t.Helper()
	if *screenshot == "" {
		return
	}
	b.Do(`new Promise((go) => requestAnimationFrame(() => requestAnimationFrame(go)))`)
	var r struct{ Data []byte }
	b.Call("Page.captureScreenshot", nil, &r)
	if err := os.WriteFile(*screenshot+name+".png", r.Data, 0o644); err != nil {
		b.t.Error(err)
	}
}
