// Package docs tests the repository's Markdown files: their links, their tables and the index of the manual.
package docs
