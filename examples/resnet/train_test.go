package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/examples/fashion/clothes"
	"github.com/gorun-ml/gorun/examples/internal/pictures/picturestest"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// TestTrain goes through a few steps, the evaluation and the export.
func TestTrain(t *testing.T) {
	testsize.Long(t)
	files = clothes.Files{Files: picturestest.Files(t, 5)}
	*batch, *epochs, *save = 2, 1, filepath.Join(t.TempDir(), "model")
	if err := train(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(*save, "1")); err != nil {
		t.Errorf("no bundle: %v", err)
	}
}
