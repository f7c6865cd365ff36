package generate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

// started is a model whose texts have no end token.
func started(t *testing.T, family string, o Options) *Model {
	m, e := halted(t, open(t, folder(t, family, letters)), o)
	go m.loop(e)
	t.Cleanup(func() { _ = m.Close() })
	return m
}

// written is a request's result, whose text must be its pieces.
func written(t *testing.T, m *Model, r Request) Result {
	t.Helper()
	var pieces []string
	result, err := m.Generate(t.Context(), r, func(text string) error {
		pieces = append(pieces, text)
		return nil
	})
	if err != nil || strings.Join(pieces, "") != result.Text || slices.Contains(pieces, "") {
		t.Errorf("%+v: pieces %q of %q, error %v", r, pieces, result.Text, err)
	}
	return result
}

// A cache of three pages makes requests give up theirs, and compute them again.
func TestBatchesEqualSingleRuns(t *testing.T) {
	for _, family := range []string{"gpt2", "mistral"} {
		var requests []Request
		var want []Result
		alone := started(t, family, Options{Threads: 1, PromptCacheBytes: -1})
		for i := range 12 {
			r := Request{Prompt: strings.Repeat("to be, ", i) + "or", MaxTokens: 120 - 9*i, Temperature: float64(i % 3), TopK: i % 4 * 9, TopP: 0.9, Seed: uint64(i)}
			requests, want = append(requests, r), append(want, written(t, alone, r))
		}
		for _, pages := range []int{3, 100} {
			m, e := halted(t, open(t, folder(t, family, letters)), Options{Threads: 3, Streams: 5, PromptCacheBytes: -1})
			m.limits.pages, e.pool.most = pages, pages
			go m.loop(e)
			var all sync.WaitGroup
			for i, r := range requests {
				all.Go(func() {
					if got := written(t, m, r); !reflect.DeepEqual(got, want[i]) {
						t.Errorf("%s, %d pages: request %d gets %+v in a batch, and %+v alone", family, pages, i, got, want[i])
					}
				})
			}
			all.Wait()
			_ = m.Close()
			if made := e.pool.idle.Len(); made != e.pool.made || made == 0 || made > min(pages, 2*5) {
				t.Errorf("%s: %d pages were made and given back, where %d are allowed to 5 streams", family, made, pages)
			}
		}
	}
}

