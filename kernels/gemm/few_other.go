//go:build !amd64

package gemm

func (s *strip) wideDots() {}
