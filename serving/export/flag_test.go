package export_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/optimizer"
	G "gorgonia.org/gorgonia"
)

const asProgram = "EXPORT_TEST_PROGRAM"

// TestMain makes this binary a training program where a test starts it as one.
func TestMain(m *testing.M) {
	if os.Getenv(asProgram) == "" {
		os.Exit(m.Run())
	}
	export.Flag("save", "")
	layers, own := flag.Bool("layers", false, ""), flag.Bool("custom", false, "")
	worker.Main(func(ctx context.Context) error {
		var o op.Op = op.Copy{}
		if *own {
			o = custom{}
		}
		state := &worker.State{Optimizer: &optimizer.SGD{}, Rate: worker.Constant(0.1)}
		state.Model = must(graph.New(body(func(_ *sketch, h *G.Node) *G.Node { return G.Must(graph.Apply(o, h)) }).build))
		if *layers {
			layer := nn.Sequential{nn.Linear{Out: 1}, apply(o)}
			state.Model = must(model.Of(nn.Net{Input: nn.Shape{2}, Loss: nn.SquaredError{}, Layer: layer}))
		}
		return worker.Run(ctx, state, func(context.Context, *worker.Session) error {
			fmt.Println("training")
			return nil
		})
	})
}

func TestAJobSaysBeforeTrainingThatItCannotExport(t *testing.T) {
	save := "--save=" + filepath.Join(t.TempDir(), "m")
	const (
		warned = "warning: this model can be trained, but exporting it may fail: export: operator export_test.custom"
		noted  = "note: this model can be trained but not exported, because ONNX has no form for export_test.custom"
	)
	for _, c := range []struct {
		args []string
		says string
	}{
		{[]string{save}, ""},
		{[]string{"--layers"}, ""},
		{[]string{save, "--custom"}, warned},
		{[]string{save, "--custom", "--layers"}, warned},
		{[]string{"--custom"}, noted},
		{[]string{"--custom", "--layers"}, noted},
	} {
		program := exec.CommandContext(t.Context(), os.Args[0], c.args...)
		program.Env = append(os.Environ(), asProgram+"=1")
		out, _ := program.CombinedOutput()
		said, status := string(out), program.ProcessState.ExitCode()
		if status != 0 || !strings.Contains(said, c.says) || strings.Contains(said, "ONNX") != (c.says != "") {
			t.Errorf("%v: status %d and %q, want 0 and %q", c.args, status, said, c.says)
		}
		if strings.Index(said, "training\n") < strings.Index(said, c.says) {
			t.Errorf("%v: %q, want training after the message", c.args, said)
		}
	}
}
