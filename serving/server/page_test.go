package server

import (
	"encoding/binary"
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/browser"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/texts"
)

// bright adds up a grey picture.
type bright struct{}

func (bright) Inputs() []serving.Spec {
	return []serving.Spec{{Name: "picture", Type: serving.FP32, Shape: []int{serving.Open, 1, 8, 8}}}
}

func (bright) Outputs() []serving.Spec {
	return []serving.Spec{{Name: "bright", Type: serving.FP32, Shape: []int{serving.Open, 1}}}
}

func (bright) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	out := serving.Tensor{Name: "bright", Type: serving.FP32, Shape: []int{in[0].Rows(), 1}}
	for row := range slices.Chunk(in[0].Data, 4*64) {
		sum := float32(0)
		for i := 0; i < len(row); i += 4 {
			sum += math.Float32frombits(binary.LittleEndian.Uint32(row[i:]))
		}
		out.Data = binary.LittleEndian.AppendUint32(out.Data, math.Float32bits(sum))
	}
	return []serving.Tensor{out}, nil
}

// mood answers how sure it is of each of two classes: the more numbers a text has, the more of the second.
type mood struct{}

func (mood) Inputs() []serving.Spec {
	return []serving.Spec{{Name: "text", Type: serving.FP32, Shape: []int{serving.Open, 16}}}
}

func (mood) Outputs() []serving.Spec {
	return []serving.Spec{{Name: "output", Type: serving.FP32, Shape: []int{serving.Open, 2}}}
}

func (mood) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	out := serving.Tensor{Name: "output", Type: serving.FP32, Shape: []int{in[0].Rows(), 2}}
	for row := range slices.Chunk(in[0].Data, 4*16) {
		words := float32(0)
		for i := 0; i < len(row); i += 4 {
			if math.Float32frombits(binary.LittleEndian.Uint32(row[i:])) != 0 {
				words++
			}
		}
		out.Data = binary.LittleEndian.AppendUint32(out.Data, math.Float32bits(0))
		out.Data = binary.LittleEndian.AppendUint32(out.Data, math.Float32bits(words-1))
	}
	return []serving.Tensor{out}, nil
}

// TestThePageOnAPhone has a person write a text and ask, by keyboard alone, in a narrow window. The
// answer is in the model's words, and stays when the table is read anew.
func TestThePageOnAPhone(t *testing.T) {
	testsize.Long(t)
	h, models := start(t, Config{})
	hashing := &bundle.Hashing{Function: texts.FNV1a, Words: texts.Words, NGrams: []int{1, 2}, Buckets: 1000, Most: 16}
	models.Put(prepared("tone", mood{}, bundle.Preprocessing{Hashing: hashing, Labels: []string{"calm", "excited"}}))
	b := browser.Open(t, h.URL)
	b.Call("Emulation.setDeviceMetricsOverride", map[string]any{"width": 360, "height": 740, "deviceScaleFactor": 2, "mobile": true}, new(any))
	b.Until(`$('which').textContent === 'tone, version 1' && document.title === 'tone' && !$('writing').hidden && $('drawing').hidden`)
	press := func(key, text string) {
		for _, kind := range []string{"keyDown", "keyUp"} {
			b.Call("Input.dispatchKeyEvent", map[string]any{"type": kind, "key": key, "code": key, "text": text, "windowsVirtualKeyCode": map[string]int{"Tab": 9, "Enter": 13}[key]}, new(any))
			text = ""
		}
	}
	press("Tab", "")
	b.Until(`document.activeElement === $('text')`)
	b.Call("Input.insertText", map[string]any{"text": "Free MONEY!"}, new(any))
	press("Tab", "")
	b.Until(`document.activeElement === $('ask')`)
	press("Enter", "\r")
	b.Until(`$('answer').innerText.replace(/\s+/g, ' ') === 'excited 95.3 % calm 4.7 %'`) // 4 n-grams: e³ to 1
	b.Do(`$('models').tBodies[0].rows[1].querySelector('button').focus()`)
	b.Do(`show()`)
	b.Until(`document.activeElement.textContent === 'sum, version 200'`)
	b.Until(`document.documentElement.scrollWidth <= 360 && $('answer').innerText.includes('excited')`)
	b.Shoot("phone")
}

// TestThePage has a person with a token look at the models, draw a picture, and ask.
func TestThePage(t *testing.T) {
	testsize.Long(t)
	h, models := start(t, Config{Token: "secret", Version: "gorun v7"})
	models.Put(&repository.Version{Model: "bright", Number: 1, Queue: queue.New([]serving.Model{bright{}}, 8, 64, nil)})
	b := browser.Open(t, h.URL)
	b.Until(`!$('login').hidden`)
	b.Do(`$('token').value = 'wrong', $('login').requestSubmit()`)
	b.Until(`$('says').textContent.includes('a bearer token is required')`)
	b.Do(`$('token').value = 'secret', $('login').requestSubmit()`)
	b.Until(`$('login').hidden && document.querySelector('footer').innerText === 'gorun v7' && $('models').tBodies[0].rows.length === 3`)
	b.Until(`$('which').textContent === 'sum, version 200' && $('row').value === '{"x.0":null,"x.1":null}'`)
	b.Do(`$('row').value = '{"x.0":1,"x.1":2}', $('ask').click()`)
	b.Until(`$('answer').innerText === '203'`)
	b.Do(`show()`)                                                         // and not in two seconds
	b.Until(`$('models').tBodies[0].rows[2].cells[2].textContent === '1'`) // answered
	b.Do(`$('row').value = '{"x.0":1}', $('ask').click()`)
	b.Until(`$('says').textContent.includes('has no column')`)

	b.Do(`$('models').tBodies[0].rows[0].click()`)
	b.Until(`$('which').textContent === 'bright, version 1' && !$('drawing').hidden`)
	b.Do(`$('drawing').scrollIntoView({ block: 'center' })`)
	at, _ := b.Do(`(({ x, y }) => [x, y])($('drawing').getBoundingClientRect())`).([]any)
	for i, kind := range []string{"mousePressed", "mouseMoved", "mouseMoved", "mouseReleased"} {
		b.Call("Input.dispatchMouseEvent", map[string]any{
			"type": kind, "x": at[0].(float64) + 50 + 40*float64(i), "y": at[1].(float64) + 100, "button": "left", "buttons": 1, "clickCount": 1,
		}, new(any))
	}
	b.Until(`/0\.\d/.test($('row').value)`) // an edge is grey
	b.Until(`Number($('answer').innerText.split('\n').at(-1)) > 1`)
	b.Shoot("drawing")
}
