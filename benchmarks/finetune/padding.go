package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// paddingResult is one line of the output of -rows. The times are medians.
type paddingResult struct {
	Model  string  `json:"model"`
	LoRA   int     `json:"lora"` // on all linear layers; 0 for all weights
	Pass   string  `json:"pass"` // train or validate
	Rows   []int   `json:"rows"`
	Length int     `json:"length"`
	Padded float64 `json:"padded_s"` // the rows, padded to Length
	Real   float64 `json:"real_s"`   // as many rows and tokens, without padding
	Ratio  float64 `json:"ratio"`
}

// padding measures the cost of padding. It times a batch of padded sequences, whose lengths are listed in rows,
// against a batch with the same number of tokens and no padding. Language models run with their next-token head,
// and other models with a classification head. The passes run in this process, with dropout. The optimizer is left
// out, because its time does not depend on the sequences.
func (b bench) padding(ctx context.Context, rows string, out io.Writer) error {
	lengths, err := integers("-rows", rows, 1, b.length)
	if err != nil {
		return err
	}
	loras, err := integers("-lora", b.loras, 0, 1024)
	if err != nil {
		return err
	}
	if b.steps <= warm {
		return fmt.Errorf("-steps must be above %d", warm)
	}
	file, err := pretrained.OpenContext(ctx, b.model)
	if err != nil {
		return err
	}
	defer file.Close()
	if !file.Family().Writes {
		file.Classes = []string{"a", "b"}
	}
	for _, lora := range loras {
		padded, unpadded, err := withAndWithoutPadding(file, lora, b.length, lengths)
		if err != nil {
			return err
		}
		for _, pass := range []string{"train", "validate"} {
			r := paddingResult{Model: filepath.Base(b.model), LoRA: lora, Pass: pass, Rows: lengths, Length: b.length}
			if err := r.measure(ctx, padded, unpadded, b.steps); err != nil {
				return err
			}
			if err := json.NewEncoder(out).Encode(r); err != nil {
				return err
			}
		}
	}
	return nil
}

// integers parses a flag's comma-separated list.
func integers(flag, list string, least, most int) (all []int, err error) {
	for word := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(word)
		if err != nil || n < least || n > most {
			return nil, fmt.Errorf("%s %s: want comma-separated numbers from %d to %d", flag, list, least, most)
		}
		all = append(all, n)
	}
	return all, nil
}

// withAndWithoutPadding returns two models with the same number of rows and of real tokens in their inputs. The first
// has rows of the given lengths, padded to length. The second has equal rows and no padding.
func withAndWithoutPadding(file *pretrained.File, lora, length int, lengths []int) (padded, unpadded *model.Model, err error) {
	tokens := 0
	for _, n := range lengths {
		tokens += n
	}
	if tokens%len(lengths) != 0 {
		return nil, nil, fmt.Errorf("-rows: %d tokens don't fill %d equal rows: make the sum a multiple of %[2]d", tokens, len(lengths))
	}
	if padded, err = withRows(file, lora, length, lengths); err != nil {
		return nil, nil, err
	}
	mean := tokens / len(lengths)
	unpadded, err = withRows(file, lora, mean, slices.Repeat([]int{mean}, len(lengths)))
	return padded, unpadded, err
}

// withRows returns a model whose inputs hold rows of the given lengths, padded to length.
func withRows(file *pretrained.File, lora, length int, lengths []int) (*model.Model, error) {
	var adapters []nn.LoRA
	if lora > 0 {
		adapters = []nn.LoRA{{Rank: lora}}
	}
	file.Length = length
	m, err := model.Of(file.Net(adapters...))
	if err != nil {
		return nil, err
	}
	if err := m.Compile(len(lengths)); err != nil {
		return nil, err
	}
	m.ScoreTargetsOnly(true)
	traits := file.Family()
	ids, targets := kernels.As[float32](m.Inputs()[0].Data), kernels.As[float32](m.Inputs()[1].Data)
	for i := range ids {
		token, target := traits.Pad, -1
		if i%length < lengths[i/length] {
			token, target = (traits.Pad+1+i%(traits.Vocabulary-1))%traits.Vocabulary, i%traits.Vocabulary
		}
		ids[i] = float32(token)
		if traits.Writes {
			targets[i] = float32(target)
		}
	}
	return m, nil
}

// measure times the padded and the unpadded model alternately, in training or in evaluation as r.Pass selects, and
// stores the median times in r.
func (r *paddingResult) measure(ctx context.Context, padded, unpadded *model.Model, steps int) (err error) {
	var seconds [2][]float64
	for range steps {
		for i, m := range []*model.Model{padded, unpadded} {
			began := time.Now()
			if r.Pass == "train" {
				_, err = m.Backward(func(int, []float32) {})
			} else {
				_, _, err = m.Score()
			}
			if err != nil {
				return err
			}
			seconds[i] = append(seconds[i], time.Since(began).Seconds())
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	r.summarize(seconds[0], seconds[1])
	return nil
}

// summarize stores in r the medians of the passes' times, without those of the warm-up, and their ratio.
func (r *paddingResult) summarize(padded, unpadded []float64) {
	r.Padded, r.Real = median(padded[warm:]), median(unpadded[warm:])
	r.Ratio = rounded(r.Padded / max(r.Real, 1e-4)) // the times are rounded to 0.1 ms
}
