// Package arrows holds the tests that enforce this module's structure: which packages may import which, and a few
// coding conventions that the compiler does not check.
package arrows
