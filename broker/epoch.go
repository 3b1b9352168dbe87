package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/env"
)

// A data directory that was restored from a backup is consistent in itself, so recovery cannot tell that it lacks records.
// The cluster can: each registration has a new broker epoch, and the broker writes it into its directory before it leads or
// follows anything. A directory with another epoch than the last registration is not the one that the last run has left.
//
// A crash between the registration and that write looks the same. It costs the broker its place in the ISRs for a moment,
// and nothing else, because that run has not taken a record. A copy that was made during the last run has the right epoch;
// against that the followers save what a leader has them truncate.

// epochFile holds the broker epoch of the last run, as a decimal number. The marker of a clean stop has it too, but a kill
// leaves none.
const epochFile = ".weir_broker_epoch"

// noteEpoch makes the epoch of this run durable. On a disk without any room it waits.
func (p *parts) noteEpoch(ctx context.Context, epoch int64) error {
	for {
		err := env.WriteFileAtomic(p.dir.FS(), filepath.Join(p.node.settings.dir, epochFile), fmt.Appendln(nil, epoch))
		if !env.IsNoSpace(err) || !env.Sleep(ctx, p.node.env.Clock, time.Second) {
			return err
		}
	}
}

// lastEpoch returns the broker epoch of the last run on this directory, or -1.
func (p *parts) lastEpoch() (int64, error) {
	data, err := env.ReadFile(p.dir.FS(), filepath.Join(p.node.settings.dir, epochFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	epoch, err := strconv.ParseInt(strings.TrimSpace(string(data)), 10, 64)
	if err != nil { // missing or damaged
		epoch = -1
	}
	return max(epoch, p.dir.CleanEpoch()), nil
}

// compareEpochs reports whether the directory may be another one than the last registered run of this broker has left, and
// whether it certainly is an older copy. Only that lets another replica take over from the last one in an ISR. The epoch may
// also be missing because a copy has left out hidden files, and that of a newcomer may be of a cluster that it had bootstrapped.
func (p *parts) compareEpochs(image *metadata.Image, newcomer bool) (suspect, restored bool, err error) {
	registered, ok := image.Broker(p.node.settings.nodeID)
	if !ok || registered.Level < metadata.LevelRestored && p.dir.CleanEpoch() < 0 { // those versions write only the marker
		return false, false, nil
	}
	epoch, err := p.lastEpoch()
	if err != nil || epoch == registered.Epoch && !newcomer {
		return false, false, err
	}
	if !newcomer {
		p.node.logger.Warn("the data directory is not from this broker's last run, as after a restore from a backup: "+
			"the broker leaves the ISRs and copies what it lacks", slog.Int64("directory_epoch", epoch), slog.Int64("registered_epoch", registered.Epoch))
	}
	return true, !newcomer && epoch >= 0 && epoch < registered.Epoch, nil
}

// lost tells what this node may lack of what its former runs had.
func (p *parts) lost(newcomer bool) (metadata.Lost, error) {
	image := p.controller.Image()
	suspect, restored, err := p.compareEpochs(image, newcomer)
	if err != nil {
		return metadata.Lost{}, fmt.Errorf("read the epoch of the last run: %w", err)
	}
	mode := p.configs.topicDefault(image, "weir.durability")
	whole, ends := p.replicas.Lost(newcomer, suspect)
	if newcomer && len(whole) > 0 {
		p.node.logger.Warn("this node has partitions and an empty data directory: it copies them from other brokers, and those without another replica start empty",
			slog.Int("partitions", len(whole)))
	}
	all := metadata.Lost{
		Cache: !p.dir.StoppedCleanly(), Default: mode == "pagecache", Internal: p.node.settings.internal != 0,
		Logs: whole, Ends: ends, Restored: restored, Ahead: p.replicas.Ahead(image),
	}
	if len(all.Ahead) > 0 && image.Level() < metadata.LevelRestored {
		p.node.logger.Error("logs have later leader epochs than the metadata, as after a restore from a backup, and other brokers may "+
			"refuse to copy them: run weir cluster upgrade, then restart this broker", slog.Int("partitions", len(all.Ahead)))
	}
	return all.For(image, p.node.settings.nodeID), nil
}
