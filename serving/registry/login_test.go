package registry

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
)

// Registries refuse an expired password with 401 or, like ECR, with 403.
func TestANewLoginIsRead(t *testing.T) {
	for _, status := range []int{http.StatusUnauthorized, http.StatusForbidden} {
		var valid atomic.Value
		host := serve(t, func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("WWW-Authenticate", `Basic realm="here"`)
				switch _, password, given := r.BasicAuth(); {
				case !given:
					w.WriteHeader(http.StatusUnauthorized)
				case password != valid.Load():
					w.WriteHeader(status)
				default:
					next.ServeHTTP(w, r)
				}
			})
		})
		docker := t.TempDir()
		t.Setenv("DOCKER_CONFIG", docker)
		rotate := func(password string) {
			valid.Store(password)
			config := fmt.Appendf(nil, `{"auths": {%q: {"auth": %q}}}`, host, base64.StdEncoding.EncodeToString([]byte("me:"+password)))
			if err := os.WriteFile(filepath.Join(docker, "config.json"), config, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		rotate("morning")
		repo := repository(t, host+"/digits:1")
		push(t, written(t), repo)
		rotate("evening")
		if _, err := repo.Digest(t.Context()); err != nil {
			t.Errorf("after %d: %v", status, err)
		}
	}
}
