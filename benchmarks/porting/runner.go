package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"time"
)

// runner starts the child processes that measure.
type runner struct {
	gorun, program string
	rounds         int
	duration       time.Duration
}

// command is a command line that prints a result.
type command []string

func (c command) run() (r result, err error) {
	out, err := exec.Command(c[0], c[1:]...).CombinedOutput()
	if err != nil {
		return r, fmt.Errorf("%v: %w\n%s", c, err, out)
	}
	start := bytes.Index(out, []byte(`{"`))
	if start < 0 {
		return r, fmt.Errorf("%v printed no result:\n%s", c, out)
	}
	err = json.NewDecoder(bytes.NewReader(out[start:])).Decode(&r)
	return r, err
}

// interleave runs each command once per round, so that other load affects them alike, and returns their medians.
func (r runner) interleave(commands ...command) (medians []result, err error) {
	results := make([][]result, len(commands))
	for range r.rounds {
		for i, c := range commands {
			got, err := c.run()
			if err != nil {
				return nil, err
			}
			results[i] = append(results[i], got)
		}
	}
	for _, rounds := range results {
		medians = append(medians, result{
			CPU:         median(rounds, func(r result) float64 { return r.CPU }),
			Wall:        median(rounds, func(r result) float64 { return r.Wall }),
			RunAll:      median(rounds, func(r result) float64 { return r.RunAll }),
			Allocations: median(rounds, func(r result) float64 { return r.Allocations }),
		})
	}
	return medians, nil
}

func median(results []result, field func(result) float64) float64 {
	var values []float64
	for _, r := range results {
		values = append(values, field(r))
	}
	slices.Sort(values)
	return values[len(values)/2]
}
