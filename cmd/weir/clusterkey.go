package main

import (
	"bytes"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/secure"
)

// clusterKey holds the secrets that all brokers of a --secure cluster share. Its file is PEM: the CA's key and
// certificate, and a block for each password.
type clusterKey struct {
	ca             *secure.CA
	brokerPassword string
	adminPassword  string // the initial one
}

const (
	brokerPasswordBlock = "WEIR BROKER PASSWORD"
	adminPasswordBlock  = "WEIR ADMIN PASSWORD"
)

// passwordPattern matches passwords that need no quoting in any of the files and properties that they are put into.
var passwordPattern = regexp.MustCompile(`^[A-Za-z0-9]{20,}$`)

func newClusterKey(now time.Time) (*clusterKey, error) {
	// Distinct names let a client trust several clusters, and make a mix-up show as an unknown CA.
	ca, err := secure.NewCA("Weir CA "+rand.Text()[:8], now)
	return &clusterKey{ca: ca, brokerPassword: rand.Text(), adminPassword: rand.Text()}, err
}

func (k *clusterKey) encode() []byte {
	return slices.Concat(k.ca.KeyPEM(), k.ca.CertPEM(),
		pem.EncodeToMemory(&pem.Block{Type: brokerPasswordBlock, Bytes: []byte(k.brokerPassword)}),
		pem.EncodeToMemory(&pem.Block{Type: adminPasswordBlock, Bytes: []byte(k.adminPassword)}))
}

func (k *clusterKey) equal(other *clusterKey) bool { return bytes.Equal(k.encode(), other.encode()) }

// readClusterKey reads a key file. The error for a missing one wraps [fs.ErrNotExist].
func readClusterKey(name string) (*clusterKey, error) {
	text, err := os.ReadFile(filepath.Clean(name))
	if err != nil {
		return nil, err
	}
	k := &clusterKey{}
	if text, err = textfile.Certificates(text); err == nil {
		k.ca, err = secure.ParseCA(text)
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		switch block.Type {
		case brokerPasswordBlock:
			k.brokerPassword = string(block.Bytes)
		case adminPasswordBlock:
			k.adminPassword = string(block.Bytes)
		}
	}
	if err == nil && (!passwordPattern.MatchString(k.brokerPassword) || !passwordPattern.MatchString(k.adminPassword)) {
		err = errors.New("its passwords are missing")
	}
	if err != nil {
		return nil, fmt.Errorf("%s is not a cluster key: %w; copy %s from the data directory of another broker", name, err, keyFile)
	}
	return k, nil
}

// store writes the key to a file that does not exist yet. It returns the key in the file, which is another one if a
// second broker was faster.
func (k *clusterKey) store(name string) (*clusterKey, error) {
	if err := createFile(name, k.encode(), 0o600); err != nil {
		return nil, err
	}
	return readClusterKey(name)
}

// createFile durably creates a file with its whole content. It leaves an existing file unchanged.
func createFile(name string, data []byte, mode fs.FileMode) error {
	if _, err := os.Lstat(name); err == nil {
		return nil
	}
	dir := filepath.Dir(name)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	tmp, err := os.CreateTemp(dir, ".tmp-") // only its owner can read it
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(tmp.Name()) }()
	_, err = tmp.Write(data)
	if err := errors.Join(err, tmp.Chmod(mode), tmp.Sync(), tmp.Close()); err != nil {
		return err
	}
	// A link fails if the name has appeared meanwhile. Some file systems have no links.
	if err := os.Link(tmp.Name(), name); err != nil && !errors.Is(err, fs.ErrExist) {
		if err := os.Rename(tmp.Name(), name); err != nil {
			return err
		}
	}
	files := env.Real().FS
	return errors.Join(files.SyncDir(dir), files.SyncDir(filepath.Dir(dir)))
}
