package mlflow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/launcher/view"
)

// idTag tells a job's run from all others, so that another keeper finds it.
const idTag = "gorun.id"

// pair is a parameter or a tag.
type pair struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// remoteRun is a run as the server has it.
type remoteRun struct {
	Info struct {
		ID         string `json:"run_id"`
		Experiment string `json:"experiment_id"`
		Artifacts  string `json:"artifact_uri"`
	}
	Data struct {
		Params, Tags []pair
	}
}

// find finds the job's run, or makes it. It makes no second one after an attempt whose answer was lost.
func (l *logger) find(ctx context.Context) (*remoteRun, error) {
	var answer struct {
		Run  *remoteRun
		Runs []*remoteRun
	}
	if id := l.variable("MLFLOW_RUN_ID"); id != "" {
		if err := l.server.get(ctx, "runs/get", "run_id", id, &answer); err != nil {
			return nil, fmt.Errorf("MLFLOW_RUN_ID=%s: %w", id, err)
		}
		return answer.Run, l.server.post(ctx, "runs/update", object{"run_id": id, "status": "RUNNING"}, nil)
	}
	experiment, err := l.experiment(ctx)
	if err != nil {
		return nil, err
	}
	mine := pair{idTag, strconv.FormatInt(l.job.Started.UnixMicro(), 10) + "-" + l.job.Job}
	if l.mayExist {
		filter := fmt.Sprintf("tags.`%s` = '%s'", mine.Key, mine.Value)
		if err := l.server.post(ctx, "runs/search", object{"experiment_ids": []string{experiment}, "filter": filter, "max_results": 100}, &answer); err != nil {
			return nil, err
		}
		for _, r := range answer.Runs {
			if r != nil && slices.Contains(r.Data.Tags, mine) { // not every server heeds filters
				return r, nil
			}
		}
	}
	l.mayExist = true
	err = l.server.post(ctx, "runs/create", object{
		"experiment_id": experiment, "run_name": clip(cmp.Or(l.variable("MLFLOW_RUN_NAME"), l.job.Job), mostName),
		"user_id": l.job.User, "start_time": l.job.Started.UnixMilli(), "tags": []pair{mine},
	}, &answer)
	return answer.Run, err
}

// experiment is the ID of the run's experiment. One that is named and missing is made.
func (l *logger) experiment(ctx context.Context) (string, error) {
	name := l.variable("MLFLOW_EXPERIMENT_NAME")
	if id := l.variable("MLFLOW_EXPERIMENT_ID"); id != "" || name == "" {
		return cmp.Or(id, "0"), nil
	}
	var answer struct {
		ID         string `json:"experiment_id"`
		Experiment struct {
			ID string `json:"experiment_id"`
		}
	}
	get := func() error { return l.server.get(ctx, "experiments/get-by-name", "experiment_name", name, &answer) }
	err := get()
	if refusedWith(err, "RESOURCE_DOES_NOT_EXIST") {
		err = l.server.post(ctx, "experiments/create", object{"name": name}, &answer)
	}
	if refusedWith(err, "RESOURCE_ALREADY_EXISTS") { // another job was quicker
		err = get()
	}
	return cmp.Or(answer.ID, answer.Experiment.ID), err
}

// paramsOf are a job's settings, without those that the run has: MLflow refuses to change a parameter.
func paramsOf(job view.Run, there []pair) (params []pair) {
	var keys names
	for _, s := range job.Settings {
		if key := keys.of(s.Name); !slices.ContainsFunc(there, func(p pair) bool { return p.Key == key }) {
			params = append(params, pair{key, clip(s.Value, mostValue)})
		}
	}
	return params
}

// tagsOf are what is known of a job before its first step. MLflow's pages show those with its own names.
func tagsOf(job view.Run) []pair {
	commit, _, _ := strings.Cut(job.Code, "-")
	if strings.HasPrefix(commit, "sha256:") {
		commit = ""
	}
	return tags(
		pair{"mlflow.user", job.User}, pair{"mlflow.source.name", job.Program}, pair{"mlflow.source.type", "JOB"}, pair{"mlflow.source.git.commit", commit},
		pair{"gorun.job", job.Job}, pair{"gorun.command", job.Command}, pair{"gorun.code", job.Code}, pair{"gorun.hosts", strings.Join(job.Hosts, ",")},
	)
}

// tags are those that have a value, within MLflow's limit.
func tags(all ...pair) (set []pair) {
	for _, t := range all {
		if t.Value != "" {
			set = append(set, pair{t.Key, clip(t.Value, mostValue)})
		}
	}
	return set
}
