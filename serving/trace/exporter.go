package trace

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// An Exporter sends trace spans to an OpenTelemetry collector.
type Exporter struct {
	url, service string
	say          func(line string)
	spans        chan *Span
	header       http.Header
}

const (
	most        = 512 // spans per export request
	waiting     = 8 * most
	every       = 2 * time.Second
	sendTimeout = 10 * time.Second
)

// New returns an Exporter for the collector at url, such as http://localhost:4318. say is called once per outage if
// the collector cannot be reached.
func New(url, service string, say func(line string)) *Exporter {
	return &Exporter{url: strings.TrimSuffix(url, "/") + "/v1/traces", service: service, say: say, spans: make(chan *Span, waiting)}
}

// SetHeaders adds headers to each request, written as in OTEL_EXPORTER_OTLP_HEADERS: NAME=VALUE,NAME=VALUE
// with percent-encoded values. Call it before Run. The error quotes no value, since it may be a secret.
func (e *Exporter) SetHeaders(list string) error {
	e.header = http.Header{}
	for pair := range strings.SplitSeq(list, ",") {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		name, value, found := strings.Cut(pair, "=")
		value, err := url.PathUnescape(strings.TrimSpace(value))
		if name = strings.TrimSpace(name); !found || err != nil || name == "" || strings.ContainsAny(name, " :") || strings.ContainsAny(value, "\r\n") {
			return errors.New("want NAME=VALUE,NAME=VALUE, with percent-encoded values")
		}
		e.header.Set(name, value)
	}
	return nil
}

// Run sends spans in batches until ctx is done, and then flushes the remaining spans.
func (e *Exporter) Run(ctx context.Context) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	var batch []*Span
	silent := false
	send := func() {
		if len(batch) == 0 {
			return
		}
		err := e.send(context.WithoutCancel(ctx), batch)
		if err != nil && !silent {
			e.say("cannot export traces: " + err.Error())
		}
		silent, batch = err != nil, nil
	}
	for {
		select {
		case s := <-e.spans:
			if batch = append(batch, s); len(batch) == most {
				send()
			}
		case <-tick.C:
			send()
		case <-ctx.Done():
			for len(e.spans) > 0 {
				if batch = append(batch, <-e.spans); len(batch) == most {
					send()
				}
			}
			send()
			return
		}
	}
}

func (e *Exporter) send(ctx context.Context, spans []*Span) error {
	service := Attribute{Key: "service.name"}
	service.Value.Text = &e.service
	type object = map[string]any
	text, err := json.Marshal(object{"resourceSpans": []object{{
		"resource":   object{"attributes": []Attribute{service}},
		"scopeSpans": []object{{"scope": object{"name": "github.com/gorun-ml/gorun/serving"}, "spans": spans}},
	}}})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url, bytes.NewReader(text))
	if err != nil {
		return err
	}
	maps.Copy(r.Header, e.header)
	r.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	said, err := io.ReadAll(io.LimitReader(response.Body, 200))
	if err == nil && response.StatusCode/100 != 2 {
		err = errors.New(strings.TrimSpace(fmt.Sprintf("%s: %s %s", e.url, response.Status, said)))
	}
	return err
}
