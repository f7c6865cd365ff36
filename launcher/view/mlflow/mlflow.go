// Package mlflow logs a run to an MLflow tracking server, by its REST API.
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

// What one request has at most. MLflow's limit for all three together is that for metrics.
const (
	mostMetrics = 1000
	mostParams  = 100
)

const (
	// After a round of requests the server rests for as long as that took, within these bounds.
	leastRest = 5 * time.Second
	mostRest  = 10 * time.Second
	// Holds is how long points wait for the next round at most.
	Holds = mostRest + 2*time.Second
)

// Config is what the view needs beside the run.
type Config struct {
	Lookup     func(name string) (string, bool) // MLflow's variables
	Note, Warn func(line string)                // for what is no failure of the view
}

// logger is the view.
type logger struct {
	Config
	server   *server
	job      view.Run
	mayExist bool       // the server may have the job's run already
	run      *remoteRun // nil until that is found or made

	curves  scalars.Curves
	points  []scalars.Point
	backlog backlog
	next    time.Time // of the next round

	// These are to be sent, and stay after a failure.
	params, tags []pair
	metrics      []metric

	owed     bool // the last round has failed
	ended    bool // the last batch was taken
	uploaded bool // or given up
	refused  bool // the user has read of a request that was dropped
}

// Open returns the view of a run, or says why the variables name no server. It sends nothing.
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

// Show takes a batch only once what came before is sent, so that one that comes again is not logged twice.
func (l *logger) Show(ctx context.Context, b view.Batch) error {
	if l.run == nil || l.owed {
		if err := l.round(ctx); err != nil {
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
		l.owed = l.round(ctx) != nil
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

// round sends all that waits.
func (l *logger) round(ctx context.Context) error {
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
			params = min(len(l.params), mostParams)
			request["params"] = l.params[:params]
		default:
			metrics = min(len(l.metrics), mostMetrics)
			request["metrics"] = l.metrics[:metrics]
		}
		switch err := l.server.post(ctx, "runs/log-batch", request, nil); {
		case hopeless(err) && !l.refused:
			l.refused = true
			l.Warn(fmt.Sprintf("%v; what it refuses is left out", err))
		case err != nil && !hopeless(err):
			return err
		}
		l.tags, l.params, l.metrics = nil, l.params[params:], l.metrics[metrics:]
	}
	l.owed, l.next = false, time.Now().Add(min(max(time.Since(began), leastRest), mostRest))
	return nil
}

func (l *logger) begin(ctx context.Context) error {
	run, err := l.find(ctx)
	if err != nil {
		return err
	}
	if run == nil || run.Info.ID == "" {
		return errors.New("the server's answer has no run")
	}
	l.run, l.params, l.tags = run, paramsOf(l.job, run.Data.Params), tagsOf(l.job)
	if !l.job.Inherited {
		l.Note(fmt.Sprintf("MLflow run: %s/#/experiments/%s/runs/%s", &l.server.base, run.Info.Experiment, run.Info.ID))
	}
	return nil
}

// end sets the status last, because other programs take it for a sign that all is there.
func (l *logger) end(ctx context.Context, v *job.Verdict) error {
	if err := l.round(ctx); err != nil {
		return err
	}
	if v.Bundle != nil && !l.uploaded {
		if err := l.upload(ctx, v.Bundle); err != nil && ctx.Err() == nil { // else the next request tells
			l.Warn(fmt.Sprintf("the bundle %s is not uploaded: %v", v.Bundle.Path, err))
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

// Close sends the points that wait, where another keeper goes on.
func (l *logger) Close(ctx context.Context) error {
	defer l.server.client.CloseIdleConnections()
	if l.run == nil || l.ended {
		return nil
	}
	return l.round(ctx)
}
