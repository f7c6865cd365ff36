package server

import (
	"net/http"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/canary"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/tabular"
)

func TestARolloutIsShown(t *testing.T) {
	s := New(new(repository.Repository), Config{})
	s.Rollouts(map[string]func() canary.Status{"m": func() canary.Status {
		c := &canary.Candidate{Release: canary.Release{Digest: "b", Version: 2}, Progress: canary.Progress{Weight: 10}}
		c.Slower = canary.Share{Count: 3, Of: 40}
		return canary.Status{Model: "m", Served: &canary.Release{Digest: "a", Version: 1}, Candidate: c, RolledBack: make([]canary.Rollback, 1)}
	}})
	handled(t, s.Handler(), "GET", "/v2/models/n/rollout", "", http.StatusNotFound)
	for path, wanted := range map[string][]string{
		"/v2/models/m/rollout": {`"served":{"digest":"a","version":1}`, `"candidate":{"digest":"b","version":2,"weight":10,`, `"slower":{"count":3,"of":40}`},
		"/metrics": {
			`gorun_rollout_weight{digest="a",model="m",role="served",version="1"} 0.9`,
			`gorun_rollout_weight{digest="b",model="m",role="candidate",version="2"} 0.1`,
			`gorun_rollout_found{measure="slower",model="m"} 3`, `gorun_rollout_rollbacks_total{model="m"} 1`, `gorun_rollout_problem{model="m"} 0`,
		},
	} {
		text := handled(t, s.Handler(), "GET", path, "", http.StatusOK)
		for _, want := range wanted {
			if !strings.Contains(text, want) {
				t.Errorf("%s lacks %s:\n%s", path, want, text)
			}
		}
	}
}

// TestACandidateReadsATableItself tries a version that numbers its categories and names its labels otherwise.
func TestACandidateReadsATableItself(t *testing.T) {
	models, served, candidate := new(repository.Repository), tableVersion("m", false), tableVersion("m", false)
	defer models.Close()
	candidate.Number, candidate.Texts = 2, tabular.For(&bundle.Preprocessing{
		Columns: []string{"stops", "carrier"}, Labels: []string{"early", "tardy"},
		Table: &bundle.Table{Categories: map[string][]string{"carrier": {"9E", "AA"}}},
	}, candidate.Inputs())
	defer candidate.Queue.Close()
	models.Put(served)
	rules := canary.Defaults()
	rules.First = 50
	models.Try("m", canary.New(served, candidate, rules, models.Tell))
	s, answers := New(models, Config{}), make(map[string]bool)
	for range 100 {
		text := handled(t, s.Handler(), "POST", "/v1/models/m:predict", `{"instances":[{"stops":0,"carrier":"AA"}]}`, http.StatusOK)
		if !strings.Contains(text, `"late":0}`) && !strings.Contains(text, `"tardy":0.25}`) {
			t.Fatal(text)
		}
		answers[text] = true
	}
	if len(answers) != 2 {
		t.Errorf("%v, want those of both versions", answers)
	}
}
