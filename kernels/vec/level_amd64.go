package vec

import "github.com/gorun-ml/gorun/internal/sys/processor"

//go:generate go run ./asm

func supported() []*level {
	all := []*level{inGo}
	if processor.Widest() >= processor.AVX2 {
		all = append(all, inAVX2)
	}
	if processor.Widest() >= processor.AVX512 {
		all = append(all, inAVX512)
	}
	return all
}

var inAVX2 = &level{
	name:             "avx2",
	exp:              expAVX2,
	log:              logAVX2,
	tanh:             tanhAVX2,
	sigmoid:          sigmoidAVX2,
	erf:              erfAVX2,
	gelu:             geluAVX2,
	geluTanh:         geluTanhAVX2,
	silu:             siluAVX2,
	relu:             reluAVX2,
	add:              addAVX2,
	sub:              subAVX2,
	mul:              mulAVX2,
	div:              divAVX2,
	reluGradient:     reluGradientAVX2,
	tanhGradient:     tanhGradientAVX2,
	sigmoidGradient:  sigmoidGradientAVX2,
	geluGradient:     geluGradientAVX2,
	geluTanhGradient: geluTanhGradientAVX2,
	siluGradient:     siluGradientAVX2,
	softmaxGradient:  softmaxGradientAVX2,
	scale:            scaleAVX2,
	addScaled:        addScaledAVX2,
	sum:              sumAVX2,
	sumSquares:       sumSquaresAVX2,
	largest:          largestAVX2,
	sumDeviations:    sumDeviationsAVX2,
	sumExp:           sumExpAVX2,
	addRows:          addRowsAVX2,
	dot:              dotAVX2,
	softmax:          softmaxAVX2,
	expShifted:       expShiftedAVX2,
	normalize:        normalizeAVX2,
	normalizeGain:    normalizeGainAVX2,
	normSums:         normSumsAVX2,
	normGradient:     normGradientAVX2,
	addNormalized:    addNormalizedAVX2,
	affine:           affineAVX2,
	affineReLU:       affineReLUAVX2,
	sumsAbout:        sumsAboutAVX2,
	combine:          combineAVX2,
	dropout:          dropoutAVX2,
	dots:             dotsAVX2,
	squaredDistances: squaredDistancesAVX2,
}

var inAVX512 = &level{
	name:             "avx512",
	exp:              expAVX512,
	log:              logAVX512,
	tanh:             tanhAVX512,
	sigmoid:          sigmoidAVX512,
	erf:              erfAVX512,
	gelu:             geluAVX512,
	geluTanh:         geluTanhAVX512,
	silu:             siluAVX512,
	relu:             reluAVX512,
	add:              addAVX512,
	sub:              subAVX512,
	mul:              mulAVX512,
	div:              divAVX512,
	reluGradient:     reluGradientAVX512,
	tanhGradient:     tanhGradientAVX512,
	sigmoidGradient:  sigmoidGradientAVX512,
	geluGradient:     geluGradientAVX512,
	geluTanhGradient: geluTanhGradientAVX512,
	siluGradient:     siluGradientAVX512,
	softmaxGradient:  softmaxGradientAVX512,
	scale:            scaleAVX512,
	addScaled:        addScaledAVX512,
	sum:              sumAVX512,
	sumSquares:       sumSquaresAVX512,
	largest:          largestAVX512,
	sumDeviations:    sumDeviationsAVX512,
	sumExp:           sumExpAVX512,
	addRows:          addRowsAVX512,
	dot:              dotAVX512,
	softmax:          softmaxAVX512,
	expShifted:       expShiftedAVX512,
	normalize:        normalizeAVX512,
	normalizeGain:    normalizeGainAVX512,
	normSums:         normSumsAVX512,
	normGradient:     normGradientAVX512,
	addNormalized:    addNormalizedAVX512,
	affine:           affineAVX512,
	affineReLU:       affineReLUAVX512,
	sumsAbout:        sumsAboutAVX512,
	combine:          combineAVX512,
	dropout:          dropoutAVX512,
	dots:             dotsAVX512,
	squaredDistances: squaredDistancesAVX512,
}
