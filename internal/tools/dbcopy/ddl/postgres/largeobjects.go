package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// objectsPerStep bounds a transaction, since dropping a large object takes a lock.
const objectsPerStep = 500

// piecesQuery reads some large objects in pieces of a megabyte, at least one for each. Its parameters are what to select, and the OIDs.
// Only a superuser may read pg_largeobject itself.
const piecesQuery = `SELECT id, %s FROM (SELECT id, start, lo_get(id, start, 1048576) AS piece FROM (
		SELECT oid AS id, (SELECT lo_lseek64(fd, 0, 2) + lo_close(fd) FROM lo_open(m.oid, 262144) fd) AS size
		FROM pg_largeobject_metadata m WHERE oid IN (%s) ORDER BY oid OFFSET 0) o
	CROSS JOIN generate_series(0, greatest(size - 1, 0), 1048576) start) pieces`

// largeObjects lists the large objects that the target lacks. One that it has with other bytes may be its user's, and is not overwritten.
func (x *comparison) largeObjects(ctx context.Context) (differences []ddl.Difference, err error) {
	mayRefer := func(o *object) bool { return !o.leftOut && (o.Base == "oid" || o.Base == "_oid") }
	if len(x.selection.Tables) > 0 && !slices.ContainsFunc(x.want.objects, mayRefer) {
		return nil, nil
	}
	all := ddl.Difference{Object: ddl.Object{Kind: "large objects", Name: x.from.Database}, Phase: ddl.Cutover}
	// A page gets another xmin when it is written, which is far cheaper to read than its bytes.
	x.watchContents(ctx, all.Object,
		summary("SELECT oid::text FROM pg_largeobject_metadata UNION ALL SELECT concat_ws(' ', loid, pageno, xmin) FROM pg_largeobject"),
		summary("SELECT concat_ws(' ', p.*) FROM ("+fmt.Sprintf(piecesQuery, "start, sha256(piece)", "SELECT oid FROM pg_largeobject_metadata")+") p"))
	missing, different, err := compareLargeObjects(ctx, x.from, x.to)
	switch {
	case err != nil:
		all.Obstacle = err.Error()
		return []ddl.Difference{all}, ctx.Err()
	case len(different) > 0:
		d := all
		d.Obstacle = fmt.Sprintf("the target has %d with the OIDs of the source's and other bytes, such as %s; unless they are needed, remove them with lo_unlink",
			len(different), strings.Join(different[:min(len(different), 5)], ", "))
		differences = append(differences, d)
	}
	if len(missing) == 0 {
		return differences, nil
	}
	for some := range slices.Chunk(missing, objectsPerStep) {
		all.Undo = append(all.Undo, "SELECT lo_unlink(oid) FROM pg_largeobject_metadata WHERE oid IN ("+strings.Join(some, ",")+")")
	}
	c, rights := x.Comparer, x.targetRights
	all.Then = func(ctx context.Context) error {
		return c.connect(ctx, func(from, to *sqldb.DB) (err error) {
			for some := range slices.Chunk(missing, objectsPerStep) {
				if err == nil {
					err = copyLargeObjects(ctx, from, to, some, rights)
				}
			}
			return err
		})
	}
	return append(differences, all), nil
}

// compareLargeObjects returns OIDs.
func compareLargeObjects(ctx context.Context, from, to *sqldb.DB) (missing, different []string, err error) {
	for after := "0"; ; {
		list, err := from.Value(ctx, fmt.Sprintf("SELECT string_agg(oid::text, ',' ORDER BY oid) FROM "+
			"(SELECT oid FROM pg_largeobject_metadata WHERE oid > %s ORDER BY oid LIMIT %d) page", after, objectsPerStep))
		if err != nil || list == "" {
			return missing, different, err
		}
		ids := strings.Split(list, ",")
		theirs, err := digestLargeObjects(ctx, to, ids)
		var ours map[string]string
		if err == nil && len(theirs) > 0 {
			ours, err = digestLargeObjects(ctx, from, ids)
		}
		if err != nil {
			return nil, nil, err
		}
		for _, id := range ids {
			if digest, ok := theirs[id]; !ok {
				missing = append(missing, id)
			} else if digest != ours[id] {
				different = append(different, id)
			}
		}
		after = ids[len(ids)-1]
	}
}

func digestLargeObjects(ctx context.Context, db *sqldb.DB, ids []string) (map[string]string, error) {
	digests := map[string]string{}
	query := "SELECT id, sha256(string_agg(digest, '' ORDER BY start)) FROM (" +
		fmt.Sprintf(piecesQuery, "start, sha256(piece) AS digest", strings.Join(ids, ",")) + " OFFSET 0) digests GROUP BY id"
	err := db.Each(ctx, query, func(row [][]byte) error {
		digests[string(row[0])] = string(row[1])
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("they cannot be read in %s: %w; its user needs SELECT on each, or lo_compat_privileges", db.Endpoint, err)
	}
	return digests, nil
}

// copyLargeObjects copies some in one transaction, and compares them.
func copyLargeObjects(ctx context.Context, from, to *sqldb.DB, ids []string, rights *rights) error {
	list, writes := strings.Join(ids, ","), batch{db: to}
	err := to.Exec(ctx, "BEGIN; SELECT lo_create(id) FROM unnest('{"+list+"}'::oid[]) id")
	if err != nil {
		return errors.Unwrap(err)
	}
	err = from.Each(ctx, fmt.Sprintf(piecesQuery, "start, encode(piece, 'hex')", list), func(row [][]byte) error {
		return writes.add(ctx, fmt.Sprintf("SELECT lo_put('%s', %s, decode('%s', 'hex'))", row[0], row[1], row[2]))
	})
	if err == nil {
		err = writes.flush(ctx)
	}
	if err != nil {
		return err
	}
	comments, err := from.Value(ctx, "SELECT string_agg(format('COMMENT ON LARGE OBJECT %s IS %L; ', objoid, description), '') FROM pg_description "+
		"WHERE classoid = 'pg_largeobject'::regclass AND objoid IN ("+list+")")
	grants, rightsErr := rights.forLargeObjects(ctx, from, list)
	ours, sourceErr := digestLargeObjects(ctx, from, ids)
	theirs, targetErr := digestLargeObjects(ctx, to, ids)
	if err := errors.Join(err, rightsErr, sourceErr, targetErr); err != nil {
		return err
	}
	if i := slices.IndexFunc(ids, func(id string) bool { return ours[id] != theirs[id] }); i >= 0 {
		return fmt.Errorf("%s has changed while it was copied; stop the source's writers", ids[i])
	}
	return to.Exec(ctx, comments+grants+"COMMIT")
}
