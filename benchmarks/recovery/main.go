// Command recovery measures recovery time: the time from a fault until all ranks of the next generation have
// completed a step.
//
//	recovery -case worker -reps 20 -json
//
// The cases:
//
//	worker   kill -9 of one of 4 ranks
//	hang     SIGSTOP of one of 4 ranks; the result includes "named", the time until
//	         gorun has detected and killed the rank, which -stall bounds
//	host     kill -9 of everything that runs on one of 3 hosts with 4 ranks: its agent and its
//	         ranks. Hosts are loopback addresses, so that the host's network stays up
//
// The ranks train examples/mnist or, with -state BYTES, a model with that much state. If a Python with torch is
// available, gorun alternates with torchrun. torchrun trains a network of the same shape and saves a checkpoint
// every ten steps, because it restarts all ranks. The seconds field is null if no step completed within -limit.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// usage is the exit status for invalid flags or files.
const usage = 64

func main() {
	if len(os.Args) > 1 && os.Args[1] == "rank" {
		rank(os.Args[2:])
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	status := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(status)
}

// A Result holds the recovery time and the lost steps for one fault injected into one system, gorun or torchrun.
type Result struct {
	System     string   `json:"system"`
	Case       string   `json:"case"`
	Model      string   `json:"model"`
	Seconds    *float64 `json:"seconds"` // null if no step completed within the limit
	StepsLost  int      `json:"steps_lost"`
	Generation int      `json:"generation"`
	Named      *float64 `json:"named,omitempty"` // seconds until a stalled rank was detected and killed
}

// bench holds the flag values.
type bench struct {
	fault  string
	reps   int
	json   bool
	gorun  string
	spares int
	stall  time.Duration
	state  int64
	source string
	python string
	limit  time.Duration
	from   string
	svg    string
}

func options(args []string, out io.Writer) (b bench, err error) {
	flags := flag.NewFlagSet("recovery", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&b.fault, "case", "worker", "fault to inject: worker, hang or host")
	flags.IntVar(&b.reps, "reps", 5, "repetitions")
	flags.BoolVar(&b.json, "json", false, "print one JSON line per repetition instead of a summary")
	flags.StringVar(&b.gorun, "gorun", "", "path of gorun (default: next to this program, or in PATH)")
	flags.IntVar(&b.spares, "spares", 0, "gorun's --spares")
	flags.DurationVar(&b.stall, "stall", time.Second, "gorun's --stall, for -case hang")
	flags.Int64Var(&b.state, "state", 0, "train a model with this many bytes of state instead of MNIST")
	flags.StringVar(&b.source, "mnist", "examples/mnist/train.go", "the program that trains MNIST, for gorun")
	flags.StringVar(&b.python, "python", "", `Python interpreter with torch, or "none" (default: search for one)`)
	flags.DurationVar(&b.limit, "limit", time.Minute, "give up on a repetition if no step completes for this long")
	flags.StringVar(&b.from, "from", "", "read earlier -json output from this file instead of measuring")
	flags.StringVar(&b.svg, "svg", "", "plot the repetitions to this file")
	err = flags.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprintln(out, "recovery [flags]")
		flags.SetOutput(out)
		flags.PrintDefaults()
		return b, err
	case err != nil:
		return b, err
	case flags.NArg() > 0:
		return b, fmt.Errorf("%q: want flags only", flags.Arg(0))
	case !slices.Contains([]string{"worker", "hang", "host"}, b.fault):
		return b, fmt.Errorf("-case %s: want worker, hang or host", b.fault)
	case b.reps < 1:
		return b, fmt.Errorf("-reps %d: want 1 or more", b.reps)
	case b.spares < 0:
		return b, fmt.Errorf("-spares %d: want 0 or more", b.spares)
	case b.state < 0 || b.state > 1<<36:
		return b, fmt.Errorf("-state %d: want bytes, at most 64 GiB", b.state)
	case b.limit <= 0 || b.stall <= 0:
		return b, fmt.Errorf("-limit %v -stall %v: want more than 0", b.limit, b.stall)
	}
	return b, nil
}

func run(ctx context.Context, args []string, out, errs io.Writer) int {
	b, err := options(args, out)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		fmt.Fprintf(errs, "recovery: %v\n", err)
		return usage
	}
	results, err := b.results(ctx, out, errs)
	if err == nil && b.svg != "" {
		err = drawTo(b.svg, results)
	}
	if err != nil {
		fmt.Fprintf(errs, "recovery: %v\n", err)
		return 1
	}
	if !b.json {
		summarise(out, results)
	}
	return 0
}

// results runs the benchmark and returns its results. If b.from is set, it reads them from that file instead.
func (b *bench) results(ctx context.Context, out, errs io.Writer) ([]Result, error) {
	if b.from != "" {
		f, err := os.Open(b.from)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		return read(f)
	}
	peers, err := b.peers(errs)
	if err != nil {
		return nil, err
	}
	var all []Result
	for range b.reps {
		for _, measure := range peers {
			r, err := measure(ctx)
			if err != nil {
				return all, err
			}
			all = append(all, r)
			if b.json {
				if err := json.NewEncoder(out).Encode(r); err != nil {
					return all, err
				}
			}
		}
	}
	return all, nil
}

func read(in io.Reader) ([]Result, error) {
	var all []Result
	for d := json.NewDecoder(in); ; {
		var r Result
		err := d.Decode(&r)
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return nil, fmt.Errorf("repetition %d: %w", len(all)+1, err)
		}
		all = append(all, r)
	}
}

// peers returns the measurement functions of the systems to compare.
func (b *bench) peers(errs io.Writer) ([]func(context.Context) (Result, error), error) {
	if b.gorun == "" {
		b.gorun = "gorun"
		if self, err := os.Executable(); err == nil {
			if beside := filepath.Join(filepath.Dir(self), "gorun"); exec.Command(beside, "version").Run() == nil {
				b.gorun = beside
			}
		}
	}
	if _, err := exec.LookPath(b.gorun); err != nil {
		return nil, fmt.Errorf("%w: run make build, or set -gorun", err)
	}
	peers := []func(context.Context) (Result, error){b.ours}
	if b.python == "none" || b.fault == "host" {
		return peers, nil // torchrun's agents would wait for their default timeout of several minutes
	}
	python := b.python
	if python == "" {
		for _, candidate := range []string{"python3", "/usr/bin/python3"} {
			if exec.Command(candidate, "-c", "import torch.distributed.run").Run() == nil {
				python = candidate
				break
			}
		}
	}
	if python == "" {
		fmt.Fprintln(errs, "recovery: no python3 with torch found; skipping torchrun")
		return peers, nil
	}
	b.python = python
	return append(peers, b.torchrun), nil
}

// model returns the model's name for the results.
func (b *bench) model() string {
	if b.state == 0 {
		return "mnist"
	}
	return fmt.Sprintf("%d MB", b.state/1e6)
}

// result builds the Result of a repetition. before is the last step of the old generation. after is the first step
// of the new generation, or -1 if there was none.
func (b *bench) result(system string, seconds float64, before, after, generation int) Result {
	r := Result{System: system, Case: b.fault, Model: b.model(), Generation: generation}
	if after >= 0 {
		r.Seconds, r.StepsLost = &seconds, max(0, before+1-after)
	}
	return r
}

func summarise(out io.Writer, all []Result) {
	for _, g := range groups(all) {
		fmt.Fprintf(out, "%-36s %s\n", g.name, strings.Join(g.summary(), " · "))
	}
}
