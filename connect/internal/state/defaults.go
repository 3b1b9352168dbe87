package state

import "encoding/json"

// defaultsKey begins the keys of [Defaults] in the config topic. Earlier releases and Kafka Connect skip them.
const defaultsKey = "defaults-"

// Defaults says what the keys whose default has changed mean for one connector. Like its offsets, they outlast the connector.
type Defaults struct {
	Class string `json:"class"`
	// Former has a key's former value, or "" if the connector began after the change. A key that is missing is newer than the record.
	Former map[string]string `json:"former"`
	// Began is a digest of the keys that name and fill the topics of a source of tables, as they were when it began without offsets.
	// It is "" if the source has continued from somebody else's offsets, or with other such keys.
	Began string `json:"began,omitempty"`
}

func (c *Configs) applyDefaults(name string, value []byte) error {
	if value == nil {
		delete(c.defaults, name)
		return nil
	}
	var d Defaults
	if err := json.Unmarshal(value, &d); err != nil {
		return err
	}
	c.defaults[name] = d
	return nil
}

// Defaults returns the defaults under a connector's name, or the zero value. Its map is shared and never changes.
func (c *Configs) Defaults(name string) Defaults { return c.defaults[name] }

// SetDefaults returns the record that stores a connector's defaults.
func SetDefaults(name string, d Defaults) Record { return record(defaultsKey+name, d) }

// DeleteDefaults returns their tombstone.
func DeleteDefaults(name string) Record { return Record{Key: defaultsKey + name} }
