// A program that uses one Kafka client: see ../program.ts.
package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"time"
)

type client interface {
	create(topic string, partitions int) error
	topics() ([]string, error)
	produce(topic string, values []string, codec string, idempotent bool) error
	join(group, topic string) error
	read(count int, within time.Duration) ([]string, error)
	leave() error
	alter(topic, name, value string) error
	grow(topic string, partitions int) error
	trim(topic string, before int64) error
	groups() ([]string, error)
}

// Not all clients are.
type transactional interface {
	transact(topic string, values []string) error
}

// Every step's words: none has all of them.
type words struct {
	Step, Topic, Group, Codec, Name, Value, Protocol string
	Partitions, Count, Ms                            int
	Before                                           int64
	Values                                           []string
	Idempotent, AutoCommit, Regex                    bool
}

// How a client comes in, over TLS.
type login struct {
	mechanism, user, password string
	tls                       *tls.Config
}

var clients = map[string]func(broker string, as *login) client{
	"sarama":   newSarama,
	"kafka-go": newKafkaGo,
	"franz-go": newFranz,
}

// As the last `join` has said.
var autoCommit, consumerProtocol, byRegex bool

func main() {
	c := clients[os.Args[1]](os.Args[2], loginOf(os.Args[3:]))
	answers := json.NewEncoder(os.Stdout)
	steps := json.NewDecoder(bufio.NewReader(os.Stdin))
	for {
		var w words
		if steps.Decode(&w) != nil {
			return
		}
		answer := map[string]any{}
		if result, err := do(c, w); err != nil {
			answer["error"] = err.Error()
		} else {
			answer["ok"] = result
		}
		if answers.Encode(answer) != nil {
			return
		}
	}
}

func loginOf(words []string) *login {
	if len(words) == 0 {
		return nil
	}
	pem, err := os.ReadFile(words[3])
	if err != nil {
		panic(err)
	}
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(pem)
	return &login{words[0], words[1], words[2], &tls.Config{RootCAs: authorities}}
}

func do(c client, w words) (any, error) {
	switch w.Step {
	case "create":
		return nil, c.create(w.Topic, w.Partitions)
	case "topics":
		return c.topics()
	case "produce":
		return nil, c.produce(w.Topic, w.Values, w.Codec, w.Idempotent)
	case "transact":
		return nil, c.(transactional).transact(w.Topic, w.Values)
	case "join":
		autoCommit, consumerProtocol, byRegex = w.AutoCommit, w.Protocol == "consumer", w.Regex
		return nil, c.join(w.Group, w.Topic)
	case "read":
		return c.read(w.Count, time.Duration(w.Ms)*time.Millisecond)
	case "leave":
		return nil, c.leave()
	case "alter":
		return nil, c.alter(w.Topic, w.Name, w.Value)
	case "grow":
		return nil, c.grow(w.Topic, w.Partitions)
	case "trim":
		return nil, c.trim(w.Topic, w.Before)
	case "groups":
		return c.groups()
	case "share":
		return os.Getpid(), c.(*franz).share(w.Group, w.Topic)
	case "take":
		return c.(*franz).sharing.take(time.Duration(w.Ms) * time.Millisecond)
	case "settle":
		return nil, c.(*franz).sharing.settle(w.Values)
	case "unshare":
		c.(*franz).sharing.kafka.Close()
		return nil, nil
	}
	return nil, fmt.Errorf("there is no step %q", w.Step)
}

// Never nil, which would be no list in JSON.
func takeAll(got *[]string) []string {
	values := append([]string{}, *got...)
	*got = nil
	return values
}
