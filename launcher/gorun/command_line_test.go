package main

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
)

func TestNormalize(t *testing.T) {
	for line, want := range map[string]string{
		"-np 4 train.go -np 5":             "--np 4 train.go -np 5",
		"-np=4 train.go":                   "--np=4 train.go",
		"-np4 train.go":                    "--np=4 train.go",
		"--gang -np 4 x":                   "--gang --np 4 x",
		"--output -np -np 4 x":             "--output -np --np 4 x",
		"-q -np 4 x":                       "-q --np 4 x",
		"-n 4 x -np 3":                     "-n 4 x -np 3",
		"--output=logs -np 4 x":            "--output=logs --np 4 x",
		"-- -np 4":                         "-- -np 4",
		"topology -np 12 --hosts 3":        "topology --np 12 --hosts 3",
		"python3 -np 4":                    "python3 -np 4",
		"--nosuch -np 4 x":                 "--nosuch --np 4 x",
		"-npx 4":                           "-npx 4",
		"-np":                              "--np",
		"":                                 "",
		"--checkpoint-every 5 -np 2 p -np": "--checkpoint-every 5 --np 2 p -np",

		// Normalize and the parser agree on where PROGRAM is.
		"- -m x":            "- -m x",
		"-np 2 - -np 3":     "--np 2 - -np 3",
		"-Hmain x -m y":     "-Hmain x -m y",
		"-qn 2 -gang x":     "-qn 2 --gang x",
		"sweep - -np 2":     "sweep - -np 2",
		"predict b - -np 2": "predict b - --np 2",

		// A flag is not taken as the previous flag's value, unless "=" is used.
		"--checkpoint --resume train.go":             "--checkpoint",
		"-np 2 --checkpoint --checkpoint-every=5 x":  "--np 2 --checkpoint",
		"--output --checkpoint_every 5 x":            "--output",
		"-q -n --gang x":                             "-q -n",
		"-checkpoint -- x":                           "--checkpoint",
		"--checkpoint=--resume x":                    "--checkpoint=--resume x",
		"--checkpoint --mine x":                      "--checkpoint --mine x",
		"--resume --checkpoint ck x --output --gang": "--resume --checkpoint ck x --output --gang",
		"ps --join --json":                           "ps --join",
		"export ck --output --run":                   "export ck --output",

		// Long names with one dash, in commands too.
		"-host h1,h2 -gang x -host h3":    "--host h1,h2 --gang x -host h3",
		"-checkpoint-every=5 x":           "--checkpoint-every=5 x",
		"ps -json 7f3a -join h1":          "ps --json 7f3a --join h1",
		"bench allreduce -header -s 4":    "bench allreduce --header -s 4",
		"predict b in.csv -np 2 -o o.csv": "predict b in.csv --np 2 -o o.csv",

		// Other launchers' flags.
		"--ntasks 4 x --ntasks 5":            "--np=4 x --ntasks 5",
		"--max_restarts=2 x":                 "--restarts=2 x",
		"-machinefile f -bind-to none x":     "--hostfile=f x",
		"-mca btl ^openib -mca pml ob1 x":    "x",
		"--standalone --rdzv_backend=c10d x": "x",
		"--ppn 2 --ntasks 4 x":               "--ppn 2 --ntasks 4 x",
		"--standalone --rdzv_conf":           "",
		"-nodes 2 x":                         "--nodes 2 x",
		"-mca oob_tcp_if_include eth0 -np 2": "--mca oob_tcp_if_include eth0 -np 2",
		"-quiet --quiet x":                   "--quiet x", // mpirun's -quiet doesn't hide rank output
		"-env A 1 x":                         "-env A 1 x",
		"--env A=1 x":                        "--env A=1 x",
		"ps --ntasks 4":                      "ps --ntasks 4",
	} {
		got := cmdline.Normalize(newRoot(cli.NewEnv()), strings.Fields(line))
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%q: %q, want %q", line, got, want)
		}
	}
}

// FuzzNormalize checks that a program gets its arguments as they were typed.
func FuzzNormalize(f *testing.F) {
	f.Add("-np 4 train.go -np 5")
	f.Add("-q -- x")
	f.Add("-mca a b -env 1 2 --ntasks")
	f.Add("-n")
	f.Fuzz(func(t *testing.T, line string) {
		root := newRoot(cli.NewEnv())
		cmdline.Normalize(root, strings.Fields(line)) // must not hang or panic
		for _, before := range []string{"--", "-", "./program"} {
			args := append([]string{before}, strings.Fields(line)...)
			if got := cmdline.Normalize(root, slices.Concat([]string{"-np", "2"}, args)); !slices.Equal(got[2:], args) {
				t.Errorf("%q became %q", args, got[2:])
			}
		}
	})
}

func TestLikelyCommand(t *testing.T) {
	commands := cmdline.CommandNames(newRoot(cli.NewEnv()))
	for _, c := range []struct{ word, first, later string }{
		{"kill", "stop JOB", "stop JOB"},
		{"run", "PROGRAM", "PROGRAM"},
		{"start", "PROGRAM", "PROGRAM"},
		{"exec", "PROGRAM", "PROGRAM"},
		{"cancel", "stop JOB", "stop JOB"},
		{"launch", "PROGRAM", ""},
		{"status", "ps", "ps"},
		{"list", "ps", "ps"},
		{"top", "ps", ""},
		{"stpo", "stop", ""},
		{"exprot", "export", ""},
		{"checkpoint", "checkpoints", ""},
		{"log", "logs", ""},
		{"host", "hosts", ""},

		// Programs that people commonly run.
		{"hostname", "", ""},
		{"python3", "", ""},
		{"python", "", ""},
		{"sh", "", ""},
		{"bash", "", ""},
		{"env", "", ""},
		{"date", "", ""},
		{"echo", "", ""},
		{"true", "", ""},
		{"sleep", "", ""},
		{"cat", "", ""},
		{"id", "", ""},
		{"pwd", "", ""},
		{"test", "", ""},
		{"nvidia-smi", "", ""},
		{"train", "PROGRAM", ""}, // not drain
		{"myprog", "", ""},
		{"mpirun", "", ""},
		{"", "", ""},
	} {
		if got := cmdline.LikelyCommand(c.word, true, commands); got != c.first {
			t.Errorf("gorun %s: %q, want %q", c.word, got, c.first)
		}
		if got := cmdline.LikelyCommand(c.word, false, commands); got != c.later {
			t.Errorf("gorun -np 2 %s: %q, want %q", c.word, got, c.later)
		}
	}
}

// A shell pattern can expand to very many arguments. The search for a misplaced flag must not be quadratic.
func TestMisplacedFlagAmongManyArguments(t *testing.T) {
	const n = 5000
	for _, arg := range []string{"shard.parquet", "--input=shard.parquet"} {
		root := newRoot(cli.NewEnv())
		args := append(slices.Repeat([]string{arg}, n), "-np", "4")
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		found := cmdline.FindMisplacedFlag(root, nil, "train", args)
		runtime.ReadMemStats(&after)
		if found.Flag != "-np" {
			t.Errorf("after %d times %s: found %q, want -np", n, arg, found.Flag)
		}
		if each := (after.TotalAlloc - before.TotalAlloc) / n; each > 8<<10 {
			t.Errorf("%d times %s: allocated %d bytes per argument, want at most 8 KiB", n, arg, each)
		}
	}
}
