package infercmd

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"os"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/serving/server"
	"github.com/gorun-ml/gorun/serving/trace"
)

// config builds the server's configuration from flags, files and the environment.
func (o *serveFlags) config(ctx context.Context) (config server.Config, err error) {
	config = server.Config{
		Version: cli.Version(), Default: o.model, Body: o.body, Bodies: o.bodies, Notice: o.notice,
		Routes: server.Routes{Health: os.Getenv("AIP_HEALTH_ROUTE"), Predict: os.Getenv("AIP_PREDICT_ROUTE")},
	}
	if collector := cmp.Or(o.otlp, os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT")); collector != "" {
		if u, err := url.Parse(collector); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return config, launcher.Usage(fmt.Sprintf("serve: invalid trace collector %q: want a URL such as http://localhost:4318", collector))
		}
		config.Traces = trace.New(collector, cmp.Or(os.Getenv("OTEL_SERVICE_NAME"), "gorun"), o.logInfo)
		headers := cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_HEADERS"), os.Getenv("OTEL_EXPORTER_OTLP_HEADERS"))
		if err := config.Traces.SetHeaders(headers); err != nil {
			return config, launcher.Usage("serve: OTEL_EXPORTER_OTLP_HEADERS: " + err.Error())
		}
	}
	if o.log {
		config.Log = slog.New(slog.NewJSONHandler(os.Stdout, nil))
	}
	if o.tokenFile != "" {
		if config.Token, err = readToken(o.tokenFile); err != nil {
			return config, cli.Refuse("serve: --token-file", err)
		}
	}
	if o.issuer != "" || o.audience != "" {
		if o.issuer == "" || o.audience == "" {
			return config, launcher.Usage("serve: --oidc-issuer and --oidc-audience must be used together")
		}
		if config.Issuer, err = server.NewIssuer(ctx, o.issuer, o.audience); err != nil {
			return config, &launcher.Refusal{Status: control.StatusNoHost, Text: "serve: --oidc-issuer: " + err.Error()}
		}
	}
	if o.cert != "" || o.key != "" || o.clientCA != "" {
		if o.cert == "" || o.key == "" {
			return config, launcher.Usage("serve: --tls-cert and --tls-key are both required for TLS")
		}
		certificate := &server.Certificate{Cert: o.cert, Key: o.key, ClientCA: o.clientCA, Say: o.logInfo}
		if config.TLS, err = certificate.Config(); err != nil {
			return config, cli.Refuse("serve: TLS", err)
		}
	}
	return config, nil
}
