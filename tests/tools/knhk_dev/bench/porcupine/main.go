// Checks history files with Porcupine, and prints each verdict and the CPU time: porcupine MODEL SECONDS MB FILE...
package main

import (
	"bufio"
	"fmt"
	"hash/maphash"
	"math"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/anishathalye/porcupine"
)

type input struct{ action, key, value, next string }

type output struct {
	value   string
	unknown bool
}

// field returns the value of a key in a flat EDN map.
func field(line, key string) string {
	_, rest, _ := strings.Cut(line, key+" ")
	value, _, _ := strings.Cut(strings.TrimSuffix(rest, "}"), ", ")
	return strings.Trim(value, `"`)
}

func event(line string) (process, kind string, in input) {
	if line[0] == '{' {
		process, kind = field(line, ":process"), field(line, ":type")
		in = input{action: field(line, ":f"), key: field(line, ":key"), value: field(line, ":value")}
	} else {
		words := strings.Fields(line)[3:]
		process, kind = words[0], words[1]
		in = input{action: words[2], value: strings.Join(words[3:], " ")}
	}
	if in.action == ":cas" {
		in.value, in.next, _ = strings.Cut(strings.Trim(in.value, "[]"), " ")
	}
	return
}

// read drops failed operations, and reads with an unknown outcome, as our checker does.
func read(path string) (operations []porcupine.Operation) {
	file, err := os.Open(path)
	if err != nil {
		panic(err)
	}
	defer file.Close()
	flying := map[string]porcupine.Operation{}
	unknown := func(op porcupine.Operation) {
		if action := op.Input.(input).action; action != ":read" && action != ":get" {
			operations = append(operations, op)
		}
	}
	for lines, now := bufio.NewScanner(file), int64(0); lines.Scan(); now++ {
		if lines.Text() == "" {
			continue
		}
		process, kind, in := event(lines.Text())
		op := flying[process]
		delete(flying, process)
		switch kind {
		case ":invoke":
			flying[process] = porcupine.Operation{Input: in, Call: now, Output: output{unknown: true}, Return: math.MaxInt32 + now}
		case ":ok":
			op.Output, op.Return = output{value: in.value}, now
			operations = append(operations, op)
		case ":info":
			unknown(op)
		}
	}
	for _, op := range flying {
		unknown(op)
	}
	return
}

func step(state, call, result any) (bool, any) {
	now, in, out := state.(string), call.(input), result.(output)
	switch in.action {
	case ":read", ":get":
		return out.value == now, state
	case ":append":
		return true, now + in.value
	case ":acquire":
		return now == "nil" || out.unknown, "held"
	case ":release":
		return now == "held" || out.unknown, "nil"
	case ":enqueue":
		return true, now + in.value + " "
	case ":push":
		return true, in.value + " " + now
	case ":insert": // All priorities have the same number of digits.
		at := 0
		for at < len(now) && now[at:at+len(in.value)] < in.value {
			at += len(in.value) + 1
		}
		return true, now[:at] + in.value + " " + now[at:]
	case ":dequeue", ":pop", ":take-least":
		first, rest, found := strings.Cut(now, " ")
		return out.unknown || out.value == first || !found && out.value == "nil", rest
	case ":cas":
		if in.value != now {
			return out.unknown, state
		}
		return true, in.next
	}
	return true, in.value
}

func byKey(operations []porcupine.Operation) (parts [][]porcupine.Operation) {
	keys := map[string][]porcupine.Operation{}
	for _, op := range operations {
		key := op.Input.(input).key
		keys[key] = append(keys[key], op)
	}
	for _, part := range keys {
		parts = append(parts, part)
	}
	return
}

func main() {
	model := porcupine.Model{Init: func() any { return "nil" }, Step: step}
	if os.Args[1] == "kv" {
		model = porcupine.Model{Init: func() any { return "" }, Step: step, Partition: byKey}
	}
	if os.Args[1] == "queue" || os.Args[1] == "stack" || os.Args[1] == "priority-queue" {
		model.Init = func() any { return "" }
	}
	seed := maphash.MakeSeed()
	model.Hash = func(state any) uint64 { return maphash.String(seed, state.(string)) }
	seconds, _ := strconv.ParseFloat(os.Args[2], 64)
	megabytes, _ := strconv.ParseInt(os.Args[3], 10, 64)
	go func() { // Porcupine's own limit counts the time of the clock, and it has none for memory.
		for range time.Tick(50 * time.Millisecond) {
			if used, peak := usage(); used > seconds || peak > megabytes*1024 {
				fmt.Println("unknown", used, peak)
				os.Exit(0)
			}
		}
	}()
	words := map[bool]string{true: "valid", false: "invalid"}
	for _, path := range os.Args[4:] {
		fmt.Println(words[porcupine.CheckOperations(model, read(path))])
	}
	fmt.Println(usage())
}

// usage returns the CPU time in seconds, and the peak memory in KiB.
func usage() (float64, int64) {
	var used syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &used)
	return float64(used.Utime.Nano()+used.Stime.Nano()) / 1e9, used.Maxrss
}
