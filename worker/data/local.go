package data

import (
	"context"
	"fmt"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/internal/storage/mirror"
)

// Local returns a path on this host for a file or directory, for use with custom readers. If address is an object
// or prefix in an object store (s3://, gs://, az://), it is downloaded first, once per host and version. A local
// path is returned unchanged.
func Local(ctx context.Context, address string) (string, error) {
	local, err := mirror.Here().Local(ctx, address)
	if err != nil {
		return "", fmt.Errorf("data %s: %w", address, err)
	}
	return local, nil
}

// Channel returns the location of an input channel, a named dataset that a managed training platform provides to
// the job. If there is no such channel, it returns the second argument. The name may be followed by the path of a
// file in the channel. Use Channel as a flag's default, so that the flag can override it:
//
//	file = flag.String("table", data.Channel("train/rows.csv", "rows.csv"), "")
func Channel(name, otherwise string) string {
	places, _ := platform.OwnPlaces() // gorun has already rejected the job if these settings are invalid
	if place, found := places.Channel(name); found {
		return place
	}
	return otherwise
}
