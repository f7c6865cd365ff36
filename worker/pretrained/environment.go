package pretrained

import (
	"context"
	"fmt"
	"os"
	"strconv"

	"github.com/gorun-ml/gorun/internal/family"
	"github.com/gorun-ml/gorun/internal/hub"
	"github.com/gorun-ml/gorun/internal/mirror"
)

// find is a model's folder. The weights of a family that isn't known are not downloaded.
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

// neighbours is how many ranks this host has started.
func neighbours() int {
	ranks, _ := strconv.Atoi(os.Getenv("LOCAL_WORLD_SIZE"))
	return max(ranks, 1)
}
