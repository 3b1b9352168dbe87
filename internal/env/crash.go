package env

import (
	"hash/fnv"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
)

// Policy decides what happens to unsynced data and directory entries in a simulated crash. No policy is more forgiving
// than a real disk.
type Policy int

// The crash policies.
const (
	// KeepNothing drops everything that was not synced.
	KeepNothing Policy = iota
	// KeepSome randomly keeps or drops each dirty 4 KiB block, keeps either the old or the new file size, and keeps a
	// random prefix of each directory's changes.
	KeepSome
	// KeepTorn is like KeepSome, but a block may also be torn at a multiple of 512 bytes.
	KeepTorn
	// KeepSize keeps directory entries and file sizes. Where a file grew, each block may read as zeros.
	KeepSize
	// KeepAll loses nothing. It simulates a killed process on a machine that keeps its page cache.
	KeepAll
)

// Policies returns all policies that can lose data.
func Policies() []Policy { return []Policy{KeepNothing, KeepSome, KeepTorn, KeepSize} }

// Lost describes the data that a crash destroyed.
type Lost struct {
	Bytes   int64 // unsynced bytes of surviving files, and bytes of files whose directory entry was lost
	Entries int   // creations, renames and removals that were undone
}

// Crash returns a copy of the file system as it would be after a power failure at this moment. m is not changed. The
// seed determines the policy's random choices. The copy has no locks, capacity limit or hook. Its contents are durable,
// except for data that a failed sync dropped, which KeepAll leaves readable.
func (m *MemFS) Crash(policy Policy, seed uint64) (*MemFS, Lost) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := &crashSim{policy: policy, rng: rand.New(rand.NewPCG(seed, 0x5eed)), done: map[*inode]*inode{}} //nolint:gosec // must be reproducible
	after := NewMemFS()
	after.root = c.node(m.root)
	after.root.visit(func(n *inode) { after.used += n.usage() })
	return after, c.lost
}

// crashSim is the state of one Crash call.
type crashSim struct {
	policy Policy
	rng    *rand.Rand
	lost   Lost
	done   map[*inode]*inode
}

func (c *crashSim) coinFlip() bool { return c.rng.IntN(2) == 0 }

// node returns the part of a node that survives.
func (c *crashSim) node(n *inode) *inode {
	if survivor, ok := c.done[n]; ok {
		return survivor
	}
	survivor := &inode{modified: n.modified, reserved: n.reserved}
	c.done[n] = survivor
	if !n.isDir() && c.policy == KeepAll {
		survivor.data, survivor.synced, survivor.dirty = slices.Clone(n.data), slices.Clone(n.synced), maps.Clone(n.dirty)
		survivor.syncData()
		return survivor
	}
	if !n.isDir() {
		survivor.synced = c.file(n)
		survivor.data = slices.Clone(survivor.synced)
		survivor.dirty = map[int]struct{}{}
		return survivor
	}
	survivor.entries = map[string]*inode{}
	entries := c.entries(n)
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		survivor.entries[name] = c.node(entries[name])
	}
	survivor.durable = maps.Clone(survivor.entries)
	return survivor
}

// entries keeps a prefix of a directory's pending changes, like a journal that loses its tail.
func (c *crashSim) entries(n *inode) map[string]*inode {
	keep := 0
	switch c.policy {
	case KeepSize, KeepAll:
		keep = len(n.pending)
	case KeepSome, KeepTorn:
		keep = c.rng.IntN(len(n.pending) + 1)
	case KeepNothing:
	}
	entries := maps.Clone(n.durable)
	for _, change := range n.pending[:keep] {
		change.apply(entries)
	}
	for _, change := range n.pending[keep:] {
		c.lost.Entries++
		if change.node != nil && !change.node.isDir() && change.del == "" {
			c.lost.Bytes += int64(len(change.node.data))
		}
	}
	return entries
}

// file returns the part of a file's contents that survives.
func (c *crashSim) file(n *inode) []byte {
	size := len(n.synced)
	if c.policy == KeepSize || c.policy != KeepNothing && c.coinFlip() {
		size = len(n.data)
	}
	out := setLen(slices.Clone(n.synced), size)
	for _, b := range slices.Sorted(maps.Keys(n.dirty)) {
		kept := c.policy != KeepNothing && c.coinFlip()
		if kept && b*blockSize < len(n.data) && c.policy != KeepSize {
			out = setLen(out, max(len(out), min((b+1)*blockSize, len(n.data))))
		}
		if kept {
			c.keepBlock(out, n, b)
		}
		if !kept {
			c.lost.Bytes += int64(max(0, min(len(n.data)-b*blockSize, blockSize)))
		}
	}
	return out
}

// keepBlock persists one dirty block, or only a prefix of it.
func (c *crashSim) keepBlock(out []byte, n *inode, b int) {
	if c.policy != KeepTorn || c.coinFlip() {
		copyBlock(out, n.data, b)
		return
	}
	from := b * blockSize
	to := min(from+512*c.rng.IntN(blockSize/512), len(out), len(n.data))
	if from < to {
		copy(out[from:to], n.data[from:to])
	}
	c.lost.Bytes += int64(max(0, min(len(n.data)-to, blockSize)))
}

// Fingerprint returns a hash of all current names and contents, for counting distinct states.
func (m *MemFS) Fingerprint() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := fnv.New64a()
	m.root.fingerprint(h)
	return h.Sum64()
}

func (n *inode) fingerprint(w io.Writer) {
	_, _ = w.Write(n.data) // a hash never fails
	for _, name := range slices.Sorted(maps.Keys(n.entries)) {
		_, _ = w.Write([]byte("/" + name + "\x00"))
		n.entries[name].fingerprint(w)
	}
}
