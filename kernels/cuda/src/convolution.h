#pragma once
#include "device.h"

// Convolution is the shape of a convolution. The function shape in conv.go fills it.
struct Convolution {
	Word batch, in, out, h, w, kernelH, kernelW, strideH, strideW, paddingH, paddingW, dilationH, dilationW, groups, outH, outW;
};
