package launcher

import (
	"slices"
	"testing"
)

func TestParseRanks(t *testing.T) {
	for text, want := range map[string]int{"1": 1, " 12 ": 12, "0": 0, "-4": 0, "": 0, "4x": 0, "1e3": 0, "99999999999999999999": 0} {
		got, err := ParseRanks(text)
		if got != want || (err == nil) != (want > 0) {
			t.Errorf("-np %q: %d, %v; want %d", text, got, err, want)
		}
	}
}

func TestResumeCommand(t *testing.T) {
	for _, c := range []struct {
		typed, program []string
		resumes        bool
		run, want      string
	}{
		{[]string{"-np", "4", "--checkpoint", "my dir"}, []string{"train.go", "--name", "it's"}, false, "", `gorun -np 4 --checkpoint 'my dir' --resume train.go --name 'it'\''s'`},
		{[]string{"-np", "4"}, []string{"train.go"}, false, "77b0", "gorun -np 4 --resume=77b0 train.go"},
		{[]string{"--resume", "-np", "4"}, []string{"train.go", "--resume"}, true, "", "gorun --resume -np 4 train.go --resume"},
		{[]string{"--resume", "-np", "4"}, []string{"train.go", "--resume"}, true, "77b0", "gorun --resume=77b0 -np 4 train.go --resume"},
		{[]string{"--resume=96bf", "-np", "4"}, []string{"train.go"}, true, "77b0", "gorun --resume=77b0 -np 4 train.go"},
		{[]string{"-np", "4", "--"}, []string{"train"}, false, "", "gorun -np 4 --resume -- train"},
		{[]string{"-np", "4"}, []string{"train.go"}, true, "", "gorun -np 4 train.go"}, // resuming was requested without the flag
	} {
		o := Options{Command: slices.Concat(c.typed, c.program), ProgramAt: len(c.typed)}
		o.Checkpoint.Resume = c.resumes
		if got := o.resume(c.run); got != c.want {
			t.Errorf("%q, run %q: resume with %s, want %s", o.Command, c.run, got, c.want)
		}
	}
}
