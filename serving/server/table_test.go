package server

import (
	"encoding/binary"
	"encoding/json"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/browser"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// delays is a classifier of so many columns. Each of the first two adds a quarter of its value to the
// probability of being late, or an eighth where it is missing.
type delays int

func (d delays) Inputs() []serving.Spec {
	return []serving.Spec{{Name: "input", Type: serving.FP32, Shape: []int{serving.Open, int(d)}}}
}

func (delays) Outputs() []serving.Spec {
	return []serving.Spec{{Name: "label", Type: serving.BYTES, Shape: []int{serving.Open}}, {Name: "probabilities", Type: serving.FP32, Shape: []int{serving.Open, 2}}}
}

func (d delays) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	out := []serving.Tensor{{Name: "label", Type: serving.BYTES, Shape: []int{in[0].Rows()}}, {Name: "probabilities", Type: serving.FP32, Shape: []int{in[0].Rows(), 2}}}
	for row := range slices.Chunk(in[0].Data, 4*int(d)) {
		late := float32(0)
		for cell := range slices.Chunk(row[:8], 4) {
			if v := math.Float32frombits(binary.LittleEndian.Uint32(cell)); v == v {
				late += v / 4
			} else {
				late += 0.125
			}
		}
		label := map[bool]string{false: "on time", true: "late"}[late > 0.5]
		if late < 0 {
			label = "-ve"
		}
		out[0].Data = serving.AppendString(out[0].Data, label)
		out[1].Data, _ = binary.Append(out[1].Data, binary.LittleEndian, []float32{1 - late, late})
	}
	return out, nil
}

// tableVersion serves delays with a number and a category, or with a million sparse columns.
func tableVersion(name string, sparse bool) *repository.Version {
	p := &bundle.Preprocessing{Columns: []string{"stops", "carrier"}, Table: &bundle.Table{Categories: map[string][]string{"carrier": {"AA", "<b>U, A"}}}}
	if sparse {
		p = &bundle.Preprocessing{Table: &bundle.Table{Sparse: true, Numbered: &bundle.Numbered{From: 1, Count: 1 << 20}}}
	}
	p.Labels = []string{"on time", "late"}
	m := delays(p.Width())
	about, _ := json.Marshal(p)
	return &repository.Version{
		Model: name, Number: 1, Queue: queue.New([]serving.Model{m}, 2, 64, nil), Texts: tabular.For(p, m.Inputs()),
		Data: &repository.Data{Labels: p.Labels, Columns: p.Columns, Preprocessing: about},
	}
}

