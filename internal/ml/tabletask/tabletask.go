// Package tabletask holds a value of table.Task that gorun learn uses, and that is not part of the public API.
package tabletask

// GuessWithoutRanking is like table.Guess, for a learner that cannot rank. Groups then only keep rows together, and
// don't make the target numeric.
const GuessWithoutRanking = -1
