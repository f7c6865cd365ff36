//go:build !train

package launcher

import (
	"context"
	"strings"

	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/otel"
)

// openOTel gives a keeper's process the user's variables first, because the library reads them there.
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
