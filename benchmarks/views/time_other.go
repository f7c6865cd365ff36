//go:build !linux

package main

import (
	"errors"
	"time"
)

func ownTime(int) (time.Duration, error) { return 0, errors.New("only Linux tells a child's own time") }
