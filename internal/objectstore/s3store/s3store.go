// Package s3store keeps a backup in a bucket of S3 or a compatible store, which must support conditional writes. Only the command
// imports it, so that no library links an S3 client.
package s3store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // S3's checksum
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/weirstream/weir/internal/objectstore"
)

// Options say where a bucket is.
type Options = objectstore.Location

// Store implements [objectstore.Store].
type Store struct {
	client         *minio.Core
	transport      *http.Transport
	bucket, prefix string
	probed         atomic.Bool // the store has been seen to enforce a condition
}

// requestTimeout is enough for the largest object at 100 kB/s. A connection that hangs fails sooner, by the transport's timeouts.
const requestTimeout = 5 * time.Minute

// New returns a store. It does not connect. The credentials are those of Amazon's environment variables, its credentials file or,
// only for Amazon's own store, the role of the machine.
func New(o Options) (*Store, error) {
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(o.URL, "s3://"), "/")
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	endpoint, err := url.Parse(cmp.Or(o.Endpoint, "https://s3.amazonaws.com"))
	switch {
	case bucket == "":
		return nil, fmt.Errorf("%s: want s3://BUCKET/PREFIX", o.URL)
	case err != nil || endpoint.Host == "" || endpoint.Scheme != "http" && endpoint.Scheme != "https" || strings.Trim(endpoint.Path, "/") != "":
		return nil, errors.New("the S3 endpoint must be a URL without a path, such as https://minio.example.com:9000")
	}
	providers := []credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}}
	if o.Endpoint == "" {
		providers = append(providers, &credentials.IAM{})
	}
	s := &Store{bucket: bucket, prefix: prefix}
	if s.transport, err = minio.DefaultTransport(endpoint.Scheme == "https"); err != nil {
		return nil, err
	}
	s.client, err = minio.NewCore(endpoint.Host, &minio.Options{
		Secure: endpoint.Scheme == "https", Region: o.Region, Creds: credentials.NewChainCredentials(providers), Transport: s.transport, MaxRetries: 4,
	})
	return s, err
}

// String implements [objectstore.Store].
func (s *Store) String() string { return "s3://" + s.bucket + "/" + strings.TrimSuffix(s.prefix, "/") }

// Put implements [objectstore.Store].
func (s *Store) Put(ctx context.Context, name string, parts ...[]byte) error {
	return s.put(ctx, name, parts, minio.PutObjectOptions{})
}

func (s *Store) put(ctx context.Context, name string, parts [][]byte, o minio.PutObjectOptions) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	sum, size := md5.New(), int64(0) //nolint:gosec // S3's checksum
	readers := make([]io.Reader, len(parts))
	for i, part := range parts {
		sum.Write(part)
		readers[i], size = bytes.NewReader(part), size+int64(len(part))
	}
	o.DisableContentSha256 = true // the digest is signed, which spares a second hash of the body
	_, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, io.MultiReader(readers...), size, base64.StdEncoding.EncodeToString(sum.Sum(nil)), "", o)
	if err != nil {
		s.transport.CloseIdleConnections() // after a failed condition MinIO drops the connection, which would fail the next request
	}
	return explain(err)
}

// Create implements [objectstore.Store]. The first call also checks that the store enforces the condition, since some ignore it.
func (s *Store) Create(ctx context.Context, name string, data []byte) error {
	var o minio.PutObjectOptions
	o.SetMatchETagExcept("*")
	for attempt := 0; !s.probed.Load(); attempt++ {
		switch err := s.put(ctx, "lock", nil, o); {
		case errors.Is(err, objectstore.ErrExists):
			s.probed.Store(true)
		case err != nil:
			return err
		case attempt > 0:
			return errors.New("the store ignores If-None-Match, without which two processes could damage the backup; upgrade it")
		}
	}
	return s.put(ctx, name, [][]byte{data}, o)
}

// Get implements [objectstore.Store].
func (s *Store) Get(ctx context.Context, name string) (data []byte, _ error) {
	err := s.get(ctx, name, minio.GetObjectOptions{}, func(body io.Reader, _ int64) (err error) {
		data, err = io.ReadAll(body)
		return err
	})
	return data, err
}

// ReadAt implements [objectstore.Store].
func (s *Store) ReadAt(ctx context.Context, name string, buf []byte, position int64) (n int, _ error) {
	var o minio.GetObjectOptions
	if len(buf) == 0 {
		return 0, nil
	} else if err := o.SetRange(position, position+int64(len(buf))-1); err != nil {
		return 0, err
	}
	err := s.get(ctx, name, o, func(body io.Reader, size int64) (err error) {
		if size < 0 {
			return errors.New("the response has no Content-Length; check any proxy")
		}
		n, err = io.ReadFull(body, buf[:min(int64(len(buf)), size)])
		return err
	})
	if r, ok := errors.AsType[minio.ErrorResponse](err); ok && r.StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return 0, nil
	}
	return n, err
}

func (s *Store) get(ctx context.Context, name string, o minio.GetObjectOptions, read func(body io.Reader, size int64) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, info, _, err := s.client.GetObject(ctx, s.bucket, s.prefix+name, o)
	if err != nil {
		return explain(err)
	}
	return errors.Join(read(body, info.Size), body.Close())
}

