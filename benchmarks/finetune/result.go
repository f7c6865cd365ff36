package main

import (
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/plot"
)

// result is one line of the output.
type result struct {
	Trainer  string    `json:"trainer"` // gorun or torch
	Model    string    `json:"model"`
	LoRA     int       `json:"lora"` // 0 for all weights
	Length   int       `json:"length"`
	Batch    int       `json:"batch"` // per rank
	Ranks    int       `json:"ranks"`
	Dropout  bool      `json:"dropout"`
	Step     float64   `json:"step_s"` // median, after the warm-up and before a kill
	RSS      int64     `json:"rss_mb"` // sum over all ranks
	PSS      int64     `json:"pss_mb"`
	Accuracy *float64  `json:"accuracy,omitempty"`
	Kill     *kill     `json:"kill,omitempty"`
	Seconds  []float64 `json:"steps_s"` // from the end of one step to the end of the next
	Losses   []float64 `json:"losses"`
}

// kill holds the recovery times of a run in which a rank was killed, in seconds.
type kill struct {
	// Resumed is the time from the kill until the surviving rank starts its next step.
	Resumed float64 `json:"resumed_s"`
	// Whole is the time from the kill until a step starts with the original number of ranks, or nil if none does.
	Whole *float64 `json:"whole_s"`
	// Lost is the time that the kill added to the job: the time of the remaining steps, minus the median step time
	// for each of them.
	Lost float64 `json:"lost_s"`
}

func rounded(x float64) float64 { return math.Round(x*1e4) / 1e4 }

// median returns the rounded median of the values.
func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return rounded((sorted[len(sorted)/2] + sorted[(len(sorted)-1)/2]) / 2)
}

// measured returns r with the step times, losses, memory use and recovery times filled in from the finished run t.
func (r result) measured(t *trial) result {
	r.RSS, r.PSS = t.rss/1e6, t.pss/1e6
	var steps []record // of rank 0, which survives
	for _, one := range t.records {
		if one.Accuracy != nil {
			r.Accuracy = one.Accuracy
		} else if one.Rank == 0 {
			steps = append(steps, one)
		}
	}
	undisturbed, before := 0, steps[0].Began
	for _, s := range steps {
		r.Seconds, r.Losses = append(r.Seconds, rounded(s.Ended-before)), append(r.Losses, rounded(s.Loss))
		before = s.Ended
		if s.Generation == steps[0].Generation {
			undisturbed++
		}
	}
	r.Step = median(r.Seconds[min(warm, undisturbed-1):undisturbed])
	if after := steps[undisturbed:]; t.killed != 0 && len(after) > 0 {
		took := after[len(after)-1].Ended - steps[undisturbed-1].Ended
		r.Kill = &kill{Resumed: rounded(after[0].Began - t.killed), Lost: rounded(took - float64(len(after))*r.Step)}
		if i := slices.IndexFunc(after, func(s record) bool { return s.Size == r.Ranks }); i >= 0 {
			r.Kill.Whole = new(rounded(after[i].Began - t.killed))
		}
	}
	return r
}

// draw plots the step times and the losses, with one row of charts per LoRA setting.
func draw(out io.Writer, results []result) error {
	var charts []plot.Chart
	rows := map[int]int{}
	for _, r := range results {
		if _, ok := rows[r.LoRA]; !ok {
			rows[r.LoRA] = len(charts)
			title := fmt.Sprintf("%s, all weights", r.Model)
			if r.LoRA > 0 {
				title = fmt.Sprintf("%s, LoRA %d", r.Model, r.LoRA)
			}
			note, x := fmt.Sprintf("%d × %d tokens and one thread a rank", r.Batch, r.Length), plot.Axis{Name: "step", Unit: plot.Count}
			charts = append(charts,
				plot.Chart{Title: title, Note: note, X: x, Y: plot.Axis{Name: "seconds", To: r.Step}},
				plot.Chart{Title: title, Note: note, X: x, Y: plot.Axis{Name: "loss"}})
		}
		name, row := r.Trainer, charts[rows[r.LoRA]:]
		if r.Ranks > 1 {
			name = fmt.Sprintf("%d ranks, a kill", r.Ranks)
		} else {
			row[1].Lines = append(row[1].Lines, line(name, r.Losses))
		}
		row[0].Lines = append(row[0].Lines, line(name, r.Seconds))
	}
	return plot.DrawGrid(out, 2, charts...)
}

func line(name string, values []float64) plot.Line {
	l := plot.Line{Name: name, Ours: name == "gorun"}
	for i, y := range values {
		l.Points = append(l.Points, plot.Point{X: float64(i + 1), Y: y})
	}
	return l
}
