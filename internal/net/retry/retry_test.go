package retry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelay(t *testing.T) {
	for failures, want := range map[int]time.Duration{-1: 10, 0: 10, 1: 10, 2: 20, 4: 80, 5: 100, 64: 100, 1 << 30: 100} {
		if got := (Backoff{First: 10, Max: 100}).Delay(failures); got != want {
			t.Errorf("Delay(%d) = %v, want %v", failures, got, want)
		}
		if got := (Backoff{First: 10, Max: 100, Jitter: true}).Delay(failures); got < want/2 || got >= want*3/2 {
			t.Errorf("with jitter, Delay(%d) = %v, want about %v", failures, got, want)
		}
	}
	if got := (Backoff{First: time.Second, Jitter: true}).Delay(100); got < time.Hour {
		t.Errorf("without a limit, Delay(100) = %v", got)
	}
}

func TestDoWaitsForTheLongerOfBackoffAndRetryAfter(t *testing.T) {
	for header, want := range map[string]time.Duration{
		"":                              (1 + 2 + 4) * time.Second,
		"soon":                          (1 + 2 + 4) * time.Second,
		"3":                             (3 + 3 + 4) * time.Second,
		"86400":                         3 * MaxRequested,
		"Sat, 01 Jan 2000 00:00:30 GMT": (30 + 2 + 4) * time.Second, // synctest's clock starts at midnight
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			err := Backoff{First: time.Second}.Do(t.Context(), func(try int) (bool, error) {
				return try < 4, fmt.Errorf("wrapped: %w", After(io.EOF, header))
			})
			if took := time.Since(start); took != want || !errors.Is(err, io.EOF) {
				t.Errorf("Retry-After %q: %v after %v, want EOF after %v", header, err, took, want)
			}
		})
	}
}

func TestDoReturnsTheCauseOfCancellation(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(io.ErrClosedPipe)
	err := Backoff{First: time.Hour}.Do(ctx, func(int) (bool, error) { return true, io.EOF })
	if !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("Do = %v, want %v", err, io.ErrClosedPipe)
	}
}
