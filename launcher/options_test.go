package launcher

import (
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/launcher/job"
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

func TestResumeCommandAfterAResize(t *testing.T) {
	for _, c := range []struct {
		typed   string
		o       Options
		resized int
		want    string
	}{
		{"-np 4 -q", Options{NP: 4}, 0, "-np 4 -q --resume"},
		{"-np 4 -q", Options{NP: 4}, 2, "-q -np 2 --resume"},
		{"-n=4 --", Options{NP: 4}, 6, "-np 6 --resume --"},
		{"-q", Options{NP: 4}, 2, "-q -np 2 --resume"},
		{"-np 4 --max-np 8", Options{NP: 4, MaxNP: 8}, 6, "-np 4 --max-np 6 --resume"},
		{"-np 4 --min-np 3", Options{NP: 4, MinNP: 3}, 2, "-np 2 --min-np 2 --max-np 2 --resume"},
		{"--nproc_per_node 4", Options{NP: 4}, 2, "--nproc_per_node 4 --resume"},
	} {
		typed := strings.Fields(c.typed)
		c.o.Command, c.o.ProgramAt = append(typed, "train", "-n", "9"), len(typed)
		got := c.o.resumeAfter(job.Verdict{Saved: "ck/step-1", Cause: &job.Cause{}, Resized: c.resized})
		if want := "gorun " + c.want + " train -n 9"; got != want {
			t.Errorf("%s, resized to %d: resume with %s, want %s", c.typed, c.resized, got, want)
		}
	}
}
