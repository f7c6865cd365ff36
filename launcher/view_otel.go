package launcher

import (
	"context"
	"strings"

	"github.com/gorun-ml/gorun/launcher/view"
)

// otelView is on where a collector is named. It never refuses a job, because platforms set such variables
// for all that they start.
func otelView() viewKind {
	const name = "OpenTelemetry"
	return viewKind{
		name: name, variables: []string{"OTEL_*"},
		count: func(l *launch) int {
			named := l.viewSetting("OTEL_EXPORTER_OTLP_ENDPOINT") + l.viewSetting("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT") + l.viewSetting("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
			return one(named != "" && !strings.EqualFold(l.viewSetting("OTEL_SDK_DISABLED"), "true"))
		},
		open: func(ctx context.Context, at viewing, run view.Run) (view.View, error) {
			v, err := at.openOTel(ctx, at.warner(name), run)
			if err != nil {
				at.warner(name)(err.Error() + "; the job goes on")
				return unseen{}, nil
			}
			return v, nil
		},
	}
}
