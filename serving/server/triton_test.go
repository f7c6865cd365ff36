package server

import "testing"

func TestTritonConfigSeparatesBatchDimension(t *testing.T) {
	h, models := start(t, Config{})
	models.Put(tableVersion("delays", true))
	for path, want := range map[string]string{
		"sum/versions/100": `{"input":[{"data_type":"TYPE_FP32","dims":[2],"format":"FORMAT_NONE","name":"x"}],"max_batch_size":256,` +
			`"name":"sum","output":[{"data_type":"TYPE_FP32","dims":[1],"name":"y"}],"platform":"onnx_gorun"}`,
		"delays": `{"input":[{"data_type":"TYPE_FP32","dims":[-1,1048576],"format":"FORMAT_NONE","name":"input"}],"max_batch_size":0,"name":"delays",` +
			`"output":[{"data_type":"TYPE_STRING","dims":[-1],"name":"label"},{"data_type":"TYPE_FP32","dims":[-1,2],"name":"probabilities"}],"platform":"onnx_gorun"}`,
	} {
		if _, got := ask(t, "GET", h.URL+"/v2/models/"+path+"/config", ""); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", path, got, want)
		}
	}
}
