package mongodb

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// fakeServer is a replica set of one member with recorded contents. It knows the commands with which a task resumes, and returns
// each result in one batch. It has no rollback, and documents in the source's collection have integer ids.
type fakeServer struct {
	mu sync.Mutex
	contents
	fails func(command bson.Raw) bool // may be nil
	code  int                         // of those failures; 0 for ChangeStreamHistoryLost
	hello bson.M
	wall  bson.DateTime // of the oplog's entries
}

// contents is what a real server had at the end of a recording.
type contents struct {
	Collections map[string][]bson.Raw // of the database shop, in the order of their ids
	Events      []bson.Raw            `bson:",omitempty"` // its change stream
	Oplog       []bson.Timestamp      `bson:",omitempty"` // the times of all entries
}

// serve returns the connection string of a server that runs until the test ends.
func (s *fakeServer) serve(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go s.handle(conn)
		}
	}()
	return "mongodb://" + listener.Addr().String() + "/?directConnection=true"
}

// describe makes the server a process of its own, with further fields in its response to hello.
func (s *fakeServer) describe(hello bson.M) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hello = hello
	s.hello["topologyVersion"] = bson.M{"processId": bson.NewObjectID(), "counter": int64(0)}
}

// handle responds to OP_MSG, and to the OP_QUERY of a handshake.
func (s *fakeServer) handle(conn net.Conn) {
	const opReply, opQuery, opMsg, headerSize = 1, 2004, 2013, 16
	defer conn.Close()
	order := binary.LittleEndian
	for header := make([]byte, headerSize); ; {
		if _, err := io.ReadFull(conn, header); err != nil {
			return
		}
		body := make([]byte, order.Uint32(header)-headerSize)
		if _, err := io.ReadFull(conn, body); err != nil {
			return
		}
		var response []byte
		op := uint32(opMsg)
		if order.Uint32(header[12:]) == opQuery {
			op, response = opReply, append(order.AppendUint32(make([]byte, 16), 1), s.respond(marshal(bson.M{"hello": 1}), nil)...)
		} else {
			response = append(make([]byte, 5), s.respond(parseSections(body[4:]))...)
		}
		out := order.AppendUint32(nil, uint32(headerSize+len(response)))
		out = order.AppendUint32(append(order.AppendUint32(out, 0), header[4:8]...), op)
		if _, err := conn.Write(append(out, response...)); err != nil {
			return
		}
	}
}

// parseSections returns the command of an OP_MSG, and the documents that follow it.
func parseSections(b []byte) (command bson.Raw, sequence []bson.Raw) {
	for len(b) > 0 {
		section := b[1 : 1+binary.LittleEndian.Uint32(b[1:])]
		if b[0] == 0 {
			command = section
		} else {
			_, rest, _ := bytes.Cut(section[4:], []byte{0})
			for ; len(rest) > 0; rest = rest[binary.LittleEndian.Uint32(rest):] {
				sequence = append(sequence, rest[:binary.LittleEndian.Uint32(rest)])
			}
		}
		b = b[1+len(section):]
	}
	return command, sequence
}

func marshal(v any) bson.Raw {
	raw, err := bson.Marshal(v)
	if err != nil {
		panic(err)
	}
	return raw
}

// documents returns the elements of an array, which may be missing.
func documents(v bson.RawValue) (all []bson.Raw) {
	_ = v.Unmarshal(&all)
	return all
}

func (s *fakeServer) respond(command bson.Raw, sequence []bson.Raw) bson.Raw {
	s.mu.Lock()
	defer s.mu.Unlock()
	name, response := command.Index(0).Key(), bson.M{"ok": 1, "operationTime": s.now()}
	collection, _ := command.Index(0).Value().StringValueOK()
	if s.fails != nil && s.fails(command) {
		return marshal(bson.M{"ok": 0, "code": cmp.Or(s.code, 286), "errmsg": "planted"})
	}
	switch name {
	case "hello", "isMaster":
		response["isWritablePrimary"], response["ismaster"], response["setName"], response["maxWireVersion"] = true, true, "rs", 25
		response["logicalSessionTimeoutMinutes"], response["maxWriteBatchSize"] = 30, 1000
		response["maxBsonObjectSize"], response["maxMessageSizeBytes"] = 16<<20, 48<<20
		maps.Copy(response, s.hello)
	case "listCollections":
		var found []bson.Raw
		if orders := marshal(bson.M{"name": "orders", "type": "collection", "options": bson.M{}}); matches(orders, command.Lookup("filter").Document()) {
			found = append(found, orders)
		}
		response["cursor"] = s.cursor(0, "firstBatch", found)
	case "count":
		response["n"] = len(s.Collections[collection])
	case "find":
		response["cursor"] = s.cursor(0, "firstBatch", s.find(collection, command.Lookup("filter").Document()))
	case "aggregate":
		response["cursor"] = s.aggregate(collection, documents(command.Lookup("pipeline")))
	case "getMore":
		response["cursor"] = s.cursor(1, "nextBatch", nil)
	case "findAndModify":
		response["value"] = s.update(collection, command.Lookup("query").Document(), command.Lookup("update").Document(), true)
	case "update":
		matched := 0
		for _, u := range append(sequence, documents(command.Lookup("updates"))...) {
			if upsert, _ := u.Lookup("upsert").BooleanOK(); s.update(collection, u.Lookup("q").Document(), u.Lookup("u").Document(), upsert) != nil {
				matched++
			}
		}
		response["n"] = matched
	case "commitTransaction", "abortTransaction", "killCursors", "killSessions", "endSessions":
	default:
		response["ok"], response["errmsg"] = 0, "the fake server lacks the command "+name
	}
	return marshal(response)
}

