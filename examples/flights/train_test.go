package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/worker"
)

// Here evening flights are late, but for those of one carrier.
func TestDelaysAreLearnt(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", dir)
	text := []byte("sched_dep_time,carrier,delayed\n")
	for i := range 3000 {
		hour, carrier := i%23, []string{"AA", "B6", "UA"}[i%3]
		text = fmt.Appendf(text, "%d,%s,%v\n", 100*hour, carrier, hour > 12 && carrier != "B6")
	}
	*file, *rounds, *save = filepath.Join(dir, "flights.csv"), 20, filepath.Join(dir, "delays")
	if err := os.WriteFile(*file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	learntest.Run(t, 2, func(s *worker.Session) error { return train(t.Context(), s) })
	if metrics, err := bundle.Metrics(*save, 1); err != nil || metrics["val_accuracy"] != 1 {
		t.Errorf("metrics %v, %v: want a validation accuracy of 1", metrics, err)
	}
}
