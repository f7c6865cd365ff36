// Snake is x + sin²(a·x)/a, an activation for periodic functions (Ziyin et al. 2020).
// kernels/cuda/generate makes snake.ptx of this file, by nvcc -arch=compute_80 -ptx.

extern "C" __global__ void snake(float *y, const float *x, float a, int n) {
	int i = blockIdx.x * blockDim.x + threadIdx.x;
	if (i < n) {
		float s = sinf(a * x[i]);
		y[i] = x[i] + s * s / a;
	}
}

extern "C" __global__ void snakeGradient(float *dx, const float *x, const float *dy, float a, int n) {
	int i = blockIdx.x * blockDim.x + threadIdx.x;
	if (i < n)
		dx[i] = dy[i] * (1 + sinf(2 * a * x[i]));
}
