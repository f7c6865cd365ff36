package server

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/serving/access"
)

// mux is an HTTP router in which every route has an access.Action that the caller's roles must allow. Add routes
// with Server.route, Server.routeSome or Server.verb.
type mux struct {
	routes  *http.ServeMux
	actions map[string]access.Action // by pattern
	verbs   map[string]handler
}

func newMux() *mux {
	return &mux{http.NewServeMux(), make(map[string]access.Action), make(map[string]handler)}
}

// pattern returns the pattern of the route that matches r.
func (m *mux) pattern(r *http.Request) string {
	_, pattern := m.routes.Handler(r)
	return pattern
}

// route registers h for callers that may perform action on the {model} in the path. If the pattern has no {model},
// callers need permission for all models.
func (s *Server) route(pattern string, action access.Action, h handler) {
	s.mux.actions[pattern] = action
	s.mux.routes.Handle(pattern, s.guarded(action, h))
}

// routeSome registers h for callers that may perform action on at least one model. The handler must check the
// specific model with Server.may or Server.sees.
func (s *Server) routeSome(pattern string, action access.Action, h handler) {
	s.mux.actions[pattern] = action
	s.mux.routes.Handle(pattern, s.guardedSome(action, h))
}

// verbs is the ServeMux pattern that matches the KServe V1 routes POST /v1/models/MODEL:VERB, such as :predict.
const verbs = "POST /v1/models/{verb}"

// verb registers h for POST /v1/models/MODEL:VERB, for callers that may perform action on that model. The model's
// name is in the path value "model".
func (s *Server) verb(verb string, action access.Action, h handler) {
	if len(s.mux.verbs) == 0 {
		s.mux.routes.Handle(verbs, handler(s.byVerb))
	}
	s.mux.actions["POST /v1/models/{model}:"+verb] = action
	s.mux.verbs[verb] = s.guarded(action, h)
}

func (s *Server) byVerb(w http.ResponseWriter, r *http.Request) error {
	name, verb, _ := strings.Cut(r.PathValue("verb"), ":")
	h := s.mux.verbs[verb]
	if h == nil {
		others := ""
		for _, verb := range slices.Sorted(maps.Keys(s.mux.verbs)) {
			if verb != "predict" {
				others += " or :" + verb
			}
		}
		return withStatus(http.StatusNotFound, fmt.Errorf("%s: want /v1/models/MODEL:predict%s", r.URL.Path, others))
	}
	r.SetPathValue("model", name)
	return h(w, r)
}
