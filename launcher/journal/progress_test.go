package journal

import (
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

func trained(step int, t float64) Metrics {
	loss := 0.1823
	return Metrics{
		T: t, Generation: 1, Size: 4, Step: step, Epoch: (step-1)/100 + 1, Loss: &loss, Samples: 64,
		ComputeMS: 71, CommMS: 12, WaitMS: 7, InputMS: 9.6, OptimizerMS: 0.4,
		last: position{Step: step, Steps: 300, Epoch: (step-1)/100 + 1, Epochs: 3, StepOfEpoch: (step-1)%100 + 1, StepsPerEpoch: 100},
	}
}

func TestProgressLine(t *testing.T) {
	now := time.Unix(0, 0)
	p := NewProgress(now)
	if got := p.Line(); got != "" {
		t.Errorf("before the first step: %q", got)
	}
	var kept []string
	for step := 1; step <= 150; step++ {
		if line := p.Add(trained(step, 100+float64(step)/500), now, true); line != "" {
			kept = append(kept, line)
		}
	}
	const end = "epoch 1/3 ━━━━━━━━━━━━━━━━━━ 100/100 · 32 000 samples/s · loss 0.182 · compute 71 % comm 12 % wait 7 % input 10 %"
	if len(kept) != 1 || kept[0] != end {
		t.Errorf("kept %q, want %q once", kept, end)
	}
	const half = "epoch 2/3 ━━━━━━━━━───────── 50/100 · 32 000 samples/s · loss 0.182 · compute 71 % comm 12 % wait 7 % input 10 %"
	if got := p.Line(); got != half {
		t.Errorf("line\n%s\nwant\n%s", got, half)
	}
}

func TestProgressNamesWhatIsCounted(t *testing.T) {
	now := time.Unix(0, 0)
	p := NewProgress(now)
	loss := 0.25
	bins := Metrics{Generation: 1, Step: 1, last: position{Step: 1, StepOfEpoch: 1, StepsPerEpoch: 1, What: "bins", NoLoss: true}}
	if line := p.Add(bins, now, true); line != "" {
		t.Errorf("a step that only prepares is kept: %q", line)
	}
	trees := Metrics{Generation: 1, Step: 2, Loss: &loss, last: position{Step: 2, StepOfEpoch: 1, StepsPerEpoch: 1, What: "trees"}}
	if got, want := p.Add(trees, now, true), "trees ━━━━━━━━━━━━━━━━━━ 1/1 · loss 0.25"; got != want {
		t.Errorf("kept %q, want %q", got, want)
	}
}

func TestPlainProgressIsSaidEveryTenSeconds(t *testing.T) {
	now := time.Unix(0, 0)
	p := NewProgress(now)
	said := 0
	for step := 1; step <= 99; step++ {
		now = now.Add(time.Second)
		if p.Add(trained(step, float64(now.Unix())), now, true) != "" {
			said++
		}
	}
	if said != 9 {
		t.Errorf("said %d times in 99 s, want 9", said)
	}
}

// Thousands of millisecond-long epochs do not print thousands of lines.
func TestShortEpochsShareLines(t *testing.T) {
	const epochs = 3000
	now := time.Unix(0, 0)
	p := NewProgress(now)
	var kept []string
	for epoch := 1; epoch <= epochs; epoch++ {
		now = now.Add(time.Millisecond)
		m := trained(epoch, float64(epoch)/1000)
		m.Epoch = epoch
		m.last = position{Step: epoch, Steps: epochs, Epoch: epoch, Epochs: epochs, StepOfEpoch: 1, StepsPerEpoch: 1}
		if line := p.Add(m, now, false); line != "" {
			kept = append(kept, line)
		}
	}
	if want := epochLines + 2 + 1; len(kept) != want { // plus one for each remaining second, plus the final line
		t.Errorf("%d lines in 3 s, want %d", len(kept), want)
	}
	if last := kept[len(kept)-1]; !strings.HasPrefix(last, "epoch 3000/3000 ") {
		t.Errorf("the last line is %q", last)
	}
}

func TestProgressWithoutEpochsOrLoss(t *testing.T) {
	p := NewProgress(time.Unix(0, 0))
	m := Metrics{T: 5, Generation: 1, Step: 7, Samples: 2, last: position{Step: 7}}
	p.Add(m, time.Unix(0, 0), false)
	if got := p.Line(); got != "step 7 · loss not finite" {
		t.Errorf("line %q", got)
	}
	m.last.Steps = 14
	p.Add(m, time.Unix(0, 0), false)
	if got := p.Line(); got != "step ━━━━━━━━━───────── 7/14 · loss not finite" {
		t.Errorf("line %q", got)
	}
}

func TestNumbersForPeople(t *testing.T) {
	for want, got := range map[string]string{
		"12.3": words.Rate(12.34), "123": words.Rate(123), "41 200": words.Rate(41200), "1 234 567": words.Rate(1234567),
		"1.9 s": words.Lasted(1900 * time.Millisecond), "38 s": words.Lasted(38 * time.Second),
		"2 min 5 s": words.Lasted(125 * time.Second), "1 h 12 min": words.Lasted(72 * time.Minute),
		"1 rank": words.Plural(1, "rank"), "4 ranks": words.Plural(4, "rank"),
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestAnEpochEndsWithItsMeanLossAndValues(t *testing.T) {
	now := time.Unix(0, 0)
	p, line := NewProgress(now), ""
	for step := 1; step <= 200; step++ {
		m := trained(step, float64(step))
		*m.Loss, m.Generation = float64(2*step), uint64(1+step/170)
		m.Values = map[int]*control.Values{50: {"old": 1}, 150: {"b": 1, "a": 1}, 200: {"a": 0.5}}[step]
		line = p.Add(m, now, false)
	}
	if !strings.Contains(line, " · loss 301 · ") || !strings.HasSuffix(line, " % · a 0.5 · b 1") {
		t.Errorf("%q: want loss 301, a 0.5 and b 1", line)
	}
}
