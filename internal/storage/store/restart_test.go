package store

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
)

// A write that the test store received before it was killed must not take effect after the client's next write.
func TestRestartDiscardsPendingWrite(t *testing.T) {
	for _, scheme := range storetest.Schemes() {
		t.Run(scheme, func(t *testing.T) {
			server := storetest.Start(scheme)
			defer server.Close()
			release, handled := make(chan struct{}), make(chan struct{})
			server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				data, err := io.ReadAll(r.Body)
				if err != nil {
					t.Error(err)
				}
				r.Body = io.NopCloser(bytes.NewReader(data))
				if string(data) == "old" {
					defer close(handled)
					server.Restart()
					<-release
				}
				server.ServeHTTP(w, r)
			})
			b := open(t, server.Address("runs"), server.Lookup)
			b.policy.tries = 1
			if b.Put(t.Context(), "x", body("old")) == nil {
				t.Fatal("a write to a killed store succeeded")
			}
			b.policy.tries = hasty.tries
			err := b.Put(t.Context(), "x", body("new"))
			close(release)
			check(t, err)
			<-handled
			if got := text(t, b, "x"); got != "new" {
				t.Errorf("the object holds %q, want new", got)
			}
		})
	}
}
