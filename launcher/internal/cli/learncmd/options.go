package learncmd

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/ml/tabletask"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// learnOptions holds the arguments and flags of gorun learn KIND. The launcher and its ranks parse the same flags.
type learnOptions struct {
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
	preprocess  preprocessFlags
	learner     learner
}

// tasks are the values of --task.
var tasks = map[string]table.Task{"": table.Guess, "classes": table.Classes, "numbers": table.Numbers}

func newLearnOptions(k kind) *learnOptions {
	f := pflag.NewFlagSet(k.name, pflag.ContinueOnError)
	l := &learnOptions{kind: k, flags: f, learner: k.newLearner()}
	f.SortFlags = false
	f.StringVarP(&l.output, "output", "o", "", "add the model to `BUNDLE`, a directory or URL")
	if k.predicts {
		f.StringVar(&l.table.Target, "target", "", "`COLUMN` to predict; not needed for libsvm")
		f.StringVar(&l.task, "task", "", "`TYPE` of the target: classes or numbers")
		f.BoolVar(&l.table.SkipMissingTarget, "skip-missing-target", false, "skip and count rows that have no target")
		f.StringVar(&l.validate, "validate", "", "validate on `FILE`, or on a fraction such as 0.2")
		f.IntVar(&l.folds, "cross-validate", 0, "also run `K`-fold cross-validation")
		f.StringSliceVar(&l.classes, "class-weights", nil, "class weights: balanced, or a `LIST` such as\nfraud=20,ok=1")
	}
	l.learner.flags(f, &l.table)
	if k.defaultPreprocessing != nil {
		f.StringVar(&l.table.Weight, "weight", "", "`COLUMN` that holds the sample weights")
	}
	f.Uint64Var(&l.seed, "seed", 0, "use `N` as the random seed")
	f.StringSliceVar(&l.table.Columns, "columns", nil, "use only the columns with these `NAMES`")
	f.StringSliceVar(&l.table.Ignore, "ignore", nil, "ignore the columns with these `NAMES`")
	f.StringSliceVar(&l.table.Categories, "categories", nil, "`NAMES` of numeric columns that are categorical")
	f.StringSliceVar(&l.table.Names, "names", nil, "column `NAMES` for a file without a header;\n... stands for the remaining columns")
	f.StringVar(&l.comma, "separator", "", "CSV field separator: a `CHAR`, or tab")
	f.StringVar(&l.table.Encoding, "encoding", "", "CSV text `ENCODING`, such as windows-1252")
	cmdline.ConventionFlags(f, &l.table.Decimal, &l.table.DateOrder)
	l.preprocess.flags(f, k)
	f.BoolVar(&l.json, "json", false, "print the result as JSON")
	return l
}

// arguments returns the flags that were set, as arguments for the ranks.
func (l *learnOptions) arguments() (args []string) {
	l.flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			args = append(args, "--"+f.Name+"="+flagText(f))
		}
	})
	return args
}

// flagText returns a flag's value in command-line syntax.
func flagText(f *pflag.Flag) string {
	value := f.Value.String()
	if _, list := f.Value.(pflag.SliceValue); list { // lists print as a CSV line in brackets
		return value[1 : len(value)-1]
	}
	return value
}

// validation parses --validate, which is either a file of validation rows or the fraction of the input to hold out.
func (l *learnOptions) validation() (file string, fraction float64) {
	fraction, err := strconv.ParseFloat(l.validate, 64)
	if err != nil {
		return l.validate, 0
	}
	return "", fraction
}

// check returns an error for flags that are invalid regardless of the data, and derives the remaining table options
// from the flags.
func (l *learnOptions) check() error {
	task, known := tasks[l.task]
	comma := strings.NewReplacer("tab", "\t", `\t`, "\t").Replace(l.comma)
	file, fraction := l.validation()
	switch {
	case len(l.files) == 0 || l.output == "":
		return errors.New("expected input files and -o; for example: " + strings.TrimSpace(l.example))
	case !known:
		return fmt.Errorf("--task %s: want classes or numbers", l.task)
	case utf8.RuneCountInString(comma) > 1:
		return fmt.Errorf("--separator %s: want one character, or tab", l.comma)
	case l.validate != file && !(fraction > 0 && fraction < 1):
		return fmt.Errorf("--validate %s: want a file, or a fraction between 0 and 1 such as 0.2", l.validate)
	case l.flags.Changed("cross-validate") && (l.folds < 2 || l.folds > 256):
		return fmt.Errorf("--cross-validate %d: want 2 to 256 folds", l.folds)
	case l.folds > 0 && l.flags.Changed("patience"):
		return errors.New("--patience cannot be combined with --cross-validate: early stopping would use the folds being evaluated")
	}
	if _, _, err := classWeights(l.classes).byName(); err != nil {
		return err
	}
	if comma != "" {
		l.table.Comma, _ = utf8.DecodeRuneInString(comma)
	}
	wanted, err := l.learner.check(l.validate != "")
	if task != table.Guess && wanted != table.Guess && task != wanted {
		return fmt.Errorf("--task %s conflicts with the objective; omit one of them", l.task)
	}
	l.table.Task = cmp.Or(task, wanted)
	_, grows := l.learner.(*treesLearner)
	if l.table.Group != "" && !grows { // only trees rank
		if l.folds == 0 && fraction == 0 {
			return errors.New("--group only affects --cross-validate and --validate with a fraction: add one of them, or use --ignore")
		}
		l.table.Task = cmp.Or(l.table.Task, tabletask.GuessWithoutRanking)
	}
	l.table.Infinite = grows && !l.preprocess.Scale && !l.preprocess.Impute && l.preprocess.Select == "" // these steps compute means
	conventions := text.Conventions{Decimal: l.table.Decimal, DateOrder: l.table.DateOrder}
	return cmp.Or(l.rejectZeros(), conventions.Check(), err, l.preprocess.check(), bundle.CheckName(l.output))
}

// rejectZeros returns an error if a numeric flag was explicitly set to 0 although the learner would silently replace 0
// with a default. It recognizes such flags by a nonzero default value or by "(default" in their usage text.
func (l *learnOptions) rejectZeros() (err error) {
	l.flags.VisitAll(func(f *pflag.Flag) {
		number := f.Value.Type() == "int" || f.Value.Type() == "float64"
		if f.Changed && number && f.Value.String() == "0" && (f.DefValue != "0" || strings.Contains(f.Usage, "(default")) {
			err = fmt.Errorf("--%s 0: want a number above 0", f.Name)
		}
	})
	return err
}
