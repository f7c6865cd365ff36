package scaling

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/launcher/words"
)

// fakeGorun stands in for gorun. It completes the trial run and the first run. In the second run it
// writes to the FIFO "waiting", and waits to be stopped.
const fakeGorun = `#!/bin/sh
while [ "$1" != -- ]; do
	case $1 in
	--np) np=$2 ;;
	--max-steps) steps=$2 ;;
	--metrics) metrics=$2 ;;
	--verdict) verdict=$2 ;;
	esac
	shift
done
setups='{"host":"h","cores":2}'
case $np:$steps in
2:1) setups=$setups,$setups ;;
2:*) echo >waiting && exec sleep 600 ;;
esac
printf '{"step":%d,"samples":8,"compute_ms":2}\n' 1 2 >"$metrics"
echo "{\"ok\":true,\"steps\":$steps,\"max_steps_reached\":true,\"setups\":[$setups]}" >"$verdict"
`

func TestInterruptReportsWhatWasMeasured(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	out, err := os.Create("out")
	if err = errors.Join(err, os.WriteFile("gorun", []byte(fakeGorun), 0o755), syscall.Mkfifo("waiting", 0o600)); err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	signals := make(chan os.Signal, 1)
	go func() {
		_, _ = os.ReadFile("waiting") // Run's result shows whether the job got that far
		signals <- syscall.SIGINT
	}()
	err = Run(Config{
		Plan:  Plan{Program: "train.go", Ranks: Sizes{1, 2}, Warmup: 1, Steps: 1, Repeats: 2},
		Gorun: filepath.Join(dir, "gorun"), StartTimeout: time.Minute, Environ: []string{"PATH=" + os.Getenv("PATH")},
		Plot: "plot.svg", Stdout: out, Stderr: out,
	}, signals)
	refusal, ok := errors.AsType[*words.Refusal](err)
	if !ok || refusal.Status != 130 || refusal.Text != "stopped by SIGINT after 1 of 4 runs" {
		t.Errorf("got %v, want status 130 after 1 of 4 runs", err)
	}
	text, _ := os.ReadFile("out")
	if !strings.Contains(string(text), "\n1      1      8      4 000 ") {
		t.Errorf("the table lacks the first run:\n%s", text)
	}
}
