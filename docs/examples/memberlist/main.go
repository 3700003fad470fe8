// A grow-only set on HashiCorp's memberlist. This file keeps docs/reference/node-contract.md, gossip.go talks to the peers.
//
//	memberlist-gset [-merge-on-join-alone] CONFIG
package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/BurntSushi/toml"
	"github.com/hashicorp/memberlist"
)

type config struct {
	Network, Agent, Token, Data, Listen, Control string
	Peers                                        []struct{ Agent, Address string }
}

type node struct {
	*set
	authorization string
	members       *memberlist.Memberlist
	links         map[string]*atomic.Int64
}

type object map[string]any

func main() {
	bug := flag.Bool("merge-on-join-alone", false, "the planted bug: merge the state of a peer only when it joins")
	flag.Parse()
	var c config
	must(toml.DecodeFile(flag.Arg(0), &c))
	must(0, os.Chdir(filepath.Dir(flag.Arg(0))))
	s := open(c.Data)
	s.onJoinAlone = *bug
	members, links := gossip(c, s)
	n := &node{s, "Bearer " + strings.TrimSpace(string(must(os.ReadFile(c.Token)))), members, links}
	server := http.Server{Handler: n}
	go server.Serve(must(net.Listen("tcp", c.Control)))
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	<-stop
	server.Shutdown(context.Background()) // answers what has been asked
}

func (n *node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	status, answer := n.answer(r)
	w.WriteHeader(status)
	w.Write(encode(answer))
}

func (n *node) answer(r *http.Request) (int, object) {
	name, reads := strings.CutPrefix(r.URL.Path, "/objects/")
	switch route := r.Method + " " + r.URL.Path; {
	case r.Header.Get("Authorization") != n.authorization:
		return 401, object{"error": "wants Authorization: Bearer <token>"}
	case route == "POST /operations":
		return n.write(r)
	case reads && r.URL.Query().Get("type") == "gset":
		return 200, object{"value": n.elements(name)}
	case route == "GET /digest":
		digest := fmt.Sprintf("%x", sha256.Sum256(n.LocalState(false)))
		return 200, object{"root": digest, "digest": digest}
	case route == "GET /members":
		names := []string{}
		for _, member := range n.members.Members() {
			names = append(names, member.Name)
		}
		return 200, object{"members": names}
	case route == "POST /leave":
		n.members.Leave(time.Second) // a timeout only means that no peer was told
		return 200, object{}
	case route == "GET /status":
		peers := []object{}
		for agent, link := range n.links {
			roundTrip := link.Load()
			peers = append(peers, object{"agent": agent, "connected": roundTrip > 0, "round_trip_ns": roundTrip})
		}
		return 200, object{"state": "serving", "peers": peers}
	}
	return 404, object{"error": "no such route or type"}
}

func (n *node) write(r *http.Request) (int, object) {
	type operation struct {
		Object, Type, Action string
		Value                any
	}
	var asked struct{ Operations []operation }
	decoder := json.NewDecoder(r.Body)
	decoder.UseNumber()
	if decoder.Decode(&asked) != nil || asked.Operations == nil {
		return 400, object{"error": "the body has no operations"}
	}
	told := adds{}
	for _, one := range asked.Operations {
		_, text := one.Value.(string)
		_, err := strconv.ParseInt(fmt.Sprint(one.Value), 10, 64)
		if one.Type != "gset" || one.Action != "add" || err != nil && !text {
			return 400, object{"error": "an operation adds an integer or a string to a gset"}
		}
		told[string(encode([]any{one.Object, one.Value}))] = true
	}
	n.NotifyMsg(encode(told))
	n.QueueBroadcast(broadcast(encode(told)))
	return 200, object{"resolved": make([]object, len(asked.Operations))}
}

func encode(value any) []byte { return must(json.Marshal(value)) }

func must[T any](value T, err error) T {
	if err != nil {
		fmt.Fprintln(os.Stderr, "memberlist-gset:", err)
		if errors.Is(err, syscall.EADDRINUSE) {
			os.Exit(69)
		}
		os.Exit(64)
	}
	return value
}
