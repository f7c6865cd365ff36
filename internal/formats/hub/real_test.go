package hub

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/internal/formats/weights"
)

// TestRealDownload fetches a small model from the real hub, into an empty cache.
func TestRealDownload(t *testing.T) {
	if os.Getenv("GORUN_TEST_HUB") != "1" {
		t.Skip("set GORUN_TEST_HUB=1 to use the hub")
	}
	t.Setenv("HF_HUB_CACHE", t.TempDir())
	t.Setenv("HF_HUB_OFFLINE", "0")
	const name = "sentence-transformers/all-MiniLM-L6-v2"
	dir, err := Find(t.Context(), name, Options{Getenv: os.Getenv, Progress: t.Output()})
	if err != nil {
		t.Fatal(err)
	}
	set, err := weights.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer set.Close()
	if x, _ := set.Tensor("embeddings.word_embeddings.weight"); x.Data.Len() != 30522*384 || !exists(filepath.Join(dir, tokenizerFile)) {
		t.Errorf("%s has an embedding of shape %v, or no tokenizer", dir, x.Shape)
	}
	t.Setenv("HF_HUB_OFFLINE", "1")
	if again, err := Find(t.Context(), name+"@"+filepath.Base(dir), Options{Getenv: os.Getenv}); again != dir {
		t.Errorf("offline: %q, %v; want %q", again, err, dir)
	}
}
