//go:build wasip1

// Package main is etcd's raft core as a WebAssembly module: one RawNode an instance, bytes in, bytes out. The log, the network,
// time and chance live on the other side. src/core.ts is that side; wire.go says how values are written.
package main

import (
	"unsafe"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

var (
	node *raft.RawNode
	// What ready gave last, until advance.
	last raft.Ready
	in   []byte
	out  writer
	// The probed members that have answered a heartbeat since the last tick.
	answered = map[uint64]bool{}
)

func main() {}

// Makes room for the input of the next call.
//
//go:wasmexport input
func input(size uint32) unsafe.Pointer {
	if uint32(cap(in)) < size {
		in = make([]byte, max(size, 65536))
	}
	in = in[:size]
	return unsafe.Pointer(unsafe.SliceData(in))
}

// What the last call gave, or the reason why it failed.
//
//go:wasmexport output
func output() unsafe.Pointer { return unsafe.Pointer(unsafe.SliceData(out)) }

//go:wasmexport output_size
func outputSize() uint32 { return uint32(len(out)) }

// 0 done, 1 dropped, 2 refused: the reason is the output.
func code(err error) int32 {
	switch err {
	case nil:
		return 0
	case raft.ErrProposalDropped:
		return 1
	default:
		out = append(out[:0], err.Error()...)
		return 2
	}
}

// Input: term, vote and commit, members.
//
//go:wasmexport start
func start(id, applied float64, election, heartbeat uint32) int32 {
	r := reader(in)
	hard := pb.HardState{Term: r.index(), Vote: r.index(), Commit: r.index()}
	var err error
	node, err = raft.NewRawNode(&raft.Config{
		ID:                        uint64(id),
		Applied:                   uint64(applied),
		Storage:                   &hostLog{&hard, r.members()},
		ElectionTick:              int(election),
		HeartbeatTick:             int(heartbeat),
		MaxSizePerMsg:             1 << 20,
		MaxInflightMsgs:           256,
		MaxInflightBytes:          32 << 20,
		MaxUncommittedEntriesSize: 64 << 20,
		PreVote:                   true,
		CheckQuorum:               true,
		StepDownOnRemoval:         true,
		// the leader writes the time into what it proposes
		DisableProposalForwarding: true,
		Logger:                    hostLogger{},
	})
	return code(err)
}

//go:wasmexport tick
func tick() {
	clear(answered)
	node.Tick()
}

//go:wasmexport campaign
func campaign() int32 { return code(node.Campaign()) }

// Input: a message of another member, as protobuf.
//
//go:wasmexport step
func step() int32 {
	m := &pb.Message{}
	if err := proto.Unmarshal(in, m); err != nil { // copies what it keeps
		return code(err)
	}
	if repeatsProbe(m) {
		return 0
	}
	err := node.Step(m)
	// late answers of a member that was removed, and proposals that nobody here forwards, are normal
	if err == raft.ErrStepPeerNotFound || err == raft.ErrProposalDropped {
		return 0
	}
	return code(err)
}

// Raft sends a probed member its missing entries again for each answer to a heartbeat. Every read causes a heartbeat,
// so a member that was paused answers thousands at once. One answer a tick is enough.
func repeatsProbe(m *pb.Message) (repeats bool) {
	if m.GetType() != pb.MsgHeartbeatResp {
		return false
	}
	node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id == m.GetFrom() && p.State == tracker.StateProbe {
			repeats, answered[id] = answered[id], true
		}
	})
	return repeats
}

// Input: entries one after the other. All are proposed or none.
//
//go:wasmexport propose
func propose() int32 {
	r := reader(append([]byte(nil), in...))
	m := &pb.Message{Type: pb.MsgProp.Enum(), From: new(uint64(0))}
	for len(r) > 0 {
		m.Entries = append(m.Entries, &pb.Entry{Data: r.bytes()})
	}
	return code(node.Step(m))
}

var changes = [...]pb.ConfChangeType{pb.ConfChangeAddNode, pb.ConfChangeAddLearnerNode, pb.ConfChangeRemoveNode}

