package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// checkServer returns an error for a server that the source cannot read.
func checkServer(h client.Hello) error {
	const minWireVersion = 21
	switch {
	case h.IsStandalone():
		return errors.New("the server is not a member of a replica set, so it has no change streams; start mongod with --replSet rs0, " +
			"and run rs.initiate() once; one member is enough")
	case h.MaxWireVersion < minWireVersion:
		return errors.New("the source needs MongoDB 7.0 or later, whose change events are unambiguous and may exceed 16 MB")
	}
	return nil
}

func check(ctx context.Context, c plugin.Config) []plugin.Problem {
	s, err := newSettings(c)
	if err != nil {
		key, _, _ := strings.Cut(err.Error(), ":")
		return []plugin.Problem{{Key: key, Text: err.Error()}}
	}
	cl, err := client.Connect(ctx, c, nil)
	if err != nil {
		return []plugin.Problem{{Key: client.URIKey, Text: err.Error()}}
	}
	defer func() { _ = cl.Close() }()
	s.adaptTo(cl.Hello)
	if err = checkServer(cl.Hello); err == nil {
		err = s.checkPrivileges(ctx, cl)
	}
	if err != nil {
		return []plugin.Problem{{Key: client.URIKey, Text: err.Error()}}
	}
	if err := s.tryStream(ctx, cl); err != nil {
		return []plugin.Problem{{Text: client.Explain(err).Error()}}
	}
	warnings, err := s.checkCollections(ctx, cl)
	if err != nil {
		warnings = append(warnings, warning("", "the collections were not checked: "+client.Explain(err).Error()))
	}
	return slices.Concat(warnings, cl.Warnings(), s.checkSettings(cl.Hello))
}

func (s *settings) checkPrivileges(ctx context.Context, cl *client.Client) error {
	p, err := cl.Privileges(ctx)
	missing := p.Missing(s.database, s.collection, "find", "changeStream")
	switch {
	case err != nil || len(missing) == 0:
		return err
	case p.User == "":
		return errors.New("the server requires a login; add USER:PASSWORD@ before the hosts in connection.uri")
	}
	role := `{role: "readAnyDatabase", db: "admin"}`
	if s.database != "" {
		role = fmt.Sprintf(`{role: "read", db: %q}`, s.database)
	}
	return fmt.Errorf("the user %s lacks %s on %s; give it %s with db.grantRolesToUser", p.User, strings.Join(missing, " and "),
		cmp.Or(s.scope(), "all databases"), role)
}

// tryStream lets the server check the pipeline and the options.
func (s *settings) tryStream(ctx context.Context, cl *client.Client) error {
	now, err := readClock(ctx, cl)
	if err != nil {
		return err
	}
	c := s.eventCursor(cl, markAt(now.latest+1), briefWait)
	defer c.close()
	if _, err := c.peek(ctx); err != nil && client.Code(err) != noMatchingDocument { // a change may arrive just now
		return fmt.Errorf("open the change stream with this collection, pipeline and collation: %w", err)
	}
	return nil
}

// findMissing reports a scope without collections. The stream waits for them.
func (s *settings) findMissing(ctx context.Context, cl *client.Client) (stall.Cause, error) {
	if s.database == "" {
		return stall.Cause{}, nil
	}
	names, err := s.listNamespaces(ctx, cl)
	if err != nil || len(names) > 0 {
		return stall.Cause{}, err
	}
	return stall.Cause{
		Kind: stall.MissingSource, Text: s.scope() + " does not exist",
		Advice: "Check database and collection, whose case matters. The connector reads it once it is created.",
	}, nil
}

func warning(key, text string) plugin.Problem {
	return plugin.Problem{Key: key, Text: text, Warning: true}
}

func (s *settings) checkSettings(server client.Hello) (warnings []plugin.Problem) {
	if s.Has(startAtKey) && s.startAt == 0 {
		warnings = append(warnings, warning(startAtKey, "it has no effect without startup.mode=timestamp"))
	}
	if text := futureStart(s.startAt); text != "" {
		warnings = append(warnings, warning(startAtKey, text))
	}
	if text := s.incompleteDocuments(); text != "" {
		warnings = append(warnings, warning("pipeline", text))
	}
	if s.copies && s.collation != nil {
		warnings = append(warnings, warning("collation", "it applies to changes only; the snapshot uses the collation of each collection"))
	}
	if s.copies && server.IsSharded() {
		warnings = append(warnings, warning("startup.mode", "a transaction across shards that commits during the snapshot may be in it, and then be sent again"))
	}
	return warnings
}

func (s *settings) checkCollections(ctx context.Context, cl *client.Client) (warnings []plugin.Problem, err error) {
	names, err := s.listNamespaces(ctx, cl)
	switch {
	case err != nil || len(names) == 0 && s.database == "":
		return nil, err
	case len(names) == 0:
		return []plugin.Problem{warning("database", s.scope()+" does not exist; the connector reads it once it is created")}, nil
	case s.copies && !slices.ContainsFunc(names, s.copiesNamespace):
		warnings = append(warnings, warning(copyKey+".namespace.regex", "it matches no collection, such as "+names[0]+", so no existing document is copied"))
	}
	if err := s.checkTopics(names); err != nil && !s.Has("transforms") {
		warnings = append(warnings, warning("topic.namespace.map", err.Error()+"; name its topic here, or leave it out in the pipeline"))
	}
	if !usesImages(s.postImages) && !usesImages(s.preImages) {
		return warnings, nil
	}
	without, err := withoutImages(ctx, cl, names)
	if len(without) > 0 {
		warnings = append(warnings, warning("", strings.Join(without[:min(len(without), 10)], ", ")+
			" keeps no pre- and post-images; run collMod with changeStreamPreAndPostImages: {enabled: true}"))
	}
	return warnings, err
}

// checkTopics returns an error for the first namespace whose topic Kafka would not create.
func (s *settings) checkTopics(namespaces []string) error {
	seen := map[string]string{}
	for _, name := range namespaces {
		database, collection, _ := strings.Cut(name, ".")
		topic := s.records.Topic(database, collection)
		if err := kafka.CheckTopic(topic); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		similar := strings.ReplaceAll(topic, ".", "_")
		if other := seen[similar]; other != "" && other != topic {
			return fmt.Errorf("%s: Kafka does not tell the topic %s from %s", name, topic, other)
		}
		seen[similar] = topic
	}
	return nil
}

// withoutImages returns those of the sorted namespaces that keep no pre- and post-images.
func withoutImages(ctx context.Context, cl *client.Client, names []string) (without []string, err error) {
	var listed string
	var enabled []string
	for _, name := range names {
		database, collection, _ := strings.Cut(name, ".")
		if database != listed {
			found, err := cl.Database(database).ListCollectionSpecifications(ctx, bson.M{"options.changeStreamPreAndPostImages.enabled": true})
			if err != nil {
				return nil, err
			}
			listed, enabled = database, nil
			for _, spec := range found {
				enabled = append(enabled, spec.Name)
			}
		}
		if !slices.Contains(enabled, collection) {
			without = append(without, name)
		}
	}
	return without, nil
}
