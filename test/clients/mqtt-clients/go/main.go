// A program that uses Eclipse Paho's clients for Go, one for MQTT 3.1.1 and one for MQTT 5: see ../program.ts.
package main

import (
	"encoding/json"
	"errors"
	"os"
	"time"
)

type message struct {
	Topic   string `json:"topic"`
	Payload string `json:"payload"`
	Qos     byte   `json:"qos"`
	Retain  bool   `json:"retain"`
}

type connection interface {
	subscribe(filter string) (byte, error)
	publish(message) error
	leave() error
	drop() error
}

// Every step's words: none has all of them.
type words struct {
	message
	Step, ID, Filter   string
	Version, Count, Ms int
	Clean              bool
	Will               *message
	Messages           []message
}

const timeout = 30 * time.Second

var broker = os.Args[2]
var connections = map[string]connection{}
var got = map[string]chan message{}

func main() {
	answers := json.NewEncoder(os.Stdout)
	steps := json.NewDecoder(os.Stdin)
	for {
		var w words
		if steps.Decode(&w) != nil {
			return
		}
		answer := map[string]any{}
		if result, err := do(w); err != nil {
			answer["error"] = err.Error()
		} else {
			answer["ok"] = result
		}
		if answers.Encode(answer) != nil {
			return
		}
	}
}

func do(w words) (any, error) {
	switch w.Step {
	case "connect":
		open := openThree
		if w.Version == 5 {
			open = openFive
		}
		messages := make(chan message, 10_000)
		c, present, err := open(w, func(m message) { messages <- m })
		connections[w.ID], got[w.ID] = c, messages
		return present, err
	case "subscribe":
		return connections[w.ID].subscribe(w.Filter)
	case "publish":
		return nil, connections[w.ID].publish(w.message)
	case "burst":
		return nil, burst(connections[w.ID], w.Messages)
	case "read":
		return read(got[w.ID], w.Count, time.After(time.Duration(w.Ms)*time.Millisecond)), nil
	case "leave":
		return nil, connections[w.ID].leave()
	default:
		return nil, connections[w.ID].drop()
	}
}

// Each publish waits for its acknowledgement, so the topics go side by side.
func burst(c connection, messages []message) (failed error) {
	byTopic := map[string][]message{}
	for _, m := range messages {
		byTopic[m.Topic] = append(byTopic[m.Topic], m)
	}
	results := make(chan error)
	for _, inOrder := range byTopic {
		go func(left []message) {
			var err error
			for ; err == nil && len(left) > 0; left = left[1:] {
				err = c.publish(left[0])
			}
			results <- err
		}(inOrder)
	}
	for range byTopic {
		failed = errors.Join(failed, <-results)
	}
	return failed
}

func read(from <-chan message, count int, end <-chan time.Time) []message {
	found := []message{}
	for len(found) < count {
		select {
		case m := <-from:
			found = append(found, m)
		case <-end:
			return found
		}
	}
	return found
}
