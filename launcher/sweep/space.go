package sweep

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/launcher/words"
)

// A space is a search space: a program's arguments, some of which vary.
type space struct {
	args []string // for an argument that varies, only the prefix before its value
	dims []dimension
}

// A dimension is one hyperparameter of a search space: a program argument that was given as a range or a list.
type dimension struct {
	*axis
	name string
	at   int // index in args
}

// A point is one combination of hyperparameter values. It has one coordinate in [0, 1] for each dimension of the
// search space.
type point []float64

// trialMark is replaced by the trial's number wherever it appears in an argument.
const trialMark = "{trial}"

var (
	flagName = regexp.MustCompile(`^--?[A-Za-z_][^=]*$`)
	// joinedName matches a prefix like --rate= before any value, or like rate= before a value that contains no "=".
	joinedName = regexp.MustCompile(`^(--?[A-Za-z_][^=,]*=)|^([A-Za-z_][\w.-]*=)[^=]*$`)
)

// parseSpace finds the ranges and lists among a program's arguments.
func parseSpace(args []string) (space, error) {
	var s space
	for i, word := range args {
		prefix, name, typed := "", "argument "+strconv.Itoa(i+1), word
		if m := joinedName.FindStringSubmatch(word); m != nil {
			prefix = m[1] + m[2]
			name = strings.Trim(prefix, "-=")
		} else if i > 0 && flagName.MatchString(args[i-1]) && !flagName.MatchString(word) {
			name, typed = strings.TrimLeft(args[i-1], "-"), args[i-1]+" "+word
		}
		a, literal, err := parseAxis(word[len(prefix):])
		if err != nil {
			return space{}, fmt.Errorf("%s: %w", typed, err)
		}
		s.args = append(s.args, prefix+literal)
		if a == nil {
			continue
		}
		for slices.ContainsFunc(s.dims, func(d dimension) bool { return d.name == name }) {
			name += " (argument " + strconv.Itoa(i+1) + ")"
		}
		s.dims = append(s.dims, dimension{a, name, i})
	}
	if s.dims == nil {
		return space{}, errors.New("nothing to search: give a flag of the program a range or a list, as in --lr 0.001..1log --hidden 64,128,256")
	}
	return s, nil
}

// size returns the number of distinct command lines in the space.
func (s space) size() float64 {
	size := 1.0
	for _, d := range s.dims {
		size *= d.size()
	}
	return size
}

// values returns the value of each dimension at a point.
func (s space) values(p point) []string {
	values := make([]string, len(s.dims))
	for i, d := range s.dims {
		values[i] = d.value(p[i])
	}
	return values
}

// key returns a string that is equal for points that produce the same command line.
func (s space) key(p point) string { return words.Quote(s.values(p)) }

// arguments returns the program's arguments for a trial.
func (s space) arguments(p point, trial int) []string {
	args := slices.Clone(s.args)
	for i, value := range s.values(p) {
		args[s.dims[i].at] += value
	}
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], trialMark, strconv.Itoa(trial))
	}
	return args
}

// settings returns the values at a point, keyed by dimension name.
func (s space) settings(p point) map[string]string {
	named := map[string]string{}
	for i, value := range s.values(p) {
		named[s.dims[i].name] = value
	}
	return named
}

// describe formats the values at a point for display.
func (s space) describe(p point) string {
	values := s.values(p)
	for i, d := range s.dims {
		values[i] = d.name + " " + values[i]
	}
	return strings.Join(values, ", ")
}

// has reports whether a point is inside the space.
func (s space) has(p point) bool {
	return len(p) == len(s.dims) && !slices.ContainsFunc(p, func(u float64) bool { return u < 0 || u > 1 })
}
