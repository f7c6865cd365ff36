package platform

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

// Places holds the locations where a platform provides a job's inputs and expects its outputs. Fields that don't
// apply to the platform are empty.
type Places struct {
	Platform    string            // "" if no platform with such locations was detected
	Channels    map[string]string // input data by channel name: a directory or an object store URL
	Settings    map[string]string // the program's flags, by name
	Checkpoint  string
	Model       string
	TensorBoard string
	Failure     string        // file whose contents the platform displays if the job fails
	Grace       time.Duration // time between SIGTERM and SIGKILL
	SlurmJob    string        // the ID of the Slurm job that this process runs in
	Warnings    []string      // platform features that a user might expect but that gorun cannot use
}

// Files provides access to the host's file system.
type Files struct {
	Read   func(path string) ([]byte, error)
	Exists func(path string) bool
}

// Default grace periods between SIGTERM and SIGKILL.
const (
	sageMakerGrace  = 120 * time.Second
	kubernetesGrace = 30 * time.Second
)

// terminationLog is the file that Kubernetes displays for a terminated container.
const terminationLog = "/dev/termination-log"

// FindPlaces returns the job's input and output locations, from the environment and the platform's files. It sets
// p.Failure, the file for reporting a failure to the platform, even if it returns an error.
func FindPlaces(environ []string, files Files) (p Places, err error) {
	env := make(map[string]string, len(environ))
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		env[name] = value
	}
	root := cmp.Or(env["SAGEMAKER_BASE_DIR"], "/opt/ml")
	switch {
	case files.Exists(root + "/input/config/resourceconfig.json"):
		p, err = sageMakerPlaces(root, files)
	case env["AIP_MODEL_DIR"]+env["AIP_CHECKPOINT_DIR"]+env["AIP_TRAINING_DATA_URI"] != "":
		p = vertexPlaces(env)
	case env["AZUREML_RUN_ID"] != "":
		p = azurePlaces(env)
	}
	p.SlurmJob = env["SLURM_JOB_ID"]
	if env["KUBERNETES_SERVICE_HOST"] != "" {
		if p.SlurmJob == "" { // otherwise the pod is a Slurm node and outlives the job
			p.Grace = cmp.Or(p.Grace, kubernetesGrace)
		}
		if p.Failure == "" && files.Exists(terminationLog) {
			p.Failure = terminationLog
		}
	}
	p.Failure = cmp.Or(env["GORUN_FAILURE_FILE"], p.Failure)
	if text := env["GORUN_GRACE"]; text != "" {
		if p.Grace, _ = time.ParseDuration(text); p.Grace <= 0 {
			err = cmp.Or(err, fmt.Errorf("GORUN_GRACE=%s: want a duration above 0, such as 30s", text))
		}
	}
	return p, err
}

// sageMakerPlaces reads the files under root that are documented in "How Amazon SageMaker AI Runs Your Training
// Image".
func sageMakerPlaces(root string, files Files) (Places, error) {
	p := Places{
		Platform: "SageMaker", Model: root + "/model", Failure: root + "/output/failure", Grace: sageMakerGrace,
		Channels: map[string]string{}, Settings: map[string]string{},
	}
	var (
		resources          struct{ Hosts []string }
		channels           map[string]struct{ TrainingInputMode, S3DistributionType string }
		settings           map[string]json.RawMessage
		checkpoints, board struct{ LocalPath string }
	)
	for _, c := range []struct {
		name string
		to   any
	}{
		{"resourceconfig", &resources},
		{"inputdataconfig", &channels},
		{"hyperparameters", &settings},
		{"checkpointconfig", &checkpoints},
		{"tensorboardoutputconfig", &board},
	} {
		file := root + "/input/config/" + c.name + ".json"
		text, err := files.Read(file)
		if err == nil {
			err = json.Unmarshal(text, c.to)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return p, fmt.Errorf("%s: %w", file, err)
		}
	}
	several := len(resources.Hosts) > 1
	for _, name := range slices.Sorted(maps.Keys(channels)) {
		switch c := channels[name]; {
		case c.TrainingInputMode == "Pipe":
			p.Warnings = append(p.Warnings, "channel "+name+" is ignored: it is a pipe, and gorun needs random access to samples: "+
				"choose the input mode File or FastFile")
		case c.S3DistributionType == "ShardedByS3Key" && several:
			p.Warnings = append(p.Warnings, "channel "+name+" is ignored: each node has only part of it, but any rank may read any sample: choose FullyReplicated")
		default:
			p.Channels[name] = path.Join(root, "input/data", name)
		}
	}
	for name, value := range settings {
		if !strings.HasPrefix(name, "sagemaker_") && !strings.HasPrefix(name, "_") { // those are for Amazon's own tools
			p.Settings[name] = unquoted(unquoted(string(value))) // SageMaker's Python SDK stores JSON inside the strings
		}
	}
	p.TensorBoard = board.LocalPath
	switch dir := cmp.Or(checkpoints.LocalPath, root+"/checkpoints"); {
	case !files.Exists(dir):
	case several:
		p.Warnings = append(p.Warnings, dir+" is ignored: it is local to each node, and ranks need a shared location: "+
			"checkpoints are saved only if GORUN_CHECKPOINT=s3://BUCKET/PREFIX is set")
	default:
		p.Checkpoint = dir
	}
	return p, nil
}

