package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
)

// A result is the outcome of a step.
type result struct {
	step step
	err  error
	took time.Duration
	tail string // the last lines of its output
}

// runSteps runs the steps one after another. It continues after a failure, and stops only when ctx ends.
func runSteps(ctx context.Context, out io.Writer, steps []step) (results []result) {
	for i, s := range steps {
		if ctx.Err() != nil {
			results = append(results, result{step: s, err: fmt.Errorf("not run: %w", context.Cause(ctx))})
			continue
		}
		fmt.Fprintf(out, "\n== %s (%d of %d): %s\n", s.name, i+1, len(steps), s.command)
		var last tail
		start := time.Now()
		err := runStep(ctx, io.MultiWriter(&last, out), s)
		if err != nil {
			fmt.Fprintf(out, "== %s failed: %v\n", s.name, err)
		}
		results = append(results, result{step: s, err: err, took: time.Since(start), tail: last.String()})
	}
	return results
}

func runStep(ctx context.Context, out io.Writer, s step) error {
	ctx, cancel := context.WithTimeoutCause(ctx, s.timeout, fmt.Errorf("timed out after %v", s.timeout))
	defer cancel()
	if err := provide(ctx, out, s.needs); err != nil {
		return err
	}
	return runShell(ctx, out, "exec scripts/lib/private sh -c "+quote(s.command))
}

// quote returns text as one word of a shell command.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// printSummary repeats the end of each failed step's output, and lists all results. It reports whether all steps passed.
func printSummary(out io.Writer, results []result) bool {
	var total time.Duration
	failed := 0
	for _, r := range results {
		total += r.took
		if r.err != nil {
			failed++
		}
		if r.err != nil && r.tail != "" {
			fmt.Fprintf(out, "\n== the end of %s\n%s\n", r.step.name, r.tail)
		}
	}
	fmt.Fprintf(out, "\n== %d of %d steps passed in %.0f s\n", len(results)-failed, len(results), total.Seconds())
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, r := range results {
		if r.err == nil {
			fmt.Fprintf(table, "ok\t%4.0f s\t.ci/run %s\n", r.took.Seconds(), r.step.name)
		} else {
			fmt.Fprintf(table, "FAILED\t%4.0f s\t.ci/run %s  # %v\n", r.took.Seconds(), r.step.name, r.err)
		}
	}
	table.Flush()
	return failed == 0
}

// A tail keeps the end of what is written to it.
type tail struct{ text []byte }

func (t *tail) Write(p []byte) (int, error) {
	const limit = 16 << 10
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-limit):]
	return len(p), nil
}

// String returns the last 30 lines, without go test's lines for the packages that passed.
func (t *tail) String() string {
	var lines []string
	for line := range strings.Lines(string(t.text)) {
		if !strings.HasPrefix(line, "ok  \t") && !strings.HasPrefix(line, "?   \t") {
			lines = append(lines, line)
		}
	}
	return strings.TrimRight(strings.Join(lines[max(0, len(lines)-30):], ""), "\n")
}
