package metadata

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ScramMechanism is a SCRAM mechanism, with Kafka's numbers.
type ScramMechanism int8

// The SCRAM mechanisms.
const (
	ScramSHA256 ScramMechanism = 1
	ScramSHA512 ScramMechanism = 2
)

// String returns the mechanism's SASL name.
func (m ScramMechanism) String() string {
	switch m {
	case ScramSHA256:
		return "SCRAM-SHA-256"
	case ScramSHA512:
		return "SCRAM-SHA-512"
	}
	return "UNKNOWN"
}

// The range of a credential's iteration count, as in Kafka.
const (
	MinScramIterations = 4096
	MaxScramIterations = 16384
)

// CredentialID names the credential of one user for one mechanism.
type CredentialID struct {
	User      string         `json:"user"`
	Mechanism ScramMechanism `json:"mechanism"`
}

// key orders credentials by user, then mechanism.
func (id CredentialID) key() string { return fmt.Sprintf("%s\x00%d", id.User, id.Mechanism) }

// Check returns an error if no credential can have this id.
func (id CredentialID) Check() error {
	switch {
	case id.User == "":
		return Refuse(kerr.UnacceptableCredential, "Username must not be empty")
	case !utf8.ValidString(id.User): // JSON would store another name, possibly that of another user
		return Refuse(kerr.UnacceptableCredential, "Username must be valid UTF-8")
	case id.Mechanism != ScramSHA256 && id.Mechanism != ScramSHA512:
		return Refuse(kerr.UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
	}
	return nil
}

// Credential is what a server needs to verify a SCRAM login. It holds neither the password nor the salted password. It is
// shared between images and must not be modified.
type Credential struct {
	CredentialID
	Iterations int32  `json:"iterations"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
	Initial    bool   `json:"initial,omitempty"` // it comes from a broker's configuration
}

// Check returns an error if the credential cannot be stored.
func (c *Credential) Check() error {
	switch err := c.CredentialID.Check(); {
	case err != nil:
		return err
	case c.Iterations < MinScramIterations:
		return Refuse(kerr.UnacceptableCredential, "Too few iterations")
	case c.Iterations > MaxScramIterations:
		return Refuse(kerr.UnacceptableCredential, "Too many iterations")
	}
	return nil
}

// Decoy determines the SCRAM challenge for users that do not exist. It is set together with the cluster's first
// credential and never changes, so every broker sends the same challenge for a name, as it does for a real user.
type Decoy struct {
	Seed       []byte `json:"decoy_seed"`
	Iterations int32  `json:"iterations"`
}

// AlterCredentials deletes and sets SCRAM credentials. Each succeeds or fails independently; Result.Items has the
// deletions first.
type AlterCredentials struct {
	Delete []CredentialID `json:"delete,omitempty"`
	Set    []Credential   `json:"set,omitempty"`
	// Seed is random. It becomes Decoy.Seed if the cluster has none.
	Seed []byte `json:"decoy_seed,omitempty"`
	// IfEmpty makes the command do nothing if the cluster has ever had a credential, so that a deleted user stays deleted.
	IfEmpty bool `json:"if_empty,omitempty"`
}

func (AlterCredentials) kind() string { return "alter_credentials" }
func (AlterCredentials) level() int16 { return LevelSecurity }

func (c AlterCredentials) apply(img *Image, _ int64) (*Image, Result) {
	next := *img
	if c.IfEmpty && img.EverHadCredentials() {
		return &next, Result{}
	}
	next.credentials = copyMap(img.credentials)
	deleted := each(c.Delete, func(id CredentialID) error {
		if err := next.CheckDeleteCredential(id); err != nil {
			return err
		}
		next.credentials.Delete(id.key())
		return nil
	})
	set := each(c.Set, func(credential Credential) error {
		if err := credential.Check(); err != nil {
			return err
		}
		if !next.EverHadCredentials() {
			next.decoy = Decoy{Seed: c.Seed, Iterations: credential.Iterations}
		}
		next.credentials.Set(credential.key(), &credential)
		return nil
	})
	return &next, Result{Items: slices.Concat(deleted.Items, set.Items)}
}

// CheckDeleteCredential returns an error if a credential cannot be deleted.
func (i *Image) CheckDeleteCredential(id CredentialID) error {
	if err := id.Check(); err != nil {
		return err
	}
	if _, ok := i.Credential(id); !ok {
		return Refuse(kerr.ResourceNotFound, "Attempt to delete a user credential that does not exist")
	}
	return nil
}

// Credential returns one SCRAM credential.
func (i *Image) Credential(id CredentialID) (*Credential, bool) { return i.credentials.Get(id.key()) }

// Credentials returns a new slice of all SCRAM credentials, sorted by user, then mechanism.
func (i *Image) Credentials() []*Credential { return i.credentials.Values() }

// HasCredentials reports whether the cluster has a SCRAM user.
func (i *Image) HasCredentials() bool { return i.credentials.Len() > 0 }

// EverHadCredentials reports whether the cluster has a SCRAM user, or had one that was deleted.
func (i *Image) EverHadCredentials() bool { return i.decoy.Iterations > 0 }

// Decoy returns the cluster's decoy. It is zero if the cluster never had a credential.
func (i *Image) Decoy() Decoy { return i.decoy }

// onlyInitialCredentials reports whether no credential was set by a client.
func (i *Image) onlyInitialCredentials() bool {
	return !slices.ContainsFunc(i.Credentials(), func(c *Credential) bool { return !c.Initial })
}

func (i *Image) restoreCredentials(credentials []*Credential, decoy Decoy) error {
	for _, c := range credentials {
		if c == nil || c.Check() != nil {
			return fmt.Errorf("%w: an invalid SCRAM credential", ErrSnapshot)
		}
		i.credentials.Set(c.key(), c)
	}
	i.decoy = decoy
	return nil
}

// HideSecrets replaces the salts, keys and seed in an encoded command or snapshot, for display. It returns other data
// unchanged.
func HideSecrets(data []byte) []byte {
	if !bytes.Contains(data, []byte(`"decoy_seed":`)) && !bytes.Contains(data, []byte(`"kind":"alter_credentials"`)) {
		return data
	}
	secret := regexp.MustCompile(`"(salt|stored_key|server_key|decoy_seed)":"[^"]*"`)
	return secret.ReplaceAll(data, []byte(`"$1":"[hidden]"`))
}
