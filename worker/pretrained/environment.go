package pretrained

import (
	"context"
	"fmt"
	"os"
	"strconv"

	"github.com/gorun-ml/gorun/internal/compute/family"
	"github.com/gorun-ml/gorun/internal/formats/hub"
	"github.com/gorun-ml/gorun/internal/storage/mirror"
)

// find returns a model's local directory, and downloads the model if necessary. It does not download the weights of
// an unsupported architecture.
func find(ctx context.Context, name string) (string, error) {
	local, err := mirror.Here().Local(ctx, name)
	if err != nil {
		return "", fmt.Errorf("model %s: %w", name, err)
	}
	return hub.Find(ctx, local, hub.Options{Getenv: os.Getenv, Progress: os.Stderr, Check: func(config []byte) error {
		_, err := family.Read(config)
		return err
	}})
}

// localWorldSize returns the number of ranks on this host.
func localWorldSize() int {
	ranks, _ := strconv.Atoi(os.Getenv("LOCAL_WORLD_SIZE"))
	return max(ranks, 1)
}
