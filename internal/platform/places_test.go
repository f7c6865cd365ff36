package platform

import (
	"io/fs"
	"reflect"
	"strings"
	"testing"
	"time"
)

func laidOut(files map[string]string) Files {
	return Files{
		Exists: func(path string) bool { _, ok := files[path]; return ok },
		Read: func(path string) ([]byte, error) {
			if text, ok := files[path]; ok {
				return []byte(text), nil
			}
			return nil, fs.ErrNotExist
		},
	}
}

const configs = "/opt/ml/input/config/"

func TestPlaces(t *testing.T) {
	type texts = map[string]string
	const channels = `{"train":{"TrainingInputMode":"File","S3DistributionType":"ShardedByS3Key"},"live":{"TrainingInputMode":"Pipe"}}`
	for _, c := range []struct {
		name, env string
		files     texts
		want      Places
		warnings  int
	}{
		{name: "none", env: "HOME=/root", files: texts{terminationLog: ""}},
		{name: "a pod", env: "KUBERNETES_SERVICE_HOST=h", files: texts{terminationLog: ""}, want: Places{Failure: terminationLog, Grace: 30 * time.Second}},
		{name: "a pod that says more", env: "KUBERNETES_SERVICE_HOST=h GORUN_GRACE=1m GORUN_FAILURE_FILE=/why", want: Places{Failure: "/why", Grace: time.Minute}},
		{
			name: "SageMaker, one node", warnings: 1,
			files: texts{
				configs + "resourceconfig.json": `{"hosts":["algo-1"]}`, configs + "inputdataconfig.json": channels, "/opt/ml/checkpoints": "",
				configs + "hyperparameters.json":         `{"rate":"0.1","kind":"\"a b\"","epochs":3,"sagemaker_region":"x","_tuning_objective_metric":"loss"}`,
				configs + "tensorboardoutputconfig.json": `{"LocalPath":"/tb"}`,
			},
			want: Places{
				Platform: "SageMaker", Channels: texts{"train": "/opt/ml/input/data/train"}, Settings: texts{"rate": "0.1", "kind": "a b", "epochs": "3"},
				Checkpoint: "/opt/ml/checkpoints", Model: "/opt/ml/model", TensorBoard: "/tb", Failure: "/opt/ml/output/failure", Grace: 2 * time.Minute,
			},
		},
		{
			name: "SageMaker, two nodes", warnings: 3,
			files: texts{configs + "resourceconfig.json": `{"hosts":["algo-1","algo-2"]}`, configs + "inputdataconfig.json": channels, "/opt/ml/checkpoints": ""},
			want:  Places{Platform: "SageMaker", Channels: texts{}, Settings: texts{}, Model: "/opt/ml/model", Failure: "/opt/ml/output/failure", Grace: 2 * time.Minute},
		},
		{
			name: "Vertex AI", warnings: 1,
			env:  "AIP_MODEL_DIR=gs://b/model/ AIP_CHECKPOINT_DIR=gs://b/checkpoints/ AIP_TENSORBOARD_LOG_DIR=gs://b/logs/ AIP_TRAINING_DATA_URI=gs://b/training-* AIP_TEST_DATA_URI=bq://p.d.t",
			want: Places{Platform: "Vertex AI", Channels: texts{"training": "gs://b/training-*"}, Model: "gs://b/model", Checkpoint: "gs://b/checkpoints", TensorBoard: "gs://b/logs"},
		},
		{
			name: "Azure ML", env: "AZUREML_RUN_ID=r AZURE_ML_INPUT_TRAIN=/mnt/in AZURE_ML_OUTPUT_checkpoints=/mnt/ck",
			want: Places{Platform: "Azure ML", Channels: texts{"train": "/mnt/in"}, Model: "outputs/model", Checkpoint: "/mnt/ck"},
		},
	} {
		got, err := FindPlaces(strings.Fields(c.env), laidOut(c.files))
		if len(got.Warnings) != c.warnings {
			t.Errorf("%s: warnings %q, want %d", c.name, got.Warnings, c.warnings)
		}
		got.Warnings = nil
		if err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, %v\nwant %+v", c.name, got, err, c.want)
		}
	}
}

func TestAChannelMayNameAFile(t *testing.T) {
	p := Places{Channels: map[string]string{"train": "/in/train", "test": "gs://b/test-*"}}
	for name, want := range map[string]string{"Train": "/in/train", "train/a/b.csv": "/in/train/a/b.csv", "test": "gs://b/test-*", "test/test-0": "gs://b/test-0", "other/b.csv": ""} {
		if got, found := p.Channel(name); got != want || found != (want != "") {
			t.Errorf("%s is %q, %v, want %q", name, got, found, want)
		}
	}
}

func FuzzPlaces(f *testing.F) {
	f.Add(`{"hosts":["a"],"train":{},"rate":"\"1\""}`)
	f.Add(`[`)
	f.Fuzz(func(t *testing.T, text string) {
		files := map[string]string{}
		for _, name := range []string{"resourceconfig", "inputdataconfig", "hyperparameters"} {
			files[configs+name+".json"] = text
		}
		if p, err := FindPlaces(nil, laidOut(files)); p.Failure == "" || err != nil && !strings.Contains(err.Error(), configs) {
			t.Errorf("%+v, %v: want a file for failures, and errors that name theirs", p, err)
		}
	})
}
