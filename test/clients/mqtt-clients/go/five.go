package main

import (
	"context"
	"net"

	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/session/state"
)

type five struct {
	client *paho.Client
	conn   net.Conn
}

// What the clients themselves remember of their sessions.
var sessions = map[string]*state.State{}

func openFive(w words, take func(message)) (connection, bool, error) {
	conn, err := net.DialTimeout("tcp", broker, timeout)
	if err != nil {
		return nil, false, err
	}
	if sessions[w.ID] == nil {
		sessions[w.ID] = state.NewInMemory()
	}
	client := paho.NewClient(paho.ClientConfig{
		Conn:          conn,
		Session:       sessions[w.ID],
		PacketTimeout: timeout,
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(r paho.PublishReceived) (bool, error) {
			take(message{r.Packet.Topic, string(r.Packet.Payload), r.Packet.QoS, r.Packet.Retain})
			return true, nil
		}},
	})
	connect := &paho.Connect{ClientID: w.ID, CleanStart: w.Clean, KeepAlive: 60}
	if !w.Clean {
		expiry := uint32(600)
		connect.Properties = &paho.ConnectProperties{SessionExpiryInterval: &expiry}
	}
	if w.Will != nil {
		connect.WillMessage = &paho.WillMessage{
			Topic: w.Will.Topic, Payload: []byte(w.Will.Payload), QoS: w.Will.Qos, Retain: w.Will.Retain,
		}
	}
	connack, err := client.Connect(context.Background(), connect)
	return &five{client, conn}, err == nil && connack.SessionPresent, err
}

func (c *five) subscribe(filter string) (byte, error) {
	options := []paho.SubscribeOptions{{Topic: filter, QoS: 2}}
	suback, err := c.client.Subscribe(context.Background(), &paho.Subscribe{Subscriptions: options})
	if err != nil {
		return 0, err
	}
	return suback.Reasons[0], nil
}

func (c *five) publish(m message) error {
	packet := &paho.Publish{Topic: m.Topic, QoS: m.Qos, Retain: m.Retain, Payload: []byte(m.Payload)}
	_, err := c.client.Publish(context.Background(), packet)
	return err
}

func (c *five) leave() error {
	return c.client.Disconnect(&paho.Disconnect{})
}

func (c *five) drop() error {
	return c.conn.Close()
}
