//go:build !train

package views

import (
	"context"
	"strings"

	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/otel"
)

// openOTel opens the OpenTelemetry view. On a coordinator replica it first sets the user's OTEL_* variables,
// because the library reads the process environment.
func (c *Config) openOTel(ctx context.Context, warn func(string), run view.Run) (view.View, error) {
	for _, variable := range envlist.Select(c.Environ, []string{"OTEL_*"}) {
		name, value, _ := strings.Cut(variable, "=")
		if c.Setenv != nil {
			if err := c.Setenv(name, value); err != nil {
				return nil, err
			}
		}
	}
	return otel.Open(ctx, c.lookup, warn, run)
}
