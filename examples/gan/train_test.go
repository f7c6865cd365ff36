package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// asProgram makes the test binary run the example.
const asProgram = "GAN_TEST_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) == "" {
		os.Exit(m.Run())
	}
	main()
}

func TestLearnsTheCircleAndExports(t *testing.T) {
	testsize.Long(t)
	bundle := filepath.Join(t.TempDir(), "generator")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "--epochs", "6", "--save", bundle)
	cmd.Env = append(os.Environ(), asProgram+"=1")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	var mean, deviation float64
	if _, err := fmt.Sscanf(string(out), "generated points have radius %f ± %f;", &mean, &deviation); err != nil {
		t.Fatalf("%v in %q", err, out)
	}
	if !approx.Equal(mean, radius, 0.3) || !(deviation < 0.5) {
		t.Errorf("radius %v ± %v, want about %v", mean, deviation, radius)
	}
	if _, err := os.Stat(filepath.Join(bundle, "1", "model.onnx")); err != nil {
		t.Error(err)
	}
}
