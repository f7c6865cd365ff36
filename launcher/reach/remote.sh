# Runs on the remote host. DIGEST and SIZE are the SHA-256 and size of the gorun binary to run.
say() { echo "gorun: $*"; }
umask 077
say platform "$(uname -sm)"
all=${XDG_CACHE_HOME:-$HOME/.cache}/gorun/bin
self=$all/$DIGEST/gorun
if [ -x "$self" ]; then
	touch "$all/$DIGEST"
	say have
else
	mkdir -p "$all/$DIGEST" && new=$(mktemp "$all/$DIGEST/.new-XXXXXX") || exit 69
	trap 'rm -f "$new"' EXIT
	say need
	# ssh buffers megabytes, so only this end sees the last of the upload make progress.
	while sleep 5 >/dev/null && [ -f "$new" ]; do say received "$(wc -c <"$new")"; done 2>/dev/null &
	head -c "$SIZE" >"$new"
	status=$?
	{ kill -9 $! && wait $!; } 2>/dev/null
	if [ "$status" -ne 0 ]; then
		echo "gorun could not be written to $all: is the disk full?" >&2
		exit 69
	fi
	got=$DIGEST
	if command -v sha256sum >/dev/null; then
		got=$(sha256sum <"$new")
	fi
	if [ "$(wc -c <"$new")" -ne "$SIZE" ] || [ "${got%% *}" != "$DIGEST" ]; then
		echo "gorun did not arrive whole in $all: is the disk full?" >&2
		exit 69
	fi
	chmod 700 "$new" && mv "$new" "$self" || exit 69
	trap - EXIT
	find "$all" -mindepth 1 -maxdepth 1 -mtime +30 -exec rm -rf {} + 2>/dev/null
	say kept
fi
