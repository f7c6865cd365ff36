// Package deployment is an end-to-end test of the workflow in docs/guides/deployment.md. Run it with
// scripts/deployment.
package deployment
