// Command parallel measures models that are larger than one rank. Each part prints a table, and
// keeps it as parallel-PART.csv.
//
//	parallel -part loss,memory -gorun bin/gorun -out benchmarks/results
//
// A part that needs processes has gorun start this program again, as "parallel rank PART …".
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

// part is one measurement, in a file of its own.
type part struct {
	name string
	// measure returns a table, whose first row names the columns.
	measure func(ctx context.Context, b *bench) ([][]string, error)
	// rank is the training program that bench.job starts; nil where the part starts none.
	rank func(ctx context.Context, args []string) error
}

// parts is all of them, in the order in which they run.
func parts() []part {
	return []part{
		// name, measure, rank
		{"host", measureHost, hostRank},
		{"tables", measureTables, tablesRank},
		{"idle", measureIdle, idleRank},
		{"recompute", measureRecompute, nil},
		{"sharded", measureSharded, shardedRank},
		{"loss", measureLoss, transformerRank(nil)},
		{"memory", measureMemory, transformerRank(tellPeak)},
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

func find(name string) (part, error) {
	i := slices.Index(names(), name)
	if i < 0 {
		return part{}, fmt.Errorf("there is no part %q: choose among %s", name, strings.Join(names(), ", "))
	}
	return parts()[i], nil
}

func run() error {
	var b bench
	flags := flag.NewFlagSet("parallel", flag.ExitOnError)
	chosen := flags.String("part", strings.Join(names(), ","), "`names` of what to measure")
	out := flags.String("out", "benchmarks/results", "`folder` for the tables; none are kept if it is empty")
	flags.StringVar(&b.gorun, "gorun", "bin/gorun", "gorun's `binary`")
	flags.BoolVar(&b.quick, "quick", false, "only try each part: few steps, and no table is kept")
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

// row is a row of a table. Fractions keep four digits.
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

// median is the middle one of some numbers.
func median(numbers []float64) float64 { return slices.Sorted(slices.Values(numbers))[len(numbers)/2] }
