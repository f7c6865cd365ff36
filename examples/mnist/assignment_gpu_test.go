//go:build gpu

package main

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// withFlags passes flags to gorun in the test's jobs.
func withFlags(t *testing.T, list ...string) {
	flags = list
	t.Cleanup(func() { flags = nil })
}

func TestRanksGetIdleGPUs(t *testing.T) {
	const loseOnce = `; [ "$RANK" = 1 ] && mkdir "$0.lost" 2>/dev/null && FAKE_CUDA="$FAKE_CUDA lose=600"`
	const noRestart = `; [ "$RANK" = 1 ] && ! mkdir "$0.started" 2>/dev/null && exec tail -f /dev/null`
	for name, c := range map[string]struct {
		script, flags string
		kill          *fault
		gpus, said    string
	}{
		"same local rank": {script: "devices=2 LOCAL_RANK=0", gpus: "01"},
		"spare":           {script: "devices=2" + noRestart, flags: "--spares 1", kill: &fault{rank: 1, step: 5}, gpus: "01", said: "generation 2: "},
		"lost":            {script: "devices=3" + loseOnce, gpus: "02", said: "Fake 1 is lost"},
		"lost, none idle": {script: "devices=2" + loseOnce, gpus: "01", said: "Fake 1 is lost"},
		"faulty":          {script: "'devices=3 faulty=1'", gpus: "12", said: "is faulty: GPU 0: "},
		"busy":            {script: "'devices=3 busy=2'", gpus: "02"},
		"busy, none idle": {script: "'devices=2 busy=2'", gpus: "01", said: "shares GPU 1, Fake 1 with another program"},
		"by number":       {script: "devices=2", flags: "--device cuda:1", gpus: "11", said: "2 ranks share GPU 1"},
	} {
		t.Run(name, func(t *testing.T) {
			onGPU(t, "export FAKE_CUDA="+c.script)
			withFlags(t, strings.Fields("--require-gpu "+c.flags)...)
			j := runJob(t, 2, 8, 160, 1, c.kill)
			j.check(t, 2, 8, 160, 1)
			var gpus string
			for _, device := range slices.Sorted(maps.Values(j.devices)) {
				gpus += device[len(device)-1:]
			}
			sharing := strings.Count(j.said, "share GPU") + strings.Count(j.said, "shares GPU")
			if gpus != c.gpus || !strings.Contains(j.said, c.said) || sharing != strings.Count(c.said, "share") {
				t.Errorf("the ranks ended on GPUs %s, want %s and %q in:\n%s", gpus, c.gpus, c.said, j.said)
			}
		})
	}
}

func TestSurvivorsKeepTheirGPUStateAfterAKill(t *testing.T) {
	const batch, samples, steps = 12, 120, 10
	onCPU := runJob(t, 3, batch, samples, 1, nil)
	onGPU(t, "export FAKE_CUDA=devices=3")
	killed := runJob(t, 3, batch, samples, 1, &fault{rank: 1, step: 5})
	killed.follows(t, onCPU, steps, 1e-5)
	if !strings.Contains(killed.said, "reduced on the GPUs") || strings.Contains(killed.said, "CUDA error") || killed.applied[0] != 1 {
		t.Errorf("want peer access, no error on the survivors, and no repeated step:\n%s", killed.said)
	}
}

func TestGPUProblemsAreInTheVerdict(t *testing.T) {
	gorun, err := buildGorun()
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		script, flags string
		status        int
		last          string // in the last line, and the reason for the fallback of a job that succeeds
	}{
		"no GPU":              {"export FAKE_CUDA=init=100", "--device auto", 0, ""},
		"broken driver":       {"export FAKE_CUDA=init=803", "--device auto", 0, "reboot after a driver update"},
		"faulty GPU":          {`export FAKE_CUDA="devices=1 faulty=1"`, "--device auto", 0, "trains on the CPU: GPU 0"},
		"full GPU":            {"export FAKE_CUDA=memory=20000", "--device auto", 0, "nvidia-smi"},
		"required, full GPU":  {"export FAKE_CUDA=memory=20000", "--require-gpu", 64, "--require-gpu: "},
		"old driver on one":   {`[ "$RANK" = 1 ] && export FAKE_CUDA=driver=11000`, "--device auto", 0, "supports only CUDA 11.0"},
		"required, no driver": {"export FAKE_CUDA=init=803", "--device auto --require-gpu", 64, "CUDA error 803"},
		"no kernel":           {`set -- "$@" -cpu-only`, "", 0, "the whole step runs on the CPU"},
		"required, no kernel": {`set -- "$@" -cpu-only`, "--require-gpu", 64, "--require-gpu: the whole step runs on the CPU"},
		"out of memory":       {`set -- "$@" -hidden 20000; export FAKE_CUDA=memory=150000000`, "", 1, "partition the model"},
		"fits with Split":     {`set -- "$@" -hidden 20000 -split 2; export FAKE_CUDA="memory=150000000 dry=1"`, "--require-gpu", 0, ""},
		"broken spare":        {`[ "$RANK" = 0 ] || [ "$RANK" = 1 ] || export FAKE_CUDA=init=803`, "--device auto --spares 1", 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			onGPU(t, c.script)
			path := filepath.Join(t.TempDir(), "verdict.json")
			withFlags(t, append(strings.Fields(c.flags), "--verdict", path)...)
			cmd := exec.CommandContext(t.Context(), gorun, jobArguments(t, 2, 8, 16, 1)...)
			cmd.Env = append(os.Environ(), recordTo+"="+t.TempDir(), "XDG_RUNTIME_DIR="+t.TempDir())
			out, _ := cmd.CombinedOutput() // the verdict has the status
			type outcome struct{ Status, Steps, Restarts int }
			var verdict struct {
				outcome
				Fallback string `json:"cpu_fallback"`
			}
			data, _ := os.ReadFile(path)
			if err := json.Unmarshal(data, &verdict); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			want, fallback, warnings := outcome{Status: c.status}, "", 0
			if c.status == 0 {
				want.Steps, fallback = 2, c.last
			}
			if fallback != "" {
				warnings = 2
			}
			if verdict.outcome != want || !strings.Contains(verdict.Fallback, fallback) {
				t.Errorf("verdict %+v, want %+v and the fallback %q", verdict, want, fallback)
			}
			said := strings.TrimSpace(string(out))
			if last := said[strings.LastIndex(said, "\n")+1:]; !strings.Contains(last, c.last) || strings.Count(said, "warning: CPU fallback") != warnings {
				t.Errorf("want %d warnings, and %q in the last line:\n%s", warnings, c.last, said)
			}
		})
	}
}
