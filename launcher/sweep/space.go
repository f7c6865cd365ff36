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

// space is a program's arguments, of which some vary.
type space struct {
	args []string // those that vary have only what precedes their value
	dims []dimension
}

// dimension is an argument that varies.
type dimension struct {
	*axis
	name string
	at   int // in args
}

// point is a place in a space: a number from 0 to 1 for each dimension.
type point []float64

// trialMark in an argument stands for the trial's number.
const trialMark = "{trial}"

var (
	flagName = regexp.MustCompile(`^--?[A-Za-z_][^=]*$`)
	// joinedName finds --rate= before any value, and rate= before one without another =.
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

// size is how many different command lines there are.
func (s space) size() float64 {
	size := 1.0
	for _, d := range s.dims {
		size *= d.size()
	}
	return size
}

// values are those of the dimensions at a point.
func (s space) values(p point) []string {
	values := make([]string, len(s.dims))
	for i, d := range s.dims {
		values[i] = d.value(p[i])
	}
	return values
}

// key is the same for points that give the same command line.
func (s space) key(p point) string { return words.Quote(s.values(p)) }

// arguments are what the program gets in a trial.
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

// settings are the values at a point, by name.
func (s space) settings(p point) map[string]string {
	named := map[string]string{}
	for i, value := range s.values(p) {
		named[s.dims[i].name] = value
	}
	return named
}

// describe is the values at a point, for people.
func (s space) describe(p point) string {
	values := s.values(p)
	for i, d := range s.dims {
		values[i] = d.name + " " + values[i]
	}
	return strings.Join(values, ", ")
}

// has reports whether a point lies in the space.
func (s space) has(p point) bool {
	return len(p) == len(s.dims) && !slices.ContainsFunc(p, func(u float64) bool { return u < 0 || u > 1 })
}
