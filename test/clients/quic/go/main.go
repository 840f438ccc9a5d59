// An MQTT 5 client over QUIC: quic-go carries the stream, and paho.golang speaks MQTT.
//
//	go-client PORT AUTHORITY.pem SCENARIO [COUNT SIZE QOS]
//
// Each scenario prints one line of results.
package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/quic-go/quic-go"
)

var (
	ctx     = context.Background()
	address = "127.0.0.1:" + os.Args[1]
	topic   = fmt.Sprintf("go/%d", os.Getpid())
	secure  = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost", NextProtos: []string{"mqtt"}}
	config  = &quic.Config{HandshakeIdleTimeout: time.Minute, MaxIdleTimeout: 5 * time.Minute}
)

// If it is empty, the server assigns one.
var clientID string

func main() {
	secure.RootCAs.AppendCertsFromPEM(must(os.ReadFile(os.Args[2])))
	switch os.Args[3] {
	case "echo":
		echo(connect(openStream(dial())), number(4), number(5), byte(number(6)))
	case "echo-tls":
		echo(connect(must(tls.Dial("tcp", address, secure))), number(4), number(5), byte(number(6)))
	case "idle":
		idle()
	case "resume":
		resume()
	case "flood":
		flood()
	case "deaf":
		deaf("#")
	case "crowd":
		deaf("unused")
	case "burst":
		burst()
	case "streams":
		streams()
	case "stall":
		stall()
	default:
		log.Fatal("unknown scenario")
	}
}

// echo publishes to the client's own subscription, with at most 1 MB or 1,000 messages on their way.
func echo(c client, count, size int, qos byte) {
	must(c.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: topic, QoS: qos}}}))
	payload := func(index int) []byte { return bytes.Repeat([]byte{byte(index)}, size) }
	window := make(chan bool, max(1, min(1000, 1_000_000/size)))
	began := time.Now()
	go func() {
		for index := range count {
			window <- true
			must(c.Publish(ctx, &paho.Publish{Topic: topic, QoS: qos, Payload: payload(index)}))
		}
	}()
	for index := range count {
		select {
		case got := <-c.received:
			if !bytes.Equal(got, payload(index)) {
				log.Fatalf("message %d differs", index)
			}
			<-window
		case <-c.Done():
			log.Fatalf("disconnected after %d messages", index)
		}
	}
	fmt.Printf("echoed %d in %d ms\n", count, time.Since(began).Milliseconds())
}

// idle sends nothing for longer than the usual QUIC idle timeout of 30 s, but within its MQTT keep alive.
func idle() {
	c := connect(openStream(dial()))
	time.Sleep(32 * time.Second)
	echo(c, 1, 1, 1)
}

// resume connects twice, and offers early data the second time.
func resume() {
	secure.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	connect(openStream(dial()))
	conn := must(transport().DialEarly(ctx, must(net.ResolveUDPAddr("udp", address)), secure, config))
	connect(openStream(conn))
	state := conn.ConnectionState()
	fmt.Println("resumed", state.TLS.DidResume, "early data", state.Used0RTT)
}

// flood starts a packet of 16 MB on one stream after another and completes none, until the server closes the
// connection. With COUNT 0 it does not log in first.
func flood() {
	conn := dial()
	if control := openStream(conn); number(4) > 0 {
		connect(control)
	}
	for {
		stream, err := conn.OpenStreamSync(ctx)
		if err == nil {
			_, err = stream.Write(append([]byte{0x30, 0x80, 0x80, 0x80, 0x08}, make([]byte, 16_000_000)...))
		}
		if err != nil {
			fmt.Println(err)
			return
		}
	}
}

// deaf opens COUNT connections that subscribe to a filter and read no message. It ends when its standard input closes.
func deaf(filter string) {
	shared := transport()
	for range number(4) {
		stream := openStream(must(shared.Dial(ctx, must(net.ResolveUDPAddr("udp", address)), secure, config)))
		defer stream.conn.CloseWithError(0, "")
		must((&packets.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, CleanStart: true}).WriteTo(stream))
		must(packets.ReadPacket(stream))
		must((&packets.Subscribe{PacketID: 1, Subscriptions: []packets.SubOptions{{Topic: filter}}}).WriteTo(stream))
		must(packets.ReadPacket(stream))
	}
	fmt.Println("subscribed")
	io.Copy(io.Discard, os.Stdin)
}

// burst publishes COUNT messages of SIZE bytes with QoS 0 as fast as QUIC allows, and then one with QoS 1.
func burst() {
	clientID = "burst"
	conn := dial()
	stream := openStream(conn)
	c := connect(stream)
	var one bytes.Buffer
	must((&packets.Publish{Topic: topic, Payload: make([]byte, number(5)), Properties: &packets.Properties{}}).WriteTo(&one))
	hundred := bytes.Repeat(one.Bytes(), 100)
	for range number(4) / 100 {
		if _, err := stream.Write(hundred); err != nil {
			fmt.Println(err)
			return
		}
	}
	must(c.Publish(ctx, &paho.Publish{Topic: topic, QoS: 1}))
	fmt.Println("stored")
}

// streams opens as many streams as the server allows.
func streams() {
	conn := dial()
	count := 0
	for _, err := conn.OpenStream(); err == nil; _, err = conn.OpenStream() {
		count++
	}
	fmt.Println(count, "streams")
}

// stall stops in the middle of the handshake. It ends when its standard input closes.
func stall() {
	secure.VerifyConnection = func(tls.ConnectionState) error {
		fmt.Println("stalled")
		io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
		return nil
	}
	dial()
}

type client struct {
	*paho.Client
	received chan []byte
}

func connect(conn net.Conn) client {
	received := make(chan []byte, 1000)
	onPublish := func(p paho.PublishReceived) (bool, error) {
		received <- p.Packet.Payload
		return true, nil
	}
	c := paho.NewClient(paho.ClientConfig{
		Conn:              packets.NewThreadSafeConn(conn),
		PacketTimeout:     time.Minute,
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){onPublish},
	})
	must(c.Connect(ctx, &paho.Connect{ClientID: clientID, KeepAlive: 60, CleanStart: true}))
	return client{c, received}
}

type streamConn struct {
	*quic.Stream
	conn *quic.Conn
}

func (s streamConn) LocalAddr() net.Addr  { return s.conn.LocalAddr() }
func (s streamConn) RemoteAddr() net.Addr { return s.conn.RemoteAddr() }

func openStream(conn *quic.Conn) streamConn {
	return streamConn{must(conn.OpenStreamSync(ctx)), conn}
}

func dial() *quic.Conn {
	return must(transport().Dial(ctx, must(net.ResolveUDPAddr("udp", address)), secure, config))
}

func transport() *quic.Transport {
	return &quic.Transport{Conn: must(net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)}))}
}

func number(argument int) int {
	return must(strconv.Atoi(os.Args[argument]))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
