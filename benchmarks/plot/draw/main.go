// Command draw turns all-reduce measurements into an SVG chart or a Markdown table. Its input is the CSV that all
// the all-reduce benchmarks write: peer,np,bytes,iters,min_us,median_us,…. With -losses, it instead draws the
// loss curves that benchmarks/optimizers/run.sh writes.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/gorun-ml/gorun/benchmarks/plot"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// usage is the exit status for invalid flags or files.
const usage = 64

func run(args []string, out, errs io.Writer) int {
	if err := draw(args, out); errors.Is(err, flag.ErrHelp) {
		return 0
	} else if err != nil {
		fmt.Fprintf(errs, "draw: %v\n", err)
		return usage
	}
	return 0
}

func draw(args []string, out io.Writer) error {
	flags := flag.NewFlagSet("draw", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	np := flags.Int("np", 0, "use only the rows with this number of ranks; 0 uses all rows, which must have the same np")
	ours := flags.String("ours", "gorun", "name prefix of the results to highlight")
	limits := flags.String("limits", "", "CSV file of hardware limits: name,value,unit")
	table := flags.Bool("table", false, "write a Markdown table instead of an SVG")
	losses := flags.Bool("losses", false, "draw loss curves, from lines of run,seed,step,loss")
	to := flags.String("o", "", "output file (default: standard output)")
	err := flags.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprintln(out, "draw [flags] CSV")
		flags.SetOutput(out)
		flags.PrintDefaults()
		return err
	case err != nil:
		return err
	case flags.NArg() != 1:
		return fmt.Errorf("%d files: want one CSV file, after the flags", flags.NArg())
	case *losses && (*np != 0 || *limits != "" || *table):
		return errors.New("-losses cannot be combined with -np, -limits or -table")
	case *losses:
		return drawLosses(flags.Arg(0), *ours, *to, out)
	}
	m, err := measured(flags.Arg(0), *np)
	if err != nil {
		return err
	}
	var best []plot.Limit
	if *limits != "" {
		f, err := os.Open(*limits)
		if err != nil {
			return err
		}
		defer f.Close()
		if best, err = plot.ReadLimits(f, m.Ranks, m.Sizes); err != nil {
			return fmt.Errorf("%s: %w", *limits, err)
		}
	}
	return output(*to, out, func(w io.Writer) error { return write(w, m, *ours, best, *table) })
}

// output calls write with the named file, or with out if the name is empty.
func output(name string, out io.Writer, write func(io.Writer) error) error {
	if name == "" {
		return write(out)
	}
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}

func drawLosses(path, ours, to string, out io.Writer) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	chart, err := plot.Losses(f, ours)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return output(to, out, func(w io.Writer) error { return plot.DrawSVG(w, chart) })
}

func measured(path string, np int) (*plot.Measured, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	m, err := plot.ReadMeasured(f, np)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return m, nil
}

func write(out io.Writer, m *plot.Measured, ours string, limits []plot.Limit, table bool) error {
	if table {
		return plot.Table(out, m, ours, limits)
	}
	return plot.DrawSVG(out, plot.AllReduce(m, ours, limits))
}
