// etcd, embedded, so that its thresholds can be small: 3.5.7 has no flag for the entries kept behind a snapshot.
//
// Usage: etcd CONFIG.yaml, with the keys of etcd's own --config-file.
package main

import (
	"log"
	"os"
	"os/signal"
	"syscall"

	"go.etcd.io/etcd/server/v3/embed"
)

func main() {
	config, err := embed.ConfigFromFile(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	config.SnapshotCatchUpEntries = 5
	server, err := embed.StartEtcd(config)
	if err != nil {
		log.Fatal(err)
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	select {
	case err := <-server.Err():
		log.Fatal(err)
	case <-server.Server.StopNotify():
	case <-signals:
		server.Close()
	}
}
