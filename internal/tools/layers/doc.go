// Package layers holds the tests that enforce this module's structure. The packages are divided into layers, and
// imports must point down. The tests also restrict third-party modules, check a few coding conventions, and reject
// copies of shared mechanisms.
//
// The rules are declared in rules_test.go, and docs/design/architecture.md#layers has a diagram of the layers.
package layers
