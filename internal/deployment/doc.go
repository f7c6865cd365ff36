// Package deployment tests the loop of docs/guides/deployment.md from end to end. scripts/deployment starts it.
package deployment
