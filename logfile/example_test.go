package logfile_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"time"

	"github.com/weirstream/weir/logfile"
	"github.com/weirstream/weir/logfile/accesslog"
)

// This program ships an application's JSON lines until it is interrupted, with the request ID as key.
func Example() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	s, err := logfile.New(logfile.Config{
		Paths: []string{"/var/log/shop/*.json"},
		Parse: func(l *logfile.Line) (logfile.Record, error) {
			var event struct {
				Time    time.Time
				Request string
			}
			err := json.Unmarshal(l.Text, &event)
			return logfile.Record{Key: []byte(event.Request), Value: l.Text, Time: event.Time}, err
		},
	})
	if err == nil {
		host, _ := os.Hostname()
		err = s.Run(ctx, logfile.Target{Brokers: []string{"localhost:9092"}, Topic: "shop-logs", Name: "shop-logs-" + host})
	}
	if err != nil {
		fmt.Println(err)
	}
}

// This program imports the rotated files of an access log in the order of their requests. If it is killed, the next run sends the rest.
func Example_import() {
	s, err := logfile.New(logfile.Config{
		Paths: []string{"/var/log/nginx/access.log.*"}, Once: true, Parse: accesslog.Parse,
		OnStatus: func(s logfile.Status) { fmt.Println(s.Valid, "requests,", s.Invalid, "invalid lines") },
	})
	if err == nil {
		err = s.Run(context.Background(), logfile.Target{Brokers: []string{"localhost:9092"}, Topic: "page-views"})
	}
	if err != nil {
		fmt.Println(err)
	}
}
