package generate

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// A stepper runs a model's decoding loop by hand, so that a test decides which requests are in each step.
type stepper struct {
	*Model
	t        *testing.T
	batch    *batch
	computed int // rows of all steps so far
	peak     int // the most pages that requests have held after a step
}

// tinyPage is the size in bytes of a KV cache page of the tiny Mistral.
const tinyPage = 8192

func newStepper(t *testing.T, family string, o Options) *stepper {
	o.Threads = 1
	m, e := halted(t, open(t, folder(t, family, letters)), o)
	return &stepper{Model: m, t: t, batch: m.newBatch(e)}
}

func (s *stepper) start(r Request) *sequence {
	s.t.Helper()
	q, err := s.sequence(r)
	if err == nil {
		err = s.enter(q)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return q
}

func (s *stepper) step() {
	b := s.batch
	s.gather(b)
	b.step(s.limits)
	s.publish(b)
	for _, n := range b.rows {
		s.computed += n
	}
	s.peak = max(s.peak, b.pool.made-b.pool.idle.Len())
}

// finish runs all requests to their end.
func (s *stepper) finish() {
	for len(s.live) > 0 {
		s.step()
	}
	s.gather(s.batch)
}

func (s *stepper) run(r Request) Result {
	q := s.start(r)
	s.finish()
	return q.result()
}

func randomTokens(r *rand.Rand, n int) []int {
	tokens := make([]int, n)
	for i := range tokens {
		tokens[i] = r.IntN(48)
	}
	return tokens
}

func TestSecondTurnComputesOnlyNewTokens(t *testing.T) {
	for _, length := range []int{1, 20, 55, 64, 65, 100} {
		s, r := newStepper(t, "mistral", Options{}), rand.New(rand.NewPCG(1, 1))
		prompt := randomTokens(r, length)
		if got := s.run(Request{Tokens: prompt, MaxTokens: 1}); got.CachedTokens != 0 {
			t.Errorf("a new prompt of %d tokens has %d cached", length, got.CachedTokens)
		}
		first := s.run(Request{Tokens: prompt, MaxTokens: 10})
		if first.CachedTokens != length-1 {
			t.Errorf("a repeated prompt of %d tokens has %d cached, want all but the last", length, first.CachedTokens)
		}
		s.computed = 0
		second := s.run(Request{Tokens: slices.Concat(prompt, first.Tokens, randomTokens(r, 5)), MaxTokens: 1})
		if second.CachedTokens != length+9 || s.computed != 6 {
			t.Errorf("after a prompt of %d tokens, the second turn has %d cached and %d computed, want %d and 6",
				length, second.CachedTokens, s.computed, length+9)
		}
	}
}

func TestConcurrentRequestsComputeTheirPromptOnce(t *testing.T) {
	for _, length := range []int{2, 20, 64, 65, 120} {
		s, prompt := newStepper(t, "mistral", Options{}), randomTokens(rand.New(rand.NewPCG(1, 1)), length)
		for range 4 {
			s.start(Request{Tokens: prompt, MaxTokens: 1})
		}
		s.finish()
		if s.computed != length+3 {
			t.Errorf("4 requests with the same %d tokens compute %d, want the prompt once and its last token 3 more times", length, s.computed)
		}
	}
}

func TestScopesShareNothing(t *testing.T) {
	s, prompt := newStepper(t, "mistral", Options{}), randomTokens(rand.New(rand.NewPCG(1, 1)), 100)
	ann, bob := s.start(Request{Tokens: prompt, MaxTokens: 1, CacheScope: "ann"}), s.start(Request{Tokens: prompt, MaxTokens: 1, CacheScope: "bob"})
	s.step()
	if ann.cache.places != bob.cache.places {
		t.Errorf("one scope waits for another: they have computed %d and %d tokens", ann.cache.places, bob.cache.places)
	}
	s.finish()
	if got := s.run(Request{Tokens: prompt, MaxTokens: 1}); got.CachedTokens != 0 || s.computed != 300 {
		t.Errorf("3 scopes compute %d tokens, and the last has %d cached; want 300 and 0", s.computed, got.CachedTokens)
	}
	if got := s.run(Request{Tokens: prompt, MaxTokens: 1, CacheScope: "bob"}); got.CachedTokens != 99 {
		t.Errorf("a repeated prompt in one scope has %d tokens cached, want 99", got.CachedTokens)
	}
}

func TestLeastRecentlyUsedPromptIsEvicted(t *testing.T) {
	s := newStepper(t, "mistral", Options{PromptCacheBytes: 2 * tinyPage})
	var cached []int
	for _, prompt := range []string{"aa", "bb", "cc", "aaa", "dd", "aaaa", "ccc", "bbb"} {
		cached = append(cached, s.run(Request{Prompt: prompt, MaxTokens: 1}).CachedTokens)
	}
	if want := []int{0, 0, 0, 2, 0, 3, 2, 0}; !slices.Equal(cached, want) || s.batch.pool.made != 3 {
		t.Errorf("cached tokens %v in %d pages, want %v in 3", cached, s.batch.pool.made, want)
	}
}

func TestPreemptionIsNotACacheHit(t *testing.T) {
	s := newStepper(t, "mistral", Options{CacheBytes: 3 * tinyPage})
	s.start(Request{Prompt: "a"})
	newest := s.start(Request{Prompt: "b"})
	s.finish()
	if got := newest.result(); got.CachedTokens != 0 || len(got.Tokens) != 127 {
		t.Errorf("a preempted request has %d tokens cached and %d generated, want 0 and 127", got.CachedTokens, len(got.Tokens))
	}
}

// Requests branch off earlier conversations at random positions, arrive at random steps, and are sometimes
// canceled. Every logit must have the same bits as without the prompt cache, whatever is evicted or preempted.
func TestPromptCacheChangesNoLogit(t *testing.T) {
	for _, c := range []struct {
		family       string
		pages, spare int
	}{{"mistral", 2, 100}, {"mistral", 5, 100}, {"gpt2", 100, 1}, {"qwen3", 100, 100}} {
		s, plain := newStepper(t, c.family, Options{Streams: 4}), newStepper(t, c.family, Options{PromptCacheBytes: -1})
		p := &s.batch.pool
		s.limits.chunk, s.limits.pages, p.most, p.spare = 23, c.pages, c.pages, c.spare
		r := rand.New(rand.NewPCG(1, 2))
		all := []*sequence{s.start(Request{Tokens: randomTokens(r, 100), MaxTokens: 1})}
		logits := map[*sequence][]float32{}
		for len(s.live) > 0 || len(all) < 60 {
			for len(all) < 60 && r.IntN(3) == 0 {
				earlier := all[max(0, len(all)-1-r.IntN(4))].tokens
				prompt := slices.Concat(earlier[:min(len(earlier), r.IntN(200), 100)], randomTokens(r, 1+r.IntN(20)))
				all = append(all, s.start(Request{Tokens: prompt, MaxTokens: 1 + r.IntN(6)}))
			}
			if len(s.live) > 0 && r.IntN(15) == 0 {
				s.end(s.live[r.IntN(len(s.live))], nil)
			}
			s.step()
			for row, q := range s.batch.drawing {
				logits[q] = slices.Clone(s.batch.logits(row))
			}
		}
		s.finish()
		cached := 0
		for i, q := range all {
			got := q.result()
			if len(got.Tokens) == 0 {
				continue
			}
			cached += got.CachedTokens
			want := plain.run(Request{Tokens: q.tokens[:q.prompt], MaxTokens: len(got.Tokens)})
			if want.CachedTokens != 0 || !slices.Equal(got.Tokens, want.Tokens) || !slices.Equal(logits[q], plain.batch.logits(0)) {
				t.Fatalf("%+v: request %d gets %+v, and %+v without the prompt cache, or their logits differ", c, i, got, want)
			}
		}
		if cached == 0 || p.idle.Len() != p.made || p.made > min(c.pages, s.peak+c.spare) || len(p.index) > p.made {
			t.Errorf("%+v: %d tokens were cached; %d of %d pages are idle, at most %d were in use, and the index has %d prefixes",
				c, cached, p.idle.Len(), p.made, s.peak, len(p.index))
		}
	}
}
