package launcher

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/machine"
)

func FuzzLetter(f *testing.F) {
	good, err := json.Marshal(agentConfig{Job: "7f3a", Host: "h2", Broker: "127.0.0.1:1", Secret: make([]byte, control.SecretBytes), Version: "v"})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(append(good, "\nrest"...))
	f.Add([]byte("{}\n"))
	f.Add([]byte("\n"))
	f.Add(bytes.Repeat([]byte("x"), maxConfigBytes+1))
	f.Fuzz(func(t *testing.T, in []byte) {
		l, rest, err := readConfig(bytes.NewReader(in))
		if err != nil {
			if strings.ContainsRune(err.Error(), '\n') {
				t.Errorf("%q: more than one line", err)
			}
			return
		}
		if len(l.Secret) != control.SecretBytes || l.Host == "" {
			t.Errorf("took %+v", l)
		}
		left, err := io.ReadAll(rest)
		if _, after, _ := bytes.Cut(in, []byte("\n")); err != nil || !bytes.Equal(left, after) {
			t.Errorf("left %q and %v, want %q", left, err, after)
		}
	})
}

func TestALetterThatDoesNotComeIsNotWaitedForForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		defer func() { _ = w.Close() }() // unblock the reader
		var said bytes.Buffer
		if status := (JobAgent{Version: "v", In: r, Out: io.Discard, Err: &said}).Run(); status != control.StatusTemporary || !strings.Contains(said.String(), "no configuration from a launcher on standard input within 1m0s") {
			t.Errorf("status %d, %q", status, said.String())
		}
	})
}

func TestARouteToThisHost(t *testing.T) {
	if own, err := machine.RouteTo("127.0.0.1:9"); err != nil || own != "127.0.0.1" {
		t.Errorf("loopback is reached from %s (%v)", own, err)
	}
}
