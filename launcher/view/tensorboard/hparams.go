package tensorboard

import (
	"math"
	"strconv"

	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/view"
)

// The hparams plugin reads the metadata of two tags, each an HParamsPluginData from its plugin_data.proto. No
// Experiment is written, so that the plugin derives its columns from all runs in a directory.

// withSettings appends a run's hyperparameters to m, an encoded TensorBoard Summary, for the hparams plugin.
func (m message) withSettings(run view.Run) message {
	var info message
	for _, s := range run.Settings {
		info = info.inner(1, message{}.text(1, s.Name).inner(2, typed(s.Value))) // hparams: key, value
	}
	info = info.double(5, float64(run.Started.UnixMicro())/1e6) // start_time_secs
	return m.withHParams("session_start_info", 3, info)
}

// withOutcome appends the run's final status to m, an encoded TensorBoard Summary, for the hparams plugin.
func (m message) withOutcome(v *job.Verdict) message {
	const success, failure = 1, 2
	status := failure
	if v.OK {
		status = success
	}
	return m.withHParams("session_end_info", 4, message{}.whole(1, status).double(2, v.Started+v.Seconds)) // status, end_time_secs
}

func (m message) withHParams(name string, field int, info message) message {
	const dtFloat = 1
	return m.withPlugin("_hparams_/"+name, "hparams", message{}.inner(field, info), message{}.whole(1, dtFloat).float(5, 0))
}

// typed encodes text as a google.protobuf.Value. Numeric text becomes a number, so that the plugin can sort and
// plot it. Values beyond 2^53, such as seeds, remain text because they would lose digits.
func typed(text string) message {
	if x, err := strconv.ParseFloat(text, 64); err == nil && math.Abs(x) < 1<<53 {
		return message{}.double(2, x)
	}
	switch text {
	case "false":
		return message{}.whole(4, 0)
	case "true":
		return message{}.whole(4, 1)
	}
	return message{}.text(3, text)
}