func TestEnds(t *testing.T) {
	m := started(t, "mistral", Options{})
	r := Request{Prompt: "once", Temperature: 5, Seed: 7}
	whole := written(t, m, r)
	if whole.Reason != "length" || whole.PromptTokens != 4 || len(whole.Tokens) != 124 || whole.Text != m.tokenizer.Decode(whole.Tokens...) {
		t.Fatalf("without a bound: %+v, want all of 128 places filled", whole)
	}
	if other := written(t, m, Request{Prompt: "once", Temperature: 5, Seed: 8, MaxTokens: math.MaxInt}); other.Text == whole.Text || len(other.Tokens) != 124 {
		t.Errorf("another seed gives %+v", other)
	}
	runes := []rune(whole.Text)
	r.Stop = []string{string(runes[3:6]) + "#", string(runes[20:24])}
	if got := written(t, m, r); got.Text != string(runes[:20]) || got.Reason != "stop" || len(got.Tokens) != 24 {
		t.Errorf("%q with stop words %q: %+v", whole.Text, r.Stop, got)
	}
	r.MaxTokens = 23
	if got := written(t, m, r); got.Text != string(runes[:23]) || got.Reason != "length" {
		t.Errorf("ending in the middle of a stop word: %+v", got)
	}

	// config.json ends texts at token 2, and generation_config.json at others too.
	for _, ends := range [][]int{nil, {whole.Tokens[1]}, {whole.Tokens[9], whole.Tokens[3]}} {
		dir := folder(t, "mistral", letters)
		put(t, dir, "generation_config.json", `{"eos_token_id": `+[]string{"null", fmt.Sprint(whole.Tokens[1]), fmt.Sprintf("[%d, %d]", whole.Tokens[9], whole.Tokens[3])}[len(ends)]+"}")
		m, err := Load(open(t, dir), Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		at := slices.IndexFunc(whole.Tokens, func(token int) bool { return token == 2 || slices.Contains(ends, token) })
		got := written(t, m, Request{Prompt: "once", Temperature: 5, Seed: 7})
		if at < 0 || got.Reason != "stop" || got.Text != string(runes[:at]) || !slices.Equal(got.Tokens, whole.Tokens[:at+1]) {
			t.Errorf("end tokens %v in %v: %+v", ends, whole.Tokens, got)
		}
	}
}

func TestQueueAndCancellation(t *testing.T) {
	f := open(t, folder(t, "gpt2", letters))
	synctest.Test(t, func(t *testing.T) {
		m, e := halted(t, f, Options{Streams: 1, Queue: 1})
		ctx, cancel := context.WithCancelCause(t.Context())
		errs, gone := make(chan error, 3), errors.New("gone")
		ask := func(ctx context.Context) {
			go func() {
				_, err := m.Generate(ctx, Request{Prompt: "a"}, nil)
				errs <- err
			}()
			synctest.Wait()
		}
		ask(ctx)
		ask(t.Context())
		ask(t.Context())
		if len(errs) != 1 || <-errs != ErrBusy {
			t.Fatal("a third request is not refused at once")
		}
		b := m.newBatch(e)
		m.gather(b)
		b.step(m.limits)
		cancel(gone)
		if err := <-errs; err != gone {
			t.Errorf("a cancelled request ends with %v", err)
		}
		m.publish(b)
		m.gather(b)
		if e.pool.idle.Len() != 1 {
			t.Errorf("%d pages are free after the cancellation, want 1", e.pool.idle.Len())
		}
		ask(t.Context())
		if len(errs) > 0 {
			t.Fatalf("the cancelled request's place is not free: %v", <-errs)
		}
		go m.Close()
		if first, second := <-errs, <-errs; first != errClosed || second != errClosed {
			t.Errorf("Close ends requests with %v and %v", first, second)
		}
		m.loop(e)
		ask(t.Context())
		if <-errs != errClosed {
			t.Error("a closed model takes a request")
		}
	})
}

func TestASlowReaderHoldsUpNobody(t *testing.T) {
	m, r := started(t, "mistral", Options{Streams: 1}), Request{Prompt: "a", MaxTokens: 30}
	var inner Result
	outer, err := m.Generate(t.Context(), r, func(string) error {
		if inner.Tokens == nil {
			inner = written(t, m, r) // the only stream is the outer request's, until that has all its tokens
		}
		return nil
	})
	if err != nil || len(outer.Tokens) != 30 || !reflect.DeepEqual(outer, inner) {
		t.Errorf("%+v, %v; want %+v", outer, err, inner)
	}
	if _, err := m.Generate(t.Context(), r, func(string) error { return os.ErrClosed }); err != os.ErrClosed {
		t.Errorf("a reader that is gone ends its request with %v", err)
	}
}

func TestBadRequests(t *testing.T) {
	m := started(t, "mistral", Options{})
	for want, r := range map[string]Request{
		"the prompt is empty":   {},
		"as text and as tokens": {Prompt: "a", Tokens: []int{1}},
		"has 128 tokens, and the model's context length is 128": {Prompt: strings.Repeat("a", 128)},
		"has 100000 bytes": {Prompt: strings.Repeat("a", 100000)},
		"has token 48: the model's token IDs range from 0 to 47": {Tokens: []int{1, 48}},
		"has token -1":            {Tokens: []int{-1}},
		"the token limit is -1":   {Prompt: "a", MaxTokens: -1},
		"temperature is NaN":      {Prompt: "a", Temperature: math.NaN()},
		"temperature is +Inf":     {Prompt: "a", Temperature: math.Inf(1)},
		"top-p is 1.5":            {Prompt: "a", TopP: 1.5},
		"top-k is -2":             {Prompt: "a", TopK: -2},
		"stop word 2 has 0 bytes": {Prompt: "a", Stop: []string{"b", ""}},
		"65 stop words":           {Prompt: "a", Stop: make([]string, 65)},
	} {
		_, err := m.Generate(t.Context(), r, nil)
		if _, ok := errors.AsType[*RequestError](err); !ok || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want a RequestError with %q", err, want)
		}
	}
	small := started(t, "mistral", Options{CacheBytes: 2 * 2 * 2 * 4 * pageTokens * 4})
	if _, err := small.Generate(t.Context(), Request{Prompt: strings.Repeat("a", 64)}, nil); !strings.Contains(fmt.Sprint(err), "the cache has room for 64") {
		t.Errorf("a prompt that fills the cache: %v", err)
	}
	if got := written(t, small, Request{Prompt: "a"}); len(got.Tokens) != 63 || got.Reason != "length" {
		t.Errorf("a text that fills the cache: %+v", got)
	}
}

func TestBadModels(t *testing.T) {
	damaged := folder(t, "mistral", letters)
	put(t, damaged, "generation_config.json", `{"eos_token_id": "end"}`)
	for _, c := range []struct {
		dir  string
		o    Options
		want string
	}{
		{folder(t, "gpt2-classifier", letters), Options{}, "cannot generate text"},
		{folder(t, "mistral", letters+"#"), Options{}, "has 49 tokens"},
		{damaged, Options{}, "generation_config.json: eos_token_id can't be a JSON string"},
		{folder(t, "mistral", letters), Options{Threads: -1}, "-1 threads"},
		{folder(t, "mistral", letters), Options{CacheBytes: 100}, "needs 8192 per 64 tokens"},
	} {
		if _, err := Load(open(t, c.dir), c.o); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("error %v, want %q", err, c.want)
		}
	}

	dir := folder(t, "mistral", letters)
	weights, err := os.ReadFile(filepath.Join(dir, "model.safetensors"))
	if err != nil {
		t.Fatal(err)
	}
	put(t, dir, "model.safetensors", string(weights[:len(weights)-4])+"\xff\xff\xff\xff")
	m, err := Load(open(t, dir), Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	if _, err := m.Generate(t.Context(), Request{Prompt: "a"}, nil); err != errNotFinite {
		t.Errorf("a NaN among the weights: %v", err)
	}
}
