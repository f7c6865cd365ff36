// Package drifttest tests that the baselines which learners save raise drift alarms for drift, and only for drift.
package drifttest
