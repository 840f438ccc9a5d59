package main

import (
	"errors"
	"net"
	"net/url"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

type three struct {
	client mqtt.Client
	conn   net.Conn
}

func openThree(w words, take func(message)) (connection, bool, error) {
	c := &three{}
	options := mqtt.NewClientOptions().AddBroker("tcp://" + broker).SetClientID(w.ID).SetProtocolVersion(4)
	options.SetCleanSession(w.Clean).SetAutoReconnect(false)
	options.SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) {
		take(message{m.Topic(), string(m.Payload()), m.Qos(), m.Retained()})
	})
	options.SetCustomOpenConnectionFn(func(*url.URL, mqtt.ClientOptions) (conn net.Conn, err error) {
		c.conn, err = net.DialTimeout("tcp", broker, timeout)
		return c.conn, err
	})
	if w.Will != nil {
		options.SetWill(w.Will.Topic, w.Will.Payload, w.Will.Qos, w.Will.Retain)
	}
	c.client = mqtt.NewClient(options)
	token := c.client.Connect().(*mqtt.ConnectToken)
	token.WaitTimeout(timeout)
	return c, token.SessionPresent(), token.Error()
}

func (c *three) subscribe(filter string) (byte, error) {
	token := c.client.Subscribe(filter, 2, nil).(*mqtt.SubscribeToken)
	token.WaitTimeout(timeout)
	return token.Result()[filter], token.Error()
}

func (c *three) publish(m message) error {
	token := c.client.Publish(m.Topic, m.Qos, m.Retain, m.Payload)
	if !token.WaitTimeout(timeout) {
		return errors.New("not acknowledged")
	}
	return token.Error()
}

func (c *three) leave() error {
	c.client.Disconnect(uint(time.Second.Milliseconds()))
	return nil
}

func (c *three) drop() error {
	return c.conn.Close()
}
