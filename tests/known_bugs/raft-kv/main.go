// A small replicated store of sets on hashicorp/raft, with its TCP transport and its BoltDB store.
//
// Usage: raft-kv OWN_IP MEMBER_IP...   The working directory holds the data.
// A client sends one JSON request per line to port 7001, and gets one JSON answer per line.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	boltstore "github.com/hashicorp/raft-boltdb/v2"
)

type request struct {
	Op    string `json:"op"`
	Key   string `json:"key"`
	Value int64  `json:"value"`
}

// Refused is set only if the request certainly had no effect.
type answer struct {
	Value   any    `json:"value"`
	Error   string `json:"error,omitempty"`
	Refused bool   `json:"refused,omitempty"`
}

// sets is the state machine.
type sets struct {
	sync.Mutex
	elements map[string][]int64
}

func (s *sets) Apply(entry *raft.Log) any {
	var r request
	check(json.Unmarshal(entry.Data, &r))
	s.Lock()
	defer s.Unlock()
	s.elements[r.Key] = append(s.elements[r.Key], r.Value)
	return nil
}

func (s *sets) read(key string) []int64 {
	s.Lock()
	defer s.Unlock()
	return append([]int64{}, s.elements[key]...)
}

func (s *sets) Snapshot() (raft.FSMSnapshot, error) {
	s.Lock()
	defer s.Unlock()
	data, err := json.Marshal(s.elements)
	return image(data), err
}

func (s *sets) Restore(source io.ReadCloser) error {
	elements := map[string][]int64{}
	if err := json.NewDecoder(source).Decode(&elements); err != nil {
		return err
	}
	s.Lock()
	defer s.Unlock()
	s.elements = elements
	return nil
}

type image []byte

func (i image) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(i); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (image) Release() {}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func start(ip string, members []string, state *sets) *raft.Raft {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(ip)
	config.LogLevel = "INFO"
	config.HeartbeatTimeout = 300 * time.Millisecond
	config.ElectionTimeout = 300 * time.Millisecond
	config.LeaderLeaseTimeout = 150 * time.Millisecond
	config.SnapshotThreshold = 30
	config.SnapshotInterval = 250 * time.Millisecond
	config.TrailingLogs = 10

	store, err := boltstore.NewBoltStore("raft.db")
	check(err)
	snapshots, err := raft.NewFileSnapshotStore(".", 2, os.Stderr)
	check(err)
	transport, err := raft.NewTCPTransport(ip+":7000", nil, 3, 2*time.Second, os.Stderr)
	check(err)
	known, err := raft.HasExistingState(store, store, snapshots)
	check(err)
	if !known {
		var cluster raft.Configuration
		for _, member := range members {
			server := raft.Server{ID: raft.ServerID(member), Address: raft.ServerAddress(member + ":7000")}
			cluster.Servers = append(cluster.Servers, server)
		}
		check(raft.BootstrapCluster(config, store, store, snapshots, transport, cluster))
	}
	node, err := raft.NewRaft(config, state, store, store, snapshots, transport)
	check(err)
	return node
}

func handle(node *raft.Raft, state *sets, r request) answer {
	var err error
	switch r.Op {
	case "read": // from this node's own copy, which may lag
		return answer{Value: state.read(r.Key)}
	case "leader":
		_, id := node.LeaderWithID()
		return answer{Value: id}
	case "add":
		data, _ := json.Marshal(r)
		err = node.Apply(data, time.Second).Error()
	case "snapshot":
		err = node.Snapshot().Error()
	case "transfer":
		err = node.LeadershipTransfer().Error()
	default:
		err = errors.New("unknown operation")
	}
	if err == nil {
		return answer{}
	}
	refused := errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipTransferInProgress)
	if errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		log.Printf("refused %s: %v", r.Op, err)
	}
	return answer{Error: err.Error(), Refused: refused}
}

func main() {
	ip, state := os.Args[1], &sets{elements: map[string][]int64{}}
	node := start(ip, os.Args[2:], state)
	listener, err := net.Listen("tcp", ip+":7001")
	check(err)
	for {
		connection, err := listener.Accept()
		check(err)
		go func() {
			defer connection.Close()
			in, out := json.NewDecoder(connection), json.NewEncoder(connection)
			for {
				var r request
				if in.Decode(&r) != nil || out.Encode(handle(node, state, r)) != nil {
					return
				}
			}
		}()
	}
}
