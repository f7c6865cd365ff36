package build

import (
	"strings"
	"testing"
)

func TestScriptOfAnInterpreter(t *testing.T) {
	for line, want := range map[string]int{
		"python3 train.py":                    0,
		"/shared/v/bin/python3.12 -u a.py -c": 1,
		"python -X faulthandler -O a.py":      3,
		"python3 -m torch.distributed a.py":   -1,
		"python3 -c print() a.py":             -1,
		"python3":                             -1,
		"python3 -":                           -1,
		"sh run.sh 1 2":                       0,
		"sh -c ls file":                       -1,
		"bash -xc ls file":                    -1,
		"perl -ne print file":                 -1,
		"node --expose-gc train.js":           1,
		"./train data.csv":                    -1,
		"cat data.csv":                        -1,
		"pythonic a.py":                       -1,
		"Rscript fit.R":                       0,
	} {
		words := strings.Fields(line)
		if got := ScriptIndex(words[0], words[1:]); got != want {
			t.Errorf("%s: argument %d, want %d", line, got, want)
		}
	}
}
