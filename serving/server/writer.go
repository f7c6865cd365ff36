package server

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/gorun-ml/gorun/serving/access"
	"github.com/gorun-ml/gorun/serving/chat"
	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/serving/internal/openai"
	"github.com/gorun-ml/gorun/serving/repository"
)

// A Writer is a text generation model. It is served on the OpenAI-compatible routes.
type Writer struct {
	Name   string
	Places int // context length: the maximum tokens of prompt and completion together
	// Generate is typically the Generate method of a [generate.Model].
	Generate func(ctx context.Context, r generate.Request, piece func(text string) error) (generate.Result, error)
	// Defaults applies the model's default generation settings, such as the temperature, to a request. It is
	// typically the Defaults method of a [generate.Model]. If it is nil, the protocol's defaults apply.
	Defaults func(generate.Request) generate.Request
	// Chat returns the prompt tokens for a conversation. It is nil if the model has no chat template.
	Chat func(ctx context.Context, messages []chat.Message) ([]int, error)
}

// writerVersion is the version under which a Writer appears in metrics and logs.
const writerVersion = "1"

const (
	completionsPath = "/v1/completions"
	chatPath        = "/v1/chat/completions"
)

// isGeneration reports whether r is a text generation request. Such requests get errors in OpenAI's format, and
// have no overall timeout.
func isGeneration(r *http.Request) bool {
	return r.URL.Path == completionsPath || r.URL.Path == chatPath
}

func (s *Server) writerRoutes() {
	s.routeSome("POST "+completionsPath, access.Predict, s.complete)
	s.routeSome("POST "+chatPath, access.Predict, s.complete)
	if len(s.writers) > 0 { // Hugging Face model names contain a slash
		s.routeSome("GET /v1/models/{owner}/{model}", access.Observe, func(w http.ResponseWriter, r *http.Request) error {
			r.SetPathValue("model", r.PathValue("owner")+"/"+r.PathValue("model"))
			return s.guarded(access.Observe, s.modelReadyV1)(w, r)
		})
	}
}

// named returns the Writer with the given name, or nil.
func (s *Server) named(name string) *Writer {
	for i := range s.writers {
		if w := &s.writers[i]; w.Name == name {
			return w
		}
	}
	return nil
}

// writer returns the Writer that a request names. If name is empty, it returns the default or the only Writer.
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
		if s.config.Roles == nil || infoFrom(ctx).roles.May(access.Predict, w.Name) {
			names = append(names, w.Name)
		}
	}
	if name == "" {
		return nil, &openai.Error{Param: "model", Message: fmt.Sprintf("model: is missing: want one of %q", names)}
	}
	if err := s.may(ctx, access.Predict, name); err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("model %.100q: %w: the text generation models are %q", name, repository.ErrUnknown, names)
}

// describe responds with a description of a text generation model that suits both OpenAI clients and KServe probes.
func (s *Server) describe(w http.ResponseWriter, name string) error {
	model := openai.Model(name, s.began.Unix())
	model["name"], model["ready"] = name, true
	return answer(w, model)
}

// listWriters adds the text generation models, in OpenAI's list format, to the KServe response of GET /v1/models.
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

// maxGenerationBytes returns the size limit of a text generation request. It is lower than the server's general
// body limit, because tokenizing a body of that size would take seconds. It still far exceeds the largest model's
// context.
func (s *Server) maxGenerationBytes() int64 {
	const beside, perPlace = 1 << 20, 32
	places := 0
	for _, w := range s.writers {
		places = max(places, w.Places)
	}
	return min(beside+perPlace*int64(places), s.config.Body)
}
