package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"image/png"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/gorun-ml/gorun/internal/testutil/browser"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
)

func brightVersion() *repository.Version {
	return &repository.Version{Model: "bright", Number: 1, Queue: queue.New([]serving.Model{bright{}}, 8, 64, nil)}
}

func TestExplain(t *testing.T) {
	h, _ := start(t, Config{})
	const reason = `"explanations":[{"method":"occlusion","output":"y",`
	for _, c := range []struct {
		body   string
		status int
		want   string
	}{
		{`{"instances":[[1,2]]}`, 200, `{"predictions":[[203]],"version":"200",` + reason + `"value":203,"base":200,"gap":0,"attributions":[1,2]}]}`},
		{`{"instances":[[1,2]],"version":100,"class":0,"reference":[2,5],"strongest":1}`, 200, reason + `"value":103,"base":107,"gap":0,"names":["x.1"],"attributions":[-3]}]}`},
		{`{"instances":[[1,2]],"method":"treeshap"}`, 400, "use occlusion"},
		{`{"instances":[[1,2]],"class":"cat"}`, 400, "no class"},
		{`{"instances":[[1,2]],"reference":[1]}`, 400, "the reference: "},
		{`{"instances":[[1,2]],"heat_map":true}`, 400, "does not take images"},
		{`{"instances":[[1,2]],"strongest":"all"}`, 400, `\"strongest\" cannot be a JSON string`},
		{`{"instances":[[1,2]],"version":"7"}`, 404, "version 7"},
		{`{"instances":[` + strings.Repeat("[1,2],", explainRows) + `[1,2]]}`, 400, "at most 64"},
		{`{"instances":[[3e38,3e38]]}`, 422, "Inf"},
		{`[]`, 400, "at least one row"},
	} {
		if status, got := ask(t, "POST", h.URL+"/v1/models/sum:explain", c.body); status != c.status || !strings.Contains(got, c.want) {
			t.Errorf("%.80s: %d %s, want %d %s", c.body, status, got, c.status, c.want)
		}
	}
	if _, got := ask(t, "GET", h.URL+"/metrics", ""); strings.Contains(got, `nv_inference_request_success{model="sum",version="200"} 1`) {
		t.Error("an explanation counts as an inference")
	}
}

func TestExplanationsAreRounded(t *testing.T) {
	h, _ := start(t, Config{Round: new(int)})
	_, got := ask(t, "POST", h.URL+"/v1/models/sum:explain", `{"instances":[[1.25,2]]}`)
	if !strings.Contains(got, `"attributions":[1,2]`) || strings.Contains(got, ".") {
		t.Errorf("%s, want whole numbers", got)
	}
}

func TestExplainAnswersAHeatMap(t *testing.T) {
	h, models := start(t, Config{})
	models.Put(brightVersion())
	line := "[0,0,0,1,0,0,0,0]"
	body := `{"heat_map":true,"instances":[[[` + strings.Repeat(line+",", 7) + line + `]]]}`
	_, file := ask(t, "POST", h.URL+"/v1/models/bright:explain", body, "Accept", "image/png")
	picture, err := png.Decode(strings.NewReader(file))
	if err != nil {
		t.Fatal(err, file)
	}
	if r, _, b, _ := picture.At(3*28, 0).RGBA(); r < 2*b || r == 0 {
		t.Errorf("the stroke has red %d and blue %d", r, b)
	}
	var got struct{ Explanations []explanation }
	_, text := ask(t, "POST", h.URL+"/v1/models/bright:explain", body)
	if err := json.Unmarshal([]byte(text), &got); err != nil || len(got.Explanations) != 1 || !bytes.Equal(got.Explanations[0].HeatMap, []byte(file)) {
		t.Errorf("%v: %.200s, want the same picture", err, text)
	}
}

func TestOneRequestIsExplainedAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns turns
		give, _ := turns.take(t.Context())
		ctx, leave := context.WithCancel(t.Context())
		for range explainWaiting {
			go func() {
				if _, err := turns.take(ctx); !errors.Is(err, context.Canceled) {
					t.Errorf("one who waits gets %v", err)
				}
			}()
		}
		synctest.Wait()
		if _, err := turns.take(ctx); !overloaded(err) {
			t.Errorf("one too many gets %v", err)
		}
		leave()
		synctest.Wait()
		give()
		if _, err := turns.take(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestThePageSaysWhy(t *testing.T) {
	testsize.Long(t)
	h, models := start(t, Config{})
	models.Put(brightVersion())
	b := browser.Open(t, h.URL)
	b.Until(`$('which').textContent === 'sum, version 200' && $('row').value === '{"x.0":null,"x.1":null}'`)
	b.Do(`$('row').value = '{"x.0":1,"x.1":-2}', $('why').click()`)
	b.Until(`$('answer').innerText.replace(/\s+/g, ' ').endsWith('x.1 -2.00 x.0 +1.00')`)
	b.Do(`$('models').tBodies[0].rows[0].click()`)
	b.Until(`$('which').textContent === 'bright, version 1' && !$('drawing').hidden`)
	b.Do(`put(Array.from({ length: 64 }, (_, i) => i % 9 ? 0 : 1)), $('why').click()`)
	b.Until(`$('answer').querySelector('canvas')?.getContext('2d').getImageData(0, 0, 1, 1).data[0] === 255`)
}

func FuzzInquest(f *testing.F) {
	f.Add([]byte(`{"instances":[[1,2]],"class":"a","strongest":3,"version":2}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if q, _, err := parseExplainRequest(body); err == nil && (len(q.Instances) < 1 || len(q.Instances) > explainRows || q.Strongest < 0) {
			t.Errorf("%+v passes", q)
		}
	})
}
