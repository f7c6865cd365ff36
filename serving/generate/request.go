package generate

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"unicode/utf8"
)

// A Request is a prompt to continue, with its sampling settings. [Model.Defaults] fills in the settings that the
// model recommends. The model's other generation settings, such as suppress_tokens, apply to every request.
type Request struct {
	Prompt      string
	Tokens      []int    // token IDs, as an alternative to Prompt
	MaxTokens   int      // maximum tokens to generate; 0 means until the context is full
	Temperature float64  // 0 means greedy decoding
	TopP        float64  // sample from the most likely tokens with this total probability; 0 means 1
	TopK        int      // sample from this many of the most likely tokens; 0 means all
	Stop        []string // the text ends before the first of these, which may contain special tokens
	Seed        uint64   // random seed; 0 is an ordinary seed

	MinP float64 // sample only tokens with at least this fraction of the top probability
	// RepetitionPenalty, if above 1, makes tokens that already occur in the prompt or the generated text less
	// likely. 0 means the model's default, and 1 means no penalty.
	RepetitionPenalty float64

	// CacheScope partitions the prompt cache: only requests with the same scope reuse each other's tokens. The
	// latency and Result.CachedTokens reveal whether a guessed prompt is cached, so give each user who must not
	// learn the others' prompts a scope of their own.
	CacheScope string
}

// A Result is the output of a Request.
type Result struct {
	Text         string // excludes the prompt, the stop word and the end token
	Tokens       []int  // all generated tokens, including the stop word and the end token
	PromptTokens int
	CachedTokens int    // the prompt tokens that came from the prompt cache
	Reason       string // "stop" at an end token or stop word; "length" at MaxTokens or the context limit
}

// A RequestError reports an invalid request. Retrying will not help.
type RequestError struct{ Message string }

// Error returns the message, which describes the problem and the remedy.
func (e *RequestError) Error() string { return e.Message }

func refuse(format string, args ...any) error { return &RequestError{fmt.Sprintf(format, args...)} }

// Stop words are limited because the search for them runs after every token and delays all requests.
const (
	maxStops     = 64
	maxStopBytes = 1024
)

// maxTokenBytes is an upper bound on the length of a token. It allows a huge prompt to be rejected before it is
// tokenized.
const maxTokenBytes = 512

func (r Request) check() error {
	switch {
	case r.Prompt != "" && len(r.Tokens) > 0:
		return refuse("the prompt is given both as text and as tokens: give only one")
	case r.MaxTokens < 0:
		return refuse("the token limit is %d: want 1 or more", r.MaxTokens)
	case !(r.Temperature >= 0) || math.IsInf(r.Temperature, 0):
		return refuse("the temperature is %v: want 0 for greedy decoding, or a positive value such as 0.8", r.Temperature)
	case !(r.TopP >= 0 && r.TopP <= 1):
		return refuse("top-p is %v: want a probability up to 1, such as 0.9", r.TopP)
	case !(r.MinP >= 0 && r.MinP <= 1):
		return refuse("min-p is %v: want a fraction from 0 to 1, such as 0.05", r.MinP)
	case r.RepetitionPenalty != 0 && !(r.RepetitionPenalty >= 1e-6 && r.RepetitionPenalty <= 1e6):
		return refuse("the repetition penalty is %v: want 1 for none, or a factor such as 1.1", r.RepetitionPenalty)
	case r.TopK < 0:
		return refuse("top-k is %d: want a number of tokens, or 0 for all", r.TopK)
	case len(r.Stop) > maxStops:
		return refuse("there are %d stop words: want at most %d", len(r.Stop), maxStops)
	}
	for i, word := range r.Stop {
		if word == "" || len(word) > maxStopBytes || !utf8.ValidString(word) {
			return refuse("stop word %d has %d bytes: want 1 to %d bytes of UTF-8", i+1, len(word), maxStopBytes)
		}
	}
	return nil
}

// A sequence is the state of one generation request in progress: its tokens, sampling settings, KV cache and output
// text.
type sequence struct {
	prompt, most int // prompt length and maximum total length, in tokens
	choice       choice
	penalty      float32       // repetition penalty
	news         chan struct{} // signals a new piece or the end

	// The loop owns these fields.
	cache   cache
	reused  int // positions that came from the prompt cache
	reached int // the most positions that cache has held; recovering them after a preemption is not reuse

	// The loop writes these fields while it holds the model's lock, and never after the sequence has ended.
	tokens []int // the prompt, followed by the generated tokens
	cached int   // reused, as of the last generated token
	text   text
	reason string
	ended  bool
	err    error
}

// sequence validates request r, tokenizes its prompt, and returns its initial generation state.
func (m *Model) sequence(r Request) (*sequence, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	if len(r.Prompt)/maxTokenBytes > m.places {
		return nil, refuse("the prompt has %d bytes, and the model's context length is %d tokens: shorten it", len(r.Prompt), m.places)
	}
	prompt := slices.Clone(r.Tokens)
	if len(prompt) == 0 {
		prompt = m.tokenizer.Encode(r.Prompt)
	}
	cached := m.limits.pages * pageTokens
	switch {
	case len(prompt) == 0:
		return nil, refuse("the prompt is empty: give some text to continue")
	case len(prompt) >= m.places:
		return nil, refuse("the prompt has %d tokens, and the model's context length is %d for prompt and completion: shorten it", len(prompt), m.places)
	case len(prompt) >= cached:
		return nil, refuse("the prompt has %d tokens, and the cache has room for %d including the completion: "+
			"shorten it, or allow a larger cache", len(prompt), cached)
	}
	// Feed the prompt to the decoder, because a token's text can depend on earlier tokens. For example, the first
	// token loses its leading space.
	stream := m.tokenizer.Stream()
	for _, token := range prompt {
		if token < 0 || token >= m.vocabulary {
			return nil, refuse("the prompt has token %d: the model's token IDs range from 0 to %d", token, m.vocabulary-1)
		}
		stream.Add(token)
	}
	s := &sequence{
		prompt: len(prompt), most: min(m.places, cached), tokens: prompt, news: make(chan struct{}, 1),
		choice:  choice{r.Temperature, r.TopP, r.MinP, r.TopK, rand.New(rand.NewPCG(r.Seed, 0x9e3779b97f4a7c15))},
		penalty: float32(cmp.Or(r.RepetitionPenalty, *cmp.Or(m.generation.Penalty, new(1.0)))),
		text:    text{tokenizer: m.tokenizer, stream: stream},
		cache:   cache{scope: emptyPrefix(r.CacheScope)},
	}
	if r.MaxTokens > 0 {
		s.most = s.prompt + min(r.MaxTokens, s.most-s.prompt)
	}
	for _, word := range r.Stop {
		s.text.stops = append(s.text.stops, []byte(word))
	}
	return s, nil
}

// accept appends a sampled token and reports whether the sequence is finished.
func (s *sequence) accept(token int, isEnd bool) bool {
	s.tokens = append(s.tokens, token)
	stopped := !isEnd && s.text.addToken(token)
	if !stopped && !isEnd && len(s.tokens) < s.most {
		return false
	}
	s.reason = "length"
	if stopped || s.text.add(s.text.stream.Flush(), true) || isEnd {
		s.reason = "stop"
	}
	return true
}

func (s *sequence) result() Result {
	return Result{
		Text: string(s.text.bytes[:s.text.committed()]), Tokens: slices.Clone(s.tokens[s.prompt:]),
		PromptTokens: s.prompt, CachedTokens: s.cached, Reason: s.reason,
	}
}
