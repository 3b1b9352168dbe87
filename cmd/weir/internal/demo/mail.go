package demo

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer"
	"github.com/weirstream/weir/delay"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/avro"
	"github.com/weirstream/weir/streams/serde"
)

const mailerGroup = "mailer"

// The second version of the schema adds the plan.
const (
	signupV1 = `{"type": "record", "name": "Signup", "namespace": "site", "fields": [
		{"name": "name", "type": "string"}, {"name": "email", "type": "string"}]}`
	signupV2 = `{"type": "record", "name": "Signup", "namespace": "site", "fields": [
		{"name": "name", "type": "string"}, {"name": "email", "type": "string"}, {"name": "plan", "type": "string", "default": "free"}]}`
)

type signup struct {
	Name  string `avro:"name"`
	Email string `avro:"email"`
	Plan  string `avro:"plan,default=free"`
}

// mail produces signups.
type mail struct {
	client *kgo.Client
	codec  *avro.Codec[signup]
	count  int
}

// openMail registers both versions of the schema, and produces enough signups for some to wait and some to fail.
func openMail(ctx context.Context, client *kgo.Client, properties map[string]string) (*mail, error) {
	registry, err := schema.NewClient(schema.Config{Properties: properties})
	if err != nil {
		return nil, err
	}
	m := &mail{client: client}
	for _, text := range []string{signupV1, signupV2} {
		m.codec = avro.SerdeWithSchema[signup](registry, text)
		for range 12 {
			if err := m.signUp(ctx, time.Now()); err != nil {
				return nil, err
			}
		}
	}
	return m, nil
}

// signUp produces one signup. Some have a mistake in their address.
func (m *mail) signUp(ctx context.Context, now time.Time) error {
	m.count++
	names, plans := []string{"ada", "alan", "barbara", "edsger", "grace", "ken", "radia"}, []string{"free", "free", "team"}
	name := fmt.Sprintf("%s%d", names[m.count%len(names)], (now.Unix()+int64(m.count))%10000)
	s := signup{name, name + "@example.com", plans[m.count%len(plans)]}
	switch m.count % 40 {
	case 5, 17:
		s.Email = name + ".example.com"
	case 22:
		s.Email = ""
	}
	value, err := m.codec.Append(nil, signupsTopic, s)
	if err != nil {
		return err
	}
	return kafka.Produce(ctx, m.client, &kgo.Record{
		Topic: signupsTopic, Key: []byte(name), Value: value, Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("web")}},
	})
}

// runMailer schedules a reminder for each signup. One with an invalid address becomes a dead letter.
func (d *Demo) runMailer(ctx context.Context, brokers []string, m *mail) error {
	return consumer.Run(ctx, consumer.Config{
		Brokers: brokers, ClientProperties: d.config.Properties, Group: mailerGroup, Topics: []string{signupsTopic}, Workers: 1,
		ExactlyOnce: true, SessionTimeout: 10 * time.Second, Logger: d.config.Log,
	}, consumer.Typed(serde.String(), m.codec, func(_ context.Context, in consumer.Message[string, signup], out *consumer.Output) error {
		switch email := in.Value.Email; {
		case email == "":
			return consumer.Dead(errors.New("the signup has no address"))
		case !strings.Contains(email, "@"):
			return consumer.Dead(fmt.Errorf("the address %q has no @", email))
		}
		reminder := &kgo.Record{Topic: remindersTopic, Key: []byte(in.Key), Value: []byte("Confirm your address " + in.Value.Email)}
		out.Send(delay.WithID(delay.After(reminder, 10*time.Minute), "remind-"+in.Key))
		return nil
	}))
}
