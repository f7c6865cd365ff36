package pretrained

import (
	"context"
	"os"
	"strconv"

	"github.com/gorun-ml/gorun/internal/family"
	"github.com/gorun-ml/gorun/internal/hub"
)

// find is a model's folder. The weights of a family that isn't known are not downloaded.
func find(ctx context.Context, name string) (string, error) {
	return hub.Find(ctx, name, hub.Options{Getenv: os.Getenv, Progress: os.Stderr, Check: func(config []byte) error {
		_, err := family.Read(config)
		return err
	}})
}

// neighbours is how many ranks this host has started.
func neighbours() int {
	ranks, _ := strconv.Atoi(os.Getenv("LOCAL_WORLD_SIZE"))
	return max(ranks, 1)
}
