package metadata

import (
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The entity types of client quotas.
const (
	QuotaUser     = "user"
	QuotaClientID = "client-id"
	QuotaIP       = "ip"
)

// The keys of client quotas.
const (
	ProducerByteRate       = "producer_byte_rate"
	ConsumerByteRate       = "consumer_byte_rate"
	RequestPercentage      = "request_percentage"
	ControllerMutationRate = "controller_mutation_rate"
	ConnectionCreationRate = "connection_creation_rate"
)

// maxQuotaName limits the length of an entity's name, because every broker keeps it in memory.
const maxQuotaName = 4096

// QuotaEntity maps entity types to names. The empty name is the default entity of its type.
type QuotaEntity map[string]string

// Key returns a text that is equal for equal entities only.
func (e QuotaEntity) Key() string { return fmt.Sprintf("%q", map[string]string(e)) }

// Quota holds the quotas of one entity. It is shared between images and must not be modified.
type Quota struct {
	Entity QuotaEntity        `json:"entity"`
	Values map[string]float64 `json:"values"`
}

// QuotaChange sets and removes quotas of one entity.
type QuotaChange struct {
	Entity QuotaEntity        `json:"entity"`
	Set    map[string]float64 `json:"set,omitempty"`
	Remove []string           `json:"remove,omitempty"`
}

// AlterQuotas changes client quotas. Each entity succeeds or fails independently.
type AlterQuotas struct {
	Changes []QuotaChange `json:"changes"`
}

func (AlterQuotas) kind() string { return "alter_quotas" }
func (AlterQuotas) level() int16 { return LevelSecurity }

func (c AlterQuotas) apply(img *Image, _ int64) (*Image, Result) {
	next := img.edit()
	next.quotas = copyMap(img.quotas)
	r := Result{Items: make([]error, len(c.Changes))}
	for i, change := range c.Changes {
		if r.Items[i] = change.Check(); r.Items[i] != nil {
			continue
		}
		key := change.Entity.Key()
		old, _ := next.quotas.Get(key)
		values := map[string]float64{}
		maps.Copy(values, old.Values)
		maps.Copy(values, change.Set)
		for _, name := range change.Remove {
			delete(values, name)
		}
		if len(values) == 0 {
			next.quotas.Delete(key)
		} else {
			next.quotas.Set(key, Quota{Entity: change.Entity, Values: values})
		}
	}
	return next, r
}

// Check returns an error if the entity or a value is invalid. As in Kafka, removing an unknown key is not an error.
func (c QuotaChange) Check() error {
	if err := c.Entity.check(); err != nil {
		return err
	}
	_, ip := c.Entity[QuotaIP]
	for _, key := range slices.Sorted(maps.Keys(c.Set)) {
		if err := checkQuotaValue(key, c.Set[key], ip); err != nil {
			return err
		}
	}
	return nil
}

func (e QuotaEntity) check() error {
	if len(e) == 0 {
		return Refuse(kerr.InvalidRequest, "the quota entity is empty; specify a user, a client-id or an ip")
	}
	for _, t := range slices.Sorted(maps.Keys(e)) {
		if !IsQuotaEntityType(t) {
			return Refuse(kerr.InvalidRequest, "unknown quota entity type %q; use user, client-id or ip", t)
		}
		if len(e[t]) > maxQuotaName {
			return Refuse(kerr.InvalidRequest, "the name of the %s is longer than %d bytes", t, maxQuotaName)
		}
	}
	ip, ok := e[QuotaIP]
	if ok && len(e) > 1 {
		return Refuse(kerr.InvalidRequest, "an ip cannot be combined with a user or a client-id; set their quotas separately")
	}
	if _, err := netip.ParseAddr(ip); ip != "" && err != nil {
		return Refuse(kerr.InvalidRequest, "%q is not an IP address; specify one such as 192.0.2.1", ip)
	}
	return nil
}

// IsQuotaEntityType reports whether t is user, client-id or ip.
func IsQuotaEntityType(t string) bool { return t == QuotaUser || t == QuotaClientID || t == QuotaIP }

func checkQuotaValue(key string, value float64, ip bool) error {
	keys := []string{ProducerByteRate, ConsumerByteRate, RequestPercentage, ControllerMutationRate}
	limit, whole := math.MaxFloat64, false
	switch {
	case ip:
		keys, limit, whole = []string{ConnectionCreationRate}, math.MaxInt32, true
	case key == ProducerByteRate, key == ConsumerByteRate:
		limit, whole = math.MaxInt64, true
	}
	switch {
	case !slices.Contains(keys, key):
		return Refuse(kerr.InvalidRequest, "%q is not a quota of this entity; use one of %v", key, keys)
	case math.IsNaN(value) || value <= 0 || value > limit:
		return Refuse(kerr.InvalidRequest, "%s must be greater than 0 and at most %g", key, limit)
	case whole && math.Abs(value-math.Trunc(value)) > 1e-6:
		return Refuse(kerr.InvalidRequest, "%s must be a whole number", key)
	}
	return nil
}

// Quotas returns a new slice of all client quotas, in a fixed order.
func (i *Image) Quotas() []Quota {
	if i.quotas == nil {
		return nil
	}
	return i.quotas.Values()
}

// SharesQuotas reports whether two images are known to have the same quotas, without comparing them.
func (i *Image) SharesQuotas(other *Image) bool { return other != nil && i.quotas == other.quotas }

// restoreQuotas adds the quotas of a snapshot to a new image.
func (i *Image) restoreQuotas(quotas []Quota) {
	for _, q := range quotas {
		if i.quotas == nil {
			i.quotas = copyMap(i.quotas)
		}
		i.quotas.Set(q.Entity.Key(), q)
	}
}
