package infercmd

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
)

func TestPollingAssumesRoleOnce(t *testing.T) {
	server := storetest.New()
	defer server.Close()
	env := server.Login("role")
	for _, name := range store.Variables("s3://") {
		t.Setenv(name, env[name])
	}
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	server.Disturb(func(n int, _ *http.Request) storetest.Fault {
		if n > 3 {
			stop()
		}
		return storetest.None
	})
	(&serveFlags{refresh: time.Millisecond}).pollStore(ctx, server.Address("digits"))
	if issued, _ := server.Tokens(); issued != 1 {
		t.Errorf("the role was assumed %d times, want once", issued)
	}
}
