//go:build train

package page

import "net/http"

// metrics returns a handler that explains how to get metrics. The train build tag omits the Prometheus library,
// which is slow to compile.
func (p *Page) metrics() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "this is a training-only build; run make build to get bin/gorun, which serves /metrics", http.StatusNotImplemented)
	})
}
