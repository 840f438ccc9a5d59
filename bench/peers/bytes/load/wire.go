package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"time"
)

const (
	apiProduce        = 0
	apiFetch          = 1
	apiListOffsets    = 2
	apiInitProducerID = 22

	// How long a broker may take beyond the turn, to get ready and to answer the last requests.
	grace = 3 * time.Minute
)

var be = binary.BigEndian

// A message is a request or a batch that is being encoded.
type message []byte

func (m message) int8(v int) message      { return append(m, byte(v)) }
func (m message) int16(v int) message     { return be.AppendUint16(m, uint16(v)) }
func (m message) int32(v int) message     { return be.AppendUint32(m, uint32(v)) }
func (m message) int64(v int64) message   { return be.AppendUint64(m, uint64(v)) }
func (m message) varint(v int) message    { return binary.AppendVarint(m, int64(v)) }
func (m message) string(s string) message { return append(m.int16(len(s)), s...) }

// oneTopic starts a request's list of topics, up to the first partition.
func (m message) oneTopic(partitions int) message { return m.int32(1).string(*topic).int32(partitions) }

// afterTopic skips the same fields of a response.
func afterTopic(response []byte) []byte { return response[4+2+len(*topic)+4:] }

// request encodes a header: size, API key, version, correlation id and client id.
func request(key, version int) message {
	return message{}.int32(0).int16(key).int16(version).int32(1).string("thinload")
}

type connection struct {
	socket   net.Conn
	in       *bufio.Reader
	response []byte
}

func dial(port int) *connection {
	socket, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	must(err)
	if *authority != "" {
		pem, err := os.ReadFile(*authority)
		must(err)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(pem)
		socket = tls.Client(socket, &tls.Config{RootCAs: roots, ServerName: "localhost"})
	}
	must(socket.SetDeadline(time.Now().Add(*duration + grace)))
	return &connection{socket: socket, in: bufio.NewReaderSize(socket, 16384)}
}

func (c *connection) call(m message) []byte {
	c.send(m)
	return c.receive()
}

func (c *connection) send(m message) {
	be.PutUint32(m, uint32(len(m)-4))
	_, err := c.socket.Write(m)
	must(err)
}

// receive returns the next response without its correlation id. The next call overwrites it.
func (c *connection) receive() []byte {
	var head [4]byte
	_, err := io.ReadFull(c.in, head[:])
	must(err)
	size := int(be.Uint32(head[:]))
	if len(c.response) < size {
		c.response = make([]byte, 2*size)
	}
	_, err = io.ReadFull(c.in, c.response[:size])
	must(err)
	return c.response[4:size]
}
