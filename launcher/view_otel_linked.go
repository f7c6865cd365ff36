//go:build !train

package launcher

import (
	"context"
	"strings"

	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/otel"
)

// openOTel opens the OpenTelemetry view. On a coordinator replica it first sets the user's OTEL_* variables,
// because the library reads the process environment.
func (l *launch) openOTel(ctx context.Context, warn func(string), run view.Run) (view.View, error) {
	for _, variable := range variablesIn(l.Views.Environ, []string{"OTEL_*"}) {
		name, value, _ := strings.Cut(variable, "=")
		if l.setenv != nil {
			if err := l.setenv(name, value); err != nil {
				return nil, err
			}
		}
	}
	return otel.Open(ctx, l.viewVariable, warn, run)
}
