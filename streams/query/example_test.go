package query_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/query"
	"github.com/weirstream/weir/streams/serde"
)

// Each instance of a word count serves the count of any word, whichever instance has it.
func ExampleDistributed_Get() {
	b := streams.NewBuilder()
	streams.GroupByKey(streams.From(b, "words", serde.String(), serde.String())).Count(streams.Store("counts"))
	topology, err := b.Build()
	if err != nil {
		log.Fatal(err)
	}
	app, err := streams.NewApp(topology, streams.Config{
		ApplicationID: "wordcount", Brokers: []string{"kafka:9092"}, Standbys: 1,
		QueryListen: "0.0.0.0:7070", QueryAdvertise: "wordcount-1.example.com:7070",
	})
	if err != nil {
		log.Fatal(err)
	}
	counts := query.NewDistributed(app, "counts", serde.String(), serde.Int64())
	http.HandleFunc("GET /count/{word}", func(w http.ResponseWriter, r *http.Request) {
		count, err := counts.Get(r.Context(), r.PathValue("word"))
		switch {
		case errors.Is(err, query.ErrUnavailable):
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		case err != nil:
			http.Error(w, err.Error(), http.StatusInternalServerError)
		case !count.Found:
			http.NotFound(w, r)
		default:
			fmt.Fprintln(w, count.Value, "stale:", count.Stale)
		}
	})
	go func() { log.Fatal(http.ListenAndServe("127.0.0.1:8000", nil)) }()
	if err := app.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// Page through the words from "a" to "f" of all instances, in order.
func ExampleDistributed_Scan() {
	var app *streams.App // a running app
	ctx := context.Background()

	counts := query.NewDistributed(app, "counts", serde.String(), serde.Int64())
	words := query.Range[string]{From: new("a"), To: new("f"), Limit: 500}
	for {
		page, err := counts.Scan(ctx, words)
		if err != nil {
			log.Fatal(err)
		}
		for _, row := range page.Rows {
			fmt.Println(row.Key, row.Value)
		}
		if words.Cursor = page.Next; page.Next == "" {
			break
		}
	}
}

// Read the last hour of one key from a window store.
func ExampleDistributed_Scan_windows() {
	var app *streams.App // a running app
	ctx := context.Background()

	views := query.NewDistributed(app, "views-per-minute", serde.String(), serde.Int64())
	page, err := views.Scan(ctx, query.Range[string]{Key: new("/pricing"), Since: time.Now().Add(-time.Hour)})
	if err != nil {
		log.Fatal(err)
	}
	for _, row := range page.Rows {
		fmt.Println(time.UnixMilli(row.Start), row.Value)
	}
}
