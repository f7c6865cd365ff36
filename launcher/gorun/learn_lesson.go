//go:build !train

package main

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// lesson is what gorun learn is asked to learn, from what. The launcher and its ranks parse the same flags.
type lesson struct {
	kind
	flags *pflag.FlagSet

	files       []string
	output      string
	table       table.Options
	task, comma string
	validate    string // a file or a fraction
	folds       int
	classes     []string // --class-weights
	seed        uint64
	json        bool
	preparing   preparing
	learner     learner
}

// tasks are the values of --task.
var tasks = map[string]table.Task{"": table.Guess, "classes": table.Classes, "numbers": table.Numbers}

func newLesson(k kind) *lesson {
	f := pflag.NewFlagSet(k.name, pflag.ContinueOnError)
	l := &lesson{kind: k, flags: f, learner: k.fresh()}
	f.SortFlags = false
	f.StringVarP(&l.output, "output", "o", "", "add the model to `BUNDLE`, a folder or a store")
	if k.predicts {
		f.StringVar(&l.table.Target, "target", "", "the `COLUMN` to predict; libsvm needs none")
		f.StringVar(&l.task, "task", "", "the target is `WHAT`: classes or numbers")
		f.BoolVar(&l.table.SkipMissingTarget, "skip-missing-target", false, "leave out and count rows without one")
		f.StringVar(&l.validate, "validate", "", "measure on `FILE`, or on a fraction such as 0.2")
		f.IntVar(&l.folds, "cross-validate", 0, "also measure by `K`-fold cross-validation")
		f.StringSliceVar(&l.classes, "class-weights", nil, "balanced, or a `LIST` such as fraud=20,ok=1")
	}
	l.learner.flags(f, &l.table)
	if k.prepares != nil {
		f.StringVar(&l.table.Weight, "weight", "", "the `COLUMN` that says how much a row counts")
	}
	f.Uint64Var(&l.seed, "seed", 0, "`N` decides all that is random")
	f.StringSliceVar(&l.table.Columns, "columns", nil, "learn from these `NAMES` only")
	f.StringSliceVar(&l.table.Ignore, "ignore", nil, "leave out the columns of these `NAMES`")
	f.StringSliceVar(&l.table.Categories, "categories", nil, "`NAMES` whose numbers stand for categories")
	f.StringSliceVar(&l.table.Names, "names", nil, "the columns' `NAMES`, where a file has no header;\n... stands for all others")
	f.StringVar(&l.comma, "separator", "", "the `LETTER` between a CSV's fields, or tab")
	f.StringVar(&l.table.Encoding, "encoding", "", "a CSV's `ENCODING`, such as windows-1252")
	conventionFlags(f, &l.table.Decimal, &l.table.DateOrder)
	l.preparing.flags(f, k)
	f.BoolVar(&l.json, "json", false, "the result for machines")
	return l
}

// arguments are the flags that were given, as ranks get them.
func (l *lesson) arguments() (args []string) {
	l.flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			args = append(args, "--"+f.Name+"="+flagText(f))
		}
	})
	return args
}

// flagText is a flag's value as it is typed.
func flagText(f *pflag.Flag) string {
	value := f.Value.String()
	if _, list := f.Value.(pflag.SliceValue); list { // a line of CSV in brackets
		return value[1 : len(value)-1]
	}
	return value
}

// validation reads --validate.
func (l *lesson) validation() (file string, fraction float64) {
	fraction, err := strconv.ParseFloat(l.validate, 64)
	if err != nil {
		return l.validate, 0
	}
	return "", fraction
}

// check refuses flags that fit no table, and completes the options from those that do.
func (l *lesson) check() error {
	task, known := tasks[l.task]
	comma := strings.NewReplacer("tab", "\t", `\t`, "\t").Replace(l.comma)
	file, fraction := l.validation()
	switch {
	case len(l.files) == 0 || l.output == "":
		return errors.New("from what, to where? type " + strings.TrimSpace(l.example))
	case !known:
		return fmt.Errorf("--task %s: want classes or numbers", l.task)
	case utf8.RuneCountInString(comma) > 1:
		return fmt.Errorf("--separator %s: want one letter, or tab", l.comma)
	case l.validate != file && !(fraction > 0 && fraction < 1):
		return fmt.Errorf("--validate %s: want a file, or a fraction between 0 and 1 such as 0.2", l.validate)
	case l.flags.Changed("cross-validate") && (l.folds < 2 || l.folds > 256):
		return fmt.Errorf("--cross-validate %d: want 2 to 256 folds", l.folds)
	case l.folds > 0 && l.flags.Changed("patience"):
		return errors.New("--patience would choose the rounds by the folds that --cross-validate measures: leave out one of them")
	}
	if _, _, err := classWeights(l.classes).byName(); err != nil {
		return err
	}
	if comma != "" {
		l.table.Comma, _ = utf8.DecodeRuneInString(comma)
	}
	wanted, err := l.learner.check(l.validate != "")
	if task != table.Guess && wanted != table.Guess && task != wanted {
		return fmt.Errorf("--task %s doesn't go with that objective: leave out one of them", l.task)
	}
	l.table.Task = cmp.Or(task, wanted)
	_, grows := l.learner.(*treesLearner)
	l.table.Infinite = grows && !l.preparing.Scale && !l.preparing.Impute && l.preparing.Select == "" // which take means
	conventions := text.Conventions{Decimal: l.table.Decimal, DateOrder: l.table.DateOrder}
	return cmp.Or(l.noZeros(), conventions.Check(), err, l.preparing.check(), bundle.CheckName(l.output))
}

// noZeros refuses a 0 that the learners would take for their default, which is another number.
func (l *lesson) noZeros() (err error) {
	l.flags.VisitAll(func(f *pflag.Flag) {
		number := f.Value.Type() == "int" || f.Value.Type() == "float64"
		if f.Changed && number && f.Value.String() == "0" && (f.DefValue != "0" || strings.Contains(f.Usage, "(default")) {
			err = fmt.Errorf("--%s 0: want a number above 0", f.Name)
		}
	})
	return err
}
