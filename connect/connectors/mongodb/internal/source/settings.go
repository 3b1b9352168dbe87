package source

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/event"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// settings are a connector's configuration, parsed.
type settings struct {
	plugin.Config
	database, collection   string
	pipeline, copyPipeline pipeline
	collation              bson.Raw
	copies                 bool
	selective              bool // the snapshot may leave out a document whose events are sent
	documentsOnly          bool
	wantsEvents            bool // deletes or updates are not sent, so the records do not describe a state
	copyFilter             *regexp.Regexp
	startAt                clusterTime // 0 for now
	postImages, preImages  string
	expanded               bool
	sharded                bool
	maxBatch               int
	records                *event.Builder
	repairMode             string
	outboxes               sourcestate.Outboxes
}

func newSettings(c plugin.Config) (s *settings, err error) {
	s = &settings{
		Config: c, database: strings.TrimSpace(c.String("database")), collection: strings.TrimSpace(c.String("collection")),
		copies:     c.String("startup.mode") == "copy_existing" || !c.Has("startup.mode") && c.Flag("copy.existing"),
		postImages: c.String(postImagesKey), preImages: c.String(preImagesKey),
		expanded: c.Flag("change.stream.show.expanded.events"), maxBatch: int(c.Int("poll.max.batch.size")),
		repairMode: c.String(sourcestate.ModeKey), outboxes: sourcestate.NewOutboxes(c),
	}
	if s.documentsOnly = c.Flag(event.FullDocumentOnlyKey); s.documentsOnly && s.postImages != "required" {
		s.postImages = "updateLookup" // otherwise an update might send nothing
	}
	if s.database == "" && s.collection != "" {
		return nil, errors.New("collection is set, so database must be set too")
	}
	for _, setting := range []struct {
		key   string
		parse func(text string) error
	}{
		{"pipeline", func(text string) (err error) { s.pipeline, err = parsePipeline(text); return err }},
		{copyKey + ".pipeline", func(text string) (err error) { s.copyPipeline, err = parsePipeline(text); return err }},
		{copyKey + ".namespace.regex", func(text string) (err error) { s.copyFilter, err = regexp.Compile(text); return err }},
		{"collation", s.parseCollation},
		{startAtKey, s.parseStart},
	} {
		if text := strings.TrimSpace(c.String(setting.key)); text != "" {
			if err := setting.parse(text); err != nil {
				return nil, fmt.Errorf("%s: %w", setting.key, err)
			}
		}
	}
	if s.records, err = event.NewBuilder(c); err != nil {
		return nil, err
	}
	s.records.LooksUp = s.postImages == "updateLookup"
	s.readPipelines()
	return s, nil
}

// adaptTo chooses what depends on the server. A sharded cluster may send a change again that a snapshot has included, and only a whole
// document fits then.
func (s *settings) adaptTo(server client.Hello) {
	if s.sharded = server.IsSharded(); s.sharded && s.postImages == "" {
		s.postImages, s.records.LooksUp = "updateLookup", true
	}
	s.records.OmitShardKey = s.sharded && s.pipeline.keepsDocumentKey()
}

// withScope returns the settings for another scope.
func (s *settings) withScope(scope string) *settings {
	other := *s
	other.database, other.collection, _ = strings.Cut(scope, ".")
	return &other
}

func (s *settings) readPipelines() {
	s.selective = len(s.copyPipeline) > 0 || !s.pipeline.keeps("insert")
	s.wantsEvents = !s.pipeline.keeps("delete") || !s.pipeline.keeps("update") ||
		s.documentsOnly && !s.Flag(event.FullDocumentOnlyKey+".tombstone.on.delete")
}

// sendsDeltas reports whether the server sends updates without their documents.
func (s *settings) sendsDeltas() bool { return s.postImages == "" || s.postImages == "default" }

func (s *settings) parseCollation(text string) error {
	v, err := event.ParseSetting(text)
	if err != nil || v.Type != bsoncore.TypeEmbeddedDocument {
		return cmp.Or(err, errors.New(`want an object such as {"locale": "en"}`))
	}
	if len(v.Data) > bsoncore.EmptyDocumentLength {
		s.collation = v.Data
	}
	return nil
}

func (s *settings) parseStart(text string) error {
	if s.String("startup.mode") != "timestamp" {
		return nil // the doctor warns of it
	}
	seconds, err := strconv.ParseInt(text, 10, 64)
	if date, invalid := bsonjson.ParseDate(text); invalid == nil {
		seconds, err = date.Unix(), nil
	}
	if err == nil && seconds >= 0 && seconds <= math.MaxUint32 {
		s.startAt = max(clusterTime(seconds)<<32, 1)
		return nil
	}
	if v, err := bsonjson.ParseValue([]byte(text)); err == nil && v.Type == bsoncore.TypeTimestamp {
		t, i := v.Timestamp()
		s.startAt = max(timeOf(bson.Timestamp{T: t, I: i}), 1)
		return nil
	}
	return errors.New(`want seconds since 1970, a time such as 2030-01-31T12:00:00Z, or {"$timestamp": {"t": 30, "i": 0}}`)
}

func usesImages(setting string) bool { return setting == "required" || setting == "whenAvailable" }

// scope returns the namespace or the database that is watched, or "" for the deployment.
func (s *settings) scope() string { return namespace(s.database, s.collection) }

func namespace(database, collection string) string {
	if collection == "" {
		return database
	}
	return database + "." + collection
}

// copiesNamespace reports whether the snapshot includes a namespace of the scope.
func (s *settings) copiesNamespace(name string) bool {
	return s.copyFilter == nil || s.copyFilter.MatchString(name)
}

// partitionName returns the name under which MongoDB's connector stores its offset.
func (s *settings) partitionName() string {
	if name := s.String("offset.partition.name"); name != "" {
		return name
	}
	scheme, rest, _ := strings.Cut(strings.TrimSpace(s.String(client.URIKey)), "://")
	rest = rest[strings.IndexByte(rest, '@')+1:] // first, since a password may contain a question mark
	hosts := strings.Split(rest[:strings.IndexAny(rest+"/", "/?")], ",")
	slices.Sort(hosts)
	return scheme + "://" + strings.Join(hosts, ",") + "/" + s.scope()
}