// unquoted decodes text if it is a JSON string, and otherwise returns it unchanged.
func unquoted(text string) string {
	var s string
	if strings.HasPrefix(text, `"`) && json.Unmarshal([]byte(text), &s) == nil {
		return s
	}
	return text
}

// vertexPlaces reads the variables of a Vertex AI custom job.
func vertexPlaces(env map[string]string) Places {
	dir := func(name string) string { return strings.TrimRight(env[name], "/") }
	p := Places{
		Platform: "Vertex AI", Channels: map[string]string{},
		Model: dir("AIP_MODEL_DIR"), Checkpoint: dir("AIP_CHECKPOINT_DIR"), TensorBoard: dir("AIP_TENSORBOARD_LOG_DIR"),
	}
	for _, name := range []string{"training", "validation", "test"} {
		switch uri := env["AIP_"+strings.ToUpper(name)+"_DATA_URI"]; {
		case strings.HasPrefix(uri, "bq://"):
			p.Warnings = append(p.Warnings, "channel "+name+" is ignored: it is a BigQuery table: export the data set to Cloud Storage")
		case uri != "":
			p.Channels[name] = uri
		}
	}
	return p
}

// azurePlaces reads the variables of an Azure ML command job, which has one variable per input and output. Azure ML
// preserves the "outputs" directory of every job.
func azurePlaces(env map[string]string) Places {
	inputs, outputs := map[string]string{}, map[string]string{}
	for variable, value := range env {
		if name, ok := strings.CutPrefix(variable, "AZURE_ML_INPUT_"); ok && value != "" {
			inputs[strings.ToLower(name)] = value
		} else if name, ok := strings.CutPrefix(variable, "AZURE_ML_OUTPUT_"); ok {
			outputs[strings.ToLower(name)] = value
		}
	}
	return Places{
		Platform: "Azure ML", Channels: inputs,
		Model: path.Join(cmp.Or(outputs["model"], "outputs"), "model"), Checkpoint: outputs["checkpoints"], TensorBoard: outputs["tensorboard"],
	}
}

// Channel returns the location of one of the platform's named inputs, such as "train", or of a file in it, such as
// "train/rows.csv". The channel name is case-insensitive.
func (p Places) Channel(name string) (place string, found bool) {
	name, file, _ := strings.Cut(name, "/")
	if place, found = p.Channels[name]; !found {
		for _, other := range slices.Sorted(maps.Keys(p.Channels)) {
			if strings.EqualFold(other, name) {
				place, found = p.Channels[other], true
			}
		}
	}
	if !found || file == "" {
		return place, found
	}
	if at := strings.LastIndex(place, "/"); at >= 0 && strings.Contains(place[at:], "*") {
		place = place[:at]
	}
	return strings.TrimRight(place, "/") + "/" + file, true
}
