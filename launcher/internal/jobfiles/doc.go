// Package jobfiles moves a job's files between the launcher and hosts that don't share its file system.
//
//	launcher                                         agent
//	Offer      -- program, script, --file inputs ->  Stager
//	Receiver   <- files that the ranks saved ------  Sender
//
// An agent keeps the files in a temporary directory from [NewDir]. Files that ranks save there are deleted only after
// the launcher has confirmed that it has them, because they may be the only copy of a trained model.
package jobfiles
