package data

import (
	"context"
	"fmt"

	"github.com/gorun-ml/gorun/internal/mirror"
	"github.com/gorun-ml/gorun/internal/platform"
)

// Local is the path of a file or folder on this host, for readers of your own. An object or a prefix of
// a store (s3://, gs://, az://) is fetched first, once a host and version. A path is returned as it is.
func Local(ctx context.Context, address string) (string, error) {
	local, err := mirror.Here().Local(ctx, address)
	if err != nil {
		return "", fmt.Errorf("data %s: %w", address, err)
	}
	return local, nil
}

// Channel is where the platform that has started the job has put the data of a name, or else otherwise.
// The name may go on with a file of the channel. As a flag's default it lets the flag win:
//
//	file = flag.String("table", data.Channel("train/rows.csv", "rows.csv"), "")
func Channel(name, otherwise string) string {
	places, _ := platform.OwnPlaces() // gorun refuses a job for what is wrong with them
	if place, found := places.Channel(name); found {
		return place
	}
	return otherwise
}
