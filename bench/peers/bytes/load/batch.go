package main

import (
	"crypto/rand"
	"hash/crc32"
	"time"
)

// Positions in a record batch.
const (
	lengthAt          = 8
	afterLength       = 12
	crcAt             = 17
	afterCRC          = 21
	lastOffsetDeltaAt = 23
	sequenceAt        = 53
	batchHeaderBytes  = 61
)

const keyBytes = 8

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// newBatch encodes random records. It is valid once setSequence has been called.
func newBatch(producerID int64, count int) message {
	now := time.Now().UnixMilli()
	batch := message{}.int64(0).int32(0).int32(-1).int8(2) // offset, length, leader epoch, magic
	batch = batch.int32(0).int16(0).int32(count - 1)       // CRC, attributes, last offset delta
	batch = batch.int64(now).int64(now)
	batch = batch.int64(producerID).int16(0).int32(0).int32(count) // epoch and sequence are in between
	for i := range count {
		record := message{}.int8(0).varint(0).varint(i) // attributes, timestamp delta, offset delta
		record = record.random(keyBytes).random(*valueBytes).varint(0)
		batch = append(batch.varint(len(record)), record...)
	}
	be.PutUint32(batch[lengthAt:], uint32(len(batch)-afterLength))
	return batch
}

func (m message) random(size int) message {
	field := make([]byte, size)
	rand.Read(field)
	return append(m.varint(size), field...)
}

func setSequence(batch []byte, sequence int) {
	be.PutUint32(batch[sequenceAt:], uint32(sequence))
	be.PutUint32(batch[crcAt:], crc32.Checksum(batch[afterCRC:], castagnoli))
}
