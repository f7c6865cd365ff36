// Command parallel benchmarks the training of models that are too large for one rank. Each part of the benchmark
// prints a table and saves it as parallel-PART.csv.
//
//	parallel -part loss,memory -gorun bin/gorun -out benchmarks/results
//
// If a part needs ranks, gorun starts them by running this program as "parallel rank PART …".
package main

import (
	"context"
	"encoding/csv"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"

	"github.com/gorun-ml/gorun/worker"
)

// An experiment is one part of the benchmark, as selected by -part. It produces one table.
type experiment struct {
	name string
	// measure returns a table whose first row is the header.
	measure func(ctx context.Context, b *bench) ([][]string, error)
	// rank is the training program that each rank runs (see bench.job), or nil if the experiment starts no job.
	rank func(ctx context.Context, args []string) error
}

// parts returns all parts in the order in which they run.
func parts() []experiment {
	return []experiment{
		// name, measure, rank
		{"host", measureHost, hostRank},
		{"tables", measureTables, tablesRank},
		{"idle", measureIdle, idleRank},
		{"recompute", measureRecompute, nil},
		{"sharded", measureSharded, shardedRank},
		{"loss", measureLoss, transformerRank(nil)},
		{"memory", measureMemory, transformerRank(logPeak)},
		{"kill", measureKill, transformerRank(killOne)},
		{"predict", measurePredictions, transformerRank(nil)},
	}
}

func main() {
	if len(os.Args) > 2 && os.Args[1] == "rank" {
		worker.Main(func(ctx context.Context) error {
			p, err := find(os.Args[2])
			if err == nil && p.rank == nil {
				err = fmt.Errorf("the part %s has no ranks", p.name)
			}
			if err != nil {
				return worker.BadInput(err)
			}
			return p.rank(ctx, os.Args[3:])
		})
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "parallel:", err)
		os.Exit(1)
	}
}

func names() (all []string) {
	for _, p := range parts() {
		all = append(all, p.name)
	}
	return all
}

func find(name string) (experiment, error) {
	i := slices.Index(names(), name)
	if i < 0 {
		return experiment{}, fmt.Errorf("there is no part %q: choose among %s", name, strings.Join(names(), ", "))
	}
	return parts()[i], nil
}

func run() error {
	var b bench
	flags := flag.NewFlagSet("parallel", flag.ExitOnError)
	chosen := flags.String("part", strings.Join(names(), ","), "comma-separated `names` of the parts to run")
	out := flags.String("out", "benchmarks/results", "`directory` for the tables; if empty, they are not saved")
	flags.StringVar(&b.gorun, "gorun", "bin/gorun", "gorun's `binary`")
	flags.BoolVar(&b.quick, "quick", false, "smoke test: run only a few steps and save no tables")
	if err := flags.Parse(os.Args[1:]); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	for name := range strings.SplitSeq(*chosen, ",") {
		p, err := find(name)
		if err != nil {
			return err
		}
		fmt.Printf("%s:\n", name)
		b.part = name
		rows, err := p.measure(ctx, &b)
		if err == nil {
			err = show(rows)
		}
		if err == nil && *out != "" && !b.quick {
			err = keep(filepath.Join(*out, "parallel-"+name+".csv"), rows)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func show(rows [][]string) error {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	for _, r := range rows {
		fmt.Fprintln(table, strings.Join(r, "\t"))
	}
	return table.Flush()
}

func keep(path string, rows [][]string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(csv.NewWriter(f).WriteAll(rows), f.Close())
}

// row formats a table row. Floats get four significant digits.
func row(cells ...any) []string {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		texts[i] = fmt.Sprint(cell)
		if x, is := cell.(float64); is {
			texts[i] = fmt.Sprintf("%.4g", x)
		}
	}
	return texts
}

// median returns the median of numbers.
func median(numbers []float64) float64 { return slices.Sorted(slices.Values(numbers))[len(numbers)/2] }
