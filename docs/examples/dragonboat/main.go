// A key-value server around one Dragonboat shard. Clients send one line of JSON for each request.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/plugin/tan"
	sm "github.com/lni/dragonboat/v4/statemachine"
)

const shard = 1

type request struct {
	Op, Key, Address string
	Old, Value       json.RawMessage
	Replica          uint64
}

type store map[string]json.RawMessage

func (s store) Update(entry sm.Entry) (sm.Result, error) {
	var r request
	if err := json.Unmarshal(entry.Cmd, &r); err != nil {
		return sm.Result{}, err
	}
	if r.Op == "cas" && cmp.Or(string(s[r.Key]), "null") != string(r.Old) {
		return sm.Result{}, nil
	}
	s[r.Key] = r.Value
	return sm.Result{Value: 1}, nil
}

func (s store) Lookup(key any) (any, error) {
	return s[key.(string)], nil
}

func (s store) SaveSnapshot(w io.Writer, _ sm.ISnapshotFileCollection, _ <-chan struct{}) error {
	return json.NewEncoder(w).Encode(s)
}

func (s store) RecoverFromSnapshot(r io.Reader, _ []sm.SnapshotFile, _ <-chan struct{}) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	clear(s)
	return json.Unmarshal(data, &s)
}

func (s store) Close() error { return nil }

func handle(host *dragonboat.NodeHost, r request) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	switch r.Op {
	case "read":
		return host.SyncRead(ctx, shard, r.Key)
	case "write", "cas":
		command, err := json.Marshal(r)
		if err != nil {
			return nil, err
		}
		result, err := host.SyncPropose(ctx, host.GetNoOPSession(shard), command)
		return result.Value == 1, err
	case "leader":
		leader, _, _, err := host.GetLeaderID(shard)
		return leader, err
	case "snapshot":
		return host.SyncRequestSnapshot(ctx, shard, dragonboat.DefaultSnapshotOption)
	case "lead":
		return nil, host.RequestLeaderTransfer(shard, r.Replica)
	case "members":
		return host.SyncGetShardMembership(ctx, shard)
	case "admit", "remove":
		members, err := host.SyncGetShardMembership(ctx, shard)
		if err != nil {
			return nil, err
		}
		if r.Op == "admit" {
			return nil, host.SyncRequestAddReplica(ctx, shard, r.Replica, r.Address, members.ConfigChangeID)
		}
		return nil, host.SyncRequestDeleteReplica(ctx, shard, r.Replica, members.ConfigChangeID)
	}
	return nil, errors.New("unknown operation")
}

func serve(host *dragonboat.NodeHost, conn net.Conn) {
	defer conn.Close()
	in, out := json.NewDecoder(conn), json.NewEncoder(conn)
	for {
		var r request
		if in.Decode(&r) != nil {
			return
		}
		value, err := handle(host, r)
		answer := map[string]any{"value": value}
		if err != nil {
			answer = map[string]any{"error": err.Error()}
		}
		if out.Encode(answer) != nil {
			return
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	replica := flag.Uint64("replica", 1, "this replica's id")
	raft := flag.String("raft", "", "the address for peers")
	listen := flag.String("listen", "", "the address for clients")
	founders := flag.String("founders", "", "the addresses of replicas 1, 2, ...; without them, the replica joins")
	logDB := flag.String("logdb", "tan", "tan or pebble")
	flag.Parse()

	hostConfig := config.NodeHostConfig{NodeHostDir: "db", RTTMillisecond: 50, RaftAddress: *raft}
	hostConfig.Expert.Engine = config.EngineConfig{ExecShards: 1, CommitShards: 1, ApplyShards: 1, SnapshotShards: 2, CloseShards: 1}
	hostConfig.Expert.LogDB = config.GetTinyMemLogDBConfig()
	hostConfig.Expert.LogDB.Shards = 1
	if *logDB == "tan" {
		hostConfig.Expert.LogDBFactory = tan.Factory
	}
	host, err := dragonboat.NewNodeHost(hostConfig)
	check(err)

	members, join := map[uint64]string{}, false
	if !host.HasNodeInfo(shard, *replica) {
		for i, address := range strings.FieldsFunc(*founders, func(c rune) bool { return c == ',' }) {
			members[uint64(i+1)] = address
		}
		join = len(members) == 0
	}
	check(host.StartReplica(members, join, func(_, _ uint64) sm.IStateMachine { return store{} }, config.Config{
		ShardID: shard, ReplicaID: *replica, ElectionRTT: 10, HeartbeatRTT: 1, CheckQuorum: true,
		OrderedConfigChange: true, SnapshotEntries: 20, CompactionOverhead: 5,
	}))

	listener, err := net.Listen("tcp", *listen)
	check(err)
	go func() {
		for {
			conn, err := listener.Accept()
			check(err)
			go serve(host, conn)
		}
	}()
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	<-stop
	host.Close()
}
