// Package openblas (implementation detail) wraps OpenBLAS's matrix multiplication. Without the build tag openblas, it
// contains only stubs.
package openblas
