package hub

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/internal/net/transfer"
	"github.com/gorun-ml/gorun/internal/sys/disk"
)

// inputFiles lists a model's tokenizer, chat template, generation and image preprocessing files, in download order.
// hasInputFiles checks only the last two, because their presence implies that the rest is complete.
var inputFiles = []string{
	"generation_config.json", "tokenizer_config.json", "special_tokens_map.json", "added_tokens.json",
	"chat_template.jinja", "chat_template.json", "vocab.json", "vocab.txt", "merges.txt", "tokenizer.model",
	imageConfig, tokenizerFile,
}

// parallel is the number of concurrent metadata requests.
const parallel = 4

// A download holds the state of fetching one revision of a model from the Hugging Face Hub into the cache.
type download struct {
	cache    cache
	client   *client
	check    func(config []byte) error
	progress *transfer.Progress
	commit   string
	listed   []string // the files of the commit
}

// run downloads the model and returns its commit. It fetches the weights last and then records the revision, so a
// process that reads the cache without the lock never mistakes a partial download for a complete one.
func (d *download) run(ctx context.Context) (string, error) {
	unlock, err := d.cache.lock(ctx, "gorun", d.progress)
	if err != nil {
		return "", err
	}
	defer unlock()
	m := d.cache.model
	had, lacks := d.cache.lookup()
	if lacks == nil && d.cache.hasInputFiles(had) { // another rank has fetched it
		return had, nil
	} else if lacks == nil {
		m.revision = had
	}
	d.commit, d.listed, err = d.client.list(ctx, m)
	if errors.Is(err, errUnavailable) && had == "" { // the name may be a mistyped directory
		return "", fmt.Errorf("there is no such directory, and %w", err)
	} else if err != nil {
		return "", err
	}
	if lacks == nil {
		return had, d.optional(ctx, inputFiles...)
	}
	if err := d.model(ctx); err != nil {
		return "", err
	}
	if m.revision == d.commit {
		return d.commit, nil
	}
	return d.commit, d.cache.put(d.commit, "refs", m.revision)
}

func (d *download) has(name string) bool { return slices.Contains(d.listed, name) }

func (d *download) model(ctx context.Context) error {
	if !d.has(weights.ModelFile) && !d.has(weights.IndexFile) && !d.has(weights.AdapterFile) {
		return weights.Absent("the hub's repository", d.listed)
	}
	if !d.has(configFile) && !d.has(adapterConfig) {
		return fmt.Errorf("it has no %s: specify a model that transformers can load", configFile)
	}
	if err := d.optional(ctx, configFile, adapterConfig); err != nil {
		return err
	}
	if d.check != nil && d.has(configFile) {
		config, err := os.ReadFile(d.cache.path("snapshots", d.commit, configFile))
		if err != nil {
			return err
		}
		if err := d.check(config); err != nil {
			return err
		}
	}
	if err := d.optional(ctx, inputFiles...); err != nil {
		return err
	}
	if d.has(weights.ModelFile) || !d.has(weights.IndexFile) {
		return d.optional(ctx, weights.AdapterFile, weights.ModelFile)
	}
	if err := d.optional(ctx, weights.ModelFile, weights.IndexFile); err != nil {
		return err
	}
	shards, err := weights.Shards(d.cache.snapshot(d.commit))
	if err != nil {
		return err
	}
	if d.has(weights.AdapterFile) {
		shards = slices.Insert(shards, 0, weights.AdapterFile)
	}
	return d.fetch(ctx, shards)
}

// optional downloads those of the named files that exist in the model's commit. It records in the cache that the
// others don't exist.
func (d *download) optional(ctx context.Context, names ...string) error {
	if err := d.fetch(ctx, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !d.has(name) })); err != nil {
		return err
	}
	for _, name := range names {
		if !d.has(name) {
			if err := d.cache.put("", ".no_exist", d.commit, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// fetch downloads files into the snapshot in order, after checking that the disk has space for all of them.
func (d *download) fetch(ctx context.Context, names []string) error {
	files := make([]remote, len(names))
	group, asking := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for i, name := range names {
		group.Go(func() (err error) {
			if files[i], err = d.client.describe(asking, d.cache.model.id, d.commit, name); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	var missing int64
	for _, f := range files {
		if blob := d.cache.path("blobs", f.digest); sizeOf(blob) != f.size {
			missing += max(0, f.size-sizeOf(d.cache.tempPath(f.digest)))
		}
	}
	if err := os.MkdirAll(d.cache.path("blobs"), 0o777); err != nil {
		return err
	}
	if err := disk.Room(d.cache.root, missing); err != nil {
		return fmt.Errorf("%w: free some space, or set HF_HOME to a directory on another disk", err)
	}
	d.progress.Begin(missing)
	for _, f := range files {
		if err := d.blob(ctx, f); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		if err := d.cache.link(d.commit, f); err != nil {
			return err
		}
	}
	d.progress.End()
	return nil
}
