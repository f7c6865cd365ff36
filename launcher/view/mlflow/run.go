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

// idTag is the tag that uniquely identifies a job's run, so that another coordinator replica can find it.
const idTag = "gorun.id"

// A pair is the key and value of an MLflow parameter or tag.
type pair struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// remoteRun is an MLflow run as the tracking server returns it.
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

// find returns the job's MLflow run, creating it if necessary. It does not create a duplicate if the response to an
// earlier attempt was lost.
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
			if r != nil && slices.Contains(r.Data.Tags, mine) { // some servers ignore filters
				return r, nil
			}
		}
	}
	l.mayExist = true
	err = l.server.post(ctx, "runs/create", object{
		"experiment_id": experiment, "run_name": clip(cmp.Or(l.variable("MLFLOW_RUN_NAME"), l.job.Job), maxName),
		"user_id": l.job.User, "start_time": l.job.Started.UnixMilli(), "tags": []pair{mine},
	}, &answer)
	return answer.Run, err
}

// experiment returns the ID of the run's experiment. An experiment specified by name is created if it is missing.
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
	if hasErrorCode(err, "RESOURCE_DOES_NOT_EXIST") {
		err = l.server.post(ctx, "experiments/create", object{"name": name}, &answer)
	}
	if hasErrorCode(err, "RESOURCE_ALREADY_EXISTS") { // another job created it first
		err = get()
	}
	return cmp.Or(answer.ID, answer.Experiment.ID), err
}

// paramsOf returns the job's settings as parameters. It omits those that the run already has, because MLflow does
// not allow changing a parameter.
func paramsOf(job view.Run, there []pair) (params []pair) {
	var keys names
	for _, s := range job.Settings {
		if key := keys.of(s.Name); !slices.ContainsFunc(there, func(p pair) bool { return p.Key == key }) {
			params = append(params, pair{key, clip(s.Value, maxValue)})
		}
	}
	return params
}

// tagsOf returns the tags that are known before the job's first step. MLflow's UI displays the mlflow.* tags.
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

// tags returns the pairs that have a value, truncated to MLflow's limit.
func tags(all ...pair) (set []pair) {
	for _, t := range all {
		if t.Value != "" {
			set = append(set, pair{t.Key, clip(t.Value, maxValue)})
		}
	}
	return set
}
