// Command tables measures gorun's learners of tables beside XGBoost, LightGBM, scikit-learn, hnswlib
// and Spark's MLlib. They take turns, with the same files and the same number of threads.
//
//	benchmarks/tables/run.sh                      # all parts; installs the peers
//	benchmarks/tables/run.sh -parts trees,kill
//
// It prints a line of CSV for each run, and leaves those lines and a plot in benchmarks/results.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/worker"
)

// bench is one call of the command.
type bench struct {
	gorun, python   string
	data, results   string // folders
	parts           string
	threads, rounds int
	short           bool

	scratch string
	peers   *python
	rows    []row
	out     io.Writer
}

func main() {
	if len(os.Args) == 3 && os.Args[1] == "rank" {
		path := os.Args[2]
		os.Args = os.Args[:1]
		worker.Main(func(ctx context.Context) error { return rank(ctx, path) })
		return
	}
	b := bench{out: os.Stdout}
	cache, _ := os.UserCacheDir() // without one, the data lie in the working directory
	flag.StringVar(&b.gorun, "gorun", "bin/gorun", "the launcher")
	flag.StringVar(&b.python, "python", "python3", "a Python with the peers")
	flag.StringVar(&b.data, "data", filepath.Join(cache, "gorun", "benchmark-tables"), "`folder` that keeps the tables, 1.5 GB")
	flag.StringVar(&b.results, "results", "benchmarks/results", "`folder` for the lines and the plot")
	flag.StringVar(&b.parts, "parts", partNames(), "what to measure")
	flag.IntVar(&b.threads, "threads", 2, "threads of a peer, and ranks of gorun, which have one each")
	flag.IntVar(&b.rounds, "rounds", 1, "times that all runs are made")
	flag.BoolVar(&b.short, "short", false, "tiny tables, to see that all works; the results' names end in -short")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := b.run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "tables:", err)
		os.Exit(1)
	}
}

// chosen are the parts that -parts names.
func (b *bench) chosen() (some []part, err error) {
	for name := range strings.SplitSeq(b.parts, ",") {
		at := slices.IndexFunc(parts, func(p part) bool { return p.name == name })
		if at < 0 {
			return nil, fmt.Errorf("-parts %s: want some of %s", name, partNames())
		}
		some = append(some, parts[at])
	}
	if b.threads < 1 || b.rounds < 1 {
		return nil, errors.New("-threads and -rounds must be above 0")
	}
	return some, nil
}

// run goes on after a part that fails, and keeps what was measured.
func (b *bench) run(ctx context.Context) error {
	chosen, err := b.chosen()
	if err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(b.data, 0o700), os.MkdirAll(b.results, 0o777)); err != nil {
		return err
	}
	if b.scratch, err = os.MkdirTemp(b.data, "run-"); err != nil { // on a disk: /tmp may be memory
		return err
	}
	defer os.RemoveAll(b.scratch)
	fmt.Fprintln(b.out, header)
	var failed []error
	for _, p := range slices.Repeat(chosen, b.rounds) {
		began := time.Now()
		if err := b.measure(ctx, p); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", p.name, err))
		}
		fmt.Fprintf(os.Stderr, "tables: the part %s took %.0f s\n", p.name, time.Since(began).Seconds())
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(append(failed, b.keep())...)
}

// measure gives a part a Python of its own, so that no other part runs beside Spark's Java.
func (b *bench) measure(ctx context.Context, p part) (err error) {
	if b.peers, err = startPython(ctx, b.python, b.scratch, b.threads); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.peers.close()) }()
	for _, t := range p.tasks {
		if t, err = b.prepare(t); err != nil {
			return err
		}
		if err := p.measure(ctx, b, p, t); err != nil {
			return fmt.Errorf("%s of %s: %w", t.Kind, t.Data, err)
		}
	}
	return nil
}
