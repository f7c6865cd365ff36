package canary

import (
	"bytes"
	"context"
	"errors"
	"math"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
)

// model computes a function of one column.
type model func(in []serving.Tensor) ([]serving.Tensor, error)

func (model) Inputs() []serving.Spec {
	return []serving.Spec{{Name: "x", Type: serving.FP32, Shape: []int{serving.Open, 1}}}
}
func (m model) Outputs() []serving.Spec                           { return m.Inputs() }
func (m model) Run(in []serving.Tensor) ([]serving.Tensor, error) { return m(in) }

func same(in []serving.Tensor) ([]serving.Tensor, error) { return clone(in), nil }

// taking is a model that takes its time, which is synctest's.
func taking(d time.Duration) model {
	return func(in []serving.Tensor) ([]serving.Tensor, error) {
		<-time.After(d)
		return same(in)
	}
}

func always(x float64) model {
	return func([]serving.Tensor) ([]serving.Tensor, error) { return matrix(1, float32(x)), nil }
}

func version(t *testing.T, number int, m model) *repository.Version {
	v := &repository.Version{Model: "m", Number: number, Queue: queue.New([]serving.Model{m}, 1, 64, nil)}
	t.Cleanup(v.Queue.Close)
	return v
}

func begin(t *testing.T, r Rules, candidate model) (*repository.Repository, *Trial) {
	models, served := new(repository.Repository), version(t, 1, taking(5*time.Millisecond))
	models.Put(served)
	trial := New(served, version(t, 2, candidate), r, models.Tell)
	models.Try("m", trial)
	return models, trial
}

// TestNoRequestFails has four clients ask all the while.
func TestNoRequestFails(t *testing.T) {
	for name, c := range map[string]struct {
		candidate model
		shadow    float64
		why       string // empty if it is promoted
	}{
		"as good":               {taking(5 * time.Millisecond), 0, ""},
		"as good, with shadows": {taking(5 * time.Millisecond), 100, ""},
		"an error":              {func([]serving.Tensor) ([]serving.Tensor, error) { return nil, errors.New("no") }, 0, "it failed"},
		"a panic":               {func([]serving.Tensor) ([]serving.Tensor, error) { panic("no") }, 0, "it failed"},
		"NaN":                   {always(math.NaN()), 0, "it failed"},
		"slow":                  {taking(100 * time.Millisecond), 0, "times as long"},
		"other answers":         {always(-1), 100, "it disagreed"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := Defaults()
				r.First, r.Shadow, r.Answers = 10, c.shadow, 200
				models, trial := begin(t, r, c.candidate)
				ctx, stop := context.WithTimeout(t.Context(), time.Hour)
				var clients sync.WaitGroup
				for client := range 4 {
					clients.Go(func() {
						for in := matrix(1, float32(client)); ctx.Err() == nil; {
							v, out, err := models.Run(t.Context(), "m", "", in)
							if err != nil || !bytes.Equal(out[0].Data, in[0].Data) && (v.Number == 1 || name != "other answers") {
								t.Errorf("version %d answers %v, %v", v.Number, out, err)
								return
							}
						}
					})
				}
				var grown []int
				p := trial.Run(ctx, func(p Progress) { grown = append(grown, p.Weight) })
				stop()
				clients.Wait()
				if c.why == "" && (p.Weight != Promoted || len(grown) != 1 || grown[0] != 50) {
					t.Errorf("through %v to %+v, want through 50 to 100", grown, p)
				}
				if c.why != "" && (p.Weight != RolledBack || !strings.Contains(p.Why, c.why) || p.Failed.Of > 1000) {
					t.Errorf("%+v, want it back: %s", p, c.why)
				}
				if c.why == "it failed" && p.Fallbacks != p.Failed.Of {
					t.Errorf("%d fallbacks for %d failures", p.Fallbacks, p.Failed.Of)
				}
			})
		})
	}
}

func TestWhatSaysNothingOfTheCandidate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Defaults()
		r.First = 99
		models, trial := begin(t, r, always(math.NaN()))
		for range 100 {
			if _, _, err := models.Run(t.Context(), "m", "", matrix(2, 1, 2)); !refused(err) {
				t.Fatalf("a bad request: %v", err)
			}
			if v, _, err := models.Run(t.Context(), "m", "1", matrix(1, 1)); err != nil || v.Number != 1 {
				t.Fatalf("a request for version 1: %v, %v", v, err)
			}
		}
		if p := trial.Progress(); p != (Progress{Weight: 99}) {
			t.Errorf("%+v, want nothing counted", p)
		}
	})
}

// TestNobodyWaitsForShadows has the candidate hang in its first shadow. Requests that it was to answer
// fall back in time.
func TestNobodyWaitsForShadows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Defaults()
		r.First, r.Shadow = 10, 100
		release := make(chan struct{})
		models, trial := begin(t, r, func(in []serving.Tensor) ([]serving.Tensor, error) { <-release; return same(in) })
		ctx, stop := context.WithCancel(t.Context())
		trial.weight.Store(0)
		go trial.Run(ctx, func(Progress) {})
		began := time.Now()
		for range 100 {
			if _, _, err := models.Run(ctx, "m", "", matrix(1, 1)); err != nil {
				t.Error(err)
			}
		}
		if took := time.Since(began); took != 500*time.Millisecond {
			t.Errorf("100 requests of 5 ms took %v", took)
		}
		trial.weight.Store(100)
		hurried, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if v, _, err := models.Run(hurried, "m", "", matrix(1, 1)); err != nil || v.Number != 1 {
			t.Errorf("behind a shadow that hangs: %v, %v", v, err)
		}
		close(release)
		synctest.Wait()
		if n := trial.Progress().Disagreed.Of; n != 1 {
			t.Errorf("%d shadows were kept, want 1", n)
		}
		stop()
	})
}
