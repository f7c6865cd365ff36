//go:build !unix

package shardstore

import "os"

func mapScratch(string, int) (*os.File, []byte) { return nil, nil }
