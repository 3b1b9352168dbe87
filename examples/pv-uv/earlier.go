package main

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"path/filepath"
	"slices"
	"strings"
)

// A run that counts a file as it is leaves no position, only topics that are named after its text. The first run that follows the file
// counts it again, and must not lose it if it has been rotated since.

// countedEarlier returns a test for the files that begin with the whole input of such a run, or nil if there has been none.
func (p *program) countedEarlier(ctx context.Context) (func(*file) bool, error) {
	topics, err := p.listTopics(ctx)
	if err != nil || !slices.ContainsFunc(topics.Names(), func(name string) bool {
		return name != p.names.views && strings.HasPrefix(name, "pv-uv-") && strings.HasSuffix(name, "-views")
	}) {
		return nil, err
	}
	return func(f *file) bool {
		sum, text := sha256.New(), bufio.NewReaderSize(io.NewSectionReader(f, 0, f.length()), chunk)
		for {
			line, err := text.ReadSlice('\n')
			_, _ = sum.Write(line) // it never fails
			if topics.Has(namesFor(p.options, source{fingerprint: hex.EncodeToString(sum.Sum(nil))}).views) {
				return true
			}
			if err != nil && len(line) == 0 {
				return false
			}
		}
	}, nil
}

// inherit marks the rotated files that an earlier run has counted, and those that were rotated after them.
func (t *follower) inherit() {
	for _, f := range t.files {
		if f.role != rotated || f.inherited || !t.counted(f) {
			continue
		}
		for _, later := range t.files {
			related := filepath.Dir(later.path) == filepath.Dir(f.path) && family(later.path) == family(f.path)
			later.inherited = later.inherited || related && !later.info.ModTime().Before(f.info.ModTime())
		}
	}
}
