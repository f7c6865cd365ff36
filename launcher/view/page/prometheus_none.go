//go:build train

package page

import "net/http"

// metrics says where they are. Build tag train leaves out Prometheus's library, which takes long to compile.
func (p *Page) metrics() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "this binary only trains; make build makes bin/gorun, which has /metrics", http.StatusNotImplemented)
	})
}
