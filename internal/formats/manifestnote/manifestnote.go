// Package manifestnote names the notes in a checkpoint's manifest that change how the checkpoint is published.
package manifestnote

// Unconfirmed marks a checkpoint whose ranks had lost the launcher, and so could not confirm that their generation
// was still the job's newest. The value is the time at which the writer started, in the format of RFC 3339.
const Unconfirmed = "unconfirmed"

// ArrayTask holds the index of the job array task that wrote a checkpoint. Other tasks are likely to publish the
// same step at the same time.
const ArrayTask = "array_task"
