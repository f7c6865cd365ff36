//go:build !linux

package main

import (
	"errors"
	"time"
)

func ownTime(int) (time.Duration, error) {
	return 0, errors.New("measuring a child's own CPU time requires Linux")
}