// kind: a place in changes. Input: the context.
//
//go:wasmexport propose_change
func proposeChange(kind uint32, id float64) int32 {
	return code(node.ProposeConfChange(&pb.ConfChangeV2{
		Changes: []*pb.ConfChangeSingle{{Type: changes[kind].Enum(), NodeId: new(uint64(id))}},
		Context: append([]byte(nil), in...),
	}))
}

// Input: the data of a committed change. Output: the members from now on, the kind, the id, the context.
//
//go:wasmexport apply_change
func applyChange() int32 {
	change := &pb.ConfChangeV2{}
	if err := proto.Unmarshal(in, change); err != nil {
		return code(err)
	}
	members := node.ApplyConfChange(change)
	out = out[:0]
	out.members(members)
	for kind, t := range changes {
		if t == change.GetChanges()[0].GetType() {
			out.u32(uint32(kind))
		}
	}
	out.f64(change.GetChanges()[0].GetNodeId())
	out.bytes(change.GetContext())
	return 0
}

// Input: the context that comes back with the index.
//
//go:wasmexport read_index
func readIndex() { node.ReadIndex(append([]byte(nil), in...)) }

//go:wasmexport transfer
func transfer(to float64) { node.TransferLeader(uint64(to)) }

//go:wasmexport unreachable
func unreachable(id float64) { node.ReportUnreachable(uint64(id)) }

//go:wasmexport snapshot_sent
func snapshotSent(id float64, ok uint32) {
	status := raft.SnapshotFailure
	if ok == 1 {
		status = raft.SnapshotFinish
	}
	node.ReportSnapshot(uint64(id), status)
}

// Output: term, commit, applied, leader, role; then of a leader each member: id, the index up to which it has the log, whether it was
// heard of lately.
//
//go:wasmexport status
func status() {
	s := node.BasicStatus()
	out = out[:0]
	out.f64(s.GetTerm())
	out.f64(s.GetCommit())
	out.f64(s.Applied)
	out.f64(s.Lead)
	out.u32(uint32(s.RaftState))
	if s.RaftState != raft.StateLeader {
		return
	}
	node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		out.f64(id)
		out.f64(p.Match)
		out.flag(p.RecentActive)
	})
}

// What is to do now, as output; 0 when there is nothing.
//
//go:wasmexport ready
func ready() uint32 {
	if !node.HasReady() {
		return 0
	}
	last = node.Ready()
	out = out[:0]
	out.flag(last.MustSync)
	out.flag(!raft.IsEmptyHardState(last.HardState))
	if !raft.IsEmptyHardState(last.HardState) {
		out.f64(last.HardState.GetTerm())
		out.f64(last.HardState.GetVote())
		out.f64(last.HardState.GetCommit())
	}
	out.flag(!raft.IsEmptySnap(last.Snapshot))
	if !raft.IsEmptySnap(last.Snapshot) {
		out.f64(last.Snapshot.GetMetadata().GetIndex())
		out.f64(last.Snapshot.GetMetadata().GetTerm())
		out.members(last.Snapshot.GetMetadata().GetConfState())
		out.bytes(last.Snapshot.GetData())
	}
	out.u32(uint32(len(last.Entries)))
	for _, e := range last.Entries {
		out.entry(e)
	}
	out.u32(uint32(len(last.Messages)))
	for _, m := range last.Messages {
		out.f64(m.GetTo())
		out.u32(uint32(m.GetType()))
		out.message(m)
	}
	// The host has these entries in its log: their range is enough.
	n := len(last.CommittedEntries)
	out.flag(n > 0)
	if n > 0 {
		out.f64(last.CommittedEntries[0].GetIndex())
		out.f64(last.CommittedEntries[n-1].GetIndex())
	}
	out.u32(uint32(len(last.ReadStates)))
	for _, r := range last.ReadStates {
		out.f64(r.Index)
		out.bytes(r.RequestCtx)
	}
	return 1
}

// What ready gave is done.
//
//go:wasmexport advance
func advance() {
	node.Advance(last)
	last = raft.Ready{}
}
