package sink

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// dialect is how a sink writes to one kind of database.
type dialect interface {
	// upsert ends an INSERT so that it changes the row that has the key already.
	upsert(key, others []string) string
	// typeOf is the type of a column for values of a schema; keyed ones are a part of a key.
	typeOf(s *plugin.Schema, keyed bool) (string, error)
	// value turns data of a schema into a parameter.
	value(s *plugin.Schema, data any) any

	// refuse says that a column would keep another number than this one, without a word.
	refuse(c *database.Column, f float64) bool

	// blames says whether an error is that of a row, which the database would refuse again.
	blames(err error) bool
	// duplicate says whether a row is there already.
	duplicate(err error) bool
}

// conn is an open database with the dialect of its kind.
type conn struct {
	*database.DB
	dialect
}

func open(ctx context.Context, c plugin.Config) (*conn, error) {
	db, err := database.Open(ctx, c)
	if err != nil {
		return nil, err
	}
	switch db.Kind {
	case database.PostgreSQL:
		return &conn{db, postgres{db.Dialect}}, nil
	case database.SQLite:
		return &conn{db, sqlite{db.Dialect}}, nil
	default:
		return &conn{db, mariadb{db.Dialect}}, nil
	}
}

// types are the types of columns, by the name of a schema or by its kind.
type types struct {
	named map[string]string
	kinds map[plugin.Kind]string
}

func (t types) of(s *plugin.Schema) (string, error) {
	if name, ok := t.named[s.Name]; ok {
		return name, nil
	}
	if name, ok := t.kinds[s.Kind]; ok {
		return name, nil
	}
	return "", fmt.Errorf("a %v has no type of a column; Flatten or ReplaceField turn it into others", s.Kind)
}

// written returns a decimal or a time as text, which keeps all its digits.
func written(s *plugin.Schema, data any) any {
	switch x := data.(type) {
	case plugin.Decimal:
		return x.String()
	case time.Time:
		return momentText(s, x)
	}
	return data
}

// momentText writes a time as databases read it, with the clock of its location.
func momentText(s *plugin.Schema, t time.Time) string {
	if s != nil {
		switch s.Name {
		case plugin.DateName:
			return t.UTC().Format("2006-01-02")
		case plugin.TimeName:
			return t.UTC().Format("15:04:05.999999")
		}
	}
	return t.Format("2006-01-02 15:04:05.999999")
}
