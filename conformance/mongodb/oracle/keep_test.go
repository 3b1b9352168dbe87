package oracle

import (
	"context"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
)

// keepDocuments writes each collection of a failed seed to a file that bsondump reads. The server's files are kept too, but
// the seed's databases are dropped from them.
func keepDocuments(t *testing.T, db *mongo.Database) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 30*time.Second)
	defer cancel()
	names, err := db.ListCollectionNames(ctx, bson.D{})
	if err != nil {
		t.Logf("cannot keep the documents of %s: %v", db.Name(), err)
	}
	if len(names) == 0 {
		return
	}
	dir := testkit.Dir(t)
	for _, name := range names {
		file := filepath.Join(dir, url.PathEscape(db.Name()+"."+name)+".bson")
		if err := dumpCollection(ctx, db.Collection(name), file); err != nil {
			t.Logf("cannot keep the documents of %s.%s: %v", db.Name(), name, err)
		}
	}
	t.Logf("wrote the documents of %s to %s", db.Name(), dir)
}

func dumpCollection(ctx context.Context, collection *mongo.Collection, file string) error {
	cursor, err := collection.Find(ctx, bson.D{})
	if err != nil {
		return err
	}
	defer cursor.Close(ctx)
	var all []byte
	for cursor.Next(ctx) {
		all = append(all, cursor.Current...)
	}
	if err := cursor.Err(); err != nil {
		return err
	}
	return os.WriteFile(file, all, 0o600)
}
