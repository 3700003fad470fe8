package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// nowhere is the address that every member gossips as its own: dialling a gossiped address would bypass the relay.
const nowhere = "127.0.0.1:1"

// gossip starts memberlist. It also returns the last round trip to each peer in ns, 0 where no answer came.
func gossip(c config, s *set) (*memberlist.Memberlist, map[string]*atomic.Int64) {
	t := &transport{nil, map[string]string{}, make(chan *memberlist.Packet), make(chan net.Conn)}
	links := map[string]*atomic.Int64{}
	for _, peer := range c.Peers {
		t.addresses[peer.Agent], links[peer.Agent] = peer.Address, &atomic.Int64{}
	}
	go t.accept(must(net.Listen("tcp", c.Listen)))
	settings := memberlist.DefaultLANConfig()
	settings.Name, settings.Label, settings.RequireNodeNames = c.Agent, c.Network, true
	settings.Transport, settings.Delegate = t, s
	settings.PushPullInterval, settings.TCPTimeout = 100*time.Millisecond, time.Second
	s.RetransmitMult, s.NumNodes = settings.RetransmitMult, func() int { return len(c.Peers) + 1 }
	members := must(memberlist.Create(settings))
	for agent, link := range links {
		go watch(members, agent, link)
	}
	return members, links
}

// watch joins a peer again that was dead: memberlist does not.
func watch(members *memberlist.Memberlist, agent string, link *atomic.Int64) {
	for ; ; time.Sleep(100 * time.Millisecond) {
		roundTrip, _ := members.Ping(agent, &net.TCPAddr{})
		link.Store(int64(roundTrip))
		if !slices.ContainsFunc(members.Members(), func(one *memberlist.Node) bool { return one.Name == agent }) {
			members.Join([]string{agent + "/" + nowhere})
		}
	}
}

// transport finds a peer's address in the configuration, by the peer's name. Packets and streams go over TCP, each on a
// connection of its own.
type transport struct {
	memberlist.Transport // nil: with RequireNodeNames, memberlist calls no method that takes an address without a name
	addresses            map[string]string
	packets              chan *memberlist.Packet
	streams              chan net.Conn
}

func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(127, 0, 0, 1), 1, nil
}
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t *transport) StreamCh() <-chan net.Conn           { return t.streams }

func (t *transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	conn, err := net.DialTimeout("tcp", t.addresses[to.Name], timeout)
	if err == nil {
		_, err = conn.Write([]byte{'s'})
	}
	return conn, err
}

// WriteToAddress may lose the packet, as UDP does.
func (t *transport) WriteToAddress(packet []byte, to memberlist.Address) (time.Time, error) {
	go func() {
		if conn, err := net.DialTimeout("tcp", t.addresses[to.Name], time.Second); err == nil {
			conn.Write(append([]byte{'p'}, packet...))
			conn.Close()
		}
	}()
	return time.Now(), nil
}

func (t *transport) accept(listener net.Listener) {
	for {
		conn := must(listener.Accept())
		go func() {
			kind := []byte{0}
			if io.ReadFull(conn, kind); kind[0] == 's' {
				t.streams <- conn
				return
			}
			if packet, _ := io.ReadAll(conn); len(packet) > 0 { // nothing comes through a cut
				t.packets <- &memberlist.Packet{Buf: packet, From: conn.RemoteAddr(), Timestamp: time.Now()}
			}
			conn.Close()
		}()
	}
}

// adds has an entry for each element: the JSON text of [object, element].
type adds map[string]bool

// set is memberlist's delegate. memberlist gossips what is in the queue, and exchanges LocalState with one peer at
// every PushPullInterval.
type set struct {
	memberlist.TransmitLimitedQueue
	lock        sync.Mutex
	adds        adds
	file        *os.File
	onJoinAlone bool
}

func open(folder string) *set {
	s, path := &set{adds: adds{}}, filepath.Join(folder, "adds.json")
	must(0, os.MkdirAll(folder, 0o700))
	s.file = must(os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND|os.O_SYNC, 0o600))
	for _, line := range bytes.Split(must(os.ReadFile(path)), []byte("\n")) {
		json.Unmarshal(line, &s.adds) // adds nothing where a kill has cut off the line
	}
	return s
}

func (s *set) elements(object string) []json.RawMessage {
	s.lock.Lock()
	defer s.lock.Unlock()
	elements := []json.RawMessage{}
	for one := range s.adds {
		if element, found := strings.CutPrefix(one, "["+string(encode(object))+","); found {
			elements = append(elements, json.RawMessage(strings.TrimSuffix(element, "]")))
		}
	}
	return elements
}

// NotifyMsg returns when all that is new is on the disk.
func (s *set) NotifyMsg(message []byte) {
	told, fresh := adds{}, adds{}
	json.Unmarshal(message, &told)
	s.lock.Lock()
	defer s.lock.Unlock()
	for one := range told {
		if !s.adds[one] {
			s.adds[one], fresh[one] = true, true
		}
	}
	if len(fresh) > 0 {
		must(s.file.Write(append([]byte("\n"), encode(fresh)...)))
	}
}

func (s *set) MergeRemoteState(state []byte, join bool) {
	if join || !s.onJoinAlone {
		s.NotifyMsg(state)
	}
}

func (s *set) LocalState(bool) []byte {
	s.lock.Lock()
	defer s.lock.Unlock()
	return encode(s.adds)
}

func (s *set) NodeMeta(int) []byte { return nil }

type broadcast []byte

func (b broadcast) Message() []byte                       { return b }
func (b broadcast) Invalidates(memberlist.Broadcast) bool { return false }
func (b broadcast) Finished()                             {}
