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

// Places are where a platform has put a job's input, and where it looks for what the job leaves.
// What a platform doesn't have is empty.
type Places struct {
	Platform    string            // "" where there is none that has places
	Channels    map[string]string // data by name: a folder, or objects of a store
	Settings    map[string]string // the program's flags, by name
	Checkpoint  string
	Model       string
	TensorBoard string
	Failure     string        // the file whose text it shows when the job has failed
	Grace       time.Duration // from SIGTERM until it kills
	SlurmJob    string        // the ID of the Slurm job that this process runs in
	Warnings    []string      // what a user would expect of it, and won't get
}

// Files is a file system, by the paths of the host.
type Files struct {
	Read   func(path string) ([]byte, error)
	Exists func(path string) bool
}

// The times that platforms leave between SIGTERM and SIGKILL, unless they are told otherwise.
const (
	sageMakerGrace  = 120 * time.Second
	kubernetesGrace = 30 * time.Second
)

// terminationLog is what Kubernetes shows of a container that has ended.
const terminationLog = "/dev/termination-log"

// FindPlaces reads an environment and a platform's files. With an error, it still names the file for failures.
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
		if p.SlurmJob == "" { // else the pod is one of Slurm's nodes, and outlives the job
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

// sageMakerPlaces reads the files below root, as "How Amazon SageMaker AI Runs Your Training Image" describes them.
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
	}{{"resourceconfig", &resources}, {"inputdataconfig", &channels}, {"hyperparameters", &settings}, {"checkpointconfig", &checkpoints}, {"tensorboardoutputconfig", &board}} {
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
			p.Warnings = append(p.Warnings, "channel "+name+" is left out: it is a pipe, and samples are read by number: choose the input mode File or FastFile")
		case c.S3DistributionType == "ShardedByS3Key" && several:
			p.Warnings = append(p.Warnings, "channel "+name+" is left out: each node has a part of it, and any rank may read any sample: choose FullyReplicated")
		default:
			p.Channels[name] = path.Join(root, "input/data", name)
		}
	}
	for name, value := range settings {
		if !strings.HasPrefix(name, "sagemaker_") && !strings.HasPrefix(name, "_") { // which are for Amazon's own tools
			p.Settings[name] = unquoted(unquoted(string(value))) // its Python SDK puts JSON into the strings
		}
	}
	p.TensorBoard = board.LocalPath
	switch dir := cmp.Or(checkpoints.LocalPath, root+"/checkpoints"); {
	case !files.Exists(dir):
	case several:
		p.Warnings = append(p.Warnings, dir+" is left out: each node has its own, and ranks need one for all: checkpoints go only where GORUN_CHECKPOINT=s3://BUCKET/PREFIX says")
	default:
		p.Checkpoint = dir
	}
	return p, nil
}

// unquoted is the string that text is in JSON, or else text.
func unquoted(text string) string {
	var s string
	if strings.HasPrefix(text, `"`) && json.Unmarshal([]byte(text), &s) == nil {
		return s
	}
	return text
}

// vertexPlaces reads the variables of a custom job of Vertex AI.
func vertexPlaces(env map[string]string) Places {
	dir := func(name string) string { return strings.TrimRight(env[name], "/") }
	p := Places{
		Platform: "Vertex AI", Channels: map[string]string{},
		Model: dir("AIP_MODEL_DIR"), Checkpoint: dir("AIP_CHECKPOINT_DIR"), TensorBoard: dir("AIP_TENSORBOARD_LOG_DIR"),
	}
	for _, name := range []string{"training", "validation", "test"} {
		switch uri := env["AIP_"+strings.ToUpper(name)+"_DATA_URI"]; {
		case strings.HasPrefix(uri, "bq://"):
			p.Warnings = append(p.Warnings, "channel "+name+" is left out: it is a table of BigQuery: export the data set to Cloud Storage")
		case uri != "":
			p.Channels[name] = uri
		}
	}
	return p
}

// azurePlaces reads the variables of a command job of Azure ML, which has one for each input and output.
// It keeps the folder outputs of any job.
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

// Channel is where a channel's data is, or a file of it: "train", "train/rows.csv". Case doesn't count in the channel's name.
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