// List implements [objectstore.Store].
func (s *Store) List(ctx context.Context, dir string) ([]string, error) {
	found, err := s.list(ctx, dir)
	return slices.Sorted(maps.Keys(found)), err
}

// Walk implements [objectstore.Store]. It has no timeout of its own, because the number of requests is not bounded.
func (s *Store) Walk(ctx context.Context, dir string, visit func(name string)) error {
	for o := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix + dir + "/", Recursive: true}) {
		if o.Err != nil {
			return explain(o.Err)
		}
		visit(strings.TrimPrefix(o.Key, s.prefix))
	}
	return ctx.Err()
}

// Dirs implements [objectstore.Store].
func (s *Store) Dirs(ctx context.Context, dir string) (names []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	prefix := s.prefix + dir + "/"
	for o := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: prefix}) {
		if o.Err != nil {
			return nil, explain(o.Err)
		}
		if name, ok := strings.CutSuffix(strings.TrimPrefix(o.Key, prefix), "/"); ok && name != "" {
			names = append(names, name)
		}
	}
	return names, ctx.Err()
}

// entry is what a listing says about an object.
type entry struct {
	class string
	size  int64
}

func (s *Store) list(ctx context.Context, dir string) (map[string]entry, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	found := map[string]entry{}
	for o := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix + dir + "/", Recursive: true}) {
		if o.Err != nil {
			return nil, explain(o.Err)
		}
		found[strings.TrimPrefix(o.Key, s.prefix)] = entry{o.StorageClass, o.Size}
	}
	return found, ctx.Err()
}

// Check implements [objectstore.Store]. An archived object counts as such even while it has a restored copy, because that expires.
func (s *Store) Check(ctx context.Context, dir string, names []string) (unreadable string, _ error) {
	const minTieredBytes = 128 << 10 // Intelligent-Tiering never moves a smaller object
	found, err := s.list(ctx, dir)
	if err != nil {
		return "", err
	}
	var tiered []string
	for _, name := range names {
		switch e, ok := found[name]; {
		case !ok:
			return name, objectstore.ErrNotFound
		case e.class == "GLACIER" || e.class == "DEEP_ARCHIVE": // GLACIER_IR is read like any other
			return name, archivedError("storage class " + e.class)
		case e.class == "INTELLIGENT_TIERING" && e.size >= minTieredBytes:
			tiered = append(tiered, name)
		}
	}
	return s.checkTiers(ctx, tiered)
}

// checkTiers looks for the archive tiers of Intelligent-Tiering, which a listing does not show. That costs a request for each object,
// so it takes a sample. Objects are archived in the order of their last use, so the sample starts with the first, and is spread evenly.
// It uses HEAD, because a GET is a use, and would keep just the sample from being archived.
func (s *Store) checkTiers(ctx context.Context, names []string) (unreadable string, _ error) {
	const maxSample = 16
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for i := 0; i < len(names); i += (len(names) + maxSample - 1) / maxSample {
		info, err := s.client.StatObject(ctx, s.bucket, s.prefix+names[i], minio.StatObjectOptions{})
		if err != nil {
			return names[i], explain(err)
		}
		if tier := info.Headers.Get("X-Amz-Archive-Status"); tier != "" {
			return names[i], archivedError("Intelligent-Tiering's " + tier)
		}
	}
	return "", nil
}

func archivedError(detail string) error {
	return fmt.Errorf("%w (%s); to read it, first restore the backup's archived objects in S3, as with aws s3api restore-object, and wait until "+
		"that has finished; exclude the backup from rules that archive objects", objectstore.ErrArchived, detail)
}

// Delete implements [objectstore.Store].
func (s *Store) Delete(ctx context.Context, names ...string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	results, err := s.client.RemoveObjectsWithIter(ctx, s.bucket, func(yield func(minio.ObjectInfo) bool) {
		for i := 0; i < len(names) && yield(minio.ObjectInfo{Key: s.prefix + names[i]}); i++ {
		}
	}, minio.RemoveObjectsOptions{})
	if err != nil {
		return explain(err)
	}
	for r := range results { // leaving the loop would end the deletion
		if failed := explain(r.Err); err == nil && !errors.Is(failed, objectstore.ErrNotFound) {
			err = failed
		}
	}
	return cmp.Or(err, ctx.Err())
}

func explain(err error) error {
	switch r := minio.ToErrorResponse(err); {
	case err == nil:
		return nil
	case r.Code == minio.NoSuchKey:
		return objectstore.ErrNotFound
	case r.Code == minio.PreconditionFailed:
		return objectstore.ErrExists
	case r.Code == minio.InvalidObjectState:
		return archivedError(r.Code)
	case r.Code == minio.NoSuchBucket:
		return fmt.Errorf("%w; create the bucket first", err)
	case r.StatusCode == http.StatusForbidden:
		return fmt.Errorf("%w; check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, which need s3:ListBucket and s3:GetObject, and to "+
			"write a backup s3:PutObject and s3:DeleteObject", err)
	}
	return err
}
