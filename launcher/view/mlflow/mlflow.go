// Package mlflow (implementation detail) logs a run to an MLflow tracking server through its REST API.
package mlflow

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/scalars"
)

// Limits per request. MLflow's combined limit for metrics, parameters and tags equals its limit for metrics.
const (
	maxMetrics = 1000
	maxParams  = 100
)

const (
	// After a flush, the logger pauses for as long as the flush took, within these bounds.
	minPause = 5 * time.Second
	maxPause = 10 * time.Second
	// Holds is the maximum time that metric points are buffered before they are sent to MLflow. See [view.Source].
	Holds = maxPause + 2*time.Second
)

// Config configures the MLflow view.
type Config struct {
	Lookup     func(name string) (string, bool) // looks up MLflow's environment variables
	Note, Warn func(line string)                // print messages that are not failures of the view
}

// logger is the [view.View] that logs a job's settings, metrics and model to an MLflow run.
type logger struct {
	Config
	server   *server
	job      view.Run
	mayExist bool       // the job's run may already exist on the server
	run      *remoteRun // nil until the run is found or created

	curves  scalars.Curves
	points  []scalars.Point
	backlog backlog
	next    time.Time // time of the next flush

	// Data waiting to be sent. It is kept if sending fails.
	params, tags []pair
	metrics      []metric

	needsRetry bool // the last flush failed
	ended      bool // the final batch has been consumed
	uploaded   bool // the bundle upload succeeded or was abandoned
	refused    bool // the user has been warned about a dropped request
}

// Open returns the MLflow view of a run. It returns an error if the environment does not specify a usable server.
// It makes no requests.
func Open(c Config, run view.Run) (view.View, error) {
	l := &logger{Config: c, job: run, mayExist: run.Inherited}
	var err error
	if l.server, err = newServer(l.variable); err != nil {
		return nil, err
	}
	return l, nil
}

func (l *logger) variable(name string) string {
	value, _ := l.Lookup(name)
	return strings.TrimSpace(value)
}

// Show buffers the metrics of a batch of steps, and periodically sends them to MLflow. It retries any failed send
// before it consumes the batch, so that a redelivered batch is not logged twice.
func (l *logger) Show(ctx context.Context, b view.Batch) error {
	if l.run == nil || l.needsRetry {
		if err := l.flush(ctx); err != nil {
			return err
		}
	}
	if !l.ended {
		l.take(b)
	}
	if b.End != nil {
		return l.end(ctx, b.End)
	}
	if !time.Now().Before(l.next) {
		l.needsRetry = l.flush(ctx) != nil
	}
	return nil
}

func (l *logger) take(b view.Batch) {
	l.points = l.points[:0]
	for i := range b.Steps {
		l.points = l.curves.Step(l.points, &b.Steps[i])
	}
	if v := b.End; v != nil {
		l.points, l.ended = l.curves.End(l.points, v), true
		l.tags = append(l.tags, endTags(v)...)
	}
	for _, p := range l.points {
		l.backlog.add(p)
	}
}

// flush sends all buffered tags, parameters and metrics to MLflow, after finding or creating the run if necessary.
func (l *logger) flush(ctx context.Context) error {
	if l.run == nil {
		if err := l.begin(ctx); err != nil {
			return err
		}
	}
	began := time.Now()
	l.metrics = append(l.metrics, l.backlog.take()...)
	for len(l.tags)+len(l.params)+len(l.metrics) > 0 {
		request, params, metrics := object{"run_id": l.run.Info.ID}, 0, 0
		switch {
		case len(l.tags) > 0:
			request["tags"] = l.tags
		case len(l.params) > 0:
			params = min(len(l.params), maxParams)
			request["params"] = l.params[:params]
		default:
			metrics = min(len(l.metrics), maxMetrics)
			request["metrics"] = l.metrics[:metrics]
		}
		switch err := l.server.post(ctx, "runs/log-batch", request, nil); {
		case isPermanent(err) && !l.refused:
			l.refused = true
			l.Warn(fmt.Sprintf("%v; rejected data is skipped", err))
		case err != nil && !isPermanent(err):
			return err
		}
		l.tags, l.params, l.metrics = nil, l.params[params:], l.metrics[metrics:]
	}
	l.needsRetry, l.next = false, time.Now().Add(min(max(time.Since(began), minPause), maxPause))
	return nil
}

func (l *logger) begin(ctx context.Context) error {
	run, err := l.find(ctx)
	if err != nil {
		return err
	}
	if run == nil || run.Info.ID == "" {
		return errors.New("the server's response contains no run")
	}
	l.run, l.params, l.tags = run, paramsOf(l.job, run.Data.Params), tagsOf(l.job)
	if !l.job.Inherited {
		l.Note(fmt.Sprintf("MLflow run: %s/#/experiments/%s/runs/%s", &l.server.base, run.Info.Experiment, run.Info.ID))
	}
	return nil
}

// end finishes the MLflow run: it flushes the buffers, uploads the job's model bundle, if any, and sets the run's
// status. The status comes last, because other programs take it to mean that all data has been logged.
func (l *logger) end(ctx context.Context, v *job.Verdict) error {
	if err := l.flush(ctx); err != nil {
		return err
	}
	if v.Bundle != nil && !l.uploaded {
		if err := l.upload(ctx, v.Bundle); err != nil && ctx.Err() == nil { // if ctx is done, the next request reports it
			l.Warn(fmt.Sprintf("the bundle %s was not uploaded: %v", v.Bundle.Path, err))
		}
		l.uploaded = true
	}
	status := "FAILED"
	if v.OK {
		status = "FINISHED"
	} else if v.Stopped() {
		status = "KILLED"
	}
	return l.server.post(ctx, "runs/update", object{"run_id": l.run.Info.ID, "status": status, "end_time": int64((v.Started + v.Seconds) * 1e3)}, nil)
}

func endTags(v *job.Verdict) []pair {
	bundle := ""
	if v.Bundle != nil {
		bundle = v.Bundle.Host + ":" + v.Bundle.Path
	}
	return tags(
		pair{"gorun.status", strconv.Itoa(v.Status)}, pair{"gorun.verdict", v.Line()}, pair{"gorun.generations", strconv.FormatUint(v.Generations, 10)},
		pair{"gorun.checkpoint", v.Saved}, pair{"gorun.bundle", bundle},
	)
}

// Close sends any buffered data if the job has not ended, which is the case when another coordinator replica takes
// over.
func (l *logger) Close(ctx context.Context) error {
	defer l.server.client.CloseIdleConnections()
	if l.run == nil || l.ended {
		return nil
	}
	return l.flush(ctx)
}
