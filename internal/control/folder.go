package control

// AgentFolder reports the state of the temporary directory in which an agent runs ranks when its host lacks the
// launcher's working directory.
type AgentFolder struct {
	Host  string      `json:"host"`
	Path  string      `json:"path"` // absolute, on that host
	State FolderState `json:"state"`
}

// FolderState describes the files that ranks have saved in a temporary directory.
type FolderState string

// States of a temporary directory.
const (
	FolderInUse    FolderState = "in use"    // ranks are running, and may save files
	FolderEmpty    FolderState = "empty"     // all ranks have exited and saved nothing
	FolderHasFiles FolderState = "has files" // in an attached job, the agent sends the files when it is told to exit
	FolderSent     FolderState = "sent"      // the agent has sent all files
	FolderKept     FolderState = "kept"      // the files stay on that host
)

// FilePieceBytes is the maximum size of FilePiece.Data. This many bytes fit in one message when base64-encoded.
const FilePieceBytes = 512 << 10

// FilePiece is one chunk of a file that a rank has saved on another host, which the host's agent sends to the
// launcher. Names are bytes because they need not be UTF-8.
type FilePiece struct {
	Name []byte `json:"name"`           // relative to the temporary directory
	Link []byte `json:"link,omitempty"` // the target, for a symbolic link
	Mode uint32 `json:"mode,omitempty"`
	Data []byte `json:"data,omitempty"`
	// SHA256 is the digest of the whole file. Only its last piece has it.
	SHA256 string `json:"sha256,omitempty"`
	// Original is set if the file originally came from the launcher. It is the file's digest before the ranks
	// changed it.
	Original string `json:"original,omitempty"`
}
