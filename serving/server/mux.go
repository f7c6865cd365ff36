package server

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/serving/access"
)

// mux takes routes only together with their action: by Server.route, Server.routeSome or Server.verb.
type mux struct {
	routes  *http.ServeMux
	actions map[string]access.Action // by pattern
	verbs   map[string]http.HandlerFunc
}

func newMux() *mux {
	return &mux{http.NewServeMux(), make(map[string]access.Action), make(map[string]http.HandlerFunc)}
}

// pattern is that of the route that would answer a request.
func (m *mux) pattern(r *http.Request) string {
	_, pattern := m.routes.Handler(r)
	return pattern
}

// route answers those who may do an action with the {model} of the path. If the pattern has none, they
// must be allowed it with all models.
func (s *Server) route(pattern string, action access.Action, h http.HandlerFunc) {
	s.mux.actions[pattern] = action
	s.mux.routes.HandleFunc(pattern, s.guarded(action, h))
}

// routeSome answers those who may do an action with any model. The handler narrows that down, by
// Server.may or Server.sees.
func (s *Server) routeSome(pattern string, action access.Action, h http.HandlerFunc) {
	s.mux.actions[pattern] = action
	s.mux.routes.HandleFunc(pattern, s.guardedSome(action, h))
}

// verbs is the pattern of POST /v1/models/MODEL:VERB.
const verbs = "POST /v1/models/{verb}"

// verb is route for POST /v1/models/MODEL:VERB. The handler finds the model in the path value "model".
func (s *Server) verb(verb string, action access.Action, h http.HandlerFunc) {
	if len(s.mux.verbs) == 0 {
		s.mux.routes.HandleFunc(verbs, s.byVerb)
	}
	s.mux.actions["POST /v1/models/{model}:"+verb] = action
	s.mux.verbs[verb] = s.guarded(action, h)
}

func (s *Server) byVerb(w http.ResponseWriter, r *http.Request) {
	name, verb, _ := strings.Cut(r.PathValue("verb"), ":")
	h := s.mux.verbs[verb]
	if h == nil {
		others := ""
		for _, verb := range slices.Sorted(maps.Keys(s.mux.verbs)) {
			if verb != "predict" {
				others += " or :" + verb
			}
		}
		fail(w, http.StatusNotFound, fmt.Errorf("%s: want /v1/models/MODEL:predict%s", r.URL.Path, others))
		return
	}
	r.SetPathValue("model", name)
	h(w, r)
}
