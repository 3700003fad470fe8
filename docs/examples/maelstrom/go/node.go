// What all programs share: messages, and calls with a timeout.
//
// Each request has its own goroutine. A goroutine holds the node's one lock, except while it waits in call or sleep.
// So the programs need no locks of their own.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"time"
)

const callTimeout = time.Second

// Code is one of Maelstrom's error codes. Only Timeout leaves open whether the request took effect.
type Code int

const (
	Timeout            Code = 0
	NotSupported       Code = 10
	Unavailable        Code = 11
	NoSuchKey          Code = 20
	PreconditionFailed Code = 22
	Conflict           Code = 30
)

func (code Code) Error() string { return fmt.Sprintf("error %d", int(code)) }

type Body map[string]any

// Empty is a request without fields.
type Empty struct{}

type header struct {
	Type      string
	MsgID     *int `json:"msg_id"`
	InReplyTo *int `json:"in_reply_to"`
	Code      Code
}

type Node struct {
	name    string
	names   []string
	peers   []string
	started func() // runs as soon as the node knows its peers

	lock     sync.Mutex
	handlers map[string]func(json.RawMessage) (Body, error)
	lastID   int
	waiting  map[int]chan json.RawMessage
}

func newNode() *Node {
	node := &Node{
		started:  func() {},
		handlers: map[string]func(json.RawMessage) (Body, error){},
		waiting:  map[int]chan json.RawMessage{},
	}
	type initRequest struct {
		Name  string   `json:"node_id"`
		Names []string `json:"node_ids"`
	}
	handle(node, "init", func(request initRequest) (Body, error) {
		node.name, node.names = request.Name, request.Names
		for _, name := range node.names {
			if name != node.name {
				node.peers = append(node.peers, name)
			}
		}
		node.started()
		return Body{}, nil
	})
	return node
}

// handle lets a function answer the requests of one type.
func handle[Request any](node *Node, kind string, answer func(Request) (Body, error)) {
	node.handlers[kind] = func(body json.RawMessage) (Body, error) {
		var request Request
		must(json.Unmarshal(body, &request))
		return answer(request)
	}
}

// handleAtPrimary is like handle on the first node. Each other node gives the request to forward.
func handleAtPrimary[Request any](
	node *Node, kind string, forward func(primary string, request Body) (Body, error), answer func(Request) (Body, error),
) {
	handle(node, kind, answer)
	answerHere := node.handlers[kind]
	node.handlers[kind] = func(body json.RawMessage) (Body, error) {
		primary := node.names[0]
		if node.name == primary {
			return answerHere(body)
		}
		var request Body
		must(json.Unmarshal(body, &request))
		return forward(primary, request)
	}
}

func (node *Node) send(destination string, body Body) {
	must(json.NewEncoder(os.Stdout).Encode(Body{"src": node.name, "dest": destination, "body": body}))
}

// call sends a request, and decodes its answer into reply. Its error is a Code.
func (node *Node) call(destination string, request Body, reply any) error {
	node.lastID++
	id := node.lastID
	answers := make(chan json.RawMessage, 1)
	node.waiting[id] = answers
	request["msg_id"] = id
	node.send(destination, request)

	var answer json.RawMessage
	timer := time.NewTimer(callTimeout)
	node.lock.Unlock()
	select {
	case answer = <-answers:
	case <-timer.C:
	}
	node.lock.Lock()
	timer.Stop()
	delete(node.waiting, id)

	if answer == nil {
		return Timeout
	}
	var head header
	must(json.Unmarshal(answer, &head))
	if head.Type == "error" {
		return head.Code
	}
	must(json.Unmarshal(answer, reply))
	return nil
}

func (node *Node) sleep(duration time.Duration) {
	node.lock.Unlock()
	time.Sleep(duration)
	node.lock.Lock()
}

// spawn runs a function in a new goroutine, with the lock.
func (node *Node) spawn(function func()) {
	go func() {
		node.lock.Lock()
		defer node.lock.Unlock()
		function()
	}()
}

// run serves until the standard input ends.
func (node *Node) run() {
	input := json.NewDecoder(os.Stdin)
	for {
		var message struct {
			Src  string
			Body json.RawMessage
		}
		err := input.Decode(&message)
		if err == io.EOF {
			return
		}
		must(err)
		node.receive(message.Src, message.Body)
	}
}

func (node *Node) receive(sender string, body json.RawMessage) {
	var head header
	must(json.Unmarshal(body, &head))
	if head.InReplyTo == nil {
		node.spawn(func() { node.serve(sender, head, body) })
		return
	}
	node.lock.Lock()
	defer node.lock.Unlock()
	if answers, awaited := node.waiting[*head.InReplyTo]; awaited {
		delete(node.waiting, *head.InReplyTo)
		answers <- body
	}
}

func (node *Node) serve(sender string, head header, request json.RawMessage) {
	var reply Body
	var err error = NotSupported
	if handler, known := node.handlers[head.Type]; known {
		reply, err = handler(request)
	}
	if head.MsgID == nil {
		return
	}
	if err == nil {
		reply["type"] = head.Type + "_ok"
	} else {
		reply = Body{"type": "error", "code": err.(Code)}
	}
	reply["in_reply_to"] = *head.MsgID
	node.send(sender, reply)
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
