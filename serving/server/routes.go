package server

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/gorun-ml/gorun/serving/access"
)

func (s *Server) routes() {
	s.route("GET /{$}", access.Open, showPage)
	for _, path := range []string{"/v2", "/v2/{$}"} { // the protocol's text uses the first path, its OpenAPI spec the second
		s.routeSome("GET "+path, access.Observe, func(w http.ResponseWriter, _ *http.Request) error {
			return answer(w, map[string]any{"name": "gorun", "version": s.config.Version, "extensions": []string{"binary_tensor_data", "classification"}})
		})
	}
	s.route("GET /v2/health/live", access.Open, healthy)
	s.route("GET /v2/health/ready", access.Open, s.ready)
	for _, model := range []string{"/v2/models/{model}", "/v2/models/{model}/versions/{version}"} {
		s.route("GET "+model, access.Observe, s.withVersion(s.metadata))
		s.route("GET "+model+"/ready", access.Observe, s.modelReady)
		s.route("GET "+model+"/config", access.Observe, s.withVersion(s.tritonConfig))
		s.route("GET "+model+"/preprocessing", access.Observe, s.withVersion(s.preprocessing))
		s.route("GET "+model+"/drift", access.Observe, s.showDrift)
		s.route("POST "+model+"/infer", access.Predict, s.withVersion(s.infer))
	}
	s.route("POST /v2/models/{model}/labels", access.Promote, s.label)
	s.routeSome("POST /v2/repository/index", access.Observe, s.index)
	s.routeSome("GET /metrics", access.Observe, s.showMetrics)

	// The KServe V1 protocol.
	s.routeSome("GET /v1/models", access.Observe, s.list)
	s.route("GET /v1/models/{model}", access.Observe, s.modelReadyV1)
	s.verb("predict", access.Predict, s.withVersion(s.predict))
	s.verb("explain", access.Explain, s.withVersion(s.explain))

	s.writerRoutes()

	// SageMaker, Azure ML.
	s.route("GET /ping", access.Open, s.ready)
	s.routeSome("POST /invocations", access.Predict, s.predictDefault)
	s.routeSome("POST /score", access.Predict, s.predictDefault)

	s.route(catchAll, access.Open, s.unknown)
}

// catchAll is the pattern that matches when no other route does.
const catchAll = "/"

// unknown handles unknown paths and unsupported methods.
func (s *Server) unknown(w http.ResponseWriter, r *http.Request) error {
	var allowed []string
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		if s.mux.pattern(&http.Request{Method: method, URL: r.URL, Host: r.Host}) != catchAll {
			allowed = append(allowed, method)
		}
	}
	switch {
	case allowed != nil:
		w.Header().Set("Allow", strings.Join(allowed, ", "))
		return withStatus(http.StatusMethodNotAllowed, fmt.Errorf("%s takes %s, not %s", r.URL.Path, strings.Join(allowed, " or "), r.Method))
	case strings.HasPrefix(r.URL.Path, "/v2/repository/"):
		return withStatus(http.StatusNotFound, fmt.Errorf("%s: models are loaded and unloaded when their directories change, not through the API", r.URL.Path))
	}
	return withStatus(http.StatusNotFound, fmt.Errorf("no route for %s: GET /v2 and GET /v1/models show what is served", r.URL.Path))
}

// handler returns the handler for r. The health and prediction paths that a hosting platform requires
// (Config.Routes) take precedence over all other routes.
func (s *Server) handler(r *http.Request) http.Handler {
	switch {
	case r.URL.Path == s.config.Routes.Health && reads(r):
		return handler(s.ready)
	case r.URL.Path == s.config.Routes.Predict && r.Method == http.MethodPost:
		return s.guardedSome(access.Predict, s.predictDefault)
	}
	return s.mux.routes
}

func reads(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

func (s *Server) ready(w http.ResponseWriter, _ *http.Request) error {
	if s.draining.Load() {
		return withStatus(http.StatusServiceUnavailable, errors.New("the server is shutting down"))
	}
	return healthy(w, nil)
}

// healthy responds to both liveness and readiness checks, with the JSON fields "live" and "ready". The protocol
// specification requires "live" for both checks, but KServe's client reads "ready".
func healthy(w http.ResponseWriter, _ *http.Request) error {
	return answer(w, map[string]bool{"live": true, "ready": true})
}

// allowed authenticates the client of r and applies its rate limit. It returns nil if the request may proceed, and
// otherwise the refusal. Health checks are exempt, because probes seldom have a token. The web page is also exempt,
// because it shows no data without a token.
func (s *Server) allowed(r *http.Request, q *requestInfo) *refusal {
	if reads(r) && (r.URL.Path == "/" || s.isHealth(r.URL.Path)) {
		return nil
	}
	return s.identify(r.Context(), q, "http", r.Header.Get("Authorization"), r.TLS)
}

// isHealth reports whether path is a health check.
func (s *Server) isHealth(path string) bool {
	switch path {
	case "/v2/health/live", "/v2/health/ready", "/ping", s.config.Routes.Health:
		return true
	}
	return false
}
