package service

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"path/filepath"
	"strconv"

	"github.com/weirstream/weir/internal/env"
)

// slot is a directory that one instance locks at a time. It stores the instance's static group member id, so that an
// instance that was killed is replaced immediately and its indexes are reused.
type slot struct {
	dir, id string
	lock    io.Closer
}

// maxSlots is how many instances for one cluster can share a directory.
const maxSlots = 100

// slot locks a directory that no other instance is using.
func (s *Service) slot(ctx context.Context) (*slot, error) {
	dir := s.config.Dir
	if dir == "" {
		var err error
		if dir, err = defaultDir(); err != nil {
			return nil, err
		}
	}
	m, err := s.adm.BrokerMetadata(ctx)
	if err != nil {
		return nil, fmt.Errorf("get the cluster id: %w", err)
	}
	for n := range maxSlots {
		sl := &slot{dir: filepath.Join(dir, "cluster-"+url.PathEscape(m.Cluster), strconv.Itoa(n))}
		err := sl.acquire(s.env)
		if err == nil {
			return sl, nil
		}
		if !errors.Is(err, env.ErrLocked) {
			return nil, fmt.Errorf("index directory: %w; specify another one", err)
		}
	}
	return nil, fmt.Errorf("%d instances already keep their indexes in %s; specify another directory", maxSlots, dir)
}

func (sl *slot) acquire(m env.Env) (err error) {
	if err := m.FS.MkdirAll(sl.dir, 0o700); err != nil { // the indexes contain record payloads
		return err
	}
	if sl.lock, err = m.FS.Lock(filepath.Join(sl.dir, "lock")); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, sl.lock.Close())
		}
	}()
	name := filepath.Join(sl.dir, "id")
	text, err := env.ReadFile(m.FS, name)
	if err == nil && len(text) == 2*idBytes {
		sl.id = string(text)
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	random := make([]byte, idBytes)
	if _, err := io.ReadFull(m.Rand, random); err != nil {
		return err
	}
	sl.id = hex.EncodeToString(random)
	return env.WriteFileAtomic(m.FS, name, []byte(sl.id))
}

const idBytes = 8

func (sl *slot) close() { _ = sl.lock.Close() } // the lock is also released when the process exits
