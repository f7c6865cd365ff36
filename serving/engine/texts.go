package engine

import (
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/worker/translate"
)

// texts maps strings to integer IDs, because compiled programs compute only with numbers. Strings that occur as
// constants in the model have fixed IDs. Any other string in a request gets a temporary ID, which lasts for one
// run.
type texts struct {
	known  *translate.Constants
	others []string
	number map[string]int64
}

// firstTempID is the lowest temporary ID. Temporary IDs stand for request strings that do not occur as constants in
// the model.
const firstTempID = 1 << 40

// read converts the strings in data, the contents of a BYTES tensor, to int64 IDs and stores them in the input
// buffer memory. Each ID occupies two float32 elements, and read returns the number of elements used.
func (s *texts) read(memory []float32, data []byte) (n int, err error) {
	list, err := serving.Strings(data)
	if err != nil {
		return 0, err
	}
	numbers := make([]int64, len(list))
	for i, text := range list {
		k, ok := s.known.Known(text)
		if !ok {
			if k, ok = s.number[text]; !ok {
				if s.number == nil {
					s.number = make(map[string]int64)
				}
				k = firstTempID + int64(len(s.others))
				s.number[text] = k
				s.others = append(s.others, text)
			}
		}
		numbers[i] = k
	}
	return 2 * copy(translate.Numbers64(memory), numbers), nil
}

func (s *texts) write(memory []float32) (data []byte) {
	for _, k := range translate.Numbers64(memory) {
		text, ok := s.known.String(k)
		if !ok && k >= firstTempID {
			text = s.others[k-firstTempID]
		}
		data = serving.AppendString(data, text)
	}
	return data
}