// The model of a table is asked by the names of its columns, over each protocol.
func TestTablesAreAskedFor(t *testing.T) {
	h, models := start(t, Config{})
	models.Put(tableVersion("delays", false))
	models.Put(tableVersion("clicks", true))
	const v1, v2, wide = "/v1/models/delays:predict", "/v2/models/delays/infer", "/v1/models/clicks:predict"
	const late = `{"label":"late","probabilities":{"on time":0.25,"late":0.75}}`
	for _, c := range []struct {
		path, body string
		status     int
		want       string
	}{
		{v1, `{"instances":[{"carrier":"<b>U, A","id":[7],"Stops":2},["3","AA"]]}`, 200, `{"predictions":[` + late + `,` + late + `]}`},
		{v1, `{"instances":[{"carrier":"ZZ","stops":null}]}`, 200, `"late":0.25}}],"warnings":["row 1, column \"carrier\": training never saw \"ZZ\": taken as missing, in 1 row"]}`},
		{v1, `{"instances":[{"stops":1}]}`, 400, `the request has no column \"carrier\"`},
		{v1, `{"instances":[[1,"AA"],{"stops":"many","carrier":"AA"}]}`, 400, `row 2: column \"stops\": \"many\" is not a number`},
		{v1, "id,carrier,stops\r\n1,\"<b>U, A\",2\r\n2,,NA\r\n", 200, "label,probability.on time,probability.late\nlate,0.25,0.75\non time,0.75,0.25\n"},
		{v1, "3,AA\n", 200, "late,0.25,0.75\n"},
		{v1, "stops,airline\n3,AA\n", 400, `first line has no column \"carrier\"`},
		{v1, "stops,carrier\n", 400, "no rows"},
		{v2, `{"inputs":[{"name":"carrier","datatype":"BYTES","shape":[2],"data":["AA",""]},{"name":"stops","datatype":"FP64","shape":[2,1],"data":[3,null]}]}`, 200, `"data":[0.25,0.75,0.75,0.25]`},
		{v2, `{"inputs":[{"name":"input","datatype":"FP32","shape":[1,2],"data":[2,1]}]}`, 200, `"data":["late"]`},
		{v2, `{"inputs":[{"name":"carrier","datatype":"BYTES","shape":[1],"data":["AA"]}]}`, 400, `has no column \"stops\"`},
		{v2, `{"inputs":[{"name":"carrier","datatype":"BYTES","shape":[1],"data":["AA"]},{"name":"stops","datatype":"INT64","shape":[2],"data":[3,4]}]}`, 400, `input stops has 2 values`},
		{v2, `{"inputs":[{"name":"input","datatype":"FP32","shape":[1,2],"data":[2,1]}]}`, 200, `"parameters":{"warnings":"column \"carrier\" was read as indices`},
		{v2, `{"inputs":[{"name":"input","datatype":"FP32","shape":[2,2],"data":[2,NaN,2,2]}]}`, 400, `row 2, column \"carrier\": input takes the index of a category, from 0 to 1, not 2:`},
		{v2, `{"inputs":[{"name":"input","datatype":"FP32","shape":[1,2],"data":[2,0.5]}]}`, 400, `not 0.5:`},
		{v2, `{"inputs":[{"name":"input","datatype":"FP32","shape":[1,2],"data":[2,-1]}]}`, 400, `not -1:`},
		{v2, `{"inputs":[{"name":"carrier","datatype":"BYTES","shape":[1],"data":["ZZ"]},{"name":"stops","datatype":"FP32","shape":[1],"data":[3]}]}`, 200, `"warnings":"row 1, column \"carrier\": training never saw`},
		{v1, `{"instances":[{"id":1,"stops":3,"carrier":"AA"},{"id":2,"stops":3},{"id":3,"stops":3,"carier":"AA"}]}`, 200, `"warnings":["row 3 has no column \"carrier\", and its key \"carier\" is not a model column: taken as missing, in 1 row"]}`},
		{v1, `{"instances":[{"stops":NaN,"carrier":"\" NaN"}]}`, 200, `"late":0.25}}],"warnings":["row 1, column \"carrier\": training never saw \"\\\" NaN\"`},
		{v1, `{"dataframe_records":[{"carrier":"AA","stops":3}]}`, 200, `{"predictions":[` + late + `]}`},
		{v1, `{"dataframe_split":{"columns":["carrier","stops"],"index":[7,8],"data":[["AA",3],["<b>U, A",2]]}}`, 200, `{"predictions":[` + late + `,` + late + `]}`},
		{v1, `{"dataframe_split":{"columns":[0,1],"data":[[3,"AA"]]}}`, 200, `{"predictions":[` + late + `]}`},
		{v1, `{"dataframe_split":{"columns":["carrier","stops"],"data":[["AA"]]}}`, 400, `row 1 of dataframe_split is [\"AA\"]: want an array of 2 values`},
		{v1, `{"dataframe_split":{"columns":["stops","stops"],"data":[[1,2]]}}`, 400, `the column \"stops\" twice`},
		{v1, `{"dataframe_split":{"data":[[3,"AA"]]},"instances":[[3,"AA"]]}`, 400, `want only one of`},
		{wide, `{"instances":[{"2":3,"999999":1},{"1":1,"2":2},{"1":3}]}`, 200, `{"predictions":[` + late + `,` + late + `,` + late + `]}`},
		{wide, `{"instances":[{"1":1}` + strings.Repeat(",{}", 16) + `]}`, 400, "a request can have at most 16 rows"},
	} {
		media := map[bool]string{true: "application/json", false: "text/csv"}[c.body[0] == '{']
		r, err := http.Post(h.URL+c.path, media, strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		got, _ := io.ReadAll(r.Body)
		r.Body.Close()
		if r.StatusCode != c.status || !strings.Contains(string(got), c.want) || c.status == 200 && media == "text/csv" && string(got) != c.want {
			t.Errorf("%s: %d %s\nwant %d %s", c.body, r.StatusCode, got, c.status, c.want)
		}
	}
}

func TestTheMetadataOfATableListsItsColumns(t *testing.T) {
	h, models := start(t, Config{})
	models.Put(tableVersion("delays", false))
	const want = `{"columns":["stops","carrier"],"inputs":[{"name":"stops","datatype":"FP32","shape":[-1,1]},{"name":"carrier","datatype":"BYTES","shape":[-1,1]}],`
	if _, got := ask(t, "GET", h.URL+"/v2/models/delays", ""); !strings.HasPrefix(got, want) {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

// A CSV answer has its warnings in the header.
func TestWarningsOfCSV(t *testing.T) {
	for _, c := range []struct {
		verbatim           bool
		changed, body      string
		warning, firstLine string
	}{
		{body: "stops,carrier\n3,AA\n", changed: "it has changed", firstLine: "label,probability.on time,probability.late"},
		{body: "3,AA\n", changed: "it has changed", warning: `"the request doesn't name its columns, and it has changed:`, firstLine: "late,0.25,0.75"},
		{body: "3,\"Zü\r\nX: y\"\n", warning: `"row 1, column \"carrier\": training never saw \"Z\u00fc\\`, firstLine: "late,0.125,0.875"},
		{body: "-4,AA\n", warning: `"fields that begin with =, +, - or @ were prefixed with an apostrophe, 1 in all`, firstLine: "'-ve,2,-1"},
		{body: "-4,AA\n", verbatim: true, firstLine: "-ve,2,-1"},
	} {
		h, models := start(t, Config{VerbatimCSV: c.verbatim})
		v := tableVersion("delays", false)
		v.Data.Changed = c.changed
		models.Put(v)
		r, err := http.Post(h.URL+"/v1/models/delays:predict", "text/csv", strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		got, _ := io.ReadAll(r.Body)
		r.Body.Close()
		warning := strings.Join(r.Header.Values("X-Gorun-Warning"), "\n")
		if !strings.HasPrefix(string(got), c.firstLine+"\n") || !strings.HasPrefix(warning, c.warning) || (warning == "") != (c.warning == "") {
			t.Errorf("%q: %q with the warning %s, want %q with %s", c.body, got, warning, c.firstLine, c.warning)
		}
	}
}

// TestThePageOfATable has a person fill in a row, with a category of the list and with another.
func TestThePageOfATable(t *testing.T) {
	testsize.Long(t)
	h, models := start(t, Config{})
	models.Put(tableVersion("trips", false))
	b := browser.Open(t, h.URL)
	b.Until(`$('which').textContent === 'trips, version 1' && $('row').value === '{"stops":null,"carrier":null}'`)
	b.Do(`window.fill = (...texts) => { $('fields').querySelectorAll('input').forEach((f, i) => { f.value = texts[i]; f.oninput() }); $('ask').click() }`)
	b.Do(`fill('2', $('fields').querySelectorAll('option')[1].value)`)
	b.Until(`$('answer').innerText.replace(/\s+/g, ' ') === 'label late probabilities late 75.0 % on time 25.0 %' && !$('fields').querySelector('b')`)
	b.Shoot("table")
	b.Do(`fill('', 'ZZ')`)
	b.Until(`$('answer').innerText.includes('25.0 %') && $('says').textContent.includes('never saw "ZZ"')`)
}

func TestCSVIsReadInTheCharsetThatItNames(t *testing.T) {
	h, models := start(t, Config{})
	models.Put(tableVersion("delays", false))
	for _, c := range []struct{ charset, carrier, want string }{
		{"windows-1252", "A \xe9", `never saw \"A \u00e9\"`},
		{`"Windows-1251"`, "A \xe9", `never saw \"A \u0439\"`},
		{"ISO-8859-1", "A é", `never saw \"A \u00e9\"`},
		{"shift_jis", "A \xe9", "415"},
		{"shift_jis", "ZZ", "200"},
	} {
		r, err := http.Post(h.URL+"/v1/models/delays:predict", "text/csv; charset="+c.charset, strings.NewReader("stops;carrier\n3;"+c.carrier+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		r.Body.Close()
		if got := r.Status + " " + r.Header.Get("X-Gorun-Warning"); !strings.Contains(got, c.want) {
			t.Errorf("%q in %s: %s, want %s", c.carrier, c.charset, got, c.want)
		}
	}
}