func (s *fakeServer) now() bson.Timestamp {
	if len(s.Oplog) == 0 {
		return bson.Timestamp{T: 1}
	}
	return s.Oplog[len(s.Oplog)-1]
}

// cursor returns a batch. That of a change stream has the id 1, and an empty one says that the whole oplog was scanned.
func (s *fakeServer) cursor(id int64, field string, batch []bson.Raw) bson.M {
	c := bson.M{"id": id, "ns": "shop.any", field: append([]bson.Raw{}, batch...)}
	if id != 0 && len(batch) == 0 {
		c["postBatchResumeToken"] = bson.M{"_data": fmt.Sprintf("82%08X%08X2B0429296E04", s.now().T, s.now().I+1)}
	}
	return c
}

func (s *fakeServer) find(collection string, filter bson.Raw) (found []bson.Raw) {
	all := s.Collections[collection]
	if collection == "oplog.rs" {
		for _, ts := range s.Oplog {
			all = append(all, marshal(bson.M{"ts": ts, "wall": s.wall}))
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(d bson.Raw) bool { return !matches(d, filter) })
}

// matches knows equality, also of a field in _id, and $in. As on a real server, the order of a document's fields matters.
// It ignores a range, which the sink adds only for the index.
func matches(document, filter bson.Raw) bool {
	conditions, _ := filter.Elements()
	return !slices.ContainsFunc(conditions, func(c bson.RawElement) bool {
		got, choices := document.Lookup(strings.Split(c.Key(), ".")...), []bson.RawValue{c.Value()}
		if operator, ok := c.Value().DocumentOK(); ok && !operator.Lookup("$in").IsZero() {
			choices, _ = operator.Lookup("$in").Array().Values()
		} else if ok && !operator.Lookup("$gte").IsZero() {
			return false
		}
		return !slices.ContainsFunc(choices, func(v bson.RawValue) bool { return v.Equal(got) || v.Type == bson.TypeNull && got.IsZero() })
	})
}

// update applies $set or a replacement to the first match, and returns the result, or nil.
func (s *fakeServer) update(collection string, filter, change bson.Raw, upsert bool) bson.Raw {
	all := s.Collections[collection]
	at := slices.IndexFunc(all, func(d bson.Raw) bool { return matches(d, filter) })
	if at < 0 && !upsert {
		return nil
	} else if at < 0 {
		at, all = len(all), append(all, filter)
	}
	if set, ok := change.Lookup("$set").DocumentOK(); ok {
		change = set
	}
	fields := map[string]bson.RawValue{}
	_, _ = bson.Unmarshal(all[at], &fields), bson.Unmarshal(change, &fields) // both are documents
	all[at], s.Collections[collection] = marshal(fields), all
	return all[at]
}

// aggregate runs a change stream, or the stages with which a snapshot reads a range of ids or compares ids with its own.
func (s *fakeServer) aggregate(collection string, pipeline []bson.Raw) bson.M {
	if t, i, ok := pipeline[0].Lookup("$changeStream", "startAtOperationTime").TimestampOK(); ok {
		return s.cursor(1, "firstBatch", slices.DeleteFunc(slices.Clone(s.Events), func(e bson.Raw) bool {
			at, n := e.Lookup("clusterTime").Timestamp()
			return bson.Timestamp{T: at, I: n}.Before(bson.Timestamp{T: t, I: i})
		}))
	}
	found := slices.Clone(s.Collections[collection])
	for _, stage := range pipeline {
		found = runStage(stage, collection, found)
	}
	return s.cursor(0, "firstBatch", found)
}

func runStage(stage bson.Raw, collection string, found []bson.Raw) []bson.Raw {
	switch value := stage.Index(0).Value(); stage.Index(0).Key() {
	case "$match":
		bound := stage.Lookup("$match", "$expr").Document().Index(0)
		id := bound.Value().Array().Index(1).Document().Lookup("$literal").AsInt64()
		return slices.DeleteFunc(found, func(d bson.Raw) bool { return d.Lookup("_id").AsInt64() > id != (bound.Key() == "$gt") })
	case "$skip":
		return found[min(len(found), int(value.AsInt64())):]
	case "$limit":
		return found[:min(len(found), int(value.AsInt64()))]
	case "$replaceWith":
		for i, d := range found {
			key := bson.M{"_id": d.Lookup("_id")}
			found[i] = marshal(bson.M{
				"_id": key, "operationType": "insert", "documentKey": key, "fullDocument": d, "ns": bson.M{"db": "shop", "coll": collection},
			})
		}
	case "$project":
		if compare, ok := stage.Lookup("$project", "ahead", "$map").DocumentOK(); ok {
			ids, _ := compare.Lookup("input", "$literal").Array().Values()
			var ahead []bool
			for _, id := range ids {
				ahead = append(ahead, id.AsInt64() > compare.Lookup("in", "$gt", "1", "$literal").AsInt64())
			}
			return []bson.Raw{marshal(bson.M{"ahead": ahead})}
		}
	}
	return found
}
