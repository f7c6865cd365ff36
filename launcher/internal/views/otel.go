package views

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
		count: func(c *Config) int {
			named := c.setting("OTEL_EXPORTER_OTLP_ENDPOINT") +
				c.setting("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT") +
				c.setting("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
			return one(named != "" && !strings.EqualFold(c.setting("OTEL_SDK_DISABLED"), "true"))
		},
		open: func(ctx context.Context, in instance, run view.Run) (view.View, error) {
			v, err := in.openOTel(ctx, in.warner(name), run)
			if err != nil {
				in.warner(name)(err.Error() + "; the job continues")
				return noopView{}, nil
			}
			return v, nil
		},
	}
}
