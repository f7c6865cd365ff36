//go:build !unix

package worker

import "os"

func mapScratch(string, int) (*os.File, []byte) { return nil, nil }
