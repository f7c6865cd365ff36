package server

import (
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gorun-ml/gorun/serving/chat"
	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/serving/internal/openai"
	"github.com/gorun-ml/gorun/serving/repository"
)

// A completion is a text generation request in progress.
type completion struct {
	openai.Request
	writer *Writer
	answer openai.Answer
	stream *stream // nil unless the response is streamed
	scope  string  // see cacheScope
	first  func()  // records the time to first token
}

// complete handles the completions and chat completions routes.
func (s *Server) complete(w http.ResponseWriter, r *http.Request) error {
	if len(s.writers) == 0 {
		return withStatus(http.StatusNotFound, fmt.Errorf("text generation model: %w: start gorun serve with one", repository.ErrUnknown))
	}
	body, give, err := s.bodies.readUpTo(r, s.maxGenerationBytes())
	if err != nil {
		return readError(err)
	}
	defer give()
	// The server's usual deadlines assume a quick response. Generation is bounded by the model's context length
	// instead.
	out := newStream(w, s.config.Time)
	defer out.startTimeout() // limits the time to flush buffered output
	c, err := s.prepare(r.Context(), body, r.URL.Path == chatPath)
	if err != nil {
		out.fail(err)
		return nil
	}
	c.scope = cacheScope(r, c.CacheKey)
	if c.Stream {
		c.stream = out
	}
	q, began := infoFrom(r.Context()), time.Now()
	choices, err := c.write(r.Context(), &q.tokens)
	q.rows, q.took = len(choices), time.Since(began)
	switch {
	case err != nil:
		out.fail(err)
	case c.Stream && c.Usage:
		q.why = out.send(c.answer.Total(q.tokens), []byte(openai.Done))
	case c.Stream:
		q.why = out.send([]byte(openai.Done))
	default:
		out.startTimeout()
		send(w, r, "application/json", c.answer.Whole(choices, q.tokens))
	}
	return nil
}

// cacheScope returns the part of the prompt cache that a request may use. A cache hit shows in the latency and the
// usage, which would let a caller test guesses about other callers' prompts. Requests therefore share cached tokens
// only if they have the same Authorization header, client certificate and prompt_cache_key.
func cacheScope(r *http.Request, key string) string {
	var certificate []byte
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		certificate = r.TLS.PeerCertificates[0].Raw
	}
	scope := sha256.Sum256(fmt.Appendf(nil, "%q %x %q", r.Header.Get("Authorization"), certificate, key))
	return string(scope[:])
}

// prepare parses the body of a text generation request, looks up its model and, for a chat request, renders the
// messages into a prompt.
func (s *Server) prepare(ctx context.Context, body []byte, chats bool) (*completion, error) {
	parse := openai.ParseCompletion
	if chats {
		parse = openai.ParseChat
	}
	request, wrong := parse(body)
	writer, err := s.writer(ctx, request.Model)
	q := infoFrom(ctx)
	if err == nil {
		q.model, q.version = writer.Name, writerVersion
	}
	if err = cmp.Or(wrong, err); err != nil {
		return nil, err
	}
	if chats {
		tokens, err := writer.prompt(ctx, request.Messages)
		if err != nil {
			return nil, err
		}
		request.Prompts = []openai.Prompt{{Tokens: tokens}}
	}
	return &completion{
		Request: request, writer: writer,
		answer: openai.Answer{ID: cryptorand.Text(), Model: writer.Name, Created: q.begin.Unix(), Chat: chats},
		first: sync.OnceFunc(func() {
			s.metrics.firstToken.WithLabelValues(q.model, q.version).Observe(time.Since(q.begin).Seconds())
		}),
	}, nil
}

// prompt applies the chat template to messages and returns the token IDs.
func (w *Writer) prompt(ctx context.Context, messages []chat.Message) ([]int, error) {
	if w.Chat == nil {
		return nil, &openai.Error{Param: "model", Message: fmt.Sprintf("%s: %v: send a prompt to %s", w.Name, chat.ErrNone, completionsPath)}
	}
	tokens, err := w.Chat(ctx, messages)
	if errors.As(err, new(*chat.Rejection)) {
		return nil, &openai.Error{Param: "messages", Message: err.Error()}
	}
	return tokens, err
}

// maxParallelChoices is the number of sequences that one request may generate concurrently.
const maxParallelChoices = 8

// write generates all texts (OpenAI's choices) of the request, c.N per prompt, and adds their token counts to
// usage. The first failure cancels the remaining ones.
func (c *completion) write(ctx context.Context, usage *openai.Usage) ([]openai.Choice, error) {
	seed := rand.Uint64()
	if c.Seed != nil {
		seed = uint64(*c.Seed)
	}
	results := make([]generate.Result, len(c.Prompts)*c.N)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelChoices)
	for i := range results {
		group.Go(func() (err error) {
			results[i], err = c.choose(ctx, i, seed+uint64(i%c.N))
			return err
		})
	}
	err := group.Wait()
	choices := make([]openai.Choice, len(results))
	for i, r := range results {
		choices[i] = openai.Choice{Text: r.Text, Reason: r.Reason}
		usage.Completion += len(r.Tokens)
	}
	// A prompt counts once for all of its choices, and as cached only as far as none of them had to compute it.
	for same := range slices.Chunk(results, c.N) {
		cached := same[0].CachedTokens
		for _, r := range same {
			cached = min(cached, r.CachedTokens)
		}
		usage.Prompt += same[0].PromptTokens
		usage.Cached += cached
	}
	return choices, err
}

// choose generates the request's i-th text (an OpenAI choice), and streams it if the client requested streaming.
func (c *completion) choose(ctx context.Context, i int, seed uint64) (generate.Result, error) {
	if ctx.Err() != nil {
		return generate.Result{}, context.Cause(ctx)
	}
	first := true
	tell := func(piece openai.Choice) error {
		c.first()
		if c.stream == nil {
			return nil
		}
		event := c.answer.Piece(i, piece, first)
		first = false
		return c.stream.send(event)
	}
	r, prompt := c.settings(), c.Prompts[i/c.N]
	r.Prompt, r.Tokens, r.Seed, r.CacheScope = prompt.Text, prompt.Tokens, seed, c.scope
	result, err := c.writer.Generate(ctx, r, func(text string) error { return tell(openai.Choice{Text: text}) })
	if err != nil {
		return result, err
	}
	return result, tell(openai.Choice{Reason: result.Reason})
}

// settings returns the sampling settings. The request's values take precedence over the model's defaults, which
// take precedence over the protocol's.
func (c *completion) settings() generate.Request {
	r := generate.Request{Temperature: 1, TopP: 1}
	if !c.answer.Chat {
		r.MaxTokens = 16
	}
	if c.writer.Defaults != nil {
		r = c.writer.Defaults(r)
	}
	if r.Temperature == 0 && (c.TopK != nil || c.TopP != nil || c.MinP != nil) { // these options imply sampling
		r.Temperature = 1
	}
	r.Temperature, r.RepetitionPenalty = *cmp.Or(c.Temperature, &r.Temperature), *cmp.Or(c.Penalty, &r.RepetitionPenalty)
	r.TopK, r.TopP, r.MinP = *cmp.Or(c.TopK, &r.TopK), *cmp.Or(c.TopP, &r.TopP), *cmp.Or(c.MinP, &r.MinP)
	r.MaxTokens = cmp.Or(c.MaxTokens, r.MaxTokens)
	if c.Stop != nil {
		r.Stop = c.Stop
	}
	return r
}
