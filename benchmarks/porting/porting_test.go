package main

import (
	"bytes"
	"encoding/json"
	"testing"

	"gorgonia.org/tensor"
)

func TestEveryVariantReportsItsStepTime(t *testing.T) {
	small := model{batch: 4, input: tensor.Shape{1, 8, 8}, channels: []int{2}, widths: []int{8}}
	for _, v := range variants {
		t.Run(v.name, func(t *testing.T) {
			var (
				out bytes.Buffer
				got result
				err error
			)
			run := trial{model: small, variant: v}
			if v.port == rewritten {
				err = run.runSession(t.Context(), &out)
			} else {
				err = run.runLoop(&out)
			}
			if err != nil {
				t.Fatal(err)
			}
			if err := json.Unmarshal(out.Bytes(), &got); err != nil || got.Wall <= 0 {
				t.Errorf("printed %q (%v), want a positive step time", &out, err)
			}
		})
	}
}
