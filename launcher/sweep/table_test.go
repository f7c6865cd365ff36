package sweep

import (
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/launcher/internal/display"
	"github.com/gorun-ml/gorun/launcher/internal/subjob"
	"github.com/gorun-ml/gorun/launcher/journal"
)

func TestTheLiveTableIsDrawnInPlace(t *testing.T) {
	var shown strings.Builder
	p := Plan{Args: []string{"--name", "a\x1b[2J,b\tc"}, Metric: "loss", ASHA: "1:3", Sampler: "random"}
	s := newStudy(t, p, 2)
	mustApply(t, s, event{Event: created, Trial: 1, Point: point{0}})
	mustApply(t, s, event{Event: created, Trial: 2, Point: point{1}})
	mustApply(t, s, event{Event: reached, Trial: 1, Value: new(0.25), Epochs: 1, Curve: []sample{{1, 0.25}}})
	r := &runner{
		Config: Config{Plan: p}, study: s, jobs: map[*trial]*trialJob{s.trials[1]: {slots: slots{"h1": 2}, Job: subjob.Job{Dir: t.TempDir()}}},
		screen: &display.Screen{To: &journal.Sink{W: &shown, Terminal: true, Width: func() int { return 40 }}},
	}
	r.show()
	r.show()
	r.screen.Say("news")
	const want = "trial  loss  epochs  name   state\n" +
		"1      0.25  1       a [2J  paused\n" +
		"2      –     0       b c    runs on h1:\n" +
		"2 of 2 trials · 1 running · 1 paused\n" +
		"\r\x1b[4A\x1b[Jgorun: news\n"
	if shown.String() != want {
		t.Errorf("shown:\n%q\nwant:\n%q", shown.String(), want)
	}
}

func TestTheFinalTableCountsWhatItLeavesOut(t *testing.T) {
	p := Plan{Args: []string{"--lr", "0.0..1"}, Metric: "loss", Sampler: "random"}
	for trials, want := range map[int]string{8: "8 ", 12: "… and 4 more, in there;"} {
		r := &runner{Config: Config{Plan: p, Dir: "there"}, study: newStudy(t, p, trials)}
		simulate(t, r.study, 1, func(tr *trial) event { return valued(float64(tr.number)) }, func(event) {})
		if rows := r.finalTable(); !strings.HasPrefix(rows[len(rows)-2], want) {
			t.Errorf("%d trials: %q, want %q before the tally", trials, rows, want)
		}
	}
}
