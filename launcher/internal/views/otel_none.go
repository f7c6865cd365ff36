//go:build train

package views

import (
	"context"
	"errors"

	"github.com/gorun-ml/gorun/launcher/view"
)

func (*Config) openOTel(context.Context, func(string), view.Run) (view.View, error) {
	return nil, errors.New("this binary only trains; for this feature, use bin/gorun from make build")
}
