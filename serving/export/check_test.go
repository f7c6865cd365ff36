package export_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker/nn"
)

func TestCheckRefusesWhatFromSessionWould(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.Mkdir("used", 0o700), os.WriteFile(filepath.Join("used", "file"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	good := nn.Net{Input: nn.Shape{2}, Loss: nn.SquaredError{}, Layer: nn.Name("w", nn.Linear{Out: 1, NoBias: true})}
	odd := nn.Net{Input: nn.Shape{4}, Loss: nn.SquaredError{}, Layer: apply(custom{})}
	for _, c := range []struct {
		dir  string
		net  nn.Net
		want string
	}{
		{"models/pair", odd, "cannot be exported to ONNX"},
		{"used", good, "the directory has other files"},
		{"models/7", good, "the directory name is used as the model name"},
	} {
		trained := export.Trained{Net: c.net}
		if err := export.Check(c.dir, trained)(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Check of %s: %v, want %q", c.dir, err, c.want)
		}
		var final interface{ BadInput() bool }
		if err := export.FromSession(&session{}, c.dir, trained); !errors.As(err, &final) || !final.BadInput() {
			t.Errorf("FromSession to %s: %v, want an error that restarts no rank", c.dir, err)
		}
	}
	if err := errors.Join(export.Check("new/pair", export.Trained{Net: good})(), export.Check("", export.Trained{Net: odd})()); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat("new"); err == nil {
		t.Error("Check has made the folder")
	}
}
