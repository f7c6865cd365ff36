package server

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/gorun-ml/gorun/internal/openai"
	"github.com/gorun-ml/gorun/serving/access"
	"github.com/gorun-ml/gorun/serving/chat"
	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/serving/repository"
)

// Writer is a model that writes text. It answers on the routes that OpenAI's clients speak.
type Writer struct {
	Name   string
	Places int // tokens of a prompt and its answer together
	// Generate is that of a [generate.Model].
	Generate func(ctx context.Context, r generate.Request, piece func(text string) error) (generate.Result, error)
	// Defaults is that of a [generate.Model]. If it is nil, requests get the protocol's defaults.
	Defaults func(generate.Request) generate.Request
	// Chat gives the tokens of the prompt for a conversation. It is nil without a chat template.
	Chat func(ctx context.Context, messages []chat.Message) ([]int, error)
}

// writerVersion is what metrics and the log call a writer's only version.
const writerVersion = "1"

const (
	completionsPath = "/v1/completions"
	chatPath        = "/v1/chat/completions"
)

// writes tells whether a request is for text. Its errors have OpenAI's shape, and its answer takes
// as long as its tokens do.
func writes(r *http.Request) bool { return r.URL.Path == completionsPath || r.URL.Path == chatPath }

func (s *Server) writerRoutes() {
	s.routeSome("POST "+completionsPath, access.Predict, s.complete)
	s.routeSome("POST "+chatPath, access.Predict, s.complete)
	if len(s.writers) > 0 { // names on the hub have a slash
		s.routeSome("GET /v1/models/{owner}/{model}", access.Observe, func(w http.ResponseWriter, r *http.Request) {
			r.SetPathValue("model", r.PathValue("owner")+"/"+r.PathValue("model"))
			s.guarded(access.Observe, s.modelReadyV1)(w, r)
		})
	}
}

// named is the writer of that name, or nil.
func (s *Server) named(name string) *Writer {
	for i := range s.writers {
		if w := &s.writers[i]; w.Name == name {
			return w
		}
	}
	return nil
}

// writer is the one that a request names, or else the default, or the only one.
func (s *Server) writer(ctx context.Context, name string) (*Writer, error) {
	w := s.named(cmp.Or(name, s.config.Default))
	if w == nil && name == "" && len(s.writers) == 1 {
		w = &s.writers[0]
	}
	if w != nil {
		return w, s.may(ctx, access.Predict, w.Name)
	}
	var names []string
	for _, w := range s.writers {
		if s.config.Roles == nil || about(ctx).roles.May(access.Predict, w.Name) {
			names = append(names, w.Name)
		}
	}
	if name == "" {
		return nil, &openai.Error{Param: "model", Message: fmt.Sprintf("model: it is missing: want one of %q", names)}
	}
	if err := s.may(ctx, access.Predict, name); err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("model %.100q: %w: those that write text are %q", name, repository.ErrUnknown, names)
}

// describe answers for a writer what OpenAI's clients and KServe's probes ask, and tells whether name is one.
func (s *Server) describe(w http.ResponseWriter, name string) bool {
	if s.named(name) == nil {
		return false
	}
	model := openai.Model(name, s.began.Unix())
	model["name"], model["ready"] = name, true
	answer(w, model)
	return true
}

// listWriters adds to KServe's list of models the fields of OpenAI's.
func (s *Server) listWriters(ctx context.Context, list map[string]any) {
	data := []any{}
	for _, w := range s.writers {
		if s.sees(ctx, w.Name) {
			data = append(data, openai.Model(w.Name, s.began.Unix()))
		}
	}
	if len(s.writers) > 0 {
		list["object"], list["data"] = "list", data
	}
}

// mostText is the bytes of a request for text: far more than the largest model has places for.
// Parsing and tokenizing all that a body may have would take seconds.
func (s *Server) mostText() int64 {
	const beside, perPlace = 1 << 20, 32
	places := 0
	for _, w := range s.writers {
		places = max(places, w.Places)
	}
	return min(beside+perPlace*int64(places), s.config.Body)
}
