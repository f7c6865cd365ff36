package launcher

import (
	"context"
	"strings"

	"github.com/gorun-ml/gorun/launcher/view"
)

// otelView describes the view that exports a job's metrics and traces to OpenTelemetry. It is enabled if a
// collector endpoint is set. Its errors never fail a job, because platforms set the OTEL_* variables for every
// process.
func otelView() viewKind {
	const name = "OpenTelemetry"
	return viewKind{
		name: name, variables: []string{"OTEL_*"},
		count: func(l *launch) int {
			named := l.viewSetting("OTEL_EXPORTER_OTLP_ENDPOINT") +
				l.viewSetting("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT") +
				l.viewSetting("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
			return one(named != "" && !strings.EqualFold(l.viewSetting("OTEL_SDK_DISABLED"), "true"))
		},
		open: func(ctx context.Context, at viewContext, run view.Run) (view.View, error) {
			v, err := at.openOTel(ctx, at.warner(name), run)
			if err != nil {
				at.warner(name)(err.Error() + "; the job continues")
				return noopView{}, nil
			}
			return v, nil
		},
	}
}
